/**
 * Keeps the public topics of a closed network's program in memory.
 *
 * The list is that of the agreed config, which changes before any event of the next program is final. Until the new list
 * is read, there is none, and strangers' subscriptions wait. With the old list, they could get an event that the new
 * program keeps private, or pass one that it publishes.
 */
import type { Logger } from 'pino'
import type { Hash } from '../../../base/model/index.ts'
import { messageOf } from '../../../base/util/thrown.ts'
import type { AgreedChain } from '../../../engine/api/engine.ts'
import type { Programs } from '../../../governance/deploy/programs.ts'
import { PRIVATE_EVENTS_FILE, PUBLIC_EVENTS_FILE, readTopics } from '../../../governance/programs/public-events.ts'
import type { PublicTopics } from '../choice.ts'

const RETRY_MS = 1000

export interface ListedTopicsOptions {
  chain: Pick<AgreedChain, 'agreed'>
  programs: Pick<Programs, 'findBin'>
  log: Logger
}

interface Reading {
  program: Hash | undefined
  topics: PublicTopics | null
  failedMs?: number
}

export class ListedTopics {
  private readonly options: ListedTopicsOptions
  private readonly onRead: () => void
  #latest: Reading | null = null

  constructor(options: ListedTopicsOptions, onRead: () => void) {
    this.options = options
    this.onRead = onRead
  }

  /** Null while the list is being read, or cannot be. */
  get current(): PublicTopics | null {
    const { program } = this.options.chain.agreed
    const latest = this.#latest
    if (latest === null || latest.program !== program) this.#read(program, true)
    else if (latest.failedMs === undefined) return latest.topics
    else if (performance.now() - latest.failedMs >= RETRY_MS) this.#read(program, false)
    return null
  }

  #read(program: Hash | undefined, isFirstTry: boolean): void {
    const { programs, log } = this.options
    const reading: Reading = { program, topics: null }
    this.#latest = reading
    programs
      .findBin(program)
      .then((bin) => Promise.all([readTopics(bin, PUBLIC_EVENTS_FILE), readTopics(bin, PRIVATE_EVENTS_FILE)]))
      .then(
        ([patterns, addressed]) => {
          reading.topics = { id: program ?? 'original', patterns: patterns ?? [], addressed }
          this.onRead()
        },
        (error: unknown) => {
          reading.failedMs = performance.now()
          if (isFirstTry)
            log.warn(`subscribers wait until the program's public topics can be read: ${messageOf(error)}`)
        }
      )
  }
}
