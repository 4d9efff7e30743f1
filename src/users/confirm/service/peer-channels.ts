/**
 * Carries queries and replies between a gateway and a validator.
 *
 * A request for each query would cost a further round trip to open its stream, and a crowd would use up the 64 parallel
 * requests that consensus also needs. So two peers keep a channel: each has one request open at the other, whose
 * streamed answer holds batches of whatever the other has to say. Both streams end together, at the latest when idle.
 */

import { ConfirmBatch, type ConfirmQuery, type ConfirmReply } from '../../../base/codec/pb/confirm.ts'
import type { PublicKey } from '../../../base/model/index.ts'
import { Changes } from '../../../base/util/collections/changes.ts'
import { FairQueue } from '../../../base/util/collections/fair-queue.ts'
import type { AgreedChain } from '../../../engine/api/engine.ts'
import { type Network, RequestError } from '../../../network/index.ts'
import { CONFIRM_LIMITS } from '../limits.ts'
import { type AnswerSigner, refusalOf } from './answer-signer.ts'

const SERVICE = 'confirm'
/** A request's only byte. Only `OPENS` causes a request in return, so two peers cannot prompt each other for ever. */
const OPENS = 1
const RETURNS = 0
/** A subscriber asks every 15 s, and so keeps the channel open. */
const IDLE_MS = 40_000
/** What an entry counts besides its question or answer. */
const ENTRY_BYTES = 256
/** Stands in for the reply to a query whose channel has closed. Asking again opens a new one. */
export const CHANNEL_LOST = 'lost'

type Entry = ConfirmQuery | ConfirmReply

interface Channel {
  peer: PublicKey
  /** The origins take turns, so that one's large answers do not hold up the others. */
  unsent: FairQueue<number, Entry>
  /** All observers share one count. */
  backlog: { bytes: number }
  waiting: Map<number, (reply: ConfirmReply) => void>
  /** True once the peer's request has come. */
  isJoined: boolean
  changes: Changes
  ending: AbortController
  idle: NodeJS.Timeout
}

export interface PeerChannelsOptions {
  network: Pick<Network, 'handle' | 'requestStream'>
  chain: Pick<AgreedChain, 'isValidator'>
}

const isQuery = (entry: Entry): entry is ConfirmQuery => 'question' in entry
const sizeOf = (entry: Entry): number => ENTRY_BYTES + ((isQuery(entry) ? entry.question : entry.answer)?.length ?? 0)

export class PeerChannels {
  private readonly options: PeerChannelsOptions
  private readonly signer: Pick<AnswerSigner, 'answer' | 'pace'>
  readonly #channels = new Map<PublicKey, Channel>()
  readonly #observersBacklog = { bytes: 0 }
  #nextId = 0

  constructor(options: PeerChannelsOptions, signer: Pick<AnswerSigner, 'answer' | 'pace'>) {
    this.options = options
    this.signer = signer
  }

  async serve(): Promise<void> {
    await this.options.network.handle(SERVICE, 1, { maxRequestBytes: 1 }, ([kind], peer, signal) => {
      const known = this.#channels.get(peer)
      const awaited = known?.isJoined === false ? known : undefined
      if (awaited === undefined && kind !== OPENS) throw new RequestError('refused', 'the channel has closed')
      if (known?.isJoined) this.#close(known)
      const channel = awaited ?? this.#open(peer, RETURNS)
      channel.isJoined = true
      signal.addEventListener('abort', () => this.#close(channel))
      return this.#batches(channel)
    })
  }

  /** Never rejects. */
  ask(peer: PublicKey, query: ConfirmQuery): Promise<ConfirmReply> {
    const channel = this.#channels.get(peer) ?? this.#open(peer, OPENS)
    const id = this.#nextId++ >>> 0
    return new Promise((resolve) => {
      const timer = setTimeout(() => settle(refusalOf(id, 'unavailable')), CONFIRM_LIMITS.totalMs).unref()
      const settle = (reply: ConfirmReply): void => {
        clearTimeout(timer)
        channel.waiting.delete(id)
        resolve(reply)
      }
      channel.waiting.set(id, settle)
      this.#send(channel, { ...query, id }, query)
    })
  }

  #open(peer: PublicKey, kind: number): Channel {
    const channel: Channel = {
      peer,
      unsent: new FairQueue(),
      backlog: this.options.chain.isValidator(peer) ? { bytes: 0 } : this.#observersBacklog,
      waiting: new Map(),
      isJoined: false,
      changes: new Changes(),
      ending: new AbortController(),
      idle: setTimeout(() => this.#close(channel), IDLE_MS).unref()
    }
    this.#channels.set(peer, channel)
    const close = (): void => this.#close(channel)
    this.#receive(channel, kind).then(close, close)
    return channel
  }

  #close(channel: Channel): void {
    if (channel.ending.signal.aborted) return
    this.#channels.delete(channel.peer)
    clearTimeout(channel.idle)
    channel.ending.abort()
    for (const entry of channel.unsent) channel.backlog.bytes -= sizeOf(entry)
    channel.unsent.clear()
    for (const [id, settle] of channel.waiting) settle(refusalOf(id, CHANNEL_LOST))
  }

