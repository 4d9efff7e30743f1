/**
 * Turns a ledger's calls of `announce` into events.
 *
 * All requests share the ledger's room for events, and an import can need more than all of it. So an announcement only
 * holds its place among the events. When the requests have run, the room that they have left is given out: to programs
 * before people, because a page can easily read again, and to small batches before large ones.
 *
 * Invariants:
 * - A reader gets all of its rows of a batch, or else a signal to read again.
 * - Signals come last. A page applies the rows that arrive during its read, and an older row would overwrite a newer one.
 * - Until the end, a batch takes only the room for its programs' signals, and for a public one as the last resort.
 */
import { limits, Refusal } from '../api.ts'
import { addressEvent, bytesToAddress, checkKey, formatEvent, KEY_BYTES } from '../events.ts'
import type { Outputs } from '../outputs.ts'
import { listOf } from './filter.ts'

/** A test may import another copy of the library than the one that is bundled into its contract. */
export const ANNOUNCE = Symbol.for('hp-p2p announce')

/** Beyond this many rows in a batch, people read again. A page shows fewer anyway. */
const BULK_ROWS = 100
/** With a topic for each row, signals for all would take as much room as the rows. */
const RESERVED_TOPICS = 16
/** The rest of the room is kept for signals. */
const ROWS_SHARE = 3 / 4

/** What one request or job has announced for one list. */
interface Batch {
  list: string
  /** The places among the outputs that keep room for signals. */
  reserved: number[]
  /** The programs' signals for which room is kept, and whom they name on each topic. */
  signals: string[]
  signalled: Map<string, Set<string>>
  count: number
  /** The rows that somebody may still get. */
  rows: { place: number; event: string; keys: Record<Audience, string[]> }[]
  /** The room that the programs' rows need, and what the people add to it. Infinite if they will not get them. */
  bytes: Record<Audience, number>
  people: Set<string>
  /** The programs on all further topics. */
  programsByTopic: Map<string, Set<string>>
}

const AUDIENCES = ['programs', 'people'] as const
type Audience = (typeof AUDIENCES)[number]

const signalOn = (topic: string): string => formatEvent(topic, { reread: true })

function addKeys(sets: Map<string, Set<string>>, name: string, keys: Iterable<string>): void {
  for (const key of keys) sets.getOrInsertComputed(name, () => new Set()).add(key)
}

export class Announcements {
  private readonly outputs: Outputs
  readonly #batches: Batch[] = []
  /** The batches of the running request, by list. */
  readonly #open = new Map<string, Batch>()
  #programBytes = 0

  constructor(outputs: Outputs) {
    this.outputs = outputs
  }

  /** False once further jobs should wait for the next ledger, so that programs get all their rows. */
  get hasRoom(): boolean {
    return this.#programBytes <= limits.allEventBytes / 4
  }

  add(members: readonly { key: string | null; isProgram?: boolean | undefined }[], topic: string, row: unknown): void {
    const event = formatEvent(topic, row)
    const batch = this.#batchOf(listOf(topic))
    const keys: Record<Audience, string[]> = { programs: [], people: [] }
    for (const { key, isProgram } of members) {
      if (!key) continue
      if (isProgram) keys.programs.push(checkKey(key))
      else if (batch.people.has(key)) keys.people.push(key)
      else {
        const checked = checkKey(key)
        batch.people.add(checked)
        keys.people.push(checked)
      }
    }
    this.#prepareSignal(batch, topic, keys.programs)

    const { bytes } = batch
    const forPrograms = bytesToAddress(keys.programs.length, event)
    const forAll = bytesToAddress(keys.programs.length + keys.people.length, event)
    bytes.programs += forPrograms
    bytes.people += ++batch.count > BULK_ROWS || forAll === Infinity ? Infinity : forAll - forPrograms
    if (bytes.people > limits.allEventBytes) keys.people = []
    if (bytes.programs <= limits.allEventBytes && keys.programs.length + keys.people.length > 0)
      batch.rows.push({ place: this.outputs.holdEvents(), event, keys })
  }

