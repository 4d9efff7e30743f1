/** Limits the age of a node's logs. A contract may print its users' data, and logs are otherwise rotated only by size. */

import fs from 'node:fs'
import { join } from 'node:path'

/** A log, or one of its rotated files, which are numbered from the newest on. */
const LOG_NAME = /^(.+\.log)(?:\.([1-9]\d{0,5}))?$/
/**
 * A log that another program has rotated, such as logrotate's node.log-20260101 or node.log.1.gz. Other endings may be
 * an operator's own files, such as node.log.conf.
 */
const FOREIGN_NAME = /\.log(?:[-._](?:\d[\d:TZ]*|old|bak|backup|gz|bz2|xz|zst|lz4|zip|Z))+$/
/** The logs of reads are in log/reads/<runner>. */
const DEPTH_MAX = 2

/**
 * Removes the logs below `dir` that were begun more than `maxAgeMs` ago. A log is rotated at half that age, so that its
 * newest lines stay. Its writer opens a new file by itself.
 *
 * The calls are synchronous, so that they cannot interleave with a rotation by size.
 */
export function expireLogs(dir: string, maxAgeMs: number, depth = 0): void {
  if (fs.statSync(dir, { throwIfNoEntry: false }) === undefined) return
  const kept: { log: string; number: number }[] = []
  const toRotate = new Set<string>()
  for (const entry of fs.readdirSync(dir, { withFileTypes: true })) {
    const path = join(dir, entry.name)
    if (entry.isDirectory() && depth < DEPTH_MAX) expireLogs(path, maxAgeMs, depth + 1)
    const [, log, number = '0'] = LOG_NAME.exec(entry.name) ?? []
    // A copy does not say when its first line was written. The rotation below keeps that within half the age of its last.
    if (log === undefined && entry.isFile() && FOREIGN_NAME.test(entry.name)) removeIfUnwritten(path, maxAgeMs / 2)
    if (log === undefined || !entry.isFile()) continue
    const { size, birthtimeMs, mtimeMs } = fs.lstatSync(path)
    if (size === 0) continue
    // A copy of the directory has new birth times. Where the file system keeps none, each log counts as too old.
    const ageMs = Date.now() - Math.min(birthtimeMs, mtimeMs)
    if (ageMs > maxAgeMs) fs.rmSync(path)
    else kept.push({ log, number: Number(number) })
    if (number === '0' && ageMs > maxAgeMs / 2) toRotate.add(log)
  }
  for (const { log, number } of kept.sort((a, b) => b.number - a.number)) {
    if (toRotate.has(log))
      fs.renameSync(join(dir, number === 0 ? log : `${log}.${number}`), join(dir, `${log}.${number + 1}`))
  }
}

/** The other program may remove the file at any time. */
function removeIfUnwritten(path: string, forMs: number): void {
  const mtimeMs = fs.lstatSync(path, { throwIfNoEntry: false })?.mtimeMs
  if (mtimeMs !== undefined && Date.now() - mtimeMs > forMs) fs.rmSync(path, { force: true })
}
