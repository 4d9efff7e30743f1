/**
 * A client for users who trust no single node. It connects to several nodes as one user (witnesses.ts), asks them all,
 * and accepts an answer once enough of them agree. If it knows the network's id, one verified receipt is enough.
 */

import { answerOfRead, type Frame, isSameBytes } from '../base/codec/frames.ts'
import type { RequestAnswer } from '../base/model/index.ts'
import { checkUrls, hasTwins } from './addresses.ts'
import { LINES } from './calls/line.ts'
import type { Duty } from './conditions.ts'
import { HotPocketClientError } from './errors.ts'
import { copyMessage, encodeLine, type Message } from './frames.ts'
import { webKeyTools } from './keys.ts'
import { type ClientOptions, withDefaults } from './options.ts'
import { afterOf, type ReadOptions } from './reading.ts'
import type { CutOff } from './reads.ts'
import { sendRequest } from './requests.ts'
import { Seen } from './seen.ts'
import type { Executed } from './signed/batch.ts'
import { QuorumSigner } from './signed/quorum-signer.ts'
import {
  lifeOf,
  type OutcomeOptions,
  outcomeOf,
  type RequestOptions,
  resultOf,
  type WithReceipt
} from './signed/request.ts'
import { StaleAnswers } from './stale-answers.ts'
import { type Ending, forkSignal, withDeadline } from './waiting.ts'
import { type Witness, Witnesses } from './witnesses.ts'

/** The options of `QuorumClient.connect`. */
export interface QuorumOptions
  extends Omit<ClientOptions, 'notices' | 'reconnect' | 'maxDelayMs' | 'patienceMs' | 'trust'> {
  /**
   * How many nodes must give the same answer. The default is more than half of them. It must exceed the number that may
   * lie, and two addresses of one node count twice.
   */
  agree?: number
}

/** Honest nodes differ while a ledger reaches them one by one, so a read is tried this often. */
const READ_ATTEMPTS = 4
const READ_RETRY_MS = 100
/** Once enough nodes are connected, or have answered, the others get this long to join them. */
const STRAGGLER_MS = 1000

/** A node closes with these codes when a message is too large, or one too many. */
const REFUSING_CLOSE_CODES = [1009, 4008]

const delay = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms))

/**
 * A client that trusts no single node. An answer or an error counts only when `agree` nodes have given it. A signed
 * request goes to all nodes, and runs once.
 */
export class QuorumClient {
  /** The user as the contract sees it, in 64 hex digits. */
  readonly publicKey: string
  /** How many nodes must give the same answer. */
  readonly agree: number
  private readonly witnesses: Witnesses
  private readonly signer: QuorumSigner
  readonly #seen = new Seen()
  readonly #stale = new StaleAnswers()

  private constructor(publicKey: string, agree: number, witnesses: Witnesses, signer: QuorumSigner) {
    this.publicKey = publicKey
    this.agree = agree
    this.witnesses = witnesses
    this.signer = signer
  }

  /** @internal Vue puts no proxy around an object with a tag. A proxy could not reach the private fields. */
  get [Symbol.toStringTag](): string {
    return 'QuorumClient'
  }

  /** Connects to all nodes as one user. Rejects if fewer than `agree` can be reached. */
  static async connect(urls: string[], options: QuorumOptions = {}): Promise<QuorumClient> {
    const list = checkUrls(urls)
    if (hasTwins(list)) {
      throw new HotPocketClientError('connect_failed', 'a node is listed twice, and would count twice')
    }
    const { agree = Math.floor(list.length / 2) + 1 } = options
    if (!Number.isInteger(agree) || agree < 1 || agree > list.length) {
      throw new HotPocketClientError('connect_failed', `agree must be a whole number from 1 to ${list.length}`)
    }
    const keyPair = options.keyPair ?? (await (options.keyTools ?? webKeyTools).createKeyPair())
    const witnesses = new Witnesses(list, { ...options, keyPair })
    try {
      await witnesses.gather(agree, new AbortController().signal)
    } catch (error) {
      void witnesses.close()
      throw error
    }
    await withDeadline({ timeoutMs: STRAGGLER_MS }, (signal) => witnesses.waitForDials(signal)).catch(() => {})
    const ask = (ticket: string, ending: Ending) => client.#ask(signer.resume(ticket, false), ending)
    const signer: QuorumSigner = new QuorumSigner(keyPair, withDefaults({ ...options, trust: undefined }), agree, ask)
    const client: QuorumClient = new QuorumClient(keyPair.publicKey, agree, witnesses, signer)
    return client
  }

