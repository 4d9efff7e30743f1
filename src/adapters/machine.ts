/**
 * Inspects the operating system for both adapters: whether they run in the node's sandbox, and the program's
 * processes, threads, open files, locks and listening ports. It reads /proc, and falls back on `ps` and `lsof` where there is
 * none.
 */
import { spawnSync } from 'node:child_process'
import * as fs from 'node:fs'
import {
  askPs,
  HAS_PROC,
  isAlive,
  listNames,
  orElse,
  readRecord,
  readText,
  statOf
} from '../base/util/process-table.ts'

export { birthOf, HAS_PROC, isAlive, orElse, readRecord, withDescendants } from '../base/util/process-table.ts'

/** The sandbox has this /etc/hosts only if its network is its own. */
const OWN_HOSTS = '127.0.0.1 localhost contract\n'
const LISTENING = '0A'
const FOLDER = /^hp-adapter-(\d+)-\w{6}$/
const FIXED_FOLDER = '/tmp/hp-adapter'

/** True if nobody outside this contract can connect to its loopback. */
export const hasOwnNetwork = (): boolean => readText('/etc/hosts') === OWN_HOSTS

/** True if the node lets this contract connect from this IPv4 address (src/contract/launcher/remote-addresses.ts). */
export const hasLocalRoute = (address: string): boolean =>
  hasOwnNetwork() && readText('/proc/net/fib_trie').includes(`-- ${address}\n`)

/**
 * The sandbox is recognised by this link and this host name. Each start of the adapter gets a new /tmp and process
 * table there.
 */
export const IS_SANDBOXED =
  orElse(() => fs.readlinkSync('/dev/shm'), '') === '/tmp' && readText('/proc/sys/kernel/hostname') === 'contract\n'

function listAncestry(): Set<number> {
  const own = new Set([1])
  for (let pid = process.pid; pid > 1; pid = Number(statOf(pid)[1])) own.add(pid)
  return own
}

/** It cannot change, because the sandbox ends with any of these processes. */
let ancestry: Set<number> | undefined

/** In a sandbox, every process but the adapter and its ancestors is the program's, also one that has left its parent. */
export function listSandboxed(): number[] {
  if (!IS_SANDBOXED) return []
  ancestry ??= listAncestry()
  const own = ancestry
  return listNames('/proc')
    .map(Number)
    .filter((pid) => pid > 0 && !own.has(pid))
}

/** Lists the living processes of a process group. */
export function listGroup(group: number): number[] {
  if (!orElse(() => process.kill(-group, 0), false)) return []
  if (!HAS_PROC) return askPs(['pid', 'pgid']).flatMap(([pid, pgid]) => (Number(pgid) === group ? Number(pid) : []))
  return listNames('/proc')
    .flatMap((name) => (/^\d/.test(name) && Number(statOf(name)[2]) === group ? Number(name) : []))
    .filter(isAlive)
}

export interface Thread {
  id: string
  name: string
  /** It runs, waits for the disk, or waits for its tracer. */
  isBusy: boolean
  isStopped: boolean
  /** Changes whenever the thread has run. */
  runs: string
}

function threadOf(id: string, name: string, state: string, runs: string): Thread {
  return { id, name, runs, isBusy: /[RDUt]/.test(state), isStopped: /[TtZX]/.test(state) }
}

/** Without /proc, a process stands for all its threads. */
export function listThreads(pids: number[]): Thread[] {
  if (!HAS_PROC) {
    const own = askPs(['pid', 'state', 'time']).filter(([pid]) => pids.includes(Number(pid)))
    return own.map(([pid = '', state = '', time = '']) => threadOf(pid, '', state.charAt(0), time))
  }
  return pids.flatMap((pid) =>
    listNames(`/proc/${pid}/task`).map((id) => {
      const text = readRecord(`/proc/${pid}/task/${id}/status`)
      const [, name = '', state = 'X'] = /^Name:\t(.*)[\s\S]*?^State:\t(\w)/m.exec(text) ?? []
      return threadOf(id, name, state, text.match(/ctxt_switches:.*/g)?.join() ?? '')
    })
  )
}

export interface OpenFile {
  path: string
  /** Each is the kind, the first byte and the last, such as `READ 128 128`. */
  locks(): string[]
  /** Those of open(2). */
  flags(): number
}

/** Lists the open descriptors of these processes. Returns null on a system without /proc. */
export function listOpenFiles(pids: number[]): OpenFile[] | null {
  if (!HAS_PROC && pids.length > 0) return null
  return pids.flatMap((pid) =>
    listNames(`/proc/${pid}/fd`).map((fd) => ({
      path: orElse(() => fs.readlinkSync(`/proc/${pid}/fd/${fd}`), ''),
      flags: () => Number.parseInt(/^flags:\s(\d+)/m.exec(readRecord(`/proc/${pid}/fdinfo/${fd}`))?.[1] ?? '0', 8),
      locks: () =>
        [...readText(`/proc/${pid}/fdinfo/${fd}`).matchAll(/^lock:.* (READ|WRITE) .* (\w+) (\w+)$/gm)].map((found) =>
          found.slice(1).join(' ')
        )
    }))
  )
}

