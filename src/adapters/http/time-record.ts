/**
 * The file of the state that holds the modification times of all other entries (file-times.ts). It consists of slots of
 * one size, so a ledger rewrites only those of the entries that it has changed. protocols/agreed-world.md has the layout.
 *
 * Invariant: the bytes after `save` follow from the bytes before and from the changes, in whatever order those were noted.
 */

import { hash } from 'node:crypto'
import * as fs from 'node:fs'
import { TIMES_FILE } from '../../base/model/times-file.ts'
import { withFile } from '../file-blocks.ts'

const SLOT_BYTES = 32
const KEY_BYTES = 16
const HEAD_KEY = 'hp-file-times/1\n'
const FREE_KEY = '\0'.repeat(KEY_BYTES)
const SECOND_NS = 1_000_000_000n
const SECONDS_MAX = 2n ** 32n - 1n

export interface Dated {
  timeNs: bigint
  /** Of the content that the entry had at that time, or 0. */
  digest: bigint
}

/** Limits a time to the range of agreed ones, as the tracer does. */
export const clampTime = (ns: bigint): bigint =>
  ns < 0n ? 0n : ns / SECOND_NS > SECONDS_MAX ? SECONDS_MAX * SECOND_NS : ns

/** Returns the first time from the given one on that a double of seconds can hold, as a fraction. */
function toDouble(ns: bigint): { steps: bigint; perSecond: bigint } {
  const perSecond = ns < 2n ** 31n * SECOND_NS ? 2n ** 22n : 2n ** 21n
  return { steps: (ns * perSecond + SECOND_NS - 1n) / SECOND_NS, perSecond }
}

/**
 * Node.js takes a time as a double of seconds. Its older releases cut that to microseconds, and newer ones to nanoseconds.
 * This returns the first time from the given one on that both set exactly. It is less than 0.6 ms later.
 */
export function toSettable(ns: bigint): bigint {
  const { steps, perSecond } = toDouble(ns)
  // The search takes up to thousands of steps. Within a second, doubles are exact, and much faster than big integers.
  const stepNs = 1e9 / Number(perSecond)
  let fractionNs = Number(steps % perSecond) * stepNs
  while (Math.floor(fractionNs) % 1000 !== 0) fractionNs += stepNs
  return (steps / perSecond) * SECOND_NS + BigInt(Math.floor(fractionNs))
}

/** A time that is not settable may come out up to a microsecond off. */
export function setTime(place: string, timeNs: bigint, accessNs = timeNs): void {
  const toSeconds = ({ steps, perSecond }: ReturnType<typeof toDouble>) => Number(steps) / Number(perSecond)
  fs.lutimesSync(place, toSeconds(toDouble(accessNs)), toSeconds(toDouble(timeNs)))
}

export const hasTime = ({ mtimeNs }: fs.BigIntStats, timeNs: bigint): boolean =>
  Math.abs(Number(mtimeNs - timeNs)) < 1000

/** @param path within the state, which is itself the empty path */
export const keyOf = (path: string): string => hash('sha256', path, 'buffer').toString('latin1', 0, KEY_BYTES)

export class TimeRecord {
  readonly #place: string
  #bytes: Buffer
  readonly #offsets = new Map<string, number>()
  readonly #free: number[] = []
  readonly #unsaved = new Map<string, Dated | null>()
  /** Tells whether the file is still as this object has read or written it. */
  #stamp: string | null = null
  /** The time of the program's own files. */
  deployedNs: bigint

  private constructor(stateDir: string, bytes: Buffer) {
    this.#place = `${stateDir}/${TIMES_FILE}`
    this.#bytes = bytes
    this.deployedNs = this.#timeAt(KEY_BYTES + 8)
    for (let at = SLOT_BYTES; at < bytes.length; at += SLOT_BYTES) {
      const key = bytes.toString('latin1', at, at + KEY_BYTES)
      if (key === FREE_KEY) this.#free.push(at)
      else this.#offsets.set(key, at)
    }
  }

