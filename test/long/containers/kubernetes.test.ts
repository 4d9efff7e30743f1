/** Follows docs/containers.md with cfg/kubernetes on a real kubelet. The tests build on each other. */
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { createKeyPair } from '../../../src/base/crypto/index.ts'
import { createContractDir, keyFieldsOf } from '../../../src/config/index.ts'
import { waitUntil } from '../../helpers/wait.ts'
import { importImages, pathOfClaim, startCluster } from './cluster.ts'
import { CLI, type Docker, startDocker } from './docker.ts'
import { failAfterFailure, Lab, LONG, NEEDS_LAB } from './lab.ts'
import { ALL, Validators } from './network.ts'

const IMAGE = 'registry.example.org/my-project'
const SANDBOX = 'components:\n  - ../sandbox\n'
const GREEDY = "if (request.text === 'grow') for (const all = []; ; ) all.push(Buffer.alloc(1 << 24, 1))"

describe('Kubernetes', { ...NEEDS_LAB, timeout: 1_200_000 }, () => {
  const keys = createKeyPair()
  const overlays = new Map<string, string>()
  let docker: Docker
  let lab: Lab
  let nodes: Validators
  let identities: unknown[]
  let service: string
  const kubectl = (...words: string[]) => lab.run('kubectl', ...words)
  const waitForRollout = () => kubectl('rollout', 'status', 'statefulset/hp-p2p', '--timeout=900s')
  const apply = () => kubectl('apply', '--warnings-as-errors', '-k', 'cfg/kubernetes/four-validators')

  /** kubectl's own wait can miss a deletion if the StatefulSet makes the object anew at once, and then never ends. */
  async function loseVolume(...indexes: number[]): Promise<void> {
    const names = indexes.flatMap((index) => [`pvc/data-hp-p2p-${index}`, `pod/hp-p2p-${index}`])
    const getIds = (...what: string[]) => kubectl('get', ...what, '-o', 'jsonpath={.items[*].metadata.uid}')
    const old = (await getIds(...names)).split(' ')
    await kubectl('delete', '--wait=false', ...names)
    const areGone = async () => (await getIds('pvc,pod')).split(' ').every((id) => !old.includes(id))
    await waitUntil('the deletion', areGone, LONG)
  }

  /** Edits an overlay in the checkout in which commands run. Each edit starts from the original. */
  async function edit(overlay: string, change: (text: string) => string): Promise<void> {
    const file = join(lab.cwd, 'cfg/kubernetes', overlay, 'kustomization.yaml')
    if (!overlays.has(file)) overlays.set(file, await readFile(file, 'utf8'))
    await writeFile(file, change(overlays.get(file)!))
  }

  function configure(tag = 'current', components = '../sandbox'): Promise<void> {
    const literals = [`RECIPIENT=${docker.recipient}`, 'COPY_TO=offsite:/backups/offsite']
    // The component of the sandbox overrides this.
    const settings = { name: 'hp-p2p-settings', behavior: 'merge', literals: ['HP_P2P_CFG_SANDBOX=off'] }
    const backups = `configMapGenerator: ${JSON.stringify([{ name: 'hp-p2p-backups', behavior: 'merge', literals }, settings])}`
    return edit(
      'four-validators',
      (text) =>
        text.replace('newTag: "1"', `newTag: ${tag}`).replace(SANDBOX, `components: [${components}]\n`) + backups
    )
  }

  /** The lab has no registry, so the images reach the cluster in a file. */
  function build(tag: 'previous' | 'current'): Promise<string> {
    const lines = docker.guide('docker push', docker[tag]).replace(/docker push.*/, '')
    return docker.lab.shell(`cd ${docker[tag]}\n${lines.replace(`${IMAGE}:1`, `${IMAGE}:${tag}`)}`)
  }

  beforeAll(async () => {
    docker = await startDocker()
    await writeFile(join(docker.project, 'user.key'), JSON.stringify(keyFieldsOf(keys)), { mode: 0o600 })
    await createContractDir(join(docker.project, 'mynode'), { keys })
    await build('previous')
    await docker.lab.run('sed', '-i', `/const total/a ${GREEDY}`, join(docker.project, 'bin/contract.mjs'))
    // On slow cores, the default budget would stop that request before the memory limit does.
    await docker.lab.run('sed', '-i', '/budget/s/2000/25000/', join(docker.project, 'contract.json'))
    await build('current')
    const plain = 'registry.example.org/hp-p2p:1'
    await docker.lab.shell(`docker tag hp-p2p ${plain}; docker save -o images.tar ${plain} ${IMAGE}`)
    lab = await Lab.start()
    await startCluster(lab)
    await importImages(lab, join(docker.lab.folder, 'images.tar'))
    lab.cwd = docker.current
    nodes = new Validators(lab, {
      exec: (index) => ['kubectl', 'exec', `hp-p2p-${index}`, '--'],
      logs: (index) => ['sh', '-c', `for each in prepare node; do kubectl logs hp-p2p-${index} -c $each; done`],
      volume: (index) => pathOfClaim(lab, `data-hp-p2p-${index}`)
    })
  }, 2_400_000)

  beforeEach(failAfterFailure)

  afterAll(async () => {
    await lab?.remove()
    await docker?.lab.remove()
  }, 300_000)

  it("has the project in its image, and the project's keys in no layer", async () => {
    const search = async (text: string) => (await docker.lab.attempt(['grep', '-qaF', text, 'images.tar'])).code
    expect(await search(GREEDY)).toBe(0)
    expect(await search(Buffer.from(keys.secretKey).toString('hex'))).toBe(1)
  })

  it('founds a network without the sandbox at the level restricted, after a first apply with a wrong image', async () => {
    await kubectl('create', 'namespace', 'hp-p2p')
    await kubectl('label', 'namespace', 'hp-p2p', 'pod-security.kubernetes.io/enforce=restricted')
    await expect(
      lab.shell('kubectl apply --dry-run=server --warnings-as-errors -k cfg/kubernetes/four-validators')
    ).rejects.toThrow('would violate PodSecurity')
    await configure('mistyped', '')
    await apply()
    await lab.retry('[ $(kubectl get pods | grep -c Image) = 4 ]')
    await configure('current', '')
    await apply()
    await waitForRollout()
    await nodes.waitUntilAllAreWell()
    expect(await nodes.client(2, '--request', 'add 1')).toBe('1')
    await expect(nodes.client(0, '--read', 'get')).rejects.toThrow('reads')
    await nodes.expectClosed()
    expect((await kubectl('get', 'secrets', '-o', 'name')).split('\n')).toEqual(
      ALL.map((index) => `secret/hp-p2p-${index}-key`)
    )
    expect(await nodes.exec(0, 'cat', '/data/node/cfg/hp.cfg')).not.toContain('"seckey"')
    await lab.shell('kubectl delete statefulset hp-p2p; kubectl delete pod --all; kubectl delete namespace hp-p2p')
  })

  it('upgrades the previous release under a writing client: first the image, and then the manifests', async () => {
    lab.cwd = docker.previous
    await configure('previous')
    await lab.shell(docker.guide('rollout status'))
    identities = await nodes.waitUntilAllAreWell()
    service = `${await kubectl('get', 'service', 'hp-p2p', '-o', 'jsonpath={.spec.clusterIP}')}:8080`
    await lab.shell(`echo RCLONE_CONFIG_OFFSITE_TYPE=local >rclone.env\n${docker.guide('rclone.env')}`)
    await nodes.underLoad([`ws://${service}`], async () => {
      for (lab.cwd of [docker.previous, docker.current]) {
        await configure()
        await apply()
        await waitForRollout()
      }
    })
    expect(await nodes.waitUntilAllAreWell()).toEqual(identities)
    expect(await nodes.exec(0, 'hp-p2p', '--version')).toBe(await lab.run(...CLI, '--version'))
    // A node answers reads only in the sandbox.
    expect(await nodes.client(0, '--read', 'get')).toBe(String(nodes.total))
  })

  it('loses no request of a client that never retries, in two rollouts', async () => {
    await nodes.underLoad([`http://${service}`], async () => {
      for (const _ of [1, 2]) {
        await kubectl('rollout', 'restart', 'statefulset/hp-p2p')
        await waitForRollout()
      }
    })
  })

  it("deploys the new image's project, and survives a request that reaches the memory limit", async () => {
    for (const index of [0, 1]) await nodes.exec(index, 'hp-p2p', 'deploy', '/project')
    expect(await nodes.exec(2, 'hp-p2p', 'deploy', '/project', '--wait', '300')).toContain('in force')
    // `kubectl exec` can lose the exit code of a command that is silent for long.
    const growing = lab.run(...CLI, 'client', `ws://${service}`, '--timeout', '120', '--request', 'grow')
    await expect(growing).rejects.toThrow('failed')
    expect((await nodes.logs(2)) + (await nodes.exec(2, 'hp-p2p', 'logs'))).toMatch(
      /memory limit|ERR_MEMORY_ALLOCATION_FAILED/
    )
    await nodes.add(3)
    expect(await kubectl('get', 'pods', '-o', 'jsonpath={..containerStatuses[*].restartCount}')).toMatch(/^[0 ]+$/)
  })

  it("answers every request while the founder's pod is deleted with its volume, and allows no eviction meanwhile", async () => {
    await lab.retry("kubectl get pdb hp-p2p -o 'jsonpath={.status.disruptionsAllowed}' | grep -x 1")
    await nodes.underLoad([`http://${service}`], async () => {
      await loseVolume(0)
      await lab.retry('kubectl get pod hp-p2p-0')
      const eviction = { apiVersion: 'policy/v1', kind: 'Eviction', metadata: { name: 'hp-p2p-2' } }
      const evict = ['kubectl', 'create', '--raw', '/api/v1/namespaces/hp-p2p/pods/hp-p2p-2/eviction', '-f', '-']
      expect((await lab.attempt(evict, JSON.stringify(eviction))).output).toContain('disruption budget')
      const { publicKey } = await nodes.waitUntilAbstaining(0)
      await waitForRollout()
      expect((await nodes.status(0))!.notVoting?.map((each) => each.publicKey)).not.toContain(publicKey)
    })
    expect(await nodes.waitUntilAllAreWell()).toEqual(identities)
    await nodes.expectNoDoubleVote()
  })

  it('makes an encrypted backup of each node, and copies it with rclone', async () => {
    const folders = await Promise.all(ALL.map((index) => pathOfClaim(lab, `backups-hp-p2p-${index}`)))
    for (const folder of folders) await lab.shell(`rm ${folder}/.tried`)
    for (const [index, folder] of folders.entries()) {
      await lab.retry(`ls ${folder}/.tried`)
      await lab.shell(`cp $(ls ${folder}/offsite/*.hpb.age | tail -n 1) node${index}.hpb.age`)
    }
  })

  it('founds nothing when all volumes are lost and the Secrets stay, and is restored from those backups', async () => {
    const [replace, wait, restore] = docker.guide('delete pod --all').split('\n') as [string, string, string]
    const replacePods = async (components: string) => {
      await configure('current', components)
      await lab.shell(`${replace}\n${wait}`)
    }
    await loseVolume(...ALL)
    for (const index of ALL) await nodes.waitForLog(index, 'founds no network and waits')
    await replacePods('../sandbox, ../stopped')
    for (const index of ALL) await lab.shell(restore.replaceAll(/(?<=node|hp-p2p-)0/g, String(index)))
    // No ledger can close now, and the pods must get ready all the same.
    await replacePods('../sandbox')
    for (const index of ALL) await nodes.exec(index, 'hp-p2p', 'forget-votes', '/data/node')
    expect(await nodes.waitUntilAllAreWell()).toEqual(identities)
    await nodes.add(1)
  })

  it('lets a node join by an invitation, and come back after the loss of its volume', async () => {
    const line = await nodes.exec(
      0,
      'hp-p2p',
      'invite',
      '--address',
      'hp-p2p-0.hp-p2p-peers.hp-p2p.svc.cluster.local:22860'
    )
    for (const index of [1, 2]) await nodes.exec(index, 'hp-p2p', 'unl', 'add', line)
    await writeFile(join(lab.cwd, 'invitation.txt'), `${line}\n`)
    await kubectl('config', 'set-context', '--current', '--namespace=firm')
    await edit('single-node', (text) => text.replace('namespace: hp-p2p', 'namespace: firm'))
    const lines = docker.guide('invitation.txt').replaceAll(/(?<=namespace |-n )hp-p2p/g, 'firm')
    await lab.shell(lines.replace(/kubectl .* logs -f.*/, ''))
    const { publicKey } = await nodes.waitFor(0, 'is a validator', ({ role }) => role === 'validator')
    await waitForRollout()
    await loseVolume(0)
    expect(await nodes.waitUntilAbstaining(0)).toMatchObject({ publicKey, role: 'validator' })
  })
})
