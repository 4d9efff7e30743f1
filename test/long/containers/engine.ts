/**
 * Podman in namespaces of its own, with no route out. Its containers, volumes and networks lie in a temporary folder,
 * and only the images come from the cache of image.ts.
 */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, openSync } from 'node:fs'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { needs } from '../../helpers/needs.js'
import { run } from '../../helpers/pack.js'
import { CACHE } from './image.js'

const has = (tool: string) => spawnSync(tool, ['--version']).status === 0

export const NEEDS_ENGINE = needs(
  'root, debootstrap, buildah, podman, runc, aardvark-dns, iptables and micromamba',
  process.getuid?.() === 0 &&
    ['debootstrap', 'buildah', 'podman', 'runc', 'iptables', 'micromamba'].every(has) &&
    existsSync('/usr/lib/podman/aardvark-dns')
)

const TOOLS = `${CACHE}/tools`
const PACKAGES = ['kubernetes-server', 'kubernetes-client', 'etcd', 'docker-compose']

/** A relative path keeps the containers below the test's own control group, and so within its limits. */
export const CGROUP_PARENT = `hp-engine-${process.pid}`

export interface Outcome {
  code: number
  stdout: string
  /** With stderr. */
  output: string
}

export class Engine {
  /** Keeps the namespaces, until its input ends. */
  readonly #holder = spawn('unshare', ['--net', '--mount', 'sh', '-c', 'echo; read _'])
  readonly #servers: ChildProcess[] = []
  readonly env: NodeJS.ProcessEnv

  private constructor(readonly folder: string) {
    this.env = {
      PATH: `${TOOLS}/bin:/usr/sbin:/usr/bin:/sbin:/bin`,
      HOME: folder,
      CONTAINERS_CONF: join(folder, 'containers.conf'),
      CONTAINERS_STORAGE_CONF: join(folder, 'storage.conf'),
      DOCKER_HOST: `unix://${folder}/podman.sock`,
      KUBECONFIG: join(folder, 'admin.json')
    }
  }

  static async start(): Promise<Engine> {
    if (!existsSync(`${TOOLS}/bin/kube-apiserver`))
      await run('/', 'micromamba', 'create', '-y', '-q', '-p', TOOLS, '-c', 'conda-forge', ...PACKAGES)
    const folder = await mkdtemp('/var/tmp/hp-engine-')
    // This machine may have no systemd. It may also mix both versions of control groups, which crun does not support.
    await writeFile(
      join(folder, 'containers.conf'),
      `[containers]
cgroups = "no-conmon"
default_ulimits = []
log_driver = "k8s-file"
[network]
network_backend = "netavark"
network_config_dir = "${folder}/networks"
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
lock_type = "file"
tmp_dir = "${folder}/tmp"
`
    )
    await writeFile(
      join(folder, 'storage.conf'),
      `[storage]
driver = "overlay"
graphroot = "${folder}/root"
runroot = "${folder}/run"
[storage.options]
additionalimagestores = ["${CACHE}/images"]
`
    )
    const engine = new Engine(folder)
    await once(engine.#holder.stdout, 'data')
    // Podman's name server has its files at a fixed place there, which another Podman on this machine may use.
    await engine.run('mount', '-t', 'tmpfs', 'tmpfs', '/run')
    await engine.run('ip', 'link', 'set', 'lo', 'up')
    return engine
  }

  #enter = (words: string[]): string[] => [`--target=${this.#holder.pid}`, '--net', '--mount', ...words]

  /** Starts a command in the namespace, and leaves its input open. */
  begin(words: string[]): { child: ChildProcess; outcome: Promise<Outcome> } {
    const child = spawn('nsenter', this.#enter(words), { env: this.env })
    child.stdin.on('error', () => {})
    const ended = Promise.all([text(child.stdout), text(child.stderr), once(child, 'close')])
    const outcome = ended.then(([stdout, stderr]) => ({
      code: child.exitCode ?? 1,
      stdout: stdout.trim(),
      output: stdout + stderr
    }))
    return { child, outcome }
  }

  attempt(words: string[], input = ''): Promise<Outcome> {
    const { child, outcome } = this.begin(words)
    child.stdin?.end(input)
    return outcome
  }

  /** Runs a command in the namespace, which must succeed. */
  async run(...words: string[]): Promise<string> {
    const { code, stdout, output } = await this.attempt(words)
    if (code !== 0) throw new Error(`$ ${words.join(' ')}\n${output}`)
    return stdout
  }

  /** The words that start a container. */
  readonly podmanRun = ['podman', 'run', '--pull=never', '--no-healthcheck', `--cgroup-parent=${CGROUP_PARENT}`]

  /** Starts a program that runs until the engine is removed. Its output goes to a file of its name. */
  serve(...words: string[]): void {
    const log = openSync(join(this.folder, `${words[0]}.log`), 'a')
    this.#servers.push(spawn('nsenter', this.#enter(words), { env: this.env, stdio: ['ignore', log, log] }))
  }

  logs = async (container: string): Promise<string> => (await this.attempt(['podman', 'logs', container])).output

  async remove(): Promise<void> {
    // The first try leaves the containers whose network others have used.
    const removeAll = () => this.run('podman', 'rm', '--all', '--force', '--time', '0')
    await removeAll().catch(removeAll)
    for (const server of this.#servers.filter((each) => each.exitCode === null && each.signalCode === null)) {
      server.kill('SIGKILL')
      await once(server, 'exit')
    }
    this.#holder.stdin.end()
    await once(this.#holder, 'exit')
    await run('/', 'find', '/sys/fs/cgroup', '-depth', '-type', 'd', '-name', CGROUP_PARENT, '-delete').catch(() => {})
    await rm(this.folder, { recursive: true })
  }
}
