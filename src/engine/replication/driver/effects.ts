/**
 * Performs the effects that the consensus core returns: it sends this validator's messages, sets timers, fetches
 * proposals, and stores closed ledgers. `ConsensusDriver` calls it.
 *
 * Two ordering rules make crashes safe:
 * - A signed message is synced to the journal before any peer, or this node's own core, receives it.
 * - A closed ledger is on disk before any later effect is performed.
 *
 * Consecutive messages share one sync of the journal, and consecutive ledgers one sync of the store.
 */

import { encodeConsensusMessage } from '../../../base/codec/index.ts'
import { WIRE } from '../../../base/model/wire.ts'
import type { Consensus } from '../../../consensus/consensus.ts'
import type { ConsensusEffect, ConsensusEvent } from '../../../consensus/events.ts'
import type { ClosedLedger } from '../../../storage/ledger/index.ts'
import { QuorumDelay } from './delay.ts'
import type { ConsensusDriverOptions, DriverPartners } from './driver-options.ts'
import type { GossipIntake } from './gossip-intake.ts'
import type { OwnMessage, OwnMessages } from './own-messages.ts'

/** What the effects need of the driver. */
interface Driver {
  core: Consensus
  own: OwnMessages
  intake: GossipIntake
  partners(): DriverPartners
  mayVote(): boolean
  push(event: ConsensusEvent): void
  /** Feeds one of this node's own messages back to the core, after it has been sent. */
  sent(event: ConsensusEvent): void
  proposing(seq: number): void
}

/**
 * Finds the ledgers that can be stored together with the one that `effects[from]` closes. Only timers may lie between
 * them, which the next ledger would cancel anyway.
 */
export function findCloses(effects: readonly ConsensusEffect[], from: number): { run: ClosedLedger[]; lastAt: number } {
  const run: ClosedLedger[] = []
  let lastAt = from
  for (let at = from; at < effects.length; at++) {
    const effect = effects[at] as ConsensusEffect
    if (effect.type === 'timer') continue
    if (effect.type !== 'close' || (at > from && effect.ledger.config !== null)) break
    run.push(effect)
    lastAt = at
    if (effect.ledger.config !== null) break
  }
  return { run, lastAt }
}

export class Effects {
  /** When the last ledger closed, by performance.now(). */
  closedMs = performance.now()
  readonly #options: ConsensusDriverOptions
  readonly #driver: Driver
  readonly #core: Consensus
  readonly #own: OwnMessages
  readonly #intake: GossipIntake
  readonly #timers = new Set<NodeJS.Timeout>()
  /** When the first proposal for the ledger being decided arrived, by performance.now(). */
  #beganMs: number | null = null
  readonly #delay = new QuorumDelay((key) => this.#options.peers.roundTripMs?.(key) ?? null)

  constructor(options: ConsensusDriverOptions, driver: Driver) {
    this.#options = options
    this.#driver = driver
    this.#core = driver.core
    this.#own = driver.own
    this.#intake = driver.intake
  }

  get decidingMs(): number | null {
    return this.#beganMs === null ? null : performance.now() - this.#beganMs
  }

  /** A proposal for the ledger being decided has arrived or is being made. */
  noteProposal(): void {
    this.#beganMs ??= performance.now()
  }

