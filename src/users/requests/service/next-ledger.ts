/**
 * Speeds up receipts. A receipt needs the ledger after the one that ran its request, and an idle network closes that up
 * to a round time later. A validator therefore starts it immediately, and any other node asks two validators to do so with
 * the `next-ledger` request.
 *
 * Validators only honour that request right after a ledger with signed requests, so that peers cannot keep an idle
 * network busy.
 */

import type { Logger } from 'pino'
import { decodeCanonical } from '../../../base/codec/index.ts'
import * as pb from '../../../base/codec/pb/sync.ts'
import type { Ledger } from '../../../base/model/index.ts'
import { messageOf } from '../../../base/util/thrown.ts'
import type { Engine, LedgerListener } from '../../../engine/api/engine.ts'
import { hasBatches } from '../../../engine/run/ledger-requests.ts'
import { readRequest } from '../../../network/fetch/read-request.ts'
import type { Network } from '../../../network/index.ts'

const SERVICE = 'next-ledger'
const REQUEST_BYTES = 16
const TIMEOUTS = { firstByteMs: 1000, totalMs: 1000 }
/** One validator's proposal starts the ledger. A second is asked in case the first is slow or lies. */
const ASKED_VALIDATORS = 2
const NOTHING = new Uint8Array(0)

export interface NextLedgerOptions {
  engine: Pick<Engine, 'requestLedger' | 'status'>
  network: Pick<Network, 'handle' | 'request'>
  signal: AbortSignal
  log: Logger
}

export class NextLedger implements LedgerListener {
  readonly #options: NextLedgerOptions
  /** The newest ledger with signed requests. */
  #withRequests = 0
  /** A request for a ledger that this validator has not closed yet. An observer may learn of a ledger first. */
  #askedAhead = 0
  #wanted = 0

  constructor(options: NextLedgerOptions) {
    this.#options = options
  }

  async serve(): Promise<void> {
    const { network, engine } = this.#options
    const limits = { maxRequestBytes: REQUEST_BYTES, maxResponseBytes: 1, parallel: { perPeer: 2, observers: 16 } }
    await network.handle(SERVICE, 1, limits, async (request) => {
      const options = { maxBytes: REQUEST_BYTES, name: 'request for the next ledger' }
      const { seq } = readRequest(() => decodeCanonical(pb.OutputsRequest, request, options))
      if (seq === engine.status.tip.seq + 1) this.#askedAhead = seq
      if (seq === engine.status.tip.seq && seq === this.#withRequests && engine.status.mayVote) engine.requestLedger()
      return NOTHING
    })
  }

  /** Asks for the ledger after `seq`, unless that has closed. */
  want(seq: number): void {
    const { engine, network, signal, log } = this.#options
    if (seq <= this.#wanted || seq < engine.status.tip.seq) return
    this.#wanted = seq
    if (engine.status.mayVote) {
      engine.requestLedger()
      return
    }
    const validators = engine.status.connectedValidators
    const asked = validators.filter((_, index) => (index + seq) % validators.length < ASKED_VALIDATORS)
    for (const validator of asked) {
      network
        .request(validator, SERVICE, pb.OutputsRequest.encode({ seq }), {
          maxResponseBytes: 1,
          timeouts: TIMEOUTS,
          signal
        })
        .catch((error: unknown) => log.debug(`${validator} was not asked for ledger ${seq + 1}: ${messageOf(error)}`))
    }
  }

  ledgerClosed(ledger: Ledger): void {
    const { engine } = this.#options
    if (!hasBatches(ledger)) return
    this.#withRequests = ledger.header.seq
    if (this.#askedAhead === this.#withRequests && engine.status.mayVote) engine.requestLedger()
  }
}
