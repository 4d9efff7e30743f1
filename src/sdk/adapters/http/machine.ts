/** What the adapter finds out about its surroundings and its server's processes. */
import { execFileSync } from 'node:child_process'
import * as fs from 'node:fs'

/** The sandbox has this /etc/hosts only if its network is its own. */
const OWN_HOSTS = '127.0.0.1 localhost contract\n'
const LISTENING = '0A'
const FOLDER = /^hp-adapter-(\d+)-\w{6}$/
const HAS_PROC = fs.existsSync('/proc/self/stat')

/** Processes end, and take their files with them, at any time. */
function orElse<T>(read: () => T, fallback: T): T {
  try {
    return read()
  } catch {
    return fallback
  }
}

const readText = (path: string): string => orElse(() => fs.readFileSync(path, 'latin1'), '')
const listNames = (path: string): string[] => orElse(() => fs.readdirSync(path), [])

/** True if nobody outside this contract can connect to its loopback. */
export const hasOwnNetwork = (): boolean => readText('/etc/hosts') === OWN_HOSTS

/** The fields of /proc/PID/stat after the name: state, parent, and so on. */
function statOf(pid: number | string): string[] {
  const text = readText(`/proc/${pid}/stat`)
  return text.slice(text.lastIndexOf(')') + 2).split(' ')
}

/** A zombie counts as ended, since it holds no file any more. */
export function isAlive(pid: number): boolean {
  return HAS_PROC ? !['', 'Z', 'X'].includes(statOf(pid)[0] ?? '') : orElse(() => process.kill(pid, 0), false)
}

/** Tells a process from a later one with the same id. */
export const birthOf = (pid: number): string => statOf(pid)[19] ?? ''

function listParents(): number[][] {
  if (HAS_PROC)
    return listNames('/proc').flatMap((name) => (/^\d/.test(name) ? [[+name, Number(statOf(name)[1])]] : []))
  const lines = orElse(() => execFileSync('ps', ['-A', '-o', 'pid=', '-o', 'ppid='], { encoding: 'latin1' }), '')
  return lines.split('\n').map((line) => line.trim().split(/\s+/).map(Number))
}

/** Lists these processes and all that descend from them. */
export function withDescendants(pids: number[]): number[] {
  const [family, parents] = [new Set(pids), listParents()]
  for (const member of family) for (const [pid = 0, parent] of parents) if (parent === member) family.add(pid)
  return [...family]
}

export interface TcpListener {
  host: string
  port: number
}

/** Lists where these processes listen, the lowest port first. Only Linux tells. */
export function findTcpListeners(pids: number[]): TcpListener[] {
  const targetsOf = (pid: number) =>
    listNames(`/proc/${pid}/fd`).map((fd) => orElse(() => fs.readlinkSync(`/proc/${pid}/fd/${fd}`), ''))
  const held = new Set(pids.flatMap(targetsOf))
  return `${readText('/proc/net/tcp')}${readText('/proc/net/tcp6')}`
    .split('\n')
    .map((line) => line.trim().split(/\s+/))
    .filter((fields) => fields[3] === LISTENING && held.has(`socket:[${fields[9]}]`))
    .map(([, local = '']) => ({
      host: /^0{24}01000000:/.test(local) ? '::1' : '127.0.0.1',
      port: Number.parseInt(local.slice(-4), 16)
    }))
    .sort((a, b) => a.port - b.port)
}

/**
 * Makes a folder that only this user can enter. Its path is short enough for a socket. The node ends an adapter with
 * SIGKILL, so without a sandbox each adapter removes the folders of ended ones.
 */
export function makePrivateFolder(): string {
  for (const name of listNames('/tmp')) {
    const [path, pid] = [`/tmp/${name}`, FOLDER.exec(name)?.[1]]
    const isOwn = pid !== undefined && orElse(() => fs.lstatSync(path).uid === process.getuid?.(), false)
    if (isOwn && !isAlive(Number(pid))) orElse(() => fs.rmSync(path, { recursive: true }), undefined)
  }
  return fs.mkdtempSync(`/tmp/hp-adapter-${process.pid}-`)
}
