/**
 * Decides which writes of a read can be taken back under the running server, and how.
 *
 * Many servers add a line to a log or prolong a session in every GET, and a restart for each would make them useless.
 * But a server that keeps a file's content in memory would go on showing the discarded write to other users. So a write
 * is taken back only if the file's owner provides for that, and anything else still restarts the server:
 *
 * - The server has not read the file during its start. What it loads then, it may keep.
 * - The file is named as a log, a session, a cache or a temporary file, which others may rotate or remove at any time.
 *   Or it comes from the state, and the server has never read it.
 * - No process has it mapped, or open other than for appending. A log that is open is truncated, as logrotate does.
 *
 * Access times tell what was read. With `relatime`, the first read of a file moves that time beyond its modification.
 */
import * as fs from 'node:fs'
import { nextFileTime } from '../changes.js'

const LOG = /(^|[/._-])logs?($|[/._-])/i
const DISPOSABLE = /(^|[/._-])(sess|sessions?(id\w+)?|caches?|te?mp)($|[/._-])/i

export interface Write {
  path: string
  /** Undefined where the file is missing. */
  before: fs.BigIntStats | undefined
  after: fs.BigIntStats | undefined
  /** What the server's start has done with the file. */
  atStart: 'read' | 'written' | undefined
  /** How the server's processes hold the file. */
  hold: 'appending' | 'other' | undefined
}

/** `restore` makes the file what the state has. `leave` is for a new folder, whose maker may rely on it. */
export type Remedy = 'truncate' | 'restore' | 'leave' | 'restart'

export const wasRead = ({ atimeNs, mtimeNs }: fs.BigIntStats): boolean => atimeNs > mtimeNs

export function chooseRemedy({ path, before, after, atStart, hold }: Write): Remedy {
  if (atStart === 'read' || hold === 'other' || before?.isFile() === false) return 'restart'
  const isLog = LOG.test(path)
  const isNamed = isLog || DISPOSABLE.test(path)
  if (after?.isFile() === false) return isNamed && before === undefined && after.isDirectory() ? 'leave' : 'restart'
  const isSameFile = before !== undefined && before.ino === after?.ino
  const hasGrown = before === undefined || (isSameFile && after.size > before.size)
  // The state lacks what the start has written, so the file cannot be restored from there.
  if (atStart === 'written') return isLog && hasGrown ? 'truncate' : 'restart'
  const isUnread = isSameFile && !wasRead(before) && after.atimeNs === before.atimeNs
  if (!isNamed && !isUnread) return 'restart'
  if (hold === 'appending') return hasGrown && (isLog || isUnread) ? 'truncate' : 'restart'
  return 'restore'
}

/** False on a file system that is mounted with `noatime`. Nothing can be taken back there. */
export async function keepsAccessTimes(folder: string): Promise<boolean> {
  const probe = `${folder}/access-probe`
  fs.writeFileSync(probe, 'x')
  await nextFileTime()
  fs.readFileSync(probe)
  const stats = fs.statSync(probe, { bigint: true })
  fs.rmSync(probe)
  return wasRead(stats)
}