  /** A webhook may follow one topic alone, so a program's signal has the topic of the rows that it replaces. */
  #prepareSignal(batch: Batch, topic: string, programs: string[]): void {
    const named = batch.signalled.get(topic)
    if (named === undefined && batch.signalled.size >= RESERVED_TOPICS)
      return void addKeys(batch.programsByTopic, topic, programs)
    const unnamed = programs.filter((key) => !named?.has(key))
    if (unnamed.length === 0) return
    for (const line of addressEvent(unnamed, signalOn(topic))) {
      batch.reserved.push(this.#reserve(line))
      batch.signals.push(line)
    }
    addKeys(batch.signalled, topic, unnamed)
  }

  #reserve(line: string): number {
    if (!this.outputs.addEvent(line)) throw new Refusal('too many events in one ledger')
    return this.outputs.count - 1
  }

  #batchOf(list: string): Batch {
    const batch: Batch = this.#open.get(list) ?? {
      list,
      reserved: [this.#reserve(signalOn(`${list}:reread`))],
      signals: [],
      signalled: new Map(),
      count: 0,
      rows: [],
      bytes: { programs: 0, people: 0 },
      people: new Set(),
      programsByTopic: new Map()
    }
    this.#open.set(list, batch)
    return batch
  }

  endRequest(isKept: boolean): void {
    if (this.#open.size === 0) return
    for (const batch of isKept ? this.#open.values() : []) {
      this.#batches.push(batch)
      if (batch.bytes.programs <= ROWS_SHARE * limits.allEventBytes) this.#programBytes += batch.bytes.programs
    }
    this.#open.clear()
  }

  /** Writes the events. Nothing may be added to the outputs afterwards. */
  finish(): void {
    if (this.#batches.length === 0) return
    const { bytes, events } = this.outputs.eventRoom
    // Each line names a key, so this bounds the number of events too.
    const room = Math.min(bytes, events * KEY_BYTES)
    const { served, spent } = this.#share(ROWS_SHARE * room)
    const [forPrograms, forPeople] = [new Map<string, Set<string>>(), new Map<string, Set<string>>()]
    for (const batch of this.#batches) {
      for (const place of batch.reserved) this.outputs.replaceEvents(place, [])
      for (const { place, event, keys } of served.programs.has(batch) ? batch.rows : []) {
        const readers = served.people.has(batch) ? keys.programs.concat(keys.people) : keys.programs
        this.outputs.replaceEvents(place, addressEvent(readers, event))
      }
      if (!served.people.has(batch)) addKeys(forPeople, `${batch.list}:reread`, batch.people)
      if (!served.programs.has(batch))
        for (const [topic, keys] of batch.programsByTopic) addKeys(forPrograms, topic, keys)
    }
    const prepared = this.#batches.flatMap((batch) => (served.programs.has(batch) ? [] : batch.signals))
    this.outputs.replaceEvents(this.outputs.holdEvents(), [...new Set(prepared)])
    this.#signal([...forPrograms, ...forPeople], room - spent)
  }

  /** Chooses the batches whose rows each audience gets. */
  #share(room: number) {
    const served = { programs: new Set<Batch>(), people: new Set<Batch>() }
    let spent = 0
    for (const audience of AUDIENCES) {
      const candidates = audience === 'programs' ? this.#batches : [...served.programs]
      const fitting = candidates.filter(({ bytes }) => bytes[audience] <= room)
      for (const batch of fitting.sort((a, b) => a.bytes[audience] - b.bytes[audience])) {
        if (spent + batch.bytes[audience] > room) break
        spent += batch.bytes[audience]
        served[audience].add(batch)
      }
    }
    return { served, spent }
  }

  #signal(signals: [topic: string, keys: Set<string>][], room: number): void {
    const lines: string[] = []
    const lastResorts = new Set<string>()
    let left = room
    for (const [topic, keys] of signals) {
      const event = signalOn(topic)
      const bytes = bytesToAddress(keys.size, event)
      if (bytes > left) lastResorts.add(signalOn(`${listOf(topic)}:reread`))
      else {
        left -= bytes
        lines.push(...addressEvent(keys, event))
      }
    }
    this.outputs.replaceEvents(this.outputs.holdEvents(), [...lines, ...lastResorts])
  }
}
