/**
 * Lets a command work whether or not its node runs. It asks the node's admin API first, and opens the ledger store
 * itself only if no node answers.
 */
import { setTimeout as delay } from 'node:timers/promises'
import type { Hash } from '../../base/model/index.ts'
import { DirectoryError } from '../../base/system/directory-error.ts'
import { hasLedgers } from '../../base/system/directory-owner.ts'
import { withOpen } from '../../base/util/files.ts'
import type { openOfflineLedgers } from '../../node/index.ts'
import { AdminError, adminRequest, type LedgerRef } from '../../operator/admin-api/index.ts'
import type { LedgerView } from '../../storage/ledger/index.ts'
import { CliError } from '../errors.ts'
import { requireContractDir } from '../options.ts'
import { printNote } from '../terminal/output.ts'
import { untilSignal } from './long-task.ts'

export type OfflineLedgers = Awaited<ReturnType<typeof openOfflineLedgers>>

// These modules are loaded on demand, so that short commands start quickly.
export const loadNode = () => import('../../node/index.ts')
export const loadBackup = () => import('../../operator/backup/index.ts')

/** A start can take minutes if the node must first hash a large state. */
const START_WAIT_MS = 300_000
const POLL_MS = 250

export const isHeldByNode = (error: unknown): boolean =>
  (error instanceof AdminError || error instanceof DirectoryError) && error.code === 'already-running'

/**
 * Returns the answer of the running node, or the result of `offline` if no node is reachable.
 *
 * A node that starts or stops holds its directory and does not answer, so both ways fail until it is done. That is
 * usual after a boot, when the timer makes up for a missed backup while the node starts.
 */
export async function orOffline<T>(online: () => Promise<T>, offline: () => Promise<T>): Promise<T> {
  const endMs = performance.now() + START_WAIT_MS
  for (let isFirst = true; ; isFirst = false) {
    try {
      return await online()
    } catch (error) {
      if (!(error instanceof AdminError) || error.code !== 'not-reachable') throw error
    }
    try {
      return await offline()
    } catch (error) {
      if (!isHeldByNode(error) || performance.now() > endMs) throw error
    }
    if (isFirst) printNote('waiting for the node, which is starting or stopping')
    // A caller may have taken over the stop signals, which must still end this wait.
    await untilSignal((signal) => delay(POLL_MS, undefined, { signal }).catch(() => signal.throwIfAborted()))
  }
}

/** Holds the ledger store of a stopped node open while `read` runs. It accepts `recoveries` beside those of hp.cfg. */
export async function withLedgers<T>(
  dir: string,
  read: (ledgers: OfflineLedgers) => Promise<T>,
  recoveries?: Hash[]
): Promise<T> {
  return await withOpen((await loadNode()).openOfflineLedgers(dir, recoveries), read)
}

/** Like `withLedgers`, but returns null for a node that has never run, and creates no store for it. */
export async function withLedgersIfAny<T>(
  dir: string,
  read: (ledgers: OfflineLedgers) => Promise<T>
): Promise<T | null> {
  return (await hasLedgers(dir)) ? await withLedgers(dir, read) : null
}

/** Asks the running node, or opens the ledger store of a stopped node. */
export async function readLedgers<T>(
  dir: string,
  online: () => Promise<T>,
  offline: (ledgers: OfflineLedgers) => Promise<T>,
  recoveries?: Hash[]
): Promise<T> {
  await requireContractDir(dir)
  return await orOffline(online, async () => {
    if (!(await hasLedgers(dir))) throw new CliError(`${dir} has no ledgers yet: \`hp-p2p run\` creates them`)
    return await withLedgers(dir, offline, recoveries)
  })
}

export function readLedger(dir: string, ref: LedgerRef): Promise<LedgerView | null> {
  const online = () => adminRequest(dir, `/v1/ledgers/${ref}`)
  return readLedgers(dir, online, (ledgers) => ledgers.ledger(ref))
}
