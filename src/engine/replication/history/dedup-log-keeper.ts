/**
 * Keeps this node's deduplication log complete. The log holds the ids of the request batches that recent ledgers have
 * included, so that no batch runs twice. On the wire and on disk it is called `taken`.
 *
 * A node that has joined, skipped ledgers or lost records lacks part of the log, and cannot accept or vote on batches.
 * It fetches the missing records from any peer, newest first. They form a hash chain that the tip's header links to, so
 * they need no trust. This file also serves such requests, and deletes expired records from the store. See
 * protocols/requests.md.
 */

import type { Logger } from 'pino'
import {
  CodecError,
  DEDUP_RECORD_BYTES,
  decodeCanonical,
  decodeDedupRecord,
  encodeDedupRecord
} from '../../../base/codec/index.ts'
import * as pb from '../../../base/codec/pb/sync.ts'
import type { DedupRecord, Ledger, PublicKey } from '../../../base/model/index.ts'
import { findMissing, firstSeqOf, isLinkedBy, knowsLiveBatches, recordsOf } from '../../../consensus/dedup-log.ts'
import { Demotions, Fetch, optionsOf } from '../../../network/fetch/fetch.ts'
import type { Turn } from '../../../network/fetch/race.ts'
import { readRequest } from '../../../network/fetch/read-request.ts'
import type { Network } from '../../../network/index.ts'
import type { LedgerStore } from '../../../storage/ledger/index.ts'
import type { LedgerListener } from '../../api/engine.ts'
import type { Lifecycle } from '../../lifecycle/lifecycle.ts'
import type { ConsensusDriver } from '../driver/consensus-driver.ts'

/** The name of the request protocol; protocols/requests.md specifies it. */
const DEDUP_SERVICE = 'taken'

const REQUEST_BYTES = 64
/** An answer ends once it has this size. The requester then asks for the next piece. */
const PIECE_BYTES = 1024 * 1024
const RETRY_MS = 1000

export interface DedupLogKeeperOptions {
  network: Network
  ledgers: Pick<LedgerStore, 'taken'>
  driver: Pick<ConsensusDriver, 'tip' | 'addDedupRecords' | 'abstentionCauses'>
  peers: { at(seq: number): PublicKey[] }
  lifecycle: Pick<Lifecycle, 'signal' | 'fail' | 'restart'>
  log: Logger
}

export class DedupLogKeeper implements LedgerListener {
  readonly #options: DedupLogKeeperOptions
  readonly #demotions = new Demotions()
  #fetching: Promise<void> | null = null
  #timer: NodeJS.Timeout | undefined
  /** Null until the store's first clean-up. */
  #droppedBefore: number | null = null

  constructor(options: DedupLogKeeperOptions) {
    this.#options = options
  }

  async start(): Promise<void> {
    const { network, driver, log } = this.#options
    const limits = { maxRequestBytes: REQUEST_BYTES, maxResponseBytes: DEDUP_RECORD_BYTES }
    const parallel = { perPeer: 1, observers: 4 }
    await network.handle(DEDUP_SERVICE, 1, { ...limits, parallel }, (request) => this.#serve(request))
    if (knowsLiveBatches(driver.tip)) return
    log.info('this node takes no signed requests until it has learnt from a peer which were included recently')
    network.on('peer:ready', () => this.#fetchSoon())
    this.#fetchSoon()
  }

  async stop(): Promise<void> {
    await this.#fetching
    clearTimeout(this.#timer)
  }

  async ledgerClosed({ header: { seq } }: Ledger): Promise<void> {
    const { driver, ledgers } = this.#options
    const { taken } = driver.tip
    // A tip that is ahead of the store may have dropped records that a restart still needs.
    if (taken.link === undefined || driver.tip.seq !== seq || this.#fetching !== null) return
    const first = firstSeqOf(taken) ?? Number.POSITIVE_INFINITY
    if (first === this.#droppedBefore) return
    this.#droppedBefore = first
    await ledgers.taken.dropBefore(Math.min(first, seq + 1))
  }

  async *#serve(request: Uint8Array): AsyncGenerator<Uint8Array> {
    const options = { maxBytes: REQUEST_BYTES, name: 'request for taken batches' }
    const { seq, afterMs } = readRequest(() => decodeCanonical(pb.TakenRequest, request, options))
    let room = PIECE_BYTES
    for (const record of recordsOf(this.#options.driver.tip.taken)) {
      if (record.seq > seq) continue
      if (record.untilMs <= afterMs || room <= 0) return
      const bytes = encodeDedupRecord(record)
      room -= bytes.length
      yield bytes
    }
  }

  #fetchSoon(): void {
    const { driver, lifecycle } = this.#options
    if (this.#fetching !== null || lifecycle.signal.aborted || knowsLiveBatches(driver.tip)) return
    clearTimeout(this.#timer)
    this.#fetching = this.#fetch()
      .catch((error: unknown) => lifecycle.fail(error))
      .finally(() => {
        this.#fetching = null
        this.#timer = setTimeout(() => this.#fetchSoon(), RETRY_MS)
      })
  }

  async #fetch(): Promise<void> {
    const { network, ledgers, driver, peers, lifecycle, log } = this.#options
    const fetch = new Fetch({
      sources: () => peers.at(0),
      log,
      demotions: this.#demotions,
      onWrongAnswer: (peer, { message }) => network.report(peer, 'wrong-answer', message)
    })
    while (!knowsLiveBatches(driver.tip)) {
      const records = await fetch.get('the taken batches', (turn) => this.#ask(turn), lifecycle.signal)
      if (records === null || lifecycle.signal.aborted) return
      await ledgers.taken.put(records)
      await driver.addDedupRecords(records)
    }
    log.info('this node has learnt which signed requests were included recently')
    if (driver.abstentionCauses.includes('lock-unreadable')) {
      lifecycle.restart('the node can now rebuild the ledger that it has voted for, and restarts')
    }
  }

  /**
   * Asks one peer. If it lacks the missing record or is on another branch, it answers with no records or with others,
   * and is not penalized.
   */
  async #ask(turn: Turn): Promise<DedupRecord[] | null> {
    const { network, driver } = this.#options
    const { taken, seq, timeMs } = driver.tip
    const request = pb.TakenRequest.encode({ seq: (firstSeqOf(taken) ?? seq + 1) - 1, afterMs: timeMs })
    const options = optionsOf(turn, DEDUP_RECORD_BYTES, { firstByteMs: 3000 })
    const records: DedupRecord[] = []
    let missing = findMissing(taken)
    for await (const bytes of network.requestStream(turn.source, DEDUP_SERVICE, request, options)) {
      const record = decodeDedupRecord(bytes)
      if (!isLinkedBy(record, missing)) {
        if (records.length === 0) return null
        throw new CodecError('malformed', `a record of taken batches that ledger ${record.seq} did not add`)
      }
      records.push(record)
      missing = record.before
      if (missing === undefined || missing.untilMs <= timeMs) break
    }
    return records.length === 0 ? null : records
  }
}
