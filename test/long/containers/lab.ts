/**
 * A private machine for a container engine. It has its own namespaces, no route out, and its files in a temporary folder.
 * All its processes end with the test's.
 */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { mkdtemp } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { text } from 'node:stream/consumers'
import { needs } from '../../helpers/needs.ts'
import { run } from '../../helpers/pack.ts'
import { waitUntil } from '../../helpers/wait.ts'
import { ControlGroups } from './control-groups.ts'
import { fetchTools } from './downloads.ts'

const TOOLS = ['debootstrap', 'dpkg-scanpackages', 'age', 'podman', 'iptables', 'nft', 'micromamba']

export const NEEDS_LAB = needs(
  `root, ${TOOLS.join(', ')}`,
  process.getuid?.() === 0 && TOOLS.every((tool) => spawnSync(tool, ['--version']).status === 0)
)

export const LONG = { timeoutMs: 600_000, everyMs: 2000 }
/** The lab's own address, which exists only in its namespace. */
export const ADDRESS = '10.200.0.1'

export interface Outcome {
  code: number
  stdout: string
  /** With stderr. */
  output: string
}

/** The lab's first process, which runs until its input ends. */
const bootScript = (groups: ControlGroups) => `
  hostname lab
  mkdir lib log {etc,opt}{,-work}
  mount -t tmpfs tmpfs /run
  for each in lib log; do mount --bind $each /var/$each; done
  for each in etc opt; do mount -t overlay overlay -o lowerdir=/$each,upperdir=$each,workdir=$each-work /$each; done
  rm -f /etc/resolv.conf /etc/hosts
  echo 'nameserver ${ADDRESS}' >/etc/resolv.conf
  echo '127.0.0.1 localhost lab' >/etc/hosts
  # A user namespace may mount these two only if an uncovered one exists.
  mkdir /run/proc /run/sys; mount -t proc proc /run/proc; mount -t sysfs sysfs /run/sys
  # The engines must change no setting of the real machine.
  umount -R /sys; mount --bind -o ro /run/sys /sys; mount -t tmpfs tmpfs /sys/fs/cgroup
  mount --bind -o ro /proc/sys /proc/sys; mount --bind /run/proc/sys/net /proc/sys/net
  ${groups.mountScript}
  mount --make-rshared /
  ip link set lo up; ip link add lab0 type bridge; ip address add ${ADDRESS}/24 dev lab0; ip link set lab0 up
  : >booted
  read _`

export class Lab {
  readonly folder: string
  readonly tools: string
  /** Where commands run. */
  cwd: string
  readonly #groups: ControlGroups
  readonly #holder: ChildProcess

  private constructor(folder: string, tools: string) {
    this.folder = folder
    this.tools = tools
    const namespaces = ['--net', '--mount', '--pid', '--uts', '--ipc', '--cgroup', '--fork', '--mount-proc']
    this.cwd = folder
    this.#groups = new ControlGroups(basename(folder))
    this.#holder = this.#spawn('unshare', ...namespaces, 'bash', '--norc', '-ec', bootScript(this.#groups))
    this.#holder.stderr?.pipe(process.stderr)
  }

  static async start(): Promise<Lab> {
    const tools = await fetchTools()
    const lab = new Lab(await mkdtemp('/var/tmp/hp-lab-'), tools)
    await waitUntil('the lab', () => existsSync(join(lab.folder, 'booted')))
    lab.#groups.delegate()
    return lab
  }

  #spawn(...words: string[]) {
    const env = { PATH: `${this.tools}/bin:/usr/sbin:/usr/bin:/sbin:/bin`, HOME: this.folder }
    return spawn('sh', ['-ec', `${this.#groups.enterScript}\nexec "$@"`, 'sh', ...words], { env, cwd: this.folder })
  }

  /** Starts a command in the lab, and leaves its input open. */
  begin(words: string[]): { child: ChildProcess; outcome: Promise<Outcome> } {
    const { pid } = this.#holder
    const namespaces = ['--net', '--mount', '--uts', '--ipc', '--cgroup', `--pid=/proc/${pid}/ns/pid_for_children`]
    const child = this.#spawn('nsenter', `--target=${pid}`, ...namespaces, `--wdns=${this.cwd}`, ...words)
    child.stdin.on('error', () => {})
    if (process.env.HP_DEBUG) process.stderr.write(`${new Date().toISOString()} $ ${words.join(' ')}\n`)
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

  /** Runs a command that must succeed. */
  async run(...words: string[]): Promise<string> {
    const { code, stdout, output } = await this.attempt(words)
    if (code !== 0) throw new Error(`$ ${words.join(' ')}\n${output.slice(-5000)}`)
    return stdout
  }

  shell = (lines: string): Promise<string> => this.run('bash', '--norc', '-eo', 'pipefail', '-c', lines)

  /** Repeats a command until it succeeds. */
  async retry(line: string): Promise<void> {
    const attempt = () => this.attempt(['sh', '-c', line])
    const describe = async () => (await attempt()).output
    await waitUntil(line, async () => (await attempt()).code === 0, { ...LONG, describe })
  }

  /** Starts a program that runs until the lab is removed. Its output goes to a file of its name. */
  async serve(...words: string[]): Promise<void> {
    await this.run('sh', '-c', '"$@" >>"$HOME/$1.log" 2>&1 &', 'sh', ...words)
  }

  async remove(): Promise<void> {
    this.#holder.stdin?.end()
    if (this.#holder.exitCode === null) await once(this.#holder, 'exit')
    await this.#groups.remove()
    await run('/', 'rm', '-rf', this.folder)
  }
}
