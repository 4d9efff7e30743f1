/**
 * After a deploy, the new program may have to migrate the state, and it can only write in a ledger. Reads must not run
 * it on the state before that. This file searches the headers backwards to find out whether a program has already
 * executed a ledger successfully.
 */

import type { ConsensusConfig, Hash, LedgerHeader } from '../../../base/model/index.ts'
import { isOnTrial } from '../../../consensus/trial.ts'
import { findSkipped } from '../../../engine/run/run.ts'

/** The search gives up after this many ledgers, and assumes that the program has run before them. */
const LEDGERS_SEARCHED_MAX = 256

/**
 * `done`: the program has run a ledger. `due`: it has had none yet. `failed`: all of its ledgers so far failed or were
 * void.
 */
export type FirstLedger = 'done' | 'due' | 'failed'

export interface FirstLedgerSources {
  headerOf(seq: number): Promise<LedgerHeader | null>
  configOf(hash: Hash): Promise<ConsensusConfig>
}

/** Caches the last answer, so that the next search stops at that ledger. */
export class FirstLedgers {
  readonly #sources: FirstLedgerSources
  #last: { seq: number; program: Hash | undefined; answer: Promise<FirstLedger> } | null = null

  constructor(sources: FirstLedgerSources) {
    this.#sources = sources
  }

  /** @param seq the last ledger whose execution the state includes */
  find(seq: number, program: Hash | undefined): Promise<FirstLedger> {
    const last = this.#last?.program === program ? this.#last : null
    if (last?.seq === seq) return last.answer
    const answer = this.#search(seq, program, last)
    this.#last = { seq, program, answer }
    answer.catch(() => {
      this.#last = null
    })
    return answer
  }

  async #search(
    from: number,
    program: Hash | undefined,
    known: { seq: number; answer: Promise<FirstLedger> } | null
  ): Promise<FirstLedger> {
    const { headerOf, configOf } = this.#sources
    let hasFailed = false
    for (let seq = from; seq >= 0 && seq > from - LEDGERS_SEARCHED_MAX; seq--) {
      if (seq === known?.seq)
        return await known.answer.then((found) => (found === 'due' && hasFailed ? 'failed' : found))
      const header = await headerOf(seq)
      if (header === null) break
      const config = await configOf(header.result.configHash)
      // A trial that was undone has left the state as the program before it had it.
      if (isOnTrial(config) && config.program !== program && (await this.#isUndone(seq))) continue
      if (config.program !== program) return hasFailed ? 'failed' : 'due'
      if (await findSkipped({ header, config }, config, headerOf)) continue
      // A state that is ahead of the ledgers comes from a certain result, which is a success.
      const status = (await headerOf(seq + 1))?.result.status ?? 'ok'
      if (status === 'ok' || status === 'state-only') break
      hasFailed = true
    }
    return 'done'
  }

  async #isUndone(trialSeq: number): Promise<boolean> {
    const status = (await this.#sources.headerOf(trialSeq + 1))?.result.status
    return status === 'failed' || status === 'void'
  }
}
