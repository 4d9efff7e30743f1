import type { BoundLibc } from '../../base/system/libc.ts'
import { explainPosixFallback } from '../../base/system/platform.ts'
import type { Processes } from '../process/process-group.ts'
import { Lifeline } from './lifeline.ts'
import { LIST_EVERY_MS, ListedGroup } from './listed-group.ts'
import { listProcesses } from './ps.ts'

/**
 * The POSIX fallback, for systems such as macOS that have no /proc, control groups or sandbox. It polls the contract's
 * processes with ps(1), and kills them through a `Lifeline` if the node dies. Messages to users call it "portable mode".
 */
export class PosixFallback {
  readonly #libc: BoundLibc
  readonly #lifeline = new Lifeline()
  #canList = true

  constructor(libc: BoundLibc) {
    this.#libc = libc
  }

  /** Describes for the operator what the fallback lacks. It is accurate once `probe` has run. */
  get lack(): string {
    const limits = this.#canList
      ? `their memory and processes are only polled, every ${LIST_EVERY_MS} ms`
      : 'nothing limits their memory and processes, because ps does not work here'
    return `contracts run in portable mode (${explainPosixFallback()}): they are not isolated, and ${limits}`
  }

  async probe(): Promise<void> {
    this.#canList = (await listProcesses()) !== null
  }

  /** Call this before each start. Throws a system error. */
  prepare(): Promise<void> {
    return this.#lifeline.open()
  }

  /** @param leader has just been started in a process group of its own */
  follow(leader: number): Processes {
    const group = new ListedGroup(leader, this.#libc)
    this.#lifeline.hold(leader)
    return {
      measure: () => group.measure(),
      kill: () => group.kill(),
      clear: () => group.clear().finally(() => this.#lifeline.hold(null))
    }
  }

  /** No contract may be running. Idempotent. */
  close(): Promise<void> {
    return this.#lifeline.close()
  }
}
