/**
 * Debian machines with a real systemd, as containers of systemd-nspawn. They share a network that has no route out.
 * Each writes to its own overlay of one tree, which debootstrap makes once and which stays in /var/cache/hp-p2p-tests.
 */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { text } from 'node:stream/consumers'
import { needs } from './needs.ts'
import { run } from './pack.ts'
import { waitUntil } from './wait.ts'

const SUITE = 'bookworm'
const PACKAGES = 'systemd,systemd-sysv,dbus,sudo,curl,ca-certificates,iproute2,libstdc++6,libatomic1,bubblewrap,caddy'
const PATH = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin'
/** The account that gives all commands. It may use sudo, and its home is closed to others. */
const OPERATOR = 'olga'

export const NEEDS_MACHINES = needs(
  'root, debootstrap and systemd-nspawn',
  process.getuid?.() === 0 &&
    ['debootstrap', 'systemd-nspawn'].every((tool) => spawnSync(tool, ['--version']).status === 0)
)

const ip = (words: string) => run('/', 'ip', ...words.split(' '))

/** Returns a tree of Debian, which nobody may change. */
export async function bootstrap(): Promise<string> {
  const tree = `/var/cache/hp-p2p-tests/${SUITE}-${createHash('sha256').update(PACKAGES).digest('hex').slice(0, 8)}`
  if (existsSync(tree)) return tree
  await mkdir(dirname(tree), { recursive: true })
  // Several test files begin together, and the work takes minutes, so one does it for all.
  const script = `[ ! -e "$0" ] || exit 0
    debootstrap --variant=minbase --include=${PACKAGES} ${SUITE} "$0.$$"
    mv "$0.$$" "$0"`
  await run('/', 'flock', `${tree}.lock`, 'sh', '-ec', script, tree)
  return tree
}

/** Lists this process's control groups in the hierarchies that systemd manages, under cgroup v2 or v1. */
function ownControlGroups(): string[] {
  const lines = readFileSync('/proc/self/cgroup', 'utf8')
  const [unified = '', named = ''] = [/^0::(.*)/m, /:name=systemd:(.*)/].map((line) => line.exec(lines)?.[1])
  const groups = named === '' ? [unified] : [`unified${unified}`, `systemd${named}`]
  return groups.map((group) => join('/sys/fs/cgroup', group)).filter(existsSync)
}

export class Machine {
  readonly name: string
  /** The machine's files, as the test sees them. */
  readonly root: string
  readonly namespace: string
  #container: ChildProcess | undefined
  #init = ''
  readonly #groups: string[]

  constructor(name: string, root: string, namespace: string) {
    this.name = name
    this.root = root
    this.namespace = namespace
    this.#groups = ownControlGroups().map((group) => join(group, namespace))
  }

