/**
 * Detects the loss of the consensus journal. A validator without its journal does not know how it has voted, and could
 * equivocate, so it must abstain for a while.
 *
 * An empty journal looks the same whether it is new or was deleted. The ledger store therefore keeps a note with the
 * journal's random salt and the time of a loss, or 0. If the salts differ at startup, one of the two files was lost or
 * replaced. The time stays in the note across restarts, until the abstention has ended. The number of the ledger that
 * ended it then takes its place, in the same value, so that no damage can keep the trust and lose that limit.
 */

import type { Logger } from 'pino'
import { networkIdOf } from '../../../base/codec/index.ts'
import type { PublicKey } from '../../../base/model/index.ts'
import { exists } from '../../../base/util/files.ts'
import type { AbstentionReason, JournalLoss } from '../../../consensus/abstention.ts'
import type { LedgerStore } from '../../../storage/ledger/index.ts'
import type { LedgerListener } from '../../api/engine.ts'
import type { ConsensusDriver } from './consensus-driver.ts'
import { Journal, openJournalFile } from './journal.ts'

const JOURNAL = 'journal'
/** A loss that is dated further ahead was noted by a wrong clock, and could make the node abstain for years. */
const CLOCK_AHEAD_MS = 3_600_000
/** A leading 0 marks a ledger's number. */
const JOURNAL_NOTE = /^([0-9a-f]{32}) (?:0(\d{0,14})|(\d{1,15}))$/
/** `forget-votes` writes this in place of the note. */
const FORGOTTEN = 'forgotten'

/**
 * Compares the journal with the note, and updates the note. A loss stays noted over restarts, until `trustJournal`.
 *
 * @param isFresh the key cannot have signed anything yet
 * @returns null if no journal was lost
 */
export async function noteJournal(
  ledgers: LedgerStore,
  journal: Journal,
  isFresh: boolean
): Promise<JournalLoss | null> {
  const note = Buffer.from((await ledgers.getMeta(JOURNAL)) ?? []).toString()
  if (note === FORGOTTEN) {
    await trustJournal(ledgers, journal)
    return null
  }
  const [, salt, endedBy, sinceMs] = JOURNAL_NOTE.exec(note) ?? []
  const isKnown = salt === journal.salt
  if (isKnown && endedBy !== undefined) return endedBy === '' ? null : { endedBy: Number(endedBy) }
  // A machine without a real-time clock boots with a past date, which would end the abstention before it began.
  const last = ledgers.getGenesis() === null ? null : await ledgers.header(ledgers.tip().seq)
  const nowMs = Math.max(Date.now(), last?.timeMs ?? 0)
  if (isKnown && Number(sinceMs) < nowMs + CLOCK_AHEAD_MS) return { atMs: Number(sinceMs) }
  const lostAtMs = isFresh && !isKnown ? 0 : nowMs
  await ledgers.putMeta(JOURNAL, Buffer.from(`${journal.salt} ${lostAtMs}`))
  return lostAtMs === 0 ? null : { atMs: lostAtMs }
}

/**
 * Gives a key that was made a moment ago its empty journal, which is complete because the key has never voted.
 *
 * The journal names the key, and the note names the journal. No other key can therefore use this trust, and it is gone
 * with the journal. A store without a genesis needs nothing, because its first start begins the journal.
 *
 * @throws JournalError if the journal of another key is still there
 */
export async function beginJournal(ledgers: LedgerStore, path: string, newKey: PublicKey): Promise<void> {
  const genesis = ledgers.getGenesis()
  if (genesis === null) return
  const { journal, isNew } = await Journal.open(await openJournalFile(path), networkIdOf(genesis), newKey)
  await journal.close()
  // A journal that exists already shows that a node has run with the key, and its note holds.
  if (isNew) await trustJournal(ledgers, journal)
}

/** For a stopped node: true if it was restored, or has lost its journal, and lacks the ledger that ends its abstention. */
export async function hasLostJournal(ledgers: LedgerStore, path: string): Promise<boolean> {
  const note = Buffer.from((await ledgers.getMeta(JOURNAL)) ?? []).toString()
  const endedBy = JOURNAL_NOTE.exec(note)?.[2]
  return note !== FORGOTTEN && (endedBy === undefined || Number(endedBy) > ledgers.tip().seq || !(await exists(path)))
}

/** Makes the next start trust whatever journal it finds. */
export async function forgetJournal(ledgers: LedgerStore): Promise<void> {
  await ledgers.putMeta(JOURNAL, Buffer.from(FORGOTTEN))
}

/** Records that the journal holds all that this validator has signed for the ledgers after `endedBy`. */
export async function trustJournal(ledgers: LedgerStore, journal: Journal, endedBy = 0): Promise<void> {
  await ledgers.putMeta(JOURNAL, Buffer.from(`${journal.salt} 0${endedBy || ''}`))
}

/** Notes the ledger that ends the abstention, once it is on disk. The core may be one ledger further. */
export function createJournalTrust(
  disk: { ledgers: LedgerStore; journal: Journal; abstentionReasons: readonly AbstentionReason[] },
  driver: ConsensusDriver,
  log: Logger
): LedgerListener {
  let isLost = disk.abstentionReasons.some(({ cause }) => cause === 'journal-lost')
  return {
    async ledgerClosed({ header }) {
      if (!isLost || !driver.mayVote || driver.abstentionEndedBy === null || header.seq < driver.abstentionEndedBy)
        return
      isLost = false
      await trustJournal(disk.ledgers, disk.journal, driver.abstentionEndedBy)
      log.info('this validator votes again')
    }
  }
}
