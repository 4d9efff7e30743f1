/**
 * Answers the ledger queries of HotPocket 0.6 clients from the ledger store, optionally with a ledger's inputs and
 * outputs. Unless the contract's mode is public, users see only the content of their own. Queries run one at a time,
 * round-robin by user, within a fixed share of the node's time.
 */

import type { Logger } from 'pino'
import { EMPTY_OUTPUTS_ROOT, inputMessageOf, splitOutput } from '../../../base/codec/index.ts'
import type { Ledger, LedgerInput, PublicKey, UserOutput } from '../../../base/model/index.ts'
import { usersOutputsOf } from '../../../base/model/reserved-keys.ts'
import { workOf } from '../../../base/model/retry.ts'
import { FairQueue } from '../../../base/util/collections/index.ts'
import { pause } from '../../../base/util/pause.ts'
import { TimeShare } from '../../../base/util/rates/time-share.ts'
import { messageOf } from '../../../base/util/thrown.ts'
import { patchOf } from '../../../contract/hotpocket/patch.ts'
import type { AgreedChain } from '../../../engine/api/engine.ts'
import type { SharedLedgers } from '../../../storage/ledger/index.ts'
import type { LedgerQuery } from '../types.ts'
import { hashBytes, keyBytes, type Message } from '../values.ts'
import { ledgerFields, NO_HASH, shownIdOf } from './ledger-fields.ts'
import { outputHashOf } from './output-tree.ts'

export const QUERY_LIMITS = {
  waiting: 1024,
  /** The inputs and outputs that one answer may show. */
  blobBytes: 16 * 1024 * 1024,
  /** The share of the node's time that all queries together may take. */
  share: 0.2,
  burstMs: 200
}

export interface LedgerQueriesOptions {
  ledgers: Pick<SharedLedgers, 'get' | 'getOutputs' | 'configAt'>
  chain: Pick<AgreedChain, 'agreed'>
  signal: AbortSignal
  log: Logger
}

interface Job {
  user: PublicKey
  query: LedgerQuery
  signal: AbortSignal
  reply(results: Message[] | null): void
}

const isIdempotent = (input: LedgerInput): boolean => input.kind === 'batch' && input.batch.claim !== undefined

export class LedgerQueries {
  readonly #options: LedgerQueriesOptions
  readonly #waiting = new FairQueue<PublicKey, Job>()
  readonly #time = new TimeShare(QUERY_LIMITS.share, QUERY_LIMITS.burstMs)
  #isWorking = false

  constructor(options: LedgerQueriesOptions) {
    this.#options = options
  }

  add(job: Job): void {
    this.#waiting.push(job.user, job)
    if (this.#waiting.size > QUERY_LIMITS.waiting) this.#waiting.evictNewest()?.reply(null)
    if (!this.#isWorking) void this.#work()
  }

  async #work(): Promise<void> {
    const { signal, log } = this.#options
    this.#isWorking = true
    for (let job = this.#waiting.shift(); job !== undefined && !signal.aborted; job = this.#waiting.shift()) {
      if (job.signal.aborted) continue
      const startMs = performance.now()
      try {
        job.reply(await this.#find(job))
      } catch (error) {
        log.debug(`a query for ledger ${job.query.seq} failed: ${messageOf(error)}`)
        job.reply(null)
      }
      const waitMs = this.#time.spend(performance.now() - startMs)
      if (waitMs > 0) await pause(waitMs, signal)
    }
    this.#isWorking = false
  }

  async #find({ user, query }: Job): Promise<Message[]> {
    const { ledgers, chain } = this.#options
    const ledger = (await ledgers.get(query.seq))?.ledger
    if (ledger === undefined) return []
    const result = ledgerFields(ledger)
    if (!query.inputs && !query.outputs) return [result]
    const inputs = query.inputs ? ledger.inputs : []
    const outputs = query.outputs ? await this.#outputsAgreedBy(ledger) : []
    const isPublic = await this.#isPublic(query.seq)
    const isOwn = (item: { user: PublicKey }): boolean => item.user === user
    const answered = !isPublic && outputs.some(isOwn) ? await this.#workBefore(ledger) : []
    // Whoever learns an Idempotency-Key can derive its user's key, and must not get the request or its answer by that.
    const isOneTime = [...inputs, ...answered].some((input) => isOwn(input) && isIdempotent(input))
    const isShown = (item: { user: PublicKey }): boolean => isPublic || (isOwn(item) && !isOneTime)
    const bytes = [...inputs, ...outputs].filter(isShown).reduce((sum, { content }) => sum + content.length, 0)
    if (bytes > QUERY_LIMITS.blobBytes) throw new Error(`the answer would hold ${bytes} bytes`)
    // A hidden blob is empty and not absent, because a missing field throws in HotPocket's client.
    if (query.inputs) {
      result.inputs = inputs.map((input) => ({
        pubkey: keyBytes(input.user),
        hash: hashBytes(shownIdOf(input)),
        nonce: input.kind === 'signed' ? input.signed.nonce : 0,
        blob: isShown(input) ? inputMessageOf(input) : new Uint8Array(0)
      }))
    }
    if (query.outputs) {
      result.outputs = outputs.map((output) => {
        const messages = splitOutput(output.content, chain.agreed)
        // The hash of a hidden output is withheld too, because it would confirm a guess of the content.
        const hash = isShown(output) ? outputHashOf(output.user, messages) : hashBytes(NO_HASH)
        return { pubkey: keyBytes(output.user), hash, blobs: isShown(output) ? messages : [] }
      })
    }
    return [result]
  }

  /** Messages from private mode stay private, even if the contract changes the mode later. */
  async #isPublic(seq: number): Promise<boolean> {
    const { ledgers, chain } = this.#options
    const configs = [chain.agreed, await ledgers.configAt(seq)]
    return configs.every((config) => config !== null && patchOf(config).consensus.mode === 'public')
  }

  async #workBefore({ header }: Ledger): Promise<readonly LedgerInput[]> {
    const before = await this.#options.ledgers.get(header.seq - 1)
    if (before === null) throw new Error('the ledger that its outputs answer is not on this node')
    return workOf(before.ledger)
  }

  async #outputsAgreedBy({ header: { seq, result } }: Ledger): Promise<UserOutput[]> {
    if (result.status !== 'ok' || result.outputsRoot === EMPTY_OUTPUTS_ROOT) return []
    const outputs = await this.#options.ledgers.getOutputs(seq - 1)
    if (outputs === null) throw new Error('its outputs are not on this node')
    return usersOutputsOf(outputs)
  }
}
