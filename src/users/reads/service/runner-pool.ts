import type { ContractRunner } from '../../../contract/index.js'

type Runner = Pick<ContractRunner, 'start' | 'stop'>

/** What a runner is bound to. */
interface Purpose {
  stateDir: string
  /** It serves only reads that are likely to end its program. */
  isApart: boolean
}

interface Slot<R> {
  /** Names the runner's logs and control group, which no two live runners may share. */
  number: number
  made: (Purpose & { runner: R }) | null
  /** Resolves when the slot's previous runner has stopped. */
  vacated: Promise<void>
}

/**
 * Keeps a fixed number of contract runners alive between reads, because reusing a sandbox costs far less than creating
 * one. Each runner is bound to one replica's directory. If no idle runner has the wanted one, an empty slot is filled
 * or the least recently used runner is replaced.
 */
export class RunnerPool<R extends Runner> {
  readonly #create: (slot: number, stateDir: string) => R
  /** The slot that was used last is at the end. */
  readonly #idle: Slot<R>[]

  constructor(size: number, create: (slot: number, stateDir: string) => R) {
    this.#create = create
    this.#idle = Array.from({ length: size }, (_, at) => ({ number: at + 1, made: null, vacated: Promise.resolve() }))
  }

  /** At most `size` calls may be under way. The runner is stopped if `work` throws. */
  async use<T>(purpose: Purpose, work: (runner: R) => Promise<T>): Promise<T> {
    const slot = this.#take(purpose)
    try {
      if (slot.made === null || !fits(slot, purpose)) {
        await vacate(slot)
        slot.made = { ...purpose, runner: this.#create(slot.number, purpose.stateDir) }
        await slot.made.runner.start()
      }
      return await work(slot.made.runner)
    } catch (error) {
      await vacate(slot)
      throw error
    } finally {
      this.#idle.push(slot)
    }
  }

  /** Stops the runners of a replica that no read uses. */
  async close(stateDir: string): Promise<void> {
    await Promise.all(this.#idle.filter(({ made }) => made?.stateDir === stateDir).map(vacate))
  }

  async closeIdle(isDue: (runner: R) => boolean): Promise<void> {
    await Promise.all(this.#idle.filter(({ made }) => made !== null && isDue(made.runner)).map(vacate))
  }

  #take(purpose: Purpose): Slot<R> {
    const fitting = this.#idle.findLastIndex((slot) => fits(slot, purpose))
    const at = fitting >= 0 ? fitting : this.#idle.findIndex(({ made }) => made === null)
    return this.#idle.splice(Math.max(0, at), 1)[0] as Slot<R>
  }
}

function fits({ made }: Slot<Runner>, { stateDir, isApart }: Purpose): boolean {
  return made?.stateDir === stateDir && made.isApart === isApart
}

function vacate(slot: Slot<Runner>): Promise<void> {
  if (slot.made === null) return slot.vacated
  const stopped = slot.made.runner.stop()
  slot.made = null
  slot.vacated = stopped.catch(() => {})
  return stopped
}
