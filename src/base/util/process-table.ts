/** Reads the system's table of processes from /proc, or from `ps` where there is none. */
import { execFileSync } from 'node:child_process'
import * as fs from 'node:fs'

export const HAS_PROC = fs.existsSync('/proc/self/stat')
const HAS_CHILDREN = fs.existsSync('/proc/thread-self/children')

/** Returns the fallback if reading fails, since a process and its entries in /proc can vanish at any time. */
export function orElse<T>(read: () => T, fallback: T): T {
  try {
    return read()
  } catch {
    return fallback
  }
}

export const readText = (path: string): string => orElse(() => fs.readFileSync(path, 'latin1'), '')
const record = Buffer.allocUnsafeSlow(8192)

/**
 * Reads a file that /proc makes in one piece, such as a thread's status. Each page needs dozens of them, and
 * `readFileSync` would add two calls and two large buffers to each.
 */
export function readRecord(path: string): string {
  let fd: number | undefined
  try {
    fd = fs.openSync(path, 'r')
    const length = fs.readSync(fd, record, 0, record.length, 0)
    return length < record.length ? record.toString('latin1', 0, length) : readText(path)
  } catch {
    return ''
  } finally {
    if (fd !== undefined) fs.closeSync(fd)
  }
}

export const listNames = (path: string): string[] => orElse(() => fs.readdirSync(path), [])

/** The fields of /proc/PID/stat after the name: state, parent, and so on. */
export function statOf(pid: number | string): string[] {
  const text = readRecord(`/proc/${pid}/stat`)
  return text.slice(text.lastIndexOf(')') + 2).split(' ')
}

/** A zombie counts as dead, since it no longer holds any file. */
export function isAlive(pid: number): boolean {
  return HAS_PROC ? !['', 'Z', 'X'].includes(statOf(pid)[0] ?? '') : orElse(() => process.kill(pid, 0), false)
}

/** The start time of a process, which distinguishes it from a later one with the same id. */
export const birthOf = (pid: number): string => statOf(pid)[19] ?? ''

function listParents(): number[][] {
  if (HAS_PROC)
    return listNames('/proc').flatMap((name) => (/^\d/.test(name) ? [[+name, Number(statOf(name)[1])]] : []))
  return askPs(['pid', 'ppid']).map((fields) => fields.map(Number))
}

export function askPs(fields: string[]): string[][] {
  const args = ['-A', ...fields.flatMap((field) => ['-o', `${field}=`])]
  const lines = orElse(() => execFileSync('ps', args, { encoding: 'latin1' }), '')
  return lines.split('\n').map((line) => line.trim().split(/\s+/))
}

function listChildren(pid: number): number[] {
  const texts = listNames(`/proc/${pid}/task`).map((thread) => readText(`/proc/${pid}/task/${thread}/children`))
  return texts.join(' ').split(' ').filter(Boolean).map(Number)
}

/** Lists these processes and all that descend from them. */
export function withDescendants(pids: number[]): number[] {
  const family = new Set(pids)
  const parents = HAS_CHILDREN ? [] : listParents()
  for (const member of family) {
    for (const pid of HAS_CHILDREN ? listChildren(member) : []) family.add(pid)
    for (const [pid = 0, parent] of parents) if (parent === member) family.add(pid)
  }
  return [...family]
}
