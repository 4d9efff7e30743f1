/**
 * Connects replication to the event subscriptions in `src/users/events`. A contract can emit events during an
 * execution. Once its result is agreed or certain, this file appends them to the event log, from which the hub streams
 * them to subscribers over WebSocket and HTTP. A result is agreed when the next ledger records it. It is certain before
 * that if all validators have stated it, and the config allows early answers. See protocols/events.md.
 */

import { EMPTY_OUTPUTS_ROOT } from '../../../base/codec/index.ts'
import type { Ledger } from '../../../base/model/index.ts'
import { isInDevelopment } from '../../../base/util/development.ts'
import type { NodeConfig } from '../../../config/index.ts'
import type { Clock, Settlement } from '../../../engine/api/data.ts'
import type { AgreedChain, LedgerListener } from '../../../engine/api/engine.ts'
import type { EngineStatus } from '../../../engine/api/status.ts'
import { DEFAULT_USER_LIMITS } from '../../index.ts'
import type { ContractReads } from '../../reads/service/contract-reads.ts'
import type { CutOff } from '../../reads/types.ts'
import { ALL_TOPICS } from '../choice.ts'
import { EventLog } from '../event-log.ts'
import { EventHub } from '../hub.ts'
import type { EventService, Head } from '../types.ts'
import { agreedRootOf, eventsIn, StoredEvents, type StoredEventsOptions } from './archive.ts'
import { ListedTopics, type ListedTopicsOptions } from './listed-topics.ts'
import { readState } from './read-state.ts'

/** A node is behind if its newest result is older than two round times, the execution timeout and this margin. */
const LAG_MS = 5000

export interface EventsOptions extends StoredEventsOptions, Pick<ListedTopicsOptions, 'programs'> {
  config: NodeConfig
  chain: Pick<AgreedChain, 'agreed'>
  engine: StoredEventsOptions['engine'] & { status: Pick<EngineStatus, 'isBusy' | 'owesAnswers'> }
  clock?: Clock
  findCutOff?: () => CutOff | null
}

export class Events implements LedgerListener {
  readonly hub: EventHub
  /** True if this node seems to lack recent ledgers. */
  readonly isBehind: () => boolean
  readonly #log: EventLog
  /** The last closed ledger. */
  #tip: { seq: number; timeMs: number }

  private constructor(options: EventsOptions, archive: StoredEvents, head: Head) {
    const { config, chain, ledgers, log } = options
    const { status } = options.engine
    // This does not use `status.isBusy`, which stays true for a second after each input and would throttle that input's
    // own events.
    const isBusy = (): boolean => status.owesAnswers || ledgers.tip().seq > this.#log.head.seq + 1
    const findLag = ({ seq, timeMs }: Head): string | null => {
      const cutOff = options.findCutOff?.()
      if (cutOff) return cutOff.reason
      const ageMs = (options.clock ?? Date).now() - (timeMs ?? 0)
      const { roundtimeMs, execTimeoutMs } = chain.agreed
      if (ageMs <= 2 * roundtimeMs + execTimeoutMs + LAG_MS || seq === 0) return null
      const age = timeMs === null ? '' : `, which is ${Math.round(ageMs / 1000)} s old`
      return `this node has no result after ledger ${seq}${age}: it is catching up or cut off, or the network has halted`
    }
    this.isBehind = () => findLag(this.#log.head) !== null
    this.#tip = ledgers.tipLink().header
    this.#log = new EventLog(archive, head, () => status.isBusy)
    const limits = { ...DEFAULT_USER_LIMITS, ...config.users.limits }
    const listed = new ListedTopics(options, () => this.hub.wakeAll())
    // Anybody can join an open network, and read its events there.
    const findPublicTopics = () => (config.network.restrict ? listed.current : ALL_TOPICS)
    const namesWithheld = isInDevelopment()
    this.hub = new EventHub({ eventLog: this.#log, limits, isBusy, findLag, findPublicTopics, namesWithheld, log })
  }

  static async open(options: EventsOptions): Promise<Events> {
    const { ledgers } = options
    const archive = new StoredEvents(options)
    // The log starts before the tip, because no ledger has agreed on the tip's result yet. If the store has no whole
    // ledger, as after a join without history, this node will never have that result, and the log starts at the tip.
    const seq = Math.max(ledgers.tip().seq, ledgers.first()) - 1
    return new Events(options, archive, { seq, timeMs: await archive.timeOf(seq) })
  }

  /** What the WebSocket and HTTP need to serve subscribers. */
  serve(reads: ContractReads): EventService {
    return {
      subscribe: (subscriber) => this.hub.subscribe(subscriber),
      readState: (user, message, signal, options) => readState(reads, user, message, signal, options)
    }
  }

  forgetPruned(): void {
    this.#log.forgetPruned()
  }

  /** Call this when a result is agreed or certain. The same ledger may be reported again, and out of order. */
  settled(settlement: Settlement): void {
    const { seq, timeMs } = settlement.ledger.header
    const outputs = settlement.status === 'ok' ? settlement.outputs : []
    const events = eventsIn(outputs)
    if (events.length > 0 && this.hub.size > 0 && seq > this.#log.head.seq)
      this.hub.prefer(outputs.map(({ user }) => user))
    this.#log.settled(seq, timeMs, events)
  }

  /**
   * The executor does not report ledgers for which the contract did not run. The next header shows that they have no
   * events.
   */
  ledgerClosed({ header }: Ledger): void {
    const { seq, timeMs } = this.#tip
    this.#tip = header
    if (header.seq === seq + 1 && agreedRootOf(header.result) === EMPTY_OUTPUTS_ROOT) this.#log.foundEmpty(seq, timeMs)
  }
}
