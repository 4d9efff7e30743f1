/**
 * Sends the signed requests of a `QuorumClient`. It is the counterpart of `Outbox` for a client with several
 * connections: each request is one batch, which goes to all nodes concurrently instead of being retried. It returns one
 * outcome for each node, and `QuorumClient` counts them.
 */

import { Mutex } from '../../base/util/mutex.ts'
import type { Calls } from '../calls/calls.ts'
import { LINES } from '../calls/line.ts'
import { HotPocketClientError, isUncertain } from '../errors.ts'
import type { KeyPair } from '../keys.ts'
import type { Settings } from '../options.ts'
import { type Ending, Waiters } from '../waiting.ts'
import { BatchMaker, type Executed, type SignedBatch } from './batch.ts'
import { InDoubtBatches } from './in-doubt-batches.ts'
import { backoffOf } from './node-backoff.ts'
import type { Reply } from './outcome.ts'
import type { Outgoing } from './request-queue.ts'
import { Terms } from './terms.ts'

interface Carrier {
  calls: Calls
  terms: Terms
}

/** A node lets a connection have 256 calls open. Further requests wait here. */
const OPEN_MAX = 128

/** Signs a QuorumClient's request once, and gives it to every node. No single node can then drop or deny it. */
export class QuorumSigner {
  private readonly settings: Settings
  private readonly agree: number
  readonly inDoubt: InDoubtBatches
  readonly #maker: BatchMaker
  /** The batch of each call that has sent one. */
  readonly #sent = new WeakMap<Ending, SignedBatch>()
  /** Requests leave in the order of their calls, although signing may take any time. */
  readonly #mutex = new Mutex()
  readonly #open = new Set<Ending>()
  readonly #room = new Waiters<object, null, null>()

  constructor(
    keyPair: KeyPair,
    settings: Settings,
    agree: number,
    ask: (ticket: string, ending: Ending) => Promise<unknown>
  ) {
    this.settings = settings
    this.agree = agree
    this.#maker = new BatchMaker(keyPair, settings)
    this.inDoubt = new InDoubtBatches((batch, ending) => ask(batch.ticketOf(0), ending))
  }

  get knowsNetwork(): boolean {
    return this.settings.network !== undefined
  }

