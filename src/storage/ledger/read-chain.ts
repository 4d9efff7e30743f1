/**
 * Reads from the ledger store what consensus and execution need in order to continue: the tip, a ledger to execute, and
 * a config. Each function decides what a missing or damaged record means for its caller.
 */

import type { Logger } from 'pino'
import { LIMITS } from '../../base/codec/index.ts'
import type { ConsensusConfig, Hash, Ledger } from '../../base/model/index.ts'
import { NodeError } from '../../base/util/node-error.ts'
import { type LedgerTip, tipOf } from '../../consensus/close-ledger.ts'
import type { LedgerLink } from './check.ts'
import { isDamage } from './errors.ts'
import type { LedgerStore } from './store.ts'

/** Header and hash of the last ledger. */
async function readTipLink(ledgers: LedgerStore): Promise<LedgerLink> {
  const { seq } = ledgers.tip()
  const link = await ledgers.link(seq)
  if (link === null) throw new NodeError(`ledger ${seq}, the last one, is not in the ledger store`)
  return link
}

/**
 * Rebuilds the tip for the consensus core. The tip includes the forwarded inputs of recent ledgers, so that no ledger
 * includes one of them again. If a recent ledger is missing or damaged, that list is incomplete. `knownFrom` is the
 * first ledger for which all such unknown inputs have expired.
 */
export async function readTip(ledgers: LedgerStore, log: Logger): Promise<{ tip: LedgerTip; knownFrom: number }> {
  const { seq } = ledgers.tip()
  // After a join or a skip, the store may hold only the header of its tip, which is enough to continue.
  let last: Ledger = { ...(await readTipLink(ledgers)), users: [], inputs: [], config: null }
  const before: Ledger[] = []
  const first = ledgers.first()
  let damaged = 0
  const from = Math.max(first, seq - LIMITS.forwardLedgers)
  // This read caches the user list, which the parallel reads would otherwise each decode.
  if (from < seq) await tryRead(ledgers, seq)
  const recent = await Promise.all(Array.from({ length: seq - from + 1 }, (_, index) => tryRead(ledgers, from + index)))
  for (const [index, kept] of recent.entries()) {
    const old = from + index
    if (kept === 'damaged') damaged = old
    else if (kept !== null && old < seq) before.push(kept)
    else if (kept !== null) last = kept
  }
  if (damaged > 0) {
    log.warn(
      `ledger ${damaged} is damaged: a validator abstains until ledger ${damaged + LIMITS.forwardLedgers}, unless the others need its vote`
    )
  }
  const known = damaged > 0 ? damaged + 1 : first
  const tip = { ...tipOf(last, before), taken: await ledgers.taken.readLog(last.header) }
  return { tip, knownFrom: known === 1 ? 1 : known + LIMITS.forwardLedgers - 1 }
}

/**
 * Reads a ledger for execution, and returns null if it is not stored. In a network with one validator, a ledger with a
 * damaged body is returned without users and inputs: no peer could repair it, and it would block all later executions.
 *
 * @throws LedgerStoreError 'damaged'
 */
export async function readToExecute(
  ledgers: Pick<LedgerStore, 'get' | 'link' | 'configAt'>,
  seq: number
): Promise<Ledger | null> {
  try {
    return (await ledgers.get(seq))?.ledger ?? null
  } catch (error) {
    if (!isDamage(error)) throw error
    const link = await ledgers.link(seq)
    if (link === null || (await ledgers.configAt(seq))?.unl.length !== 1) throw error
    return { ...link, users: [], inputs: [], config: null }
  }
}

async function tryRead(ledgers: LedgerStore, seq: number): Promise<Ledger | 'damaged' | null> {
  try {
    return await ledgers.ledger(seq)
  } catch (error) {
    if (isDamage(error)) return 'damaged'
    throw error
  }
}

/** A config that a kept ledger has agreed on. */
export async function readConfig(ledgers: Pick<LedgerStore, 'getConfig'>, hash: Hash): Promise<ConsensusConfig> {
  const config = await ledgers.getConfig(hash)
  if (config === null) throw new NodeError(`config ${hash}, which is in force, is not in the ledger store`)
  return config
}
