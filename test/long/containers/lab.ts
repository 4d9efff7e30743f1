/**
 * A private machine for a container engine. It has its own namespaces, no route out, and its files in a temporary folder.
 * Its control groups lie below the test's own, and so within its limits. All its processes end with the test's.
 */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { mkdtemp } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { text } from 'node:stream/consumers'
import type { TestContext } from 'vitest'
import { needs } from '../../helpers/needs.ts'
import { run } from '../../helpers/pack.ts'
import { waitUntil } from '../../helpers/wait.ts'
import { fetchTools } from './downloads.ts'

const TOOLS = ['debootstrap', 'dpkg-scanpackages', 'age', 'jq', 'podman', 'iptables', 'nft', 'micromamba']

export const NEEDS_LAB = existsSync('/sys/fs/cgroup/memory')
  ? needs(
      `root, ${TOOLS.join(', ')}`,
      process.getuid?.() === 0 && TOOLS.every((tool) => spawnSync(tool, ['--version']).status === 0)
    )
  : needs('cgroup v1', false)

export const LONG = { timeoutMs: 600_000, everyMs: 2000 }
/** The lab's own address, which exists only in its namespace. */
export const ADDRESS = '10.200.0.1'

/** In a lab that a failed test has left half changed, each later test would wait for minutes and report a false cause. */
export function failAfterFailure({ task }: TestContext): void {
  const failed = task.suite?.tasks.find(({ result }) => result?.state === 'fail')
  if (failed) throw new Error(`not run, because it builds on the failed test "${failed.name}"`)
}

export interface Outcome {
  code: number
  stdout: string
  /** With stderr. */
  output: string
}

/** Makes a control group in each hierarchy. Returns its path, and the command that mounts the hierarchy. */
function makeGroups(name: string): { path: string; mount: string }[] {
  const rows = (file: string, separator: string) =>
    readFileSync(file, 'utf8')
      .trim()
      .split('\n')
      .map((line) => line.split(separator))
  const mounts = rows('/proc/self/mounts', ' ')
  return rows('/proc/self/cgroup', ':').flatMap(([, controllers, own]) => {
    const [, top, type, options] =
      mounts.find(([, , type, options]) =>
        controllers ? type === 'cgroup' && `,${options},`.includes(`,${controllers},`) : type === 'cgroup2'
      ) ?? []
    if (top === undefined) return []
    const path = join(top, own!, name)
    mkdirSync(path)
    if (controllers === 'cpuset')
      for (const file of ['cpuset.cpus', 'cpuset.mems'])
        writeFileSync(join(path, file), readFileSync(join(path, '..', file)))
    return { path, mount: `mkdir -p ${top}; mount -t ${type} -o ${options} cgroup ${top}` }
  })
}

/** The lab's first process, which runs until its input ends. */
const bootScript = (groupMounts: string[]) => `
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
  ${groupMounts.join('\n')}
  mount --make-rshared /
  ip link set lo up; ip link add lab0 type bridge; ip address add ${ADDRESS}/24 dev lab0; ip link set lab0 up
  touch booted
  read _`

export class Lab {
  readonly folder: string
  readonly tools: string
  /** Where commands run. */
  cwd: string
  readonly #groups: string[]
  readonly #holder: ChildProcess

  private constructor(folder: string, tools: string) {
    this.folder = folder
    this.tools = tools
    const groups = makeGroups(basename(folder))
    const namespaces = ['--net', '--mount', '--pid', '--uts', '--ipc', '--cgroup', '--fork', '--mount-proc']
    this.cwd = folder
    this.#groups = groups.map(({ path }) => path)
    this.#holder = this.#spawn(
      'unshare',
      ...namespaces,
      'bash',
      '--norc',
      '-ec',
      bootScript(groups.map(({ mount }) => mount))
    )
    this.#holder.stderr?.pipe(process.stderr)
  }

  static async start(): Promise<Lab> {
    const tools = await fetchTools()
    const lab = new Lab(await mkdtemp('/var/tmp/hp-lab-'), tools)
    await waitUntil('the lab', () => existsSync(join(lab.folder, 'booted')))
    return lab
  }

  #spawn(...words: string[]) {
    const joining = this.#groups.map((group) => `echo $$ >${group}/cgroup.procs`).join('\n')
    const env = { PATH: `${this.tools}/bin:/usr/sbin:/usr/bin:/sbin:/bin`, HOME: this.folder }
    return spawn('sh', ['-ec', `${joining}\nexec "$@"`, 'sh', ...words], { env, cwd: this.folder })
  }

  /** Starts a command in the lab, and leaves its input open. */
  begin(words: string[]): { child: ChildProcess; outcome: Promise<Outcome> } {
    const { pid } = this.#holder
    const namespaces = ['--net', '--mount', '--uts', '--ipc', '--cgroup', `--pid=/proc/${pid}/ns/pid_for_children`]
    const child = this.#spawn('nsenter', `--target=${pid}`, ...namespaces, `--wdns=${this.cwd}`, ...words)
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
    for (const group of this.#groups)
      await waitUntil(`${group} is empty`, () => spawnSync('find', [group, '-type', 'd', '-delete']).status === 0)
    await run('/', 'rm', '-rf', this.folder)
  }
}
