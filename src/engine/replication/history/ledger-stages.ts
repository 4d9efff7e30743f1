/**
 * The pipeline through which the catch-up passes a peer's ledgers: decode, verify, store. Each stage is an async
 * generator that takes its next record only when the later stages are done with the last one. A ledger is thus verified
 * against its stored predecessor, and a slow disk slows the sender down.
 */

import { CodecError, type ParsedRecord, parseLedgerRecord } from '../../../base/codec/index.js'
import type { Certificate, ConsensusConfig, Ledger, PublicKey } from '../../../base/model/index.js'
import { type AcceptedRecoveries, checkClosedLedger, type LedgerLink } from '../../ledger/index.js'
import type { Turn } from '../fetch/race.js'

/** The chain that the ledgers are to extend. */
export interface ChainEnd {
  /** seq of the last ledger that is durable here. */
  tip: () => number
  /** The last durable ledger, and the config that it agreed on. */
  link: () => Promise<{ link: LedgerLink; config: ConsensusConfig }>
  /** The recoveries that the operator has named. Default: none. */
  recoveries?: AcceptedRecoveries
  /** Gets a ledger that does not build on the last one. Returns true if it is of another chain, and no forgery. */
  judgeFork?: (peer: PublicKey, record: ParsedRecord) => Promise<boolean>
  /**
   * Hands a verified ledger to consensus, and resolves once it is stored. Two sources may bring the same ledger
   * concurrently.
   */
  adopt: (ledger: Ledger, certificate: Certificate) => Promise<void>
}

/** The source sent a malformed or invalid ledger, which no honest node does. */
export class BadLedger extends Error {}

/** A ledger that follows the chain's end. Its certificate is null, and unchecked, if the chain has that seq already. */
interface Verified {
  ledger: Ledger
  certificate: Certificate | null
}

export interface Stored {
  seq: number
  /** False if the chain had that seq already. */
  isNew: boolean
}

export async function* decodeLedgers(records: AsyncIterable<Uint8Array>): AsyncGenerator<ParsedRecord> {
  for await (const record of records) yield blamingSource(() => parseLedgerRecord(record))
}

export function verifyLedgers(chain: ChainEnd, turn: Turn) {
  return async function* (records: AsyncIterable<ParsedRecord>): AsyncGenerator<Verified> {
    for await (const record of records) {
      const { ledger } = record
      const { link, config } = await locally(turn, chain.link())
      // Consensus may have closed this ledger meanwhile. The config in force may then not fit its certificate.
      if (ledger.header.seq <= link.header.seq) {
        yield { ledger, certificate: null }
        continue
      }
      if (ledger.header.prevHash !== link.hash && (await chain.judgeFork?.(turn.source, record)))
        throw new Error('it is on another chain')
      const certificate = blamingSource(() => record.certificate([...config.unl].sort()))
      const problem = checkClosedLedger(ledger, certificate, link, config, chain.recoveries)
      if (problem !== null) throw new BadLedger(problem)
      yield { ledger, certificate }
    }
  }
}

export function storeLedgers(chain: ChainEnd, turn: Turn) {
  const store = async (ledger: Ledger, certificate: Certificate): Promise<void> => {
    await chain.adopt(ledger, certificate)
    // A node that is stopping or whose disk is full takes no more: the peer is not to blame for what follows.
    if (chain.tip() < ledger.header.seq) throw new Error(`ledger ${ledger.header.seq} was not taken`)
  }
  return async function* (ledgers: AsyncIterable<Verified>): AsyncGenerator<Stored> {
    for await (const { ledger, certificate } of ledgers) {
      if (certificate !== null) await locally(turn, store(ledger, certificate))
      yield { seq: ledger.header.seq, isNew: certificate !== null }
    }
  }
}

/** Work of this node counts against no source. Its failure ends only this request, and the next round tries again. */
async function locally<T>(turn: Turn, work: Promise<T>): Promise<T> {
  await turn.locally(work.catch(() => {}))
  return work
}

function blamingSource<T>(decode: () => T): T {
  try {
    return decode()
  } catch (error) {
    throw error instanceof CodecError ? new BadLedger(error.message) : error
  }
}
