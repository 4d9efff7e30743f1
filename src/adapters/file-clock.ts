/**
 * Reads the clocks with which files are stamped, by touching a deleted file. The adapters tell from a file's stamp in
 * which request it was written, and that becomes part of the agreed result.
 *
 * A program writes to the state and to /tmp, whose clocks may differ. Since Linux 6.13, the kernel's own file systems
 * share an exact clock, while ZFS uses the last tick. A write to one can then seem older than an earlier write to the
 * other. A time therefore separates two writes only if it is later than both clocks, and both have then reached it.
 */
import { randomUUID } from 'node:crypto'
import * as fs from 'node:fs'
import { dirname } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { isWritable } from './files.ts'
import { orElse } from './machine.ts'

export const SECOND_NS = 1_000_000_000n
/** The types of ext4, XFS, Btrfs and tmpfs. */
const ON_KERNEL_CLOCK = [0xef53, 0x5846_5342, 0x9123_683e, 0x0102_1994]
/** The kernel ticks at least every 10 ms, but a busy hypervisor may hold a tick back. A poll takes about 1 ms. */
const POLLS_MAX = { usual: 20, forState: 1000 }
/** A clock that differs by more is a file server's. Each request would have to wait out the difference. */
const SKEW_NS_MAX = 50_000_000n

/** An open file for each clock. The state's comes first. */
let probes: [number, ...number[]] | undefined
/** The long wait is only for a clock that is known to advance. */
let pollsMax = POLLS_MAX.usual
let isStateFollowed: boolean | undefined

/** Some file systems keep only whole seconds. */
export const hasCoarseTime = ({ ctimeNs }: fs.BigIntStats): boolean => ctimeNs % SECOND_NS === 0n

function openProbe(folder: string): number {
  const path = `${folder}/.hp-clock-${randomUUID()}`
  const probe = fs.openSync(path, 'wx', 0o600)
  fs.unlinkSync(path)
  return probe
}

function touch(probe: number): bigint {
  fs.fchmodSync(probe, 0o600)
  return fs.fstatSync(probe, { bigint: true }).ctimeNs
}

function listProbes(): [number, ...number[]] {
  probes ??= [openProbe('/tmp')]
  return probes
}

/** NFS and FUSE give a deleted file another name while it is open, and such a file must not enter the state. */
function openStateProbe(stateDir: string): number | null {
  const parent = dirname(stateDir)
  const beside = fs.statSync(parent).dev === fs.statSync(stateDir).dev ? orElse(() => openProbe(parent), null) : null
  if (beside !== null) return beside
  const { length } = fs.readdirSync(stateDir)
  const probe = openProbe(stateDir)
  if (fs.readdirSync(stateDir).length === length) return probe
  fs.closeSync(probe)
  return null
}

/**
 * Adds the clock of the state's file system, unless it is known to be that of /tmp. Call this before the program runs.
 *
 * @returns false if that clock cannot be read, or is too slow to wait for in each request
 */
export async function followStateClock(stateDir: string): Promise<boolean> {
  // This answer is not remembered: the machines that `hp-p2p check` simulates show whole seconds until times are kept.
  if (!isWritable(stateDir) || hasCoarseTime(fs.statSync(stateDir, { bigint: true })) || fileClock() % SECOND_NS === 0n)
    return false
  isStateFollowed ??= await addStateProbe(stateDir)
  return isStateFollowed
}

async function addStateProbe(stateDir: string): Promise<boolean> {
  if ([stateDir, '/tmp'].every((folder) => ON_KERNEL_CLOCK.includes(fs.statfsSync(folder).type))) return true
  const [tmp] = listProbes()
  const state = orElse(() => openStateProbe(stateDir), null)
  if (state === null) return false
  const [beforeNs, stateNs, afterNs] = [touch(tmp), orElse(() => touch(state), null), touch(tmp)]
  if (stateNs !== null) {
    const isApart = stateNs < beforeNs - SKEW_NS_MAX || stateNs > afterNs + SKEW_NS_MAX
    probes = isApart ? [state] : [state, tmp]
    pollsMax = POLLS_MAX.forState
    if (await reachFileTime(timeAfterWrites())) return true
  }
  probes = [tmp]
  pollsMax = POLLS_MAX.usual
  fs.closeSync(state)
  return false
}

/** Returns the time that a write to the state would get now. It lags behind the system clock. */
export const fileClock = (): bigint => touch(listProbes()[0])

/** Returns a time that is later than all writes so far. Those that follow may be earlier too, until `reachFileTime`. */
export function timeAfterWrites(): bigint {
  let latestNs = 0n
  for (const timeNs of listProbes().map(touch)) if (timeNs > latestNs) latestNs = timeNs
  return latestNs + 1n
}

/** Waits until no write gets an earlier time. Returns false if a clock stands still, or was set back. */
export async function reachFileTime(timeNs: bigint): Promise<boolean> {
  for (let poll = 0; poll < pollsMax; poll++) {
    if (listProbes().every((probe) => touch(probe) >= timeNs)) return true
    await delay(1)
  }
  return false
}

/** Returns a time that is later than all writes so far, and no later than any that follows. */
export async function nextFileTime(): Promise<bigint> {
  const timeNs = timeAfterWrites()
  return (await reachFileTime(timeNs)) ? timeNs : fileClock()
}
