/** Turns one Linux machine into several: control groups share out its CPU, and a namespace lies behind a narrow link. */
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'

export const [NEAR, FAR] = ['10.99.0.1', '10.99.0.2']
const IS_V1 = existsSync('/sys/fs/cgroup/cpu/cpu.cfs_quota_us')
/** A node is throttled in short turns, like a slow machine. The limit of all together should rarely interrupt one. */
const PERIOD_US = { node: 20_000, all: 200_000 }

const run = (script: string) => execFileSync('sh', ['-ec', script])

function limit(group: string, cores: number, periodUs: number): void {
  const quotaUs = Math.round(cores * periodUs)
  if (IS_V1) writeFileSync(join(group, 'cpu.cfs_period_us'), `${periodUs}`)
  writeFileSync(join(group, IS_V1 ? 'cpu.cfs_quota_us' : 'cpu.max'), IS_V1 ? `${quotaUs}` : `${quotaUs} ${periodUs}`)
}

function move(pids: readonly (number | string)[], group: string): void {
  for (const pid of pids) {
    try {
      writeFileSync(join(group, 'cgroup.procs'), `${pid}`)
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error
    }
  }
}

export class CpuShares {
  readonly #root = `/sys/fs/cgroup/${IS_V1 ? 'cpu/' : ''}hp-p2p-bench-${process.pid}`
  readonly #groups: string[] = []

  /** @param reserved the cores that all nodes get together, ahead of other work, or 0 for no such limit */
  constructor(reserved: number) {
    mkdirSync(this.#root, { recursive: true })
    if (!IS_V1) writeFileSync(join(this.#root, 'cgroup.subtree_control'), '+cpu')
    if (reserved === 0) return
    limit(this.#root, reserved, PERIOD_US.all)
    writeFileSync(join(this.#root, IS_V1 ? 'cpu.shares' : 'cpu.weight'), IS_V1 ? '16384' : '1600')
  }

  #groupAt(index: number): string {
    const group = join(this.#root, `${index}`)
    mkdirSync(group, { recursive: true })
    this.#groups[index] = group
    return group
  }

  /** Returns the words that start a command in a new group. */
  add(): string[] {
    return ['sh', '-c', 'echo $$ >"$0/cgroup.procs" && exec "$@"', this.#groupAt(this.#groups.length)]
  }

  /** Puts running processes into the group with this index. Their later children begin there too. */
  enter(index: number, pids: readonly number[]): void {
    move(pids, this.#groupAt(index))
  }

  limitEach(cores: number): void {
    for (const group of this.#groups) limit(group, cores, PERIOD_US.node)
  }

  /** Takes all processes out of their groups. */
  release(): void {
    for (const group of this.#groups)
      move(readFileSync(join(group, 'cgroup.procs'), 'utf8').match(/\d+/g) ?? [], dirname(this.#root))
  }

  remove(): void {
    for (const group of [...this.#groups, this.#root]) {
      try {
        rmdirSync(group)
      } catch (error) {
        console.error(`${group} is left: ${(error as Error).message}`)
      }
    }
  }
}

/** Returns the words that start a command at the address `FAR`. The link ends with `signal`. */
export async function openLink(mbit: number, signal: AbortSignal): Promise<string[]> {
  const holder = spawn('unshare', ['-n', 'sh', '-c', 'echo; exec cat'], { stdio: ['pipe', 'pipe', 'inherit'] })
  await once(holder.stdout, 'data')
  const enter = ['nsenter', '-t', `${holder.pid}`, '-n']
  const setUp = (name: string, address: string) =>
    `ip addr add ${address}/24 dev ${name}; ip link set ${name} up; tc qdisc add dev ${name} root tbf rate ${mbit}mbit burst 128kb latency 50ms`
  run(`ip link add near type veth peer name far netns ${holder.pid}; ${setUp('near', NEAR)}`)
  run(`${enter.join(' ')} sh -ec 'ip link set lo up; ${setUp('far', FAR)}'`)
  signal.addEventListener('abort', () => {
    run('ip link delete near')
    holder.stdin.end()
  })
  return enter
}
