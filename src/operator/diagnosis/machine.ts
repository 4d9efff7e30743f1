/**
 * The checks of `hp-p2p doctor` on the machine: the version of Node.js, the limit on open files, free disk space and
 * inodes, and the latency of fsync.
 */

import { randomBytes } from 'node:crypto'
import { open, unlink } from 'node:fs/promises'
import { join } from 'node:path'
import { BLAKE3_WARNINGS } from '../../base/crypto/index.ts'
import { measureDisk } from '../../base/system/disk-room.ts'
import { withOpen } from '../../base/util/files.ts'
import { formatBytes } from '../../base/util/format.ts'
import { openFilesMax } from '../../base/util/rates/open-files.ts'
import { listSizes, SET_ASIDE_FOLDER } from '../../base/util/set-aside.ts'
import { messageOf } from '../../base/util/thrown.ts'
import type { DoctorCheck } from '../admin-api/index.ts'
import { CATALOGUE } from './catalogue.ts'
import { adviseOnFiles, check, raise } from './check.ts'

const MIB = 1024 * 1024
const SPACE = { little: 1024 * MIB, none: 64 * MIB }
const INODES = { little: 10_000, none: 100 }
/** The share of the used space from which hist/set-aside is worth a look, and how many of its files a check measures. */
const SET_ASIDE = { share: 0.05, files: 10_000 }
const SYNCS = 15
/** Each ledger waits for several consecutive syncs. */
const SYNC_SLOW_MS = 15
const SYNC_TOO_SLOW_MS = 100
const SYNC_TOTAL_MS = 3000
const FILES_LITTLE = 4096
const SYSTEMS: Partial<Record<NodeJS.Platform, string>> = { linux: 'Linux', darwin: 'macOS' }

/**
 * @param dataDir the folder in which the node keeps its data
 * @param isOwn false outside of the node's process. A service may have another Node.js and other limits.
 */
export function examineMachine(dataDir: string, { isOwn = true } = {}): DoctorCheck[] {
  const whose = isOwn ? '' : " (of this command; the node's is not checked)"
  const own = [examineRuntime(), examineFiles()].map((each) => ({ ...each, found: each.found + whose }))
  return [...own, ...examineSpace(dataDir), ...BLAKE3_WARNINGS.map((words) => raise('slow-hashing', words))]
}

function examineRuntime(): DoctorCheck {
  const { version, platform, arch } = process
  const system = SYSTEMS[platform]
  if (system === undefined) return raise('unsupported-runtime', `${version} on ${platform}`)
  return check('Node.js', 'ok', `${version} on ${system} ${arch}`)
}

/** Checks this process's limit, which is the node's limit if the node is running. */
function examineFiles(): DoctorCheck {
  const most = openFilesMax()
  const found = most === Number.POSITIVE_INFINITY ? 'no limit' : `${most} at most`
  if (most >= FILES_LITTLE) return check('open files', 'ok', found)
  return raise('few-open-files', `${most} open files at most: too few for many users and peers`)
}

export function examineSpace(folder: string): DoctorCheck[] {
  try {
    const { freeBytes, totalBytes, freeInodes, inodes } = measureDisk(folder)
    if (totalBytes === Infinity)
      return [check('disk space', 'note', 'not known: this file system does not report its size')]
    return [examineBytes(folder, freeBytes, totalBytes), ...examineInodes(freeInodes, inodes)]
  } catch (error) {
    return [check('disk space', 'note', `not known (${messageOf(error)})`)]
  }
}

/**
 * The fixed amounts suit a disk of a middle size. A small one would be below them while empty, and a large one would
 * reach them too late. The warning comes at twice the reserve of disk-reserve.ts, where a state can no longer grow.
 * `HpDiskLow` in cfg/monitoring/alerts.yml has the same rule.
 */
function judgeRoom(left: number, all: number, { little, none }: typeof SPACE): 'problem' | 'warning' | null {
  if (left < Math.min(none, all / 8)) return 'problem'
  return left < Math.min(little, all * 0.4) || left < all / 20 ? 'warning' : null
}

function examineBytes(folder: string, left: number, all: number): DoctorCheck {
  const found = `${formatBytes(left)} of ${formatBytes(all)} are free`
  const state = judgeRoom(left, all, SPACE)
  if (state === null) return check('disk space', 'ok', found)
  const aside = join(folder, SET_ASIDE_FOLDER)
  const bytes = measureSetAside(aside)
  if (bytes < (all - left) * SET_ASIDE.share) return raise('disk-low', found, null, { state })
  const advice = `move away what you need from ${aside} and delete the rest, which the node never reads. Otherwise ${CATALOGUE['disk-low'].remedy}`
  return raise('disk-low', `${found}, and ${aside} takes at least ${formatBytes(bytes)}`, advice, { state })
}

function measureSetAside(folder: string): number {
  let [bytes, files] = [0, 0]
  for (const size of listSizes(folder)) {
    bytes += size
    if (++files === SET_ASIDE.files) break
  }
  return bytes
}

/** Reports nothing if enough inodes are free, or if the file system allocates them on demand. */
function examineInodes(left: number, all: number): DoctorCheck[] {
  const state = judgeRoom(left, all, INODES)
  if (all === 0 || state === null) return []
  const found = `${left} of ${all} inodes are free: each file takes one, and the node keeps two of each file of the state`
  const advice = 'remove files, or move the directory to a file system with more inodes'
  return [raise('disk-low', found, advice, { name: 'inodes', state })]
}

/** Measures how long a small synced write takes, because every vote waits for a sync. */
export async function examineDiskSpeed(folder: string): Promise<DoctorCheck> {
  const name = 'disk speed'
  try {
    const times = await timeSyncs(folder)
    const median = times[Math.floor(times.length / 2)] as number
    const found = `a write is durable after ${median.toFixed(1)} ms (${times.length} tries, ${(times.at(-1) as number).toFixed(1)} ms at most)`
    if (median < SYNC_SLOW_MS) return check(name, 'ok', found)
    return raise('disk-slow', found, null, { state: median < SYNC_TOO_SLOW_MS ? 'note' : 'warning' })
  } catch (error) {
    const found = `cannot write into ${folder} (${messageOf(error)})`
    return raise('disk-unwritable', found, adviseOnFiles(error, folder))
  }
}

/** Returns the duration of each sync in ms, ascending. */
async function timeSyncs(folder: string): Promise<number[]> {
  const path = join(folder, `.doctor-${randomBytes(8).toString('hex')}`)
  return await withOpen(open(path, 'wx', 0o600), async (file) => {
    // The file is unlinked immediately, so that even a kill leaves nothing behind.
    await unlink(path)
    const times: number[] = []
    const startMs = performance.now()
    for (let count = 0; count < SYNCS && performance.now() - startMs < SYNC_TOTAL_MS; count++) {
      const beforeMs = performance.now()
      await file.write(randomBytes(1024))
      await file.datasync()
      times.push(performance.now() - beforeMs)
    }
    return times.sort((a, b) => a - b)
  })
}