  async boot(): Promise<void> {
    // The host may have no systemd that would give each container a control group.
    for (const group of this.#groups) await mkdir(group)
    const enter = this.#groups.map((group) => `echo $$ > '${group}/cgroup.procs' && `).join('')
    const options = [
      '--boot',
      '--register=no',
      '--keep-unit',
      '--link-journal=no',
      '--resolv-conf=off',
      '--console=passive'
    ]
    const own = [`--directory=${this.root}`, `--machine=${this.namespace}`, `--hostname=${this.name}`]
    const network = `--network-namespace-path=/run/netns/${this.namespace}`
    const container = spawn('sh', ['-c', `${enter}exec systemd-nspawn "$@"`, 'sh', ...options, ...own, network], {
      env: { PATH, SYSTEMD_NSPAWN_UNIFIED_HIERARCHY: '1' },
      stdio: ['ignore', 'ignore', 'pipe']
    })
    this.#container = container
    const complaint = text(container.stderr)
    await waitUntil(`the boot of ${this.name}`, async () => {
      if (container.exitCode !== null) throw new Error(await complaint)
      this.#init = (await run('/', 'pgrep', '-xP', String(container.pid), 'systemd').catch(() => '')).trim()
      if (this.#init === '') return false
      return /running|degraded/.test((await this.attempt('systemctl is-system-running --wait')).output)
    })
  }

  /** Runs a shell command in the operator's home. `output` has stdout and stderr. */
  async attempt(command: string): Promise<{ code: number | null; output: string }> {
    if (this.#init === '') throw new Error(`${this.name} is off`)
    const enter = [`--target=${this.#init}`, '--all', '--root', '--wd', 'runuser', '-u', OPERATOR, '--']
    const script = `exec 2>&1; set -eo pipefail; cd; ${command}`
    const child = spawn('nsenter', [...enter, 'bash', '-c', script], {
      env: { PATH },
      stdio: ['ignore', 'pipe', 'pipe']
    })
    const [output, complaint] = await Promise.all([text(child.stdout), text(child.stderr), once(child, 'close')])
    if (process.env.HP_DEBUG) process.stderr.write(`${this.name}$ ${command}\n${output}${complaint}`)
    return { code: child.exitCode, output: (output + complaint).trim() }
  }

  /** Like `attempt`, for a command that must succeed. */
  async run(command: string): Promise<string> {
    const { code, output } = await this.attempt(command)
    if (code !== 0) throw new Error(`${this.name}$ ${command}\n${output}`)
    return output
  }

  /** Copies a file or folder into the operator's home. */
  async receive(path: string): Promise<void> {
    await run('/', 'cp', '-a', path, join(this.root, 'home', OPERATOR))
    await this.run(`sudo chown -R ${OPERATOR}: .`)
  }

  /** Shuts the machine down in order, or kills all its processes. */
  async halt(how: 'shutdown' | 'kill'): Promise<void> {
    const container = this.#container
    if (container?.exitCode === null && container.signalCode === null) {
      const ended = once(container, 'exit')
      if (how === 'kill' && this.#init !== '') process.kill(Number(this.#init), 'SIGKILL')
      else container.kill('SIGTERM')
      await ended
    }
    this.#init = ''
    for (const group of this.#groups.filter(existsSync)) await run('/', 'find', group, '-type', 'd', '-delete')
  }
}

export class Machines {
  readonly #undo: (() => Promise<unknown>)[] = []

  /**
   * Boots a machine for each name. They know each other as NAME.DOMAIN.
   *
   * @param files a tree that all of them get on top of Debian's
   */
  async start(names: string[], domain: string, files: string): Promise<Machine[]> {
    const tree = await bootstrap()
    const folder = await mkdtemp('/var/tmp/hp-machines-')
    this.#undo.push(() => rm(folder, { recursive: true }))
    const hub = await this.#addNamespace('hub')
    await ip(`-n ${hub} link add hub up type bridge`)
    const hosts = names.map((name, index) => `10.82.0.${index + 1} ${name}.${domain} ${name}\n`).join('')
    const machines: Machine[] = []
    for (const [index, name] of names.entries()) {
      const namespace = await this.#addNamespace(name)
      await ip(`-n ${hub} link add port${index} up master hub type veth peer name eth0 netns ${namespace}`)
      await ip(`-n ${namespace} address add 10.82.0.${index + 1}/24 dev eth0`)
      for (const link of ['lo', 'eth0']) await ip(`-n ${namespace} link set ${link} up`)
      const root = join(folder, name)
      for (const part of ['', '.upper', '.work']) await mkdir(root + part)
      const layers = `lowerdir=${files}:${tree},upperdir=${root}.upper,workdir=${root}.work`
      await run('/', 'mount', '-t', 'overlay', '-o', layers, 'overlay', root)
      this.#undo.push(() => run('/', 'umount', root))
      await writeFile(join(root, 'etc/hosts'), `127.0.0.1 localhost\n${hosts}`)
      await writeFile(join(root, 'etc/hostname'), name)
      await writeFile(join(root, 'etc/resolv.conf'), '')
      await writeFile(join(root, 'etc/sudoers.d/operator'), `${OPERATOR} ALL=(ALL) NOPASSWD: ALL\n`)
      await run('/', 'chroot', root, 'useradd', '--create-home', '--key', 'HOME_MODE=0700', OPERATOR)
      const machine = new Machine(name, root, namespace)
      this.#undo.push(() => machine.halt('kill'))
      await machine.boot()
      machines.push(machine)
    }
    return machines
  }

  async #addNamespace(name: string): Promise<string> {
    const namespace = `hp-machine-${process.pid}-${name}`
    await ip(`netns add ${namespace}`)
    this.#undo.push(() => ip(`netns delete ${namespace}`))
    return namespace
  }

  async remove(): Promise<void> {
    for (const undo of this.#undo.splice(0).reverse()) await undo()
  }
}