  /** Measures the execution that has just ended, and the delay to a quorum. */
  measure(): Extract<ConsensusEvent, { type: 'executed' }>['measures'] {
    const nowMs = performance.now()
    return { executionMs: nowMs - this.closedMs, delayMs: this.#delay.read(this.#core, nowMs) }
  }

  clearTimers(): void {
    for (const timer of this.#timers) clearTimeout(timer)
    this.#timers.clear()
  }

  async perform(effects: ConsensusEffect[]): Promise<void> {
    const ready: OwnMessage[] = []
    for (let at = 0; at < effects.length; at++) {
      const effect = effects[at] as ConsensusEffect
      if (effect.type === 'propose') ready.push(this.#propose(effect))
      else if (effect.type === 'attest') ready.push(this.#own.attest(effect))
      else if (effect.type === 'vote') ready.push(this.#own.vote(effect))
      else if (effect.type === 'candidate') ready.push(this.#own.nominate(effect))
      else {
        // Setting a timer has no visible effect, so the messages before and after it can share a sync.
        if (ready.length > 0 && effect.type !== 'timer') await this.#flushAndSend(ready.splice(0))
        if (effect.type === 'close') {
          const closes = findCloses(effects, at)
          at = closes.lastAt
          await this.#close(closes.run)
        } else this.#performOther(effect)
      }
    }
    if (ready.length > 0) await this.#flushAndSend(ready)
  }

  /** Sends the messages once they are durable. */
  async #flushAndSend(messages: OwnMessage[]): Promise<void> {
    await this.#options.journal.flush()
    for (const { bytes, event } of messages) {
      this.#options.peers.publish('consensus', bytes, false)
      this.#driver.sent(event)
    }
  }

  #propose({ seq, lcl, result, slow }: Extract<ConsensusEffect, { type: 'propose' }>): OwnMessage {
    this.noteProposal()
    this.#driver.proposing(seq)
    const selection = this.#driver.partners().source.compose(seq)
    const approvals = this.#options.approvals.own
    const approvalLists = this.#options.pool.approvalBook.toCarry(this.#core.tip, this.#core.config, approvals)
    const isSalted = this.#core.wire >= WIRE.secrets
    return this.#own.propose({
      seq,
      lcl,
      result,
      timeMs: (this.#driver.partners().time ?? Date).now(),
      selection,
      approvals,
      isSalted,
      slow,
      approvalLists
    })
  }

  #performOther(effect: ConsensusEffect): void {
    switch (effect.type) {
      case 'timer': {
        const timer = setTimeout(() => {
          this.#timers.delete(timer)
          this.#driver.push({ type: 'timer', timer: effect.timer })
        }, effect.delayMs)
        this.#timers.add(timer)
        break
      }
      case 'fetch':
        void this.#fetch(effect)
        break
      case 'resend':
        for (const bytes of this.#own.toResend(this.#core.seq, effect.round)) {
          this.#options.peers.publish('consensus', bytes, true)
        }
        break
      case 'behind':
        this.#driver.partners().catchUp.hear(effect.seq - 1, effect.from)
        break
      case 'evidence':
        this.#sendEvidence(effect)
        break
      case 'result-certain':
        // This node's votes go out before the answers, because the other validators wait for them.
        setImmediate(() => this.#tellCertain(effect))
    }
  }

  #tellCertain({ seq, result }: Extract<ConsensusEffect, { type: 'result-certain' }>): void {
    try {
      this.#driver.partners().executor.resultCertain(seq, result)
    } catch (error) {
      this.#options.lifecycle.fail(error)
    }
  }

  async #fetch({ seq, proposals, from }: Extract<ConsensusEffect, { type: 'fetch' }>): Promise<void> {
    try {
      for (const proposal of await this.#options.pool.fetch(proposals, seq, this.#core.members, from)) {
        this.#driver.push({ type: 'proposal', proposal })
      }
    } catch (error) {
      this.#options.log.debug(`proposals for ledger ${seq} could not be fetched: ${(error as Error).message}`)
    }
  }

  #sendEvidence({ first, second }: Extract<ConsensusEffect, { type: 'evidence' }>): void {
    const a = this.#options.pool.whole(first.hash)?.signed
    const b = this.#options.pool.whole(second.hash)?.signed
    if (a === undefined || b === undefined || !this.#intake.evidence.keep('proposal', first.seq, [a, b])) return
    this.#options.peers.publish('consensus', encodeConsensusMessage({ type: 'evidence', first: a, second: b }), false)
  }

  async #close(run: ClosedLedger[]): Promise<void> {
    const { ledger } = run.at(-1) as ClosedLedger
    this.clearTimers()
    const beganMs = this.#beganMs ?? performance.now()
    this.#beganMs = null
    this.closedMs = performance.now()
    await this.#options.chain.append(run, beganMs)
    await this.#own.ledgerClosed(ledger.header.seq)
    this.#options.pool.forgetBefore(ledger.header.seq)
    this.#intake.forgetUntil(ledger.header.seq)
    void this.#intake.evidence.save()
    void this.#intake.evidence.review(ledger.header.seq)
    if (ledger.hash === this.#core.tip.hash) this.#renewApprovals()
  }

  /**
   * Gossips this validator's approvals after each ledger, because a lagging validator's proposals may never reach a
   * ledger.
   */
  #renewApprovals(): void {
    const { pool, peers, approvals } = this.#options
    pool.approvalBook.keepOnly(this.#core.members)
    if (this.#core.wire < WIRE.approvalLists || !this.#driver.mayVote()) return
    const signed = pool.approvalBook.renew(this.#core.tip, approvals.own)
    if (signed !== null) peers.publish('consensus', encodeConsensusMessage({ type: 'approvals', signed }), false)
  }
}
