import type { JournalFile } from '../../src/engine/replication/driver/journal.ts'
import type { Random } from './random.ts'

/** A file on a disk that forgets: what was not synced may be lost in a power cut, or be there in part. */
export class SimDisk {
  readonly #random: Random
  /** What survives any power cut. */
  #durable: Buffer = Buffer.alloc(0)
  /** Appended since. */
  #pending: Buffer[] = []
  /** Handles opened before the last power cut are dead. */
  #life = 0

  constructor(random: Random) {
    this.#random = random
  }

  get durable(): Buffer {
    return this.#durable
  }

  open(): JournalFile {
    const life = this.#life
    const work = async <T>(run: () => T): Promise<T> => {
      await new Promise((resolve) => setTimeout(resolve, this.#random.between(0, 2)))
      if (life !== this.#life) throw new Error('power cut')
      return run()
    }
    return {
      read: () => work(() => new Uint8Array(Buffer.concat([this.#durable, ...this.#pending]))),
      append: (bytes) => work(() => void this.#pending.push(Buffer.from(bytes))),
      replace: (bytes) =>
        work(() => {
          this.#durable = Buffer.from(bytes)
          this.#pending = []
        }),
      sync: () =>
        work(() => {
          this.#durable = Buffer.concat([this.#durable, ...this.#pending])
          this.#pending = []
        }),
      close: async () => {}
    }
  }

  /** Some of what was not synced is there, in the order of writing, the last of it perhaps in part. */
  cutPower(): void {
    const kept = this.#pending.slice(0, this.#random.between(0, this.#pending.length))
    const last = kept.at(-1)
    if (last !== undefined && this.#random.chance(0.7)) {
      kept[kept.length - 1] = last.subarray(0, this.#random.between(0, last.length))
    }
    this.#durable = Buffer.concat([this.#durable, ...kept])
    this.#pending = []
    this.#life++
  }
}