  /** Returns null if the state has no valid record. */
  static read(stateDir: string): TimeRecord | null {
    const place = `${stateDir}/${TIMES_FILE}`
    if (!fs.lstatSync(place, { throwIfNoEntry: false })?.isFile()) return null
    const bytes = fs.readFileSync(place)
    if (bytes.length % SLOT_BYTES !== 0 || bytes.toString('latin1', 0, KEY_BYTES) !== HEAD_KEY) return null
    const record = new TimeRecord(stateDir, bytes)
    record.#stamp = record.#readStamp()
    return record
  }

  /** Begins a record in which all entries have this time. */
  static create(stateDir: string, timeNs: bigint): TimeRecord {
    return new TimeRecord(stateDir, encodeSlot(HEAD_KEY, timeNs, timeNs))
  }

  get isStored(): boolean {
    return this.#stamp !== null
  }

  get(key: string): Dated {
    const unsaved = this.#unsaved.get(key)
    const at = unsaved === undefined ? this.#offsets.get(key) : undefined
    if (at === undefined) return unsaved ?? { timeNs: this.#timeAt(KEY_BYTES), digest: 0n }
    return { timeNs: this.#timeAt(at + KEY_BYTES), digest: this.#bytes.readBigUInt64BE(at + KEY_BYTES + 8) }
  }

  /** @param dated null for an entry that is gone */
  set(key: string, dated: Dated | null): void {
    this.#unsaved.set(key, dated)
  }

  /** Writes the slots that have changed. If the program has touched the file, it is written whole. */
  save(): void {
    const slots = this.#assignSlots()
    if (this.deployedNs !== this.#timeAt(KEY_BYTES + 8))
      slots.set(0, encodeSlot(HEAD_KEY, this.#timeAt(KEY_BYTES), this.deployedNs))
    for (const [at, slot] of slots) slot.copy(this.#bytes, at)
    if (this.#stamp !== this.#readStamp()) {
      fs.rmSync(this.#place, { recursive: true, force: true })
      fs.writeFileSync(this.#place, this.#bytes)
    } else if (slots.size > 0) {
      withFile(this.#place, 'r+', (fd) => {
        for (const [at, slot] of slots) fs.writeSync(fd, slot, 0, SLOT_BYTES, at)
      })
    }
    this.#stamp = this.#readStamp()
  }

  /** Returns the new content of slots by their offsets. New keys take the first free slots, in the keys' order. */
  #assignSlots(): Map<number, Buffer> {
    const slots = new Map<number, Buffer>()
    for (const [key, dated] of this.#unsaved) {
      const at = this.#offsets.get(key)
      if (dated !== null || at === undefined) continue
      this.#offsets.delete(key)
      this.#free.push(at)
      slots.set(at, encodeSlot(FREE_KEY, 0n, 0n))
    }
    this.#free.sort((a, b) => b - a)
    let end = this.#bytes.length
    for (const [key, dated] of [...this.#unsaved].sort(([a], [b]) => (a < b ? -1 : 1))) {
      if (dated === null) continue
      const at = this.#offsets.get(key) ?? this.#free.pop() ?? end
      end = Math.max(end, at + SLOT_BYTES)
      this.#offsets.set(key, at)
      slots.set(at, encodeSlot(key, dated.timeNs, dated.digest))
    }
    this.#unsaved.clear()
    if (end > this.#bytes.length) this.#bytes = Buffer.concat([this.#bytes], end)
    return slots
  }

  #timeAt(offset: number): bigint {
    return clampTime(this.#bytes.readBigUInt64BE(offset))
  }

  #readStamp(): string {
    const stats = fs.lstatSync(this.#place, { bigint: true, throwIfNoEntry: false })
    return `${stats?.ino} ${stats?.ctimeNs} ${stats?.size}`
  }
}

function encodeSlot(key: string, first: bigint, second: bigint): Buffer {
  const slot = Buffer.alloc(SLOT_BYTES)
  slot.write(key, 'latin1')
  slot.writeBigUInt64BE(first, KEY_BYTES)
  slot.writeBigUInt64BE(second, KEY_BYTES + 8)
  return slot
}
