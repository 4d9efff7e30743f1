/**
 * The exclusive lock on a node's directory, which keeps two nodes, or a node and an offline command, from writing to it
 * concurrently. It is an flock on hist/node.pid, so the kernel releases it when its process dies. The file's content,
 * the pid and the kind of holder, serves to identify that process for error messages and other commands.
 */

import type { Stats } from 'node:fs'
import { type FileHandle, open, readdir, readFile, stat } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { makeDirs, statOrNull, withOpen } from '../util/files.ts'
import { checkFormat, readFormatFile } from '../util/storage-format.ts'
import { errorCodeOf, isDiskFull } from '../util/thrown.ts'
import { DirectoryError } from './directory-error.ts'
import { checkHistory } from './directory-owner.ts'
import { tryLock } from './file-lock.ts'
import { usesLinux } from './platform.ts'

/** A starting node waits this long for a command that holds the lock, such as `ledger ls`. */
const COMMAND_WAIT_MS = 10_000
const POLL_MS = 50

function takeLock(fd: number): boolean {
  try {
    return tryLock(fd, 'exclusive')
  } catch (error) {
    const name = errorCodeOf(error)
    const remedy = name === 'ENOLCK' || name === 'ENOTSUP' ? ': move it to a file system that has locks' : ''
    throw new DirectoryError('failed', `the node directory cannot be locked (${name})${remedy}`)
  }
}

export interface NodeLock extends AsyncDisposable {
  /**
   * Locks hist/node.pid anew if the locked file was deleted. Returns false if the directory is no longer the one that
   * was locked. Throws like `acquireNodeLock`, and must not overlap with `release`.
   */
  renew(): Promise<boolean>
  release(): Promise<void>
}

export function pidPath(dir: string): string {
  return resolve(dir, 'hist', 'node.pid')
}

async function leadsTo(path: string, { dev, ino }: Stats): Promise<boolean> {
  const found = await statOrNull(path)
  return found?.dev === dev && found.ino === ino
}

/** What holds the lock: a node, or a command that needs the directory for itself while no node runs. */
export type LockHolder = 'node' | 'command'

/** Reads which process took the lock last. That process may have exited long ago. */
async function readHolder(dir: string): Promise<{ pid: number; kind: LockHolder } | null> {
  const text = await readFile(pidPath(dir), 'utf8').catch(() => '')
  const [, pid, command] = /^(\d{1,10})( command)?\n?$/.exec(text) ?? []
  return pid === undefined ? null : { pid: Number(pid), kind: command === undefined ? 'node' : 'command' }
}

/** Returns the process id that the directory's last node wrote, or null. That process may have exited long ago. */
export async function readNodePid(dir: string): Promise<number | null> {
  const holder = await readHolder(dir)
  return holder?.kind === 'node' ? holder.pid : null
}

/** A live pid alone proves nothing, because it may have been reused. The process must also hold a file lock. */
export async function holdsLock(dir: string, pid: number): Promise<boolean> {
  if (!usesLinux()) return isAlive(pid) && (await isLocked(dir))
  const locks = await readFile('/proc/locks', 'utf8').catch(() => '')
  return new RegExp(`FLOCK +ADVISORY +WRITE +${pid} `).test(locks)
}

function isAlive(pid: number): boolean {
  try {
    return pid > 0 && process.kill(pid, 0)
  } catch (error) {
    return errorCodeOf(error) === 'EPERM'
  }
}

/**
 * Without /proc, only an attempt to lock the file shows whether it is locked. The holder has written its pid into it.
 */
function isLocked(dir: string): Promise<boolean> {
  return withOpen(open(pidPath(dir), 'r'), async ({ fd }) => !tryLock(fd, 'shared')).catch(() => false)
}

/**
 * Returns the id of the directory's running node, or null. The process must have this very pid file open, because
 * the id may be stale, copied with the directory, or from another container.
 */
