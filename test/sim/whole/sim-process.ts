import type { Clock } from '../clock.ts'
import type { Random } from '../random.ts'
import { runIn } from './running.ts'
import { type Inode, SimFiles } from './sim-files.ts'
import { LevelFiles } from './sim-level.ts'
import type { WholeNode } from './whole-node.ts'

export type IoKind = 'read' | 'write' | 'sync'

/** How long the disk takes, ms: mostly the lower number and a bit; now and then many times that. */
const IO_MS: Record<IoKind, number> = { read: 0.05, write: 0.1, sync: 1 }
/** 2026-01-01, where the clocks of the day begin. */
export const EPOCH_MS = 1_767_225_600_000

export interface MachineOptions {
  clock: Clock
  random: Random
  /** How much slower than a good one this disk is. */
  diskFactor: number
  /** How fast its clocks run; 1 is right. */
  rate: number
  /** By how much its clock of the day is wrong, ms. */
  skewMs: number
}

/** One computer: its clocks and its disk, which outlive the processes on it. */
export class Machine {
  readonly clock: Clock
  readonly random: Random
  readonly files: SimFiles
  readonly rate: number
  skewMs: number
  #diskFactor: number
  readonly #levels = new Map<string, LevelFiles>()
  #boots = 1
  /** Called when something is on its way to the disk, with the time that it will take: a good instant for a crash. */
  onIo: (ms: number) => void = () => {}

  constructor({ clock, random, diskFactor, rate, skewMs }: MachineOptions) {
    this.clock = clock
    this.random = random
    this.rate = rate
    this.skewMs = skewMs
    this.#diskFactor = diskFactor
    this.files = new SimFiles(random, () => this.wallMs)
  }

  get bootId(): string {
    return `boot ${this.#boots}\n`
  }

  /** What its clock of the day shows. */
  get wallMs(): number {
    return EPOCH_MS + this.clock.nowMs * this.rate + this.skewMs
  }

  level(path: string): LevelFiles {
    const known = this.#levels.get(path)
    if (known !== undefined) return known
    const files = new LevelFiles()
    this.#levels.set(path, files)
    return files
  }

  repairDisk(): void {
    this.#diskFactor = Math.min(this.#diskFactor, 1)
    this.files.isFull = false
    this.files.syncFailRate = 0
  }

  ioMs(kind: IoKind): number {
    const { random } = this
    const tail = random.chance(0.02) ? 20 : 1 + 3 * random.fraction()
    return IO_MS[kind] * this.#diskFactor * tail
  }

  processEnded(): void {
    for (const level of this.#levels.values()) level.isOpen = false
  }

  cutPower(): void {
    this.#boots++
    this.files.cutPower()
    for (const level of this.#levels.values()) level.cutPower(this.random)
  }
}

/** A file that a process has opened. */
export interface Handle {
  inode: Inode
  at: number
  /** Writes go to the end, wherever that is by then. */
  appends: boolean
}

/**
 * One process on a machine. Once it has ended nothing of it runs any more: its timers do not fire and its calls to the
 * disk never return.
 */
export class SimProcess {
  readonly host: WholeNode
  readonly machine: Machine
  /** The newest wire version of the release that it runs. */
  readonly wire: number
  isAlive = true
  /** By file descriptor. */
  readonly handles = new Map<number, Handle>()
  nextFd = 10
  /** Calls under way, which may or may not reach the disk when the process ends. */
  readonly #calls = new Set<() => unknown>()
  /** What timers of this process have thrown; a real process would have died of it. */
  onUncaught: (error: unknown) => void = () => {}

  constructor(host: WholeNode) {
    this.host = host
    this.machine = host.machine
    this.wire = host.wire
  }

  /** Does `call` at the disk, after the time that such a thing takes. */
  readonly io = <T>(kind: IoKind, call: () => T): Promise<T> => {
    return new Promise((resolve, reject) => {
      const { clock } = this.machine
      const ms = this.machine.ioMs(kind)
      this.#calls.add(call)
      if (kind !== 'read') this.machine.onIo(ms)
      clock.schedule(ms, () => {
        if (!this.isAlive) return
        this.#calls.delete(call)
        try {
          resolve(runIn(this, call))
        } catch (error) {
          reject(error)
        }
      })
    })
  }

  /** The process is killed: of what was on its way to the disk some arrives. */
  kill(): void {
    if (!this.isAlive) return
    this.isAlive = false
    for (const call of this.#calls) {
      if (!this.machine.random.chance(0.5)) continue
      try {
        runIn(this, call)
      } catch {
        // Nobody is left to hear of it.
      }
    }
    this.#calls.clear()
    this.machine.processEnded()
  }

  /** Waits as a contract or a remote hand would: `run` is not called once the process has ended. */
  after(ms: number, run: () => void): void {
    this.machine.clock.schedule(ms, () => {
      if (this.isAlive) runIn(this, run)
    })
  }
}
