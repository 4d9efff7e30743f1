/** A node's side of the events around an archive in memory, and subscribers that note what they get. */
import { pino } from 'pino'
import { onTestFinished, vi } from 'vitest'
import { parseCursor } from '../../../../src/base/codec/events/cursor.ts'
import { ALL_TOPICS } from '../../../../src/users/events/choice.ts'
import { EventLog } from '../../../../src/users/events/event-log.ts'
import { EventHub, type EventHubOptions } from '../../../../src/users/events/hub.ts'
import type {
  EventArchive,
  EventFilter,
  EventRun,
  Refusal,
  StreamFormat,
  Subscriber
} from '../../../../src/users/events/types.ts'

export interface Heard {
  type: string
  cursor?: string
  topic?: string
  value?: unknown
  code?: string
  reason?: string
  isLive?: boolean
}

const LINES: StreamFormat = { name: 'lines', encode: (_type, _cursor, json) => `${json}\n` }

export const timeOf = (seq: number): number => 1000 * seq

/** Holds the lines of each ledger's events, by number. */
export class MemoryArchive implements EventArchive {
  readonly ledgers: string[]
  firstSeq = 1
  awaitsOlder = (): boolean => false
  awaitsOutputs = (): boolean => false
  reads = 0
  runLedgers = 256
  /** Whether the ledgers without events also have no other outputs, so that they need not be read. */
  isIndexed = false
  /** The ledgers whose outputs this node lacks, and those of them that a peer has. */
  readonly lacking = new Set<number>()
  readonly atPeers = new Set<number>()

  constructor(ledgers: string[] = ['']) {
    this.ledgers = ledgers
  }

  first(): number {
    return this.firstSeq
  }

  async timeOf(seq: number): Promise<number | null> {
    return seq >= this.firstSeq - 1 && seq < this.ledgers.length ? timeOf(seq) : null
  }

  /** A run has `runLedgers` ledgers, without the idle ones that the index spares. */
  async read(from: number, to: number, { knows, wants }: EventFilter): Promise<EventRun> {
    const run: EventRun = { next: from, wanted: [] }
    for (let count = 0; run.next <= to && count < this.runLedgers; run.next++) {
      const seq = run.next
      if (seq < this.firstSeq || this.lacking.has(seq)) break
      if (seq > from && (knows(seq) || (this.isIndexed && !this.ledgers[seq]))) continue
      count++
      this.reads++
      const list = Buffer.from(this.ledgers[seq] ?? '')
      if (wants(seq, list)) run.wanted.push({ seq, timeMs: timeOf(seq), list })
    }
    return run
  }

  async fetch(seq: number): Promise<boolean> {
    return this.atPeers.has(seq) && this.lacking.delete(seq)
  }
}

export class Listener {
  readonly heard: Heard[] = []
  readonly ending = new AbortController()
  refusal: Refusal | null = null
  /** While this is an array, writes do not complete. */
  stalled: (() => void)[] | null = null
  bytes = 0

  get values(): unknown[] {
    return this.heard.filter(({ type }) => type === 'event').map(({ value }) => value)
  }

  /** Events by value, and all else but progress by type or code. */
  get story(): unknown[] {
    const told = this.heard.filter(({ type }) => type !== 'progress')
    return told.map(({ type, value, code }) => (type === 'event' ? value : (code ?? type)))
  }

  get cursor(): string | undefined {
    return this.heard.findLast(({ cursor }) => cursor !== undefined)?.cursor
  }

  resume(): void {
    const waiting = this.stalled ?? []
    this.stalled = null
    for (const sent of waiting) sent()
  }
}

/** A node that has just started, with all ledgers of the archive in its store and none in its memory. */
export function startNode(archive = new MemoryArchive(), options: Partial<EventHubOptions> = {}) {
  const seq = archive.ledgers.length - 1
  const log = new EventLog(archive, { seq, timeMs: timeOf(seq) }, () => false)
  const hub = new EventHub({
    eventLog: log,
    limits: { connections: 12_000, connectionsPerAddress: 2048 },
    isBusy: () => false,
    findLag: () => null,
    findPublicTopics: () => ALL_TOPICS,
    log: pino({ level: 'silent' }),
    ...options
  })
  onTestFinished(() => void hub.stop())
  /** Adds a ledger that the executor passes over. */
  const store = (lines = ''): number => archive.ledgers.push(lines) - 1
  const settle = (at: number): void => log.settled(at, timeOf(at), Buffer.from(archive.ledgers[at] as string))
  const close = (lines = ''): void => settle(store(lines))
  const subscribe = (patterns: string[], cursor?: string, more: Partial<Subscriber> = {}): Listener => {
    const listener = new Listener()
    listener.refusal = hub.subscribe({
      address: 'here',
      patterns,
      cursor: cursor === undefined ? null : parseCursor(cursor),
      format: LINES,
      signal: listener.ending.signal,
      write: (bytes, sent) => {
        listener.bytes += bytes.length
        for (const line of bytes.toString().trimEnd().split('\n')) listener.heard.push(JSON.parse(line))
        if (listener.stalled === null) queueMicrotask(sent)
        else listener.stalled.push(sent)
      },
      refuse: (refusal) => {
        listener.refusal = refusal
      },
      ...more
    })
    return listener
  }
  return { archive, log, hub, store, settle, close, subscribe }
}

/** Lets virtual time pass. */
export async function pass(ms = 200): Promise<void> {
  await vi.advanceTimersByTimeAsync(ms)
}
