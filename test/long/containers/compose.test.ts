/** Follows docs/containers.md with cfg/container on Docker's engine. The tests build on each other. */
import { appendFile, mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest'
import { CLI, type Docker, startDocker } from './docker.ts'
import { failAfterFailure, Lab, NEEDS_LAB } from './lab.ts'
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
  const readConfig = async () => JSON.parse(await compose('config', '--format=json'))
  const upgrade = () => lab.shell(docker.guide('compose build'))
  const listIds = (...services: string[]) => compose('ps', '--quiet', ...services)
  const emptyVolume = async (index: number) => lab.shell(`find ${await nodes.access.volume(index)} -mindepth 1 -delete`)

  async function enter(checkout: string): Promise<Validators> {
    lab.cwd = join(checkout, FOLDER)
    const { name } = await readConfig()
    return new Validators(lab, {
      exec: (index) => ['docker', 'exec', `${name}-${SERVICES[index]}-1`],
      logs: (index) => ['docker', 'logs', `${name}-${SERVICES[index]}-1`],
      volume: (index) => join(lab.folder, `lib/docker/volumes/${name}_data${index + 1}/_data`)
    })
  }

  async function startFrom(checkout: string): Promise<Validators> {
    await lab.shell(`cd ${checkout}\n${docker.guide(`cd ${FOLDER}`, checkout)}`)
    return await enter(checkout)
  }

  async function expectToWait(index: number): Promise<void> {
    await nodes.waitForLog(index, 'founds no network and waits for its own')
    expect(await nodes.exec(index, 'ls', '/data')).toBe('')
  }

  beforeAll(async () => {
    docker = await startDocker()
    lab = docker.lab
  }, 1_800_000)

  beforeEach(failAfterFailure)

  afterAll(() => lab?.remove(), 300_000)

  it('takes any path of a project, and gives the nodes the settings in nodes.env but none from .env', async () => {
    await lab.run('cp', '-r', join(docker.current, FOLDER), 'settings')
    lab.cwd = join(lab.folder, 'settings')
    const project = join(lab.folder, 'Zoë\'s "new" $HOME #1 \\n')
    await mkdir(project)
    await expect(compose('config')).rejects.toThrow('run setup.sh')
    await lab.run('sh', 'setup.sh', project)
    await appendFile(join(lab.cwd, '.env'), 'HP_P2P_CFG_HISTORY=30d\r\nHP_P2P_CFG_UPNP=auto\r\n')
    await writeFile(join(lab.cwd, 'nodes.env'), 'HP_P2P_CFG_LOGLEVEL=debug\r\n')
    const { services } = await readConfig()
    for (const name of SERVICES) {
      expect(services[name].volumes.at(-1).source.replace('$$', '$')).toBe(project)
      expect(services[name].environment).toMatchObject({ HP_P2P_CFG_LOGLEVEL: 'debug', HP_P2P_CFG_UPNP: 'off' })
      expect(services[name].environment).not.toHaveProperty('HP_P2P_CFG_HISTORY')
    }
  })

  it('upgrades the previous release with no edit, and answers every request meanwhile', async () => {
    nodes = await startFrom(docker.previous)
    identities = await nodes.waitUntilAllAreWell()
    await lab.shell(`cd ${docker.previous}; rm -r src scripts; cp -a ${docker.current}/. .`)
    await compose('build')
    await nodes.underLoad(URLS, upgrade)
    expect(await nodes.waitUntilAllAreWell()).toEqual(identities)
    for (const index of ALL)
      expect(await nodes.exec(index, 'hp-p2p', '--version')).toBe(await lab.run(...CLI, '--version'))
  })

  it('replaces no further validator once one has failed or is down', async () => {
    const others = await listIds(...SERVICES.slice(1))
    await nodes.underLoad(URLS, async () => {
      await lab.shell('echo HP_P2P_CFG_HISTORY=mistyped >nodes.env')
      await expect(upgrade()).rejects.toThrow(/node1-1 (is unhealthy|exited)/)
      expect(await listIds(...SERVICES.slice(1))).toBe(others)
      await lab.shell('echo >nodes.env; docker compose up --build --wait node1')
      await compose('kill', 'node3')
      const running = await listIds()
      await lab.shell('echo HP_P2P_CFG_HISTORY=30d >>.env')
      await expect(upgrade()).rejects.toThrow('"node3" is not running')
      expect(await listIds()).toBe(running)
    })
    expect(await nodes.logs(0)).not.toContain('nodes.env')
    await compose('down')
  })

  it('founds a network of its own in a second checkout, with the project in the sandbox', async () => {
    const trial = await startFrom(docker.current)
    const all = await trial.waitUntilAllAreWell()
    expect(new Set(all.map(({ publicKey }) => publicKey)).size).toBe(4)
    expect(new Set(all.map(({ fullNetworkId }) => fullNetworkId)).size).toBe(1)
    await trial.add(3)
    await trial.expectClosed()
    // A node answers reads only in the sandbox.
    expect(await trial.client(3, '--read', 'get')).toBe('1')
    expect(await trial.exec(0, 'cat', '/data/node/cfg/hp.cfg')).not.toContain('"seckey"')
    expect(await trial.exec(0, 'ls', '-A', '/founding')).toBe('')
    await compose('down', '--volumes')
  })

  it('runs one without the sandbox only with SANDBOX=off', async () => {
    const trial = await enter(docker.current)
    await lab.shell("sed -i '/=unconfined/d' compose.yaml")
    await up()
    await trial.waitForLog(0, 'the sandbox cannot be used')
    await lab.shell('echo SANDBOX=off >>.env; docker compose up --wait')
    await trial.add(1)
    await compose('down', '--volumes')
  })

  it('still has the first network after that, and warns of a misplaced setting', async () => {
    await enter(docker.previous)
    await up()
    expect(await nodes.waitUntilAllAreWell()).toEqual(identities)
    expect(await nodes.logs(0)).toMatch(/HP_P2P_CFG_HISTORY .* is ignored.*nodes\.env/)
    await nodes.add(0)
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

  it('founds nothing on the founder’s emptied volume, and is not healthy until it votes again', async () => {
    await compose('down')
    await emptyVolume(0)
    await up('node1')
    await expectToWait(0)
    await up()
    await nodes.waitUntilAbstaining(0)
    await nodes.underLoad(URLS, () => compose('up', '--wait', 'node1'))
    const { notVoting, publicKey } = (await nodes.status(0))!
    expect(notVoting?.map((each) => each.publicKey)).not.toContain(publicKey)
    // Without the second, the quorum needs the one that has come back.
    await compose('stop', 'node2')
    await nodes.add(0)
    await nodes.expectNoDoubleVote()
  })

  it('founds nothing when all data volumes are emptied, and is restored from backups even without its keys', async () => {
    const onEach = (words: string) =>
      lab.shell(SERVICES.map((name) => docker.guide(words).replaceAll('node1', name)).join(''))
    await up()
    await nodes.waitUntilAllAreWell()
    await onEach('hp-p2p backup -')
    await compose('down')
    for (const index of ALL) await emptyVolume(index)
    await up()
    for (const index of ALL) await expectToWait(index)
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
    await compose('down')
  })

  it('runs the file with a validator and an observer on Podman', async () => {
    const podman = await Lab.start()
    onTestFinished(() => podman.remove(), 300_000)
    await lab.shell(
      `cd ${docker.current}/cfg/container; COMPOSE_PROJECT_NAME=hp-p2p docker compose build; docker save -o ~/images.tar hp-p2p-node{1,2}`
    )
    // The lab has no systemd, and mixes both versions of control groups, which crun does not support.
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
