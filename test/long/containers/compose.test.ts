/** Follows docs/containers.md with cfg/container on Docker's engine. It is one scenario, whose tests build on each other. */
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFailed, onTestFinished } from 'vitest'
import { buildRelease, PREVIOUS_RELEASE } from '../../helpers/old-release.ts'
import { failAfterFailure } from '../../helpers/scenario.ts'
import { CLI, type Docker, startDocker } from './docker.ts'
import { Lab, NEEDS_LAB } from './lab.ts'
import { ALL, Validators } from './network.ts'

const FOLDER = 'cfg/container/validators'
const SERVICES = ALL.map((index) => `node${index + 1}`)
const URLS = ALL.map((index) => `ws://127.0.0.1:${8081 + index}`)

describe('Compose', { ...NEEDS_LAB, timeout: 1_200_000 }, () => {
  let docker: Docker
  let lab: Lab
  let nodes: Validators
  let identities: unknown[]
  const compose = (...words: string[]) => lab.run('docker', 'compose', ...words)
  const up = (...services: string[]) => compose('up', '--detach', ...services)
  const upgrade = () => lab.shell(docker.guide('compose build'))
  const listIds = (...services: string[]) => compose('ps', '--quiet', ...services)

  async function startFrom(checkout: string): Promise<Validators> {
    await lab.shell(`cd ${checkout}\n${docker.guide(`cd ${FOLDER}`, checkout)}`)
    lab.cwd = join(checkout, FOLDER)
    const { name } = JSON.parse(await compose('config', '--format=json'))
    return new Validators(lab, {
      exec: (index) => ['docker', 'exec', `${name}-${SERVICES[index]}-1`],
      logs: (index) => ['docker', 'logs', `${name}-${SERVICES[index]}-1`],
      volume: (index) => join(lab.folder, `lib/docker/volumes/${name}_data${index + 1}/_data`)
    })
  }

  /** Its program goes on top of today's image, which spares a second build from the sources. */
  async function preparePreviousRelease(): Promise<void> {
    buildRelease(PREVIOUS_RELEASE.commit, docker.previous)
    const recipe = `FROM hp-p2p
      USER root
      RUN rm -r /opt/hp-p2p/dist
      COPY --chmod=755 dist /opt/hp-p2p/dist
      COPY package.json /opt/hp-p2p
      USER node`
    await writeFile(join(docker.previous, 'cfg/container/Containerfile'), recipe)
    // That release refuses a key that only today's template has.
    const json = join(docker.project, 'contract.json')
    const { privateevents: _, ...known } = JSON.parse(await readFile(json, 'utf8'))
    await writeFile(json, JSON.stringify(known))
  }

  beforeAll(async () => {
    lab = await Lab.start()
    docker = await startDocker(lab)
  }, 1_800_000)

  beforeEach((context) => {
    failAfterFailure(context)
    // Compose itself says only that a container is unhealthy.
    onTestFailed(async () => console.error((await lab.attempt(['docker', 'compose', 'logs', '--tail=30'])).output))
  })

  afterAll(() => lab?.remove(), 300_000)

  it('upgrades the previous release with no edit, and answers every request meanwhile', async () => {
    await preparePreviousRelease()
    nodes = await startFrom(docker.previous)
    identities = await nodes.waitUntilAllAreWell()
    // The version's number changes only at a release.
    const readManifest = (index: number) => nodes.exec(index, 'cat', '/opt/hp-p2p/package.json')
    const manifest = await lab.run('cat', join(docker.current, 'package.json'))
    expect(await readManifest(0)).not.toBe(manifest)
    await lab.shell(`cd ${docker.previous}; rm -r dist node_modules src scripts; cp -a ${docker.current}/. .`)
    await nodes.underLoad(URLS, upgrade)
    expect(await nodes.waitUntilAllAreWell()).toEqual(identities)
    for (const index of ALL) expect(await readManifest(index)).toBe(manifest)
    await compose('down')
  })

  describe('in a second checkout', () => {
    let trial: Validators

    it('founds a network of its own, with the project in the sandbox', async () => {
      trial = await startFrom(docker.current)
      const all = await trial.waitUntilAllAreWell()
      expect(new Set(all.map(({ publicKey }) => publicKey)).size).toBe(4)
      expect(new Set(all.map(({ fullNetworkId }) => fullNetworkId)).size).toBe(1)
      await trial.add(3)
      await trial.expectClosed()
      // A node answers reads only in the sandbox.
      expect(await trial.client(3, '--read', 'get')).toBe('1')
      expect(await trial.exec(0, 'cat', '/data/node/cfg/hp.cfg')).not.toContain('"seckey"')
      expect(await trial.exec(0, 'ls', '-A', '/founding')).toBe('')
    })

    it("runs a new Python project on the image's Python", async () => {
      const lines = 'cd /tmp; pip --version; hp-p2p init rows --template python; hp-p2p check rows'
      expect(await trial.exec(0, 'sh', '-ec', lines)).toContain('(python 3.15)')
    })

    it('runs a node without the sandbox only with SANDBOX=off', async () => {
      await lab.shell("sed -i '/=unconfined/d' compose.yaml")
      await up('node1')
      await trial.waitForLog(0, 'the sandbox cannot be used')
      await lab.shell('echo SANDBOX=off >>.env; docker compose up --wait node1')
      await trial.add(0)
    })

    it('deletes only that network', async () => {
      await compose('down', '--volumes')
      lab.cwd = join(docker.previous, FOLDER)
      await compose('up', '--wait')
      expect(await nodes.waitUntilAllAreWell()).toEqual(identities)
      await nodes.add(0)
    })
  })

  it('refuses a second container on a volume', async () => {
    await expect(compose('run', '--rm', '-T', 'node1', 'hp-p2p', 'run')).rejects.toThrow(
      'a node runs on /data/node already'
    )
  })

  it('deploys a change of the project', async () => {
    await lab.shell(`sed -i "s/=== 'get'/=== 'total'/" ${docker.project}/bin/contract.mjs`)
    await lab.shell(docker.guide('hp-p2p deploy'))
    await lab.retry(`${CLI.join(' ')} client ${URLS[3]} --read total | grep -x ${nodes.total}`)
  })

  it('replaces no further validator once one has failed, or while one is down', async () => {
    const others = await listIds(...SERVICES.slice(1))
    await lab.shell('echo HP_P2P_CFG_HISTORY=mistyped >nodes.env')
    await expect(upgrade()).rejects.toThrow(/node1-1 (is unhealthy|exited)/)
    await compose('stop', 'node1')
    await expect(upgrade()).rejects.toThrow('"node1" is not running')
    expect(await listIds(...SERVICES.slice(1))).toBe(others)
    await nodes.add(1)
    await lab.shell('echo >nodes.env')
  })

  it('founds nothing on the founder’s emptied volume, and is not healthy until it votes again', async () => {
    await compose('stop')
    await lab.shell(`find ${await nodes.access.volume(0)} -mindepth 1 -delete`)
    await up('node1')
    await nodes.waitForLog(0, 'founds no network and waits for its own')
    expect(await nodes.exec(0, 'ls', '/data')).toBe('')
    await up()
    await nodes.waitUntilAbstaining(0)
    await nodes.add(1)
    await compose('up', '--wait', 'node1')
    const { notVoting, publicKey } = (await nodes.status(0))!
    expect(notVoting?.map((each) => each.publicKey)).not.toContain(publicKey)
    // Without the second, the quorum needs the one that has come back.
    await compose('kill', 'node2')
    await nodes.add(0)
    await nodes.expectNoDoubleVote()
    await compose('up', '--wait')
  })

  it('is restored from backups after the loss of all data and keys', async () => {
    const onEach = (words: string) =>
      lab.shell(SERVICES.map((name) => docker.guide(words).replaceAll('node1', name)).join(''))
    await nodes.waitUntilAllAreWell()
    await onEach('hp-p2p backup -')
    await compose('down', '--volumes')
    await onEach('compose stop node1')
    for (const index of ALL) await nodes.waitUntilAbstaining(index)
    for (const name of SERVICES) await compose('exec', '-T', name, 'hp-p2p', 'forget-votes', '/data/node')
    expect(await nodes.waitUntilAllAreWell()).toEqual(identities)
    await nodes.add(1)
  })

  it('turns on backups to restic without losing a request', async () => {
    await writeFile(join(lab.cwd, 'restic.env'), 'RESTIC_REPOSITORY=/data/repository\nRESTIC_PASSWORD=secret\n')
    await lab.shell(docker.guide('restic init'))
    await nodes.underLoad(URLS, upgrade)
    await lab.retry('docker compose exec backups1 ls /backups/.tried')
    expect((await nodes.status(0))?.backup, await compose('logs', 'backups1')).toMatchObject({
      failure: null,
      copy: { failure: null }
    })
    await compose('exec', 'backups1', 'sh', '-ec', 'restic dump latest /node.hpb | hp-p2p restore - /tmp/restored')
    await compose('kill')
  })

  it('runs the file with a validator and an observer on Podman', async () => {
    const podman = await Lab.start()
    onTestFinished(() => podman.remove(), 300_000)
    await lab.shell(
      `cd ${docker.current}/cfg/container; COMPOSE_PROJECT_NAME=hp-p2p docker compose build; docker save -o ~/images.tar hp-p2p-node{1,2}`
    )
    // The lab has no systemd, and may mix both versions of control groups, which crun does not support.
    const settings = `containers = { cgroups = "no-conmon", default_ulimits = [] }
      network = { network_backend = "netavark" }
      engine = { runtime = "runc", cgroup_manager = "cgroupfs", events_logger = "file", lock_type = "file" }`
    await podman.shell(`echo '${settings}' >/etc/containers/containers.conf
      podman load -i ${lab.folder}/images.tar
      sed 's|systempaths=unconfined|unmask=/proc/*|' ${docker.current}/cfg/container/compose.yaml >compose.yaml`)
    await podman.serve('podman', 'system', 'service', '--time=0', 'unix:///run/docker.sock')
    await podman.retry('test -e /run/docker.sock')
    await podman.shell('COMPOSE_PROJECT_NAME=hp-p2p docker-compose up --detach --no-build')
    await podman.retry('podman healthcheck run hp-p2p-node2-1')
    for (const call of ['--send', '--read'])
      expect(await podman.run(...CLI, 'client', 'ws://127.0.0.1:8081', '--timeout', '120', call, 'hello')).toBe('HELLO')
  })
})
