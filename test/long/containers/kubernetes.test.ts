/** Follows docs/containers.md with cfg/kubernetes on a real kubelet. It is one scenario, whose tests build on each other. */
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { createKeyPair } from '../../../src/base/crypto/index.ts'
import { createContractDir, keyFieldsOf } from '../../../src/config/index.ts'
import { failAfterFailure } from '../../helpers/scenario.ts'
import { waitUntil } from '../../helpers/wait.ts'
import { importImages, pathOfClaim, startCluster } from './cluster.ts'
import { CLI, type Docker, startDocker } from './docker.ts'
import { Lab, LONG, NEEDS_LAB } from './lab.ts'
import { ALL, Validators } from './network.ts'

const IMAGE = 'registry.example.org/my-project'
const SANDBOX = 'components:\n  - ../sandbox\n'
const WITHOUT_SANDBOX = { name: 'hp-p2p-settings', behavior: 'merge', literals: ['HP_P2P_CFG_SANDBOX=off'] }
const GREEDY = "if (request.text === 'grow') for (const all = []; ; ) all.push(Buffer.alloc(1 << 24, 1))"

describe('Kubernetes', { ...NEEDS_LAB, timeout: 1_200_000 }, () => {
  const keys = createKeyPair()
  const overlays = new Map<string, string>()
  let docker: Docker
  let builder: Lab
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

  function configure(tag: number, components = '../sandbox'): Promise<void> {
    const literals = [`RECIPIENT=${docker.recipient}`, 'COPY_TO=offsite:/backups/offsite']
    // The component of the sandbox overrides the second.
    const maps = [{ name: 'hp-p2p-backups', behavior: 'merge', literals }, WITHOUT_SANDBOX]
    return edit('four-validators', (text) =>
      text
        .replace('newTag: "1"', `newTag: "${tag}"`)
        .replace(SANDBOX, `components: [${components}]\nconfigMapGenerator: ${JSON.stringify(maps)}\n`)
    )
  }

  function build(tag: number): Promise<string> {
    const lines = docker.guide('docker push').replace(/docker push.*/, '')
    return builder.shell(`cd ${docker.current}\n${lines.replace(`${IMAGE}:1`, `${IMAGE}:${tag}`)}`)
  }

  beforeAll(async () => {
    builder = await Lab.start()
    docker = await startDocker(builder)
    lab = await Lab.start()
    nodes = new Validators(lab, {
      exec: (index) => ['kubectl', 'exec', `hp-p2p-${index}`, '--'],
      logs: (index) => ['sh', '-c', `for each in prepare node; do kubectl logs hp-p2p-${index} -c $each; done`],
      volume: (index) => pathOfClaim(lab, `data-hp-p2p-${index}`)
    })
  }, 1_800_000)

  beforeEach(failAfterFailure)

  afterAll(async () => {
    await lab?.remove()
    await builder?.remove()
  }, 300_000)

  it("has the project in its image, and the project's keys in no layer", async () => {
    await writeFile(join(docker.project, 'user.key'), JSON.stringify(keyFieldsOf(keys)), { mode: 0o600 })
    await createContractDir(join(docker.project, 'mynode'), { keys })
    await build(2)
    await builder.run('sed', '-i', `/const total/a ${GREEDY}`, join(docker.project, 'bin/contract.mjs'))
    // On slow cores, the default budget would stop that request before the memory limit does.
    await builder.run('sed', '-i', '/budget/s/2000/25000/', join(docker.project, 'contract.json'))
    await build(3)
    // The lab has no registry, so the images reach the cluster in a file.
    const plain = 'registry.example.org/hp-p2p:1'
    await builder.shell(`docker tag hp-p2p ${plain}; docker save -o images.tar ${plain} ${IMAGE}`)
    const search = async (text: string) => (await builder.attempt(['grep', '-qaF', text, 'images.tar'])).code
    expect(await search(GREEDY)).toBe(0)
    expect(await search(Buffer.from(keys.secretKey).toString('hex'))).toBe(1)
  })

  it("founds a network, after a first apply with the previous release's manifests and a wrong image", async () => {
    await startCluster(lab)
    await importImages(lab, join(builder.folder, 'images.tar'))
    const [createNamespace, applyOverlay, ...wait] = docker.guide('create namespace').split('\n')
    lab.cwd = docker.previous
    await lab.shell(`${createNamespace}\n${applyOverlay}`)
    await lab.retry('[ $(kubectl get pods | grep -c Image) = 4 ]')

    lab.cwd = docker.current
    await lab.shell(`echo RCLONE_CONFIG_OFFSITE_TYPE=local >rclone.env\n${docker.guide('rclone.env')}`)
    await configure(2)
    await lab.shell([applyOverlay, ...wait].join('\n'))
    identities = await nodes.waitUntilAllAreWell()
    await nodes.add(2)
    // A node answers reads only in the sandbox.
    expect(await nodes.client(0, '--read', 'get')).toBe('1')
    await nodes.expectClosed()
    const secrets = (await kubectl('get', 'secrets', '-o', 'name')).split('\n')
    expect(secrets).toEqual([...ALL.map((index) => `secret/hp-p2p-${index}-key`), 'secret/hp-p2p-rclone'])
    expect(await nodes.exec(0, 'cat', '/data/node/cfg/hp.cfg')).not.toContain('"seckey"')
  })

  it('loses no request of a client that never retries, while a new image restarts the pods', async () => {
    service = `${await kubectl('get', 'service', 'hp-p2p', '-o', 'jsonpath={.spec.clusterIP}')}:8080`
    await configure(3)
    await nodes.underLoad([`http://${service}`], async () => {
      await apply()
      await waitForRollout()
    })
    expect(await nodes.waitUntilAllAreWell()).toEqual(identities)
  })

  it("deploys the new image's project, and survives a request that reaches the memory limit", async () => {
    for (const index of [0, 1]) await nodes.exec(index, 'hp-p2p', 'deploy', '/project')
    expect(await nodes.exec(2, 'hp-p2p', 'deploy', '/project', '--wait', '300')).toContain('in force')
    // `kubectl exec` can lose the exit code of a command that is silent for long.
    const growing = lab.run(...CLI, 'client', `ws://${service}`, '--timeout', '120', '--request', 'grow')
    // The allocation that fails is either the request's own, which throws, or one of the runtime's, which ends it.
    await expect(growing).rejects.toThrow(/failed on this request|crashed the program/)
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
      await configure(3, components)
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

  it('lets a node join by an invitation without the sandbox at the level restricted, and come back after the loss of its volume', async () => {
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
    const lines = docker.guide('invitation.txt').replaceAll(/(?<=namespace |-n )hp-p2p/g, 'firm')
    const [createNamespace, createSecret, applyOverlay] = lines.split('\n')
    await lab.shell(`${createNamespace}\n${createSecret}`)
    await kubectl('label', 'namespace', 'firm', 'pod-security.kubernetes.io/enforce=restricted')
    const moveToFirm = (text: string) => text.replace('namespace: hp-p2p', 'namespace: firm')
    await edit('single-node', moveToFirm)
    const applyStrictly = `${applyOverlay} --warnings-as-errors`
    await expect(lab.shell(`${applyStrictly} --dry-run=server`)).rejects.toThrow('would violate PodSecurity')
    const settings = `configMapGenerator: ${JSON.stringify([WITHOUT_SANDBOX])}\n`
    await edit('single-node', (text) => moveToFirm(text).replace(SANDBOX, settings))
    await lab.shell(applyStrictly)
    const { publicKey } = await nodes.waitFor(0, 'is a validator', ({ role }) => role === 'validator')
    await waitForRollout()
    await nodes.add(0)
    await expect(nodes.client(0, '--read', 'get')).rejects.toThrow('reads')
    await loseVolume(0)
    expect(await nodes.waitUntilAbstaining(0)).toMatchObject({ publicKey, role: 'validator' })
  })
})