  /** Returns each node's outcome, or null if the request is to go unsigned. */
  submit(
    request: Pick<Outgoing, 'payload' | 'lifeMs' | 'wantsReceipt' | 'onTicket'>,
    witnesses: { client: object }[],
    ending: Ending
  ): Promise<Executed>[] | null {
    const { sign = !witnesses.every(({ client }) => LINES.get(client)?.calls?.socket.signsInputs) } = this.settings
    if (!sign && !request.wantsReceipt && request.onTicket === undefined) return null
    const carriers = this.#findCarriers(witnesses)
    if (carriers.length < this.agree) {
      throw new HotPocketClientError(
        'unsupported',
        `fewer than ${this.agree} nodes of one network take signed requests`
      )
    }
    const signed = this.#mutex.run(async () => {
      await this.#takeRoom(ending)
      // At least one honest node has reached this time, and slow clocks of the others cannot shorten the life.
      const timeOfNodes = () =>
        carriers.map(({ terms }) => terms.nodeMs).sort((a, b) => b - a)[this.agree - 1] as number
      const { network } = (carriers[0] as Carrier).terms
      const { payload, lifeMs, wantsReceipt } = request
      const nodes = carriers.map(({ calls }) => calls)
      await this.#maker.clock.catchUp(nodes, { network, nodeMs: timeOfNodes() }, lifeMs)
      const nodeMs = timeOfNodes()
      const wantsReceipts = wantsReceipt || this.knowsNetwork
      const batch = this.#maker.make({ network, nodeMs, lifeMs, isRaw: false, wantsReceipts, messages: [payload] })
      await this.#maker.sign(batch, request.onTicket)
      ending.throwIfAborted()
      this.#sent.set(ending, batch)
      return batch
    })
    return requireUnanimousRefusal(carriers.map((carrier) => signed.then((batch) => carry(batch, carrier, ending))))
  }

  /** Reads a ticket. `send` gives its batch to the nodes, and returns each node's outcome. */
  resume(ticket: string, wantsReceipt: boolean) {
    const { batch, index } = this.#maker.resume(ticket, wantsReceipt)
    const send = (witnesses: { client: object }[], ending: Ending): Promise<Executed>[] => {
      const carriers = this.#findCarriers(witnesses)
      if (carriers.length >= this.agree) return carriers.map((carrier) => carry(batch, carrier, ending, index))
      throw new HotPocketClientError('unknown_outcome', `fewer than ${this.agree} nodes take signed requests`)
    }
    return { batch, index, send }
  }

  /** Adds the ticket to an error that leaves the outcome of a call's request open. */
  explain(error: unknown, ending: Ending): unknown {
    const batch = this.#sent.get(ending)
    if (batch === undefined || !isUncertain(error)) return error
    this.inDoubt.add(batch)
    return batch.withTicket(error, 0)
  }

  /** The network that `agree` of these nodes name, or null. */
  networkOf(witnesses: { client: object }[]): string | null {
    return this.#findCarriers(witnesses)[this.agree - 1]?.terms.network ?? null
  }

  /** The largest group of nodes that take signed requests for one network. */
  #findCarriers(witnesses: { client: object }[]): Carrier[] {
    const all = witnesses.flatMap(({ client }) => {
      const calls = LINES.get(client)?.calls
      const terms = calls ? Terms.of(calls) : null
      return calls && terms ? [{ calls, terms }] : []
    })
    const groups = all.map(({ terms }) => all.filter((other) => other.terms.network === terms.network))
    return groups.sort((a, b) => b.length - a.length)[0] ?? []
  }

  async #takeRoom(ending: Ending): Promise<void> {
    while (this.#open.size >= OPEN_MAX) await this.#room.wait({}, null, ending)
    ending.throwIfAborted()
    this.#open.add(ending)
    ending.addEventListener('abort', () => {
      this.#open.delete(ending)
      for (const waiter of this.#room.values()) waiter.resolve(null)
    })
  }
}

/** A refusal shows that the request had no effect only if no node at all has taken it. */
function requireUnanimousRefusal(outcomes: Promise<Executed>[]): Promise<Executed>[] {
  const isRefusal = (error: unknown): error is HotPocketClientError =>
    error instanceof HotPocketClientError && (error.code === 'input_refused' || error.code === 'unsupported')
  return outcomes.map((outcome) =>
    outcome.catch(async (error: unknown) => {
      if (!isRefusal(error)) throw error
      const all = await Promise.allSettled(outcomes)
      if (all.every((each) => each.status === 'rejected' && isRefusal(each.reason))) throw error
      throw new HotPocketClientError('unknown_outcome', `${error.message}; another node may have taken it`)
    })
  )
}

function carry(batch: SignedBatch, { calls, terms }: Carrier, ending: Ending, index = 0): Promise<Executed> {
  return new Promise((resolve, reject) => {
    ending.throwIfAborted()
    let cancel = (): void => {}
    const turn = backoffOf(calls).createTurn(() => {
      if (!ending.aborted) cancel = batch.submit(calls, take, reject)
    })
    const take = (reply: Reply): void => {
      const results = reply.status === 'answered' ? batch.check(reply) : reply
      if (Array.isArray(results)) resolve(results[index] as Executed)
      else if (results.retryAfterMs !== undefined && results.code !== 'too_many') turn.repeatAfter(results.retryAfterMs)
      else reject(batch.explain(results, calls.url))
    }
    if (batch.bytes > terms.batchBytes) {
      return take({ status: 'refused', code: 'too_large', reason: 'it is too large', seq: null })
    }
    turn.send()
    ending.addEventListener('abort', () => {
      cancel()
      reject(ending.reason)
    })
  })
}
