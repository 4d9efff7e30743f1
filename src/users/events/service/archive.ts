/**
 * Reads the events of past ledgers, for subscribers who resume from an old cursor. A contract's events are stored as
 * one entry of a ledger's outputs, under a reserved key. If this node lacks those outputs, it fetches them from peers.
 * The event log in `src/users/events` is the caller.
 */

import type { Logger } from 'pino'
import { EMPTY_OUTPUTS_ROOT } from '../../../base/codec/index.ts'
import type { AgreedResult, Hash, UserOutput } from '../../../base/model/index.ts'
import { EVENTS_KEY } from '../../../base/model/reserved-keys.ts'
import { messageOf } from '../../../base/util/thrown.ts'
import type { Engine } from '../../../engine/api/engine.ts'
import type { EngineStatus } from '../../../engine/api/status.ts'
import { orNull, RUN, type SharedLedgers } from '../../../storage/ledger/index.ts'
import type { EventArchive, EventFilter, EventRun } from '../types.ts'

/** Subscribers can repeat a fault at will, and must not fill the log that way. */
const FAULT_LOG_MS = 60_000

export interface StoredEventsOptions {
  ledgers: SharedLedgers
  engine: Pick<Engine, 'fetchOutputs'> & { status: Pick<EngineStatus, 'outputsAwaited'> }
  signal: AbortSignal
  log: Logger
}

export function eventsIn(outputs: readonly UserOutput[]): Uint8Array {
  return outputs.find(({ user }) => user === EVENTS_KEY)?.content ?? new Uint8Array()
}

/** The root of the outputs that count. Only an execution with the status `ok` has any. */
export function agreedRootOf({ status, outputsRoot }: AgreedResult): Hash {
  return status === 'ok' ? outputsRoot : EMPTY_OUTPUTS_ROOT
}

/** Only returns events from outputs that match the agreed outputs root in the next ledger's header. */
export class StoredEvents implements EventArchive {
  readonly #options: StoredEventsOptions
  #nextFaultLogMs = 0

  constructor(options: StoredEventsOptions) {
    this.#options = options
  }

  first(): number {
    return this.#options.ledgers.first()
  }

  awaitsOlder(): boolean {
    return this.#options.ledgers.older.awaited !== null
  }

  awaitsOutputs(): boolean {
    return this.#options.ledgers.older.lacksOutputs && this.#options.engine.status.outputsAwaited > 0
  }

  timeOf(seq: number): Promise<number | null> {
    return this.#unlessFaulty(seq, async () => (await this.#options.ledgers.header(seq))?.timeMs ?? null)
  }

  async read(from: number, to: number, { knows, wants }: EventFilter): Promise<EventRun> {
    const { ledgers } = this.#options
    const read = async (): Promise<EventRun> => {
      const later = from < to ? await ledgers.activity.withOutputs(from + 1, to) : []
      const run = await ledgers.readRun([from, ...later.filter((seq) => !knows(seq))], { outputs: 'own' })
      const lists = new Map<number, Uint8Array>()
      let next = from
      let bytes = 0
      for (const seq of run.seqs) {
        // Ledgers that are read alone are not within the run's limit.
        if (bytes > RUN.bytes) break
        next = seq
        const found = seq >= ledgers.first() && seq < ledgers.tip().seq ? run.outcome(seq) : undefined
        const outputs = found?.outputs ?? (await this.#unlessFaulty(seq, () => this.#readAlone(seq)))
        if (outputs === null) break
        for (const { content } of outputs) bytes += content.length
        const list = eventsIn(outputs)
        if (wants(seq, list)) lists.set(seq, list)
        next++
      }
      const links = (await orNull(run.readHeaders([...lists.keys()]))) ?? []
      const times = new Map(links.map(({ header }) => [header.seq, header.timeMs]))
      const wanted: EventRun['wanted'] = []
      for (const [seq, list] of lists) {
        const timeMs = times.get(seq) ?? (await this.timeOf(seq))
        if (timeMs !== null) wanted.push({ seq, timeMs, list })
      }
      return { next, wanted }
    }
    return (await this.#unlessFaulty(from, read)) ?? { next: from, wanted: [] }
  }

  async fetch(seq: number): Promise<boolean> {
    const { ledgers, engine, signal } = this.#options
    const isHere = await this.#unlessFaulty(seq, async () => {
      const next = await ledgers.header(seq + 1)
      if (next === null) return false
      const root = agreedRootOf(next.result)
      if ((await ledgers.executions.outputs(seq, root)) !== null) return true
      return (await engine.fetchOutputs(seq, root, signal)) !== null
    })
    return isHere === true
  }

  async #readAlone(seq: number): Promise<UserOutput[] | null> {
    const { ledgers } = this.#options
    const next = await ledgers.header(seq + 1)
    return next && (await ledgers.executions.outputs(seq, agreedRootOf(next.result)))
  }

  /** A damaged old ledger only loses its events, and must not stop the node. */
  async #unlessFaulty<Result>(seq: number, work: () => Promise<Result | null>): Promise<Result | null> {
    const { signal, log } = this.#options
    try {
      return await work()
    } catch (error) {
      if (signal.aborted || performance.now() < this.#nextFaultLogMs) return null
      this.#nextFaultLogMs = performance.now() + FAULT_LOG_MS
      log.warn(`the events of ledger ${seq} cannot be read: ${messageOf(error)}`)
      return null
    }
  }
}
