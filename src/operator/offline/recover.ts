/**
 * The work of `hp-p2p recover`, the last resort when a quorum of validators is lost for good. A recovery is a ledger
 * that installs a new validator list (UNL) without a quorum's signatures. A node accepts it only if its operator has
 * named its hash in hp.cfg.
 *
 * The survivor with the newest ledger runs `recover`: first to see the hash, and then with that hash to write the
 * ledger. The other nodes run `acceptRecoveries`, and fetch it from peers. Both work on a stopped node, and can be
 * repeated after a crash.
 */

import { commandLog } from '../../base/logs/command-log.ts'
import type { AgreedResult, Hash, PublicKey } from '../../base/model/index.ts'
import { acquireNodeLock } from '../../base/system/directory-lock.ts'
import { hasLedgers } from '../../base/system/directory-owner.ts'
import { NodeError } from '../../base/util/node-error.ts'
import { SetAside } from '../../base/util/set-aside.ts'
import { shellWord } from '../../base/util/shell-word.ts'
import { contractPaths, readRecoveries, writeRecoveries } from '../../config/index.ts'
import {
  listRecoveries,
  restoreLastResult,
  withLedgerStore,
  withStoppedLedgers
} from '../../engine/replication/stopped.ts'
import type { LedgerLink, LedgerStore } from '../../storage/ledger/index.ts'
import { planRecovery } from './recovery-plan.ts'

export interface RecoveryReport {
  /** The hash that names the recovery. */
  recovery: Hash
  networkId: Hash
  /** The last ledger before the recovery. */
  lastSeq: number
  lastHash: Hash
  /** The result of that ledger's execution. */
  status: AgreedResult['status']
  stateRoot: Hash
  unl: PublicKey[]
  /** The keys of `unl` that were no validators before. */
  added: PublicKey[]
  /** The validators that the recovery drops. */
  removed: PublicKey[]
  /** This validator was locked on a next ledger, which the recovery abandons. */
  isLocked: boolean
  /** The recovery is in this node's ledgers. */
  isWritten: boolean
}

/**
 * Reports the recovery that continues this node's chain with `unl`. It is written only if `accepted` names it.
 *
 * @throws NodeError; DirectoryError if the node runs; LedgerStoreError; ConfigError
 */
export async function recover(
  dir: string,
  unl: readonly PublicKey[],
  accepted: readonly Hash[]
): Promise<RecoveryReport> {
  const none = new NodeError(`${dir} has no ledgers yet: there is nothing to recover`)
  if (!(await hasLedgers(dir))) throw none
  return await withStoppedLedgers(dir, async (ledgers) => {
    if (ledgers.getGenesis() === null) throw none
    const written = await findWritten(ledgers, unl, accepted)
    if (written !== null) {
      if (accepted.length > 0) await writeRecoveries(dir, [...(await readRecoveries(dir)), written.recovery])
      return written
    }
    await restoreLastResult(dir, ledgers)
    const { ledger, certificate, before, isLocked } = await planRecovery(dir, ledgers, unl)
    const report = { ...describe(ledger, ledger.config?.unl ?? [], before.unl), isLocked, isWritten: false }
    if (accepted.length === 0) return report
    if (!accepted.includes(ledger.hash)) throw mismatch(dir, report, accepted)
    // hp.cfg comes first, because a node does not start on a recovery that hp.cfg lacks.
    await writeRecoveries(dir, [...(await readRecoveries(dir)), ledger.hash])
    await ledgers.markFormat()
    await ledgers.append(ledger, certificate)
    return { ...report, isWritten: true }
  })
}

/** Finds the recovery that an earlier run of the same command has written, so that no second one is put on top. */
async function findWritten(
  ledgers: LedgerStore,
  unl: readonly PublicKey[],
  accepted: readonly Hash[]
): Promise<RecoveryReport | null> {
  const last = (await listRecoveries(ledgers)).at(-1)
  if (last === undefined) return null
  const isMeant = accepted.length === 0 ? last.seq === ledgers.tip().seq : accepted.every((hash) => hash === last.hash)
  const link = await ledgers.link(last.seq)
  const after = (await ledgers.configAt(last.seq + 1))?.unl ?? []
  if (!isMeant || link === null || after.join() !== [...new Set(unl)].sort().join()) return null
  const before = (await ledgers.configAt(last.seq))?.unl ?? []
  return { ...describe(link, after, before), isLocked: false, isWritten: true }
}

function describe({ header, hash }: LedgerLink, unl: PublicKey[], before: readonly PublicKey[]) {
  const { networkId, seq, prevHash, result } = header
  const last = { lastSeq: seq - 1, lastHash: prevHash, status: result.status, stateRoot: result.stateRoot }
  const added = unl.filter((key) => !before.includes(key))
  return { recovery: hash, networkId, ...last, unl, added, removed: before.filter((key) => !unl.includes(key)) }
}

function mismatch(dir: string, { recovery, lastSeq }: RecoveryReport, accepted: readonly Hash[]): NodeError {
  const flags = accepted.map((hash) => `--accept ${hash}`).join(' ')
  return new NodeError(
    `this node's last ledger is ${lastSeq}, and with this --unl it would make another recovery, ${recovery}. Nothing is changed. Check the hash and the keys for typos. Only the survivor with the highest last ledger makes the recovery. If that is another node, leave out --unl here: hp-p2p recover ${shellWord(dir)} ${flags}`
  )
}

export interface AcceptReport {
  /** All recoveries that hp.cfg names now. */
  recoveries: Hash[]
  /** Those of them that the node must still fetch. */
  awaited: Hash[]
  /** The last of the ledgers that were set aside, or null. */
  discardedSeq: number | null
}

/**
 * Names recoveries in hp.cfg, so that the node takes them from its peers.
 *
 * @param discard sets the stored ledgers aside, unless they hold these recoveries. The recoveries of that abandoned
 *   branch are then removed from hp.cfg.
 * @throws DirectoryError if the node runs; LedgerStoreError; ConfigError
 */
export async function acceptRecoveries(dir: string, accepted: Hash[], discard: boolean): Promise<AcceptReport> {
  await using _lock = await acquireNodeLock(dir, 'command')
  const { held, seq } = await readChain(dir)
  const isDiscarded = discard && accepted.some((hash) => !held.includes(hash))
  const recoveries = [...new Set([...(isDiscarded ? [] : await readRecoveries(dir)), ...accepted])]
  await writeRecoveries(dir, recoveries)
  if (!isDiscarded || seq === 0) {
    return { recoveries, awaited: recoveries.filter((hash) => !held.includes(hash)), discardedSeq: null }
  }
  const { ledgers } = contractPaths(dir)
  await new SetAside(ledgers, commandLog()).move('abandoned-ledgers', ledgers, 'A recovery has abandoned the ledgers')
  return { recoveries, awaited: recoveries, discardedSeq: seq }
}

async function readChain(dir: string): Promise<{ held: Hash[]; seq: number }> {
  const empty = { held: [], seq: 0 }
  if (!(await hasLedgers(dir))) return empty
  return await withLedgerStore(dir, async (ledgers) => {
    if (ledgers.getGenesis() === null) return empty
    return { held: (await listRecoveries(ledgers)).map(({ hash }) => hash), seq: ledgers.tip().seq }
  })
}