  async #receive(channel: Channel, kind: number): Promise<void> {
    const { network, chain } = this.options
    const { answerBytes, questionBytes, batch } = CONFIRM_LIMITS
    const { peer } = channel
    const messages = network.requestStream(peer, SERVICE, Uint8Array.of(kind), {
      maxResponseBytes: (chain.isValidator(peer) ? answerBytes : questionBytes) + 2 * batch.bytes,
      timeouts: { firstByteMs: IDLE_MS, silenceMs: IDLE_MS },
      signal: channel.ending.signal
    })
    for await (const message of messages) {
      channel.idle.refresh()
      const take = (): void => this.#take(channel, message)
      if (chain.isValidator(peer)) take()
      else await this.signer.pace(take)
    }
  }

  #take(channel: Channel, message: Uint8Array): void {
    const { entries } = CONFIRM_LIMITS.batch
    const { queries, replies } = ConfirmBatch.decode(message, { limits: { queries: entries, replies: entries } })
    for (const reply of replies) channel.waiting.get(reply.id)?.(reply)
    for (const query of queries) {
      // A view would keep the whole message alive while the query waits.
      query.question = new Uint8Array(query.question)
      query.signature = new Uint8Array(query.signature.subarray(0, 64))
      void this.signer.answer(query, channel.peer).then((reply) => this.#send(channel, reply, query))
    }
  }

  /** Closes the channel that holds the most of a full backlog. */
  #shed({ backlog }: Channel): void {
    const sharing = [...this.#channels.values()].filter((channel) => channel.backlog === backlog)
    const sizes = sharing.map(({ unsent }) => [...unsent].reduce((sum, entry) => sum + sizeOf(entry), 0))
    this.#close(sharing[sizes.indexOf(Math.max(...sizes))] as Channel)
  }

  #send(channel: Channel, entry: Entry, { origin }: ConfirmQuery): void {
    if (channel.backlog.bytes > CONFIRM_LIMITS.unsentBytes) this.#shed(channel)
    if (channel.ending.signal.aborted) return
    channel.backlog.bytes += sizeOf(entry)
    channel.unsent.push(origin % CONFIRM_LIMITS.origins, entry)
    // The entries of one turn of the event loop share a message.
    if (channel.unsent.size === 1) setImmediate(() => channel.changes.notify())
  }

  async *#batches({ unsent, backlog, changes, ending }: Channel): AsyncGenerator<Uint8Array> {
    while (!ending.signal.aborted) {
      const batch: ConfirmBatch = { queries: [], replies: [] }
      let bytes = 0
      for (let left = Math.min(unsent.size, CONFIRM_LIMITS.batch.entries); left > 0; left--) {
        const entry = unsent.shift() as Entry
        if (isQuery(entry)) batch.queries.push(entry)
        else batch.replies.push(entry)
        bytes += sizeOf(entry)
        if (bytes >= CONFIRM_LIMITS.batch.bytes) break
      }
      backlog.bytes -= bytes
      if (bytes > 0) yield ConfirmBatch.encode(batch)
      else await changes.next(performance.now() + IDLE_MS, ending.signal)
    }
  }
}