export async function findNodeProcess(dir: string): Promise<number | null> {
  const pid = await readNodePid(dir)
  if (pid === null) return null
  if (!usesLinux()) return (await holdsLock(dir, pid)) ? pid : null
  const file = await stat(pidPath(dir))
  const descriptors = await readdir(`/proc/${pid}/fd`).catch(() => [])
  // The node opens this file early, before thousands of sockets.
  for (const fd of descriptors.map(Number).sort((a, b) => a - b)) {
    if (await leadsTo(`/proc/${pid}/fd/${fd}`, file)) return pid
  }
  return null
}

/** @throws DirectoryError 'refused' if a newer release has used the directory */
export async function refuseNewerFormat(dir: string): Promise<void> {
  const hist = resolve(dir, 'hist')
  const problem = checkFormat(hist, await readFormatFile(hist))
  if (problem !== null) throw new DirectoryError('refused', problem)
}

async function lockFile(dir: string, file: FileHandle, kind: LockHolder): Promise<void> {
  const endMs = performance.now() + COMMAND_WAIT_MS
  while (!takeLock(file.fd)) {
    const holder = await readHolder(dir)
    const who = holder === null ? '' : ` (process ${holder.pid})`
    // The file is empty for a moment while a holder comes or goes, which may be a node that reopens its stores.
    const isOver = (kind === 'command' && holder !== null) || performance.now() > endMs
    // A command that has just taken the lock may not have overwritten a killed node's pid yet.
    if (holder?.kind === 'node' && (isOver || (await holdsLock(dir, holder.pid)))) {
      throw new DirectoryError('already-running', `a node runs on ${resolve(dir)} already${who}: stop it first`)
    }
    if (isOver) {
      throw new DirectoryError(
        'refused',
        `another command is using ${resolve(dir)}${who}: try again when it has finished`
      )
    }
    await delay(POLL_MS)
  }
  await file.truncate(0)
  await file.write(`${process.pid}${kind === 'command' ? ' command' : ''}\n`, 0)
}

async function holdLock(dir: string, locked: FileHandle, kind: LockHolder): Promise<NodeLock> {
  const path = pidPath(dir)
  const hist = await stat(dirname(path))
  let file = locked
  const renew = async () => {
    if (!(await leadsTo(dirname(path), hist))) return false
    if (await leadsTo(path, await file.stat())) return true
    let spare = await open(path, 'a+', 0o600)
    try {
      await lockFile(dir, spare, kind)
      ;[file, spare] = [spare, file]
    } finally {
      await spare.close()
    }
    return true
  }
  let released: Promise<void> | null = null
  // The file stays: removing it would let two nodes hold locks on two files of one name.
  const release = () => (released ??= file.truncate(0).then(() => file.close()))
  // A disposer that throws would hide the holder's own error. The pid that stays is as harmless as a killed node's.
  return { renew, release, [Symbol.asyncDispose]: () => release().catch(() => file.close()) }
}

/**
 * Locks a node directory until the lock is released or this process ends.
 *
 * Throws `DirectoryError` 'already-running' if a node holds the lock, and 'refused' if a command does. A node first waits
 * for the command to end. A directory of a newer release is 'refused' too.
 */
export async function acquireNodeLock(dir: string, kind: LockHolder = 'node'): Promise<NodeLock> {
  let file: FileHandle
  try {
    await makeDirs(join(resolve(dir), 'hist'), 0o700)
    await checkHistory(dir)
    await refuseNewerFormat(dir)
    file = await open(pidPath(dir), 'a+', 0o600)
  } catch (error) {
    if (error instanceof DirectoryError || isDiskFull(error)) throw error
    const code = errorCodeOf(error)
    const remedy = code === 'EACCES' || code === 'EPERM' ? ': check the owner of hist/' : ''
    throw new DirectoryError('failed', `${pidPath(dir)} cannot be opened (${code})${remedy}`)
  }
  try {
    await lockFile(dir, file, kind)
    return await holdLock(dir, file, kind)
  } catch (error) {
    await file.close()
    throw error
  }
}
