/**
 * A lab's control groups, one in each hierarchy. They become the roots of its cgroup namespace.
 *
 * Under cgroup v1 they lie below the test's own, and so within its limits. Under v2, a group that has processes can
 * give no controller to its children. So the lab's group lies at the top, as Docker's own would, and its processes
 * move on into a child once the namespace exists.
 */
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { waitUntil } from '../../helpers/wait.ts'

const TOP = '/sys/fs/cgroup'
const HAS_ONLY_V2 = existsSync(join(TOP, 'cgroup.controllers'))

const readWords = (path: string, separator: string) => readFileSync(path, 'utf8').trim().split(separator)

function giveControllersToChildren(group: string): void {
  const controllers = readWords(join(group, 'cgroup.controllers'), ' ')
  writeFileSync(join(group, 'cgroup.subtree_control'), controllers.map((name) => `+${name}`).join(' '))
}

interface Group {
  path: string
  /** The command that mounts its hierarchy. */
  mount: string
}

function makeV2Group(name: string): Group {
  const path = join(TOP, name)
  giveControllersToChildren(TOP)
  mkdirSync(path)
  return { path, mount: `mount -t cgroup2 cgroup2 ${TOP}` }
}

function makeV1Groups(name: string): Group[] {
  const mounts = readWords('/proc/self/mounts', '\n').map((line) => line.split(' '))
  return readWords('/proc/self/cgroup', '\n').flatMap((line) => {
    const [, controllers, own = ''] = line.split(':')
    const [, top, type, options] =
      mounts.find(([, , type, options]) =>
        controllers ? type === 'cgroup' && `,${options},`.includes(`,${controllers},`) : type === 'cgroup2'
      ) ?? []
    if (top === undefined) return []
    const path = join(top, own, name)
    mkdirSync(path)
    if (controllers === 'cpuset')
      for (const file of ['cpuset.cpus', 'cpuset.mems'])
        writeFileSync(join(path, file), readFileSync(join(path, '..', file)))
    return { path, mount: `mkdir -p ${top}; mount -t ${type} -o ${options} cgroup ${top}` }
  })
}

export class ControlGroups {
  readonly #roots: Group[]
  /** The groups that a new process enters. */
  #entrances: string[]

  constructor(name: string) {
    this.#roots = HAS_ONLY_V2 ? [makeV2Group(name)] : makeV1Groups(name)
    this.#entrances = this.#roots.map(({ path }) => path)
  }

  /** Shell commands that mount the hierarchies in the lab. */
  get mountScript(): string {
    return this.#roots.map(({ mount }) => mount).join('\n')
  }

  /** Shell commands that put the shell into the groups. */
  get enterScript(): string {
    return this.#entrances.map((group) => `echo $$ >${group}/cgroup.procs`).join('\n')
  }

  /** Lets the engines limit their containers. No process of the lab may start or end meanwhile. */
  delegate(): void {
    if (!HAS_ONLY_V2) return
    const root = this.#roots[0]!.path
    const child = join(root, 'commands')
    mkdirSync(child)
    for (const pid of readWords(join(root, 'cgroup.procs'), '\n')) writeFileSync(join(child, 'cgroup.procs'), pid)
    giveControllersToChildren(root)
    this.#entrances = [child]
  }

  async remove(): Promise<void> {
    for (const { path } of this.#roots)
      await waitUntil(`${path} is empty`, () => spawnSync('find', [path, '-type', 'd', '-delete']).status === 0)
  }
}