  /** The newest ledger that this client has seen. Its reads include that ledger. */
  get seenSeq(): number {
    return this.#seen.seq
  }

  /** Like `HotPocketClient.request`. Rejects with `no_agreement` if fewer than `agree` nodes give the same answer. */
  request<Answer = unknown>(message: Message, options: RequestOptions & { receipt: true }): Promise<WithReceipt<Answer>>
  request<Answer = unknown>(message: Message, options?: RequestOptions): Promise<Answer>
  request(message: Message, options: RequestOptions = {}): Promise<unknown> {
    return withDeadline(options, async (signal) => {
      const payload = copyMessage(message)
      const witnesses = await this.#gather(signal)
      const request = {
        payload,
        lifeMs: lifeOf(options, payload),
        wantsReceipt: options.receipt === true,
        onTicket: options.onTicket
      }
      const outcomes = this.signer.submit(request, witnesses, signal)
      if (outcomes === null) return resultOf(await this.#sendUnsigned(payload, witnesses, signal), options)
      const executed = await this.#decide(outcomes, signal).catch((error: unknown) => {
        throw this.signer.explain(error, signal)
      })
      return resultOf(executed, options)
    })
  }

  /** Like `HotPocketClient.outcome`, but every connected node is asked. */
  outcome<Answer = unknown>(ticket: string, options: OutcomeOptions & { receipt: true }): Promise<WithReceipt<Answer>>
  outcome<Answer = unknown>(ticket: string, options?: OutcomeOptions): Promise<Answer>
  async outcome(ticket: string, options: OutcomeOptions = {}): Promise<unknown> {
    const resumed = this.signer.resume(ticket, options.receipt === true)
    const asking = withDeadline(options, (signal) => this.#ask(resumed, signal))
    return await outcomeOf(resumed.batch, resumed.index, asking, options)
  }

  async #gather(signal: Ending, duty: Duty = 'requests'): Promise<Witness[]> {
    const witnesses = await this.witnesses.gather(this.agree, signal)
    const stopwatches = witnesses.flatMap(({ client }) => LINES.get(client)?.transfers.stopwatch() ?? [])
    const beforeMs = signal.movedMs?.() ?? 0
    signal.movedMs = () => beforeMs + Math.max(0, ...stopwatches.map((movedMs) => movedMs()))
    signal.explain = (error) => {
      for (const { client } of witnesses) LINES.get(client)?.conditions.explain(error, duty)
    }
    const network = this.signer.networkOf(witnesses)
    if (network !== null) this.#seen.enter(network)
    return witnesses
  }

  async #ask({ send }: ReturnType<QuorumSigner['resume']>, signal: Ending): Promise<Executed> {
    return await this.#decide(send(await this.#gather(signal), signal), signal)
  }

  async #decide(outcomes: Promise<Executed>[], signal: Ending): Promise<Executed> {
    const agreed = this.#count(outcomes, signal)
    if (!this.signer.knowsNetwork) return await agreed
    // One verified receipt is proof enough, whatever the other nodes say.
    const proven = Promise.any(outcomes).catch(() => agreed)
    const denied = agreed.catch((error) => (error?.code === 'no_agreement' ? proven : Promise.reject(error)))
    const executed = await Promise.race([proven, denied])
    this.#seen.raise(executed.seq)
    return executed
  }

  #sendUnsigned(payload: Uint8Array, witnesses: Witness[], signal: Ending): Promise<Executed> {
    const carrier = witnesses[0] as Witness
    const request = sendRequest(carrier.client, 'confirm', payload)
    const answers = witnesses.map((witness) => witness.requests.wait(request, signal).then(asExecuted(witness)))
    const agreed = new Promise<Executed>((resolve, reject) => {
      this.#count(answers, signal).then(resolve, reject)
      // The other nodes never hear of a request that the carrier refuses.
      answers[0]?.catch((error: HotPocketClientError | null) => {
        if (error?.code === 'input_refused' || REFUSING_CLOSE_CODES.includes(error?.closeCode ?? 0)) reject(error)
      })
    })
    agreed.catch(() => this.witnesses.demote(carrier))
    return agreed
  }

  /** Like `HotPocketClient.read`, but every connected node runs the read. */
  read<Answer = unknown>(message: Message, options: ReadOptions = {}): Promise<Answer> {
    return withDeadline(options, async (signal) => {
      const line = encodeLine(message)
      if (!this.signer.inDoubt.isEmpty) await this.signer.inDoubt.settle(signal)
      const fork = forkSignal(signal)
      const named = afterOf(options)
      const ask = async (witness: Witness): Promise<ReadVote> => {
        const after = Math.max(named, this.#seen.seq)
        const mark: Pick<ReadVote, 'cutOff'> = {}
        const onCutOff = (cutOff: CutOff) => void Object.assign(mark, { cutOff })
        const { bytes } = await witness.client.readRaw(line, { ...options, after, onCutOff, signal: fork() })
        return { ...asExecuted(witness)(answerOfRead(bytes)), ...mark }
      }
      let agreed = await this.#agreeOnRead(ask, signal)
      while (agreed.cutOff !== undefined && options.onCutOff === undefined) {
        await this.#stale.waitOrRefuse(agreed.cutOff, signal)
        agreed = await this.#agreeOnRead(ask, signal)
      }
      if (agreed.cutOff === undefined) this.#stale.end()
      else options.onCutOff?.(agreed.cutOff)
      return resultOf(agreed, {}) as Answer
    })
  }

  async #agreeOnRead(ask: (witness: Witness) => Promise<ReadVote>, signal: Ending): Promise<ReadVote> {
    for (let attempt = 1; ; attempt++) {
      try {
        const witnesses = await this.#gather(signal, 'reads')
        return await this.#count(markedLast(witnesses.map(ask)), signal)
      } catch (error) {
        signal.throwIfAborted()
        if (attempt === READ_ATTEMPTS || (error as HotPocketClientError).code !== 'no_agreement') throw error
      }
      await delay(attempt * READ_RETRY_MS)
    }
  }

  /** Closes all connections. */
  close(): Promise<void> {
    return this.witnesses.close()
  }

  /** Settles with the first answer or error that `agree` nodes give. */
  #count<Answer extends Executed>(answers: Promise<Answer>[], signal: Ending): Promise<Answer> {
    const votes: Vote[] = []
    let most = 0
    return new Promise((resolve, reject) => {
      const take = (vote: Answer | HotPocketClientError): void => {
        if (signal.aborted) return void reject(signal.reason)
        votes.push(vote)
        const alike = votes.filter((other) => isSameVote(vote, other))
        most = Math.max(most, alike.length)
        // The lowest number counts, or one liar could make all further reads wait for a ledger that never comes.
        if (alike.length === this.agree) this.#seen.raise(Math.min(...alike.map(({ seq }) => seq ?? 0)))
        // The last vote may be that of a liar, who gives the old answer of a node that is cut off without its mark.
        const marked = alike.find((other) => 'cutOff' in other) as Answer | undefined
        if (most >= this.agree) return void (vote instanceof Error ? reject(vote) : resolve(marked ?? vote))
        if (most + answers.length - votes.length >= this.agree) return
        const errors = votes.flatMap((each) => (each instanceof Error ? [each.message] : []))
        const message = [`fewer than ${this.agree} nodes gave the same answer`, ...new Set(errors)].join('; ')
        reject(new HotPocketClientError('no_agreement', message))
      }
      for (const answer of answers) answer.then(take, take)
    })
  }
}

type Vote = Executed | HotPocketClientError
type ReadVote = Executed & { cutOff?: CutOff }

/** Holds back the answers of nodes that are cut off, so that these decide only where the others do not suffice. */
function markedLast(votes: Promise<ReadVote>[]): Promise<ReadVote>[] {
  return votes.map(async (coming) => {
    const vote = await coming
    if (vote.cutOff === undefined) return vote
    await Promise.race([Promise.allSettled(votes), delay(STRAGGLER_MS)])
    // The vote that came last is counted first.
    await delay(0)
    return vote
  })
}

const asExecuted =
  ({ client }: Witness) =>
  (frame: Frame): Executed => ({ answer: frame as RequestAnswer, seq: client.seenSeq })

function isSameVote(one: Vote, other: Vote): boolean {
  if (one instanceof Error) return other instanceof Error && one.code === other.code
  if (other instanceof Error) return false
  if (one.answer === null || other.answer === null) return one.answer === other.answer
  return one.answer.kind === other.answer.kind && isSameBytes(one.answer.payload, other.answer.payload)
}