/**
 * Lists the paths that these processes can still write through: open files, and shared mappings, which outlive their
 * descriptors. Returns null on a system without /proc.
 */
export function listHeldPaths(pids: number[]): string[] | null {
  const open = listOpenFiles(pids)
  if (open === null) return null
  return [...open.map(({ path }) => path), ...listMappedPaths(pids)]
}

/** Lists the files that these processes have in shared mappings. `ever` includes what `mprotect` can make writable. */
export function listMappedPaths(pids: number[], writable?: 'now' | 'ever'): string[] {
  return pids.flatMap((pid) => {
    const maps = orElse(() => fs.readFileSync(`/proc/${pid}/maps`, 'utf8'), '')
    const found = [...maps.matchAll(/^(\S+) .(.).s \S+ \S+ \S+ +(\/.*)$/gm)]
    const mayWrite = (range = '') =>
      writable === 'ever' && orElse(() => fs.lstatSync(`/proc/${pid}/map_files/${range}`).mode & 0o200, 1)
    return found.flatMap(([, range, right, path = '']) => (!writable || right === 'w' || mayWrite(range) ? path : []))
  })
}

export interface TcpListener {
  host: string
  port: number
}

/** A socket that listens on all addresses of IPv6 usually takes IPv4 too, but /proc does not tell. */
function hostsOf(local: string): string[] {
  if (/^0{32}:/.test(local)) return ['127.0.0.1', '::1']
  return [/^0{24}01000000:/.test(local) ? '::1' : '127.0.0.1']
}

/** Lists Unix sockets as /proc names open files. The output that a server inherits may come from another network namespace. */
function listUnixSockets(): string[] {
  const inherited = [1, 2].map((fd) => orElse(() => fs.readlinkSync(`/proc/self/fd/${fd}`), ''))
  const inodes = readText('/proc/net/unix').matchAll(/^\S+: (?:\S+ +){5}(\d+)/gm)
  return [...inherited, ...Array.from(inodes, ([, inode]) => `socket:[${inode}]`)]
}

/** macOS comes with lsof, whose exit code is 1 as soon as one of the processes has no such port. */
export function askLsof(pids: number[]): TcpListener[] {
  const args = ['-nP', '-a', '-p', pids.join(), '-iTCP', '-sTCP:LISTEN', '-Fn']
  const env = { PATH: `${process.env.PATH}:/usr/sbin` }
  const text = pids.length === 0 ? '' : (spawnSync('lsof', args, { env, encoding: 'latin1' }).stdout ?? '')
  return [...text.matchAll(/^n\[?(.*?)\]?:(\d+)$/gm)]
    .flatMap(([, at = '', port]) =>
      (at === '*' ? ['127.0.0.1', '::1'] : [at]).map((host) => ({ host, port: Number(port) }))
    )
    .sort((a, b) => a.port - b.port)
}

/** Lists the TCP ports on which these processes listen, the lowest first. */
export function findTcpListeners(pids: number[]): TcpListener[] {
  if (!HAS_PROC) return askLsof(pids)
  const held = new Set(listOpenFiles(pids)?.map(({ path }) => path))
  // Reading the tables takes milliseconds even if they are empty. The counts in /proc/net/sockstat are no shortcut,
  // because many kernels leave out a Multipath TCP socket on IPv6, which is what a server in Go listens on.
  for (const socket of listUnixSockets()) held.delete(socket)
  if (![...held].some((path) => path.startsWith('socket:'))) return []
  return `${readText('/proc/net/tcp')}${readText('/proc/net/tcp6')}`
    .split('\n')
    .map((line) => line.trim().split(/\s+/))
    .filter((fields) => fields[3] === LISTENING && held.has(`socket:[${fields[9]}]`))
    .flatMap(([, local = '']) => hostsOf(local).map((host) => ({ host, port: Number.parseInt(local.slice(-4), 16) })))
    .sort((a, b) => a.port - b.port)
}

/**
 * Makes a folder that only this user can enter. Its path is short enough for a socket. The node kills an adapter with
 * SIGKILL, so without a sandbox each adapter removes the folders of dead ones.
 */
export function makePrivateFolder(): string {
  // The program sees this path, so it is the same on all nodes where it can be.
  if (IS_SANDBOXED) return fs.mkdirSync(FIXED_FOLDER, { recursive: true, mode: 0o700 }) ?? FIXED_FOLDER
  for (const name of listNames('/tmp')) {
    const path = `/tmp/${name}`
    const pid = FOLDER.exec(name)?.[1]
    const isOwn = pid !== undefined && orElse(() => fs.lstatSync(path).uid === process.getuid?.(), false)
    if (isOwn && !isAlive(Number(pid))) orElse(() => fs.rmSync(path, { recursive: true }), undefined)
  }
  return fs.mkdtempSync(`/tmp/hp-adapter-${process.pid}-`)
}
