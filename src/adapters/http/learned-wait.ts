/**
 * Learns how long after its responses a server saves, for a project whose `linger` is missing or too short. Every ledger with
 * requests then waits that long. The number lies in the state, so it is equal on all nodes, survives restarts and replays.
 * It only grows, until the next deploy.
 *
 * A late write is only a sign: it is found by the times of files, which may differ between nodes, and often long after it
 * was due. So the next ledger with requests measures. It lets time pass in steps, and looks at the content of files.
 *
 * A background job must not make every request wait for good. Unlike a save, it writes again without a request.
 */
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { orElse } from '../machine.js'
import { type AdapterOptions, LINGER_MS_MAX, overtimeOf } from '../options.js'
import { world } from '../world.js'

export const WAIT_FILE = '.hp-late-save'
/** Saves are looked for this long beyond `linger`, and the last one must be followed by as long a silence. */
const SPAN_MS = 5000
const STEP_MS = 50
const MARGIN = 1.5
/** After a measurement in vain, the next needs this many times as many signs. */
const BACKOFF = 4

export interface Saves {
  /** Brings into the state what has been saved beside the code. */
  collect(): Promise<unknown>
  /** Returns a function that lists the files, other than logs, whose content has changed since now. */
  watchData(): Promise<() => string[]>
}

export class LearnedWait {
  readonly #path: string
  readonly #spanMs: number
  readonly #mostMs: number
  /** Without the agreed clock, each node measures another time, and must keep that out of the state. */
  #ownMs = 0
  readonly #signs = { seen: 0, needed: 1 }
  /** The files that were written late since the last request, and whether that happened only once. */
  readonly #suspects = new Map<string, boolean>()
  readonly #ofJobs = new Set<string>()

  constructor(
    options: AdapterOptions,
    stateDir: string,
    private readonly saves: Saves
  ) {
    this.#path = `${stateDir}/${WAIT_FILE}`
    this.#spanMs = Math.min(SPAN_MS, 1000 * options.timeout)
    this.#mostMs = overtimeOf(options) === 0 ? 0 : Math.min((options.linger ?? 0) + this.#spanMs, LINGER_MS_MAX)
  }

  /** The server can write to that file too, so its number is bounded. */
  get ms(): number {
    const storedMs =
      Number.parseInt(
        orElse(() => readFileSync(this.#path, 'latin1'), ''),
        10
      ) || 0
    return Math.min(Math.max(storedMs, this.#ownMs), this.#mostMs)
  }

  /** Call this in the trial of a deploy. */
  forget(): void {
    if (orElse(() => readFileSync(this.#path), null) !== null) rmSync(this.#path)
  }

  noteLateWrite(path: string): void {
    if (!this.#ofJobs.has(path)) this.#suspects.set(path, !this.#suspects.has(path))
  }

  /** Call this once for each ledger with requests. It says whether that ledger is to measure. */
  takeSigns(): boolean {
    if ([...this.#suspects.values()].includes(true)) this.#signs.seen++
    this.#suspects.clear()
    return this.#signs.seen >= this.#signs.needed && this.ms < this.#mostMs
  }

  /**
   * Waits for saves that come after `knownMs`, and returns the time that has passed. That is at least the new `ms`.
   *
   * @param knownMs the wait so far
   */
  async measure(knownMs: number): Promise<number> {
    await world.pass(knownMs)
    await this.saves.collect()
    let listChanged = await this.saves.watchData()
    let [afterMs, savedMs] = [knownMs, knownMs]
    while (savedMs <= this.#mostMs && afterMs < Math.min(savedMs + this.#spanMs, LINGER_MS_MAX)) {
      await world.pass(STEP_MS)
      await this.saves.collect()
      afterMs += STEP_MS
      const paths = listChanged().filter((path) => !this.#ofJobs.has(path))
      if (paths.length === 0) continue
      savedMs = afterMs
      for (const path of savedMs > this.#mostMs ? paths : []) this.#ofJobs.add(path)
      listChanged = await this.saves.watchData()
    }
    const isSave = savedMs > knownMs && savedMs <= this.#mostMs
    Object.assign(this.#signs, { seen: 0, needed: isSave ? 1 : BACKOFF * this.#signs.needed })
    const ms = Math.min(Math.ceil(MARGIN * savedMs), this.#mostMs)
    if (isSave && world.isLogical) this.#store(ms)
    else if (isSave) this.#ownMs = ms
    return afterMs
  }

  #store(ms: number): void {
    rmSync(this.#path, { force: true, recursive: true })
    writeFileSync(this.#path, `${ms}\n`)
  }
}
