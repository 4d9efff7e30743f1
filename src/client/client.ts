/**
 * The client library's main class, which applications use in browsers and in Node.js. It is a facade: `Connector` keeps
 * a connection to one node, `Outbox` signs and retries requests, `Sends` handles the inputs of `send`,
 * `PendingRequests` matches the answers of unsigned requests, and `Subscriptions` follows events.
 */

import { answerOfRead, isFrame, splitFrames, tryDecodeText } from '../base/codec/frames.ts'
import type { RequestAnswer } from '../base/model/index.ts'
import { Semaphore } from '../base/util/semaphore.ts'
import { checkUrls } from './addresses.ts'
import { CallLine, LINES } from './calls/line.ts'
import { ClientEmitter, type ClientEvents, type Output } from './client-events.ts'
import { Connector } from './connector.ts'
import { HotPocketClientError } from './errors.ts'
import type { SubscribeOptions, Subscription } from './events/subscription.ts'
import { Subscriptions } from './events/subscriptions.ts'
import { type DownloadOptions, download, type FileFacts, OPENINGS_AT_ONCE } from './files/download.ts'
import { type LinkOptions, makeLink } from './files/link.ts'
import { Uploader, type UploadOptions } from './files/uploader.ts'
import { copyMessage, decodeAnswer, encodeLine, encodeMessage, type Message } from './frames.ts'
import type { OpenConnection } from './handshake.ts'
import { type KeyPair, webKeyTools } from './keys.ts'
import type { LiveHost } from './live/host.ts'
import { LiveList, type LiveListOptions } from './live/list.ts'
import type { ListRow } from './live/query.ts'
import { LiveValue, type LiveValueOptions } from './live/value.ts'
import { readNotice } from './messages.ts'
import { warnOfMisspeltOptions } from './misspelt-options.ts'
import { type ClientOptions, checkKeyPair, type Settings, withDefaults } from './options.ts'
import { afterOf, Reader, type ReadOptions, type ReadResult } from './reading.ts'
import { PendingRequests, sendRequest } from './requests.ts'
import { BatchMaker, type Executed } from './signed/batch.ts'
import { Outbox } from './signed/outbox.ts'
import {
  lifeOf,
  type OutcomeOptions,
  type RawAnswer,
  type RequestOptions,
  rawResultOf,
  resultOf,
  type WithReceipt
} from './signed/request.ts'
import { Sends } from './signed/sends.ts'
import { learnId } from './verified/proof-options.ts'
import { VerifiedReads } from './verified/reads.ts'
import { resolveTrust } from './verified/trusted-nodes.ts'
import type { Ending } from './waiting.ts'
import { OPEN } from './web-socket.ts'

export type { ClientEvents, ClientOptions, Output }

/**
 * One user's connection to a network. If the connection is lost, the client moves to the next node and sends its signed
 * requests again. They still run only once. It never resends an unsigned input.
 *
 * In Node.js, a connection counts as lost after half a minute of silence. A browser may need minutes to notice a frozen
 * node. Send an occasional input if that matters.
 */
export class HotPocketClient {
  /** The user as the contract sees it, in 64 hex digits. */
  readonly publicKey: string
  readonly #keyPair: KeyPair
  readonly #options: Settings
  readonly #emitter: ClientEmitter
  readonly #requests = new PendingRequests()
  readonly #line: CallLine = new CallLine((reason) => this.#connector.leave(reason))
  readonly #uploader = new Uploader(this.#line, (message, options) => this.request(message, options))
  readonly #openings = new Semaphore(OPENINGS_AT_ONCE)
  readonly #maker: BatchMaker
  readonly #outbox: Outbox
  readonly #sends: Sends
  readonly #subscriptions: Subscriptions
  readonly #reader: Reader
  readonly #connector: Connector
  /** `on(name, listener)` listens for one of the `ClientEvents`. */
  readonly on: ClientEmitter['on']
  /** `off(name, listener)` removes a listener. */
  readonly off: ClientEmitter['off']

  private constructor(urls: string[], keyPair: KeyPair, options: ClientOptions) {
    this.#keyPair = keyPair
    this.publicKey = keyPair.publicKey
    this.#options = withDefaults(options)
    this.#emitter = new ClientEmitter(this.#options.notices)
    this.#connector = new Connector(urls, keyPair, this.#options, {
      emitter: this.#emitter,
      line: this.#line,
      opened: () => this.#sends.reset(),
      receive: (connection, data) => this.#receive(connection, data),
      lost: (error) => this.#requests.lose(error)
    })
    const { reconnect, patienceMs, maxUnsentBytes } = this.#options
    const connection = () => this.#connector.connection
    const parts = { user: this.publicKey, emitter: this.#emitter, outbox: () => this.#outbox, connection }
    this.#sends = new Sends(this.#line, { ...this.#options, ...parts })
    this.#maker = new BatchMaker(keyPair, this.#options)
    this.#outbox = new Outbox(this.#line, {
      maker: this.#maker,
      nodes: reconnect ? urls.length : 1,
      patienceMs,
      maxUnsentBytes,
      lostLedger: (notice) => this.#emitter.emitNotice(notice)
    })
    LINES.set(this, this.#line)
    const listens = () => this.#emitter.hasListeners('message') || this.#emitter.hasListeners('output')
    const otherNodes = reconnect ? urls.length - 1 : 0
    const confirmer = () => {
      const reads = connection()?.reads
      return reads instanceof VerifiedReads ? reads.confirmer : undefined
    }
    const hasTrust = this.#options.trust !== undefined
    this.#subscriptions = new Subscriptions({ line: this.#line, otherNodes, listens, confirmer, hasTrust })
    this.#reader = new Reader({
      otherNodes,
      patienceMs,
      transfers: this.#line.transfers,
      inDoubt: this.#outbox.inDoubt,
      connect: (signal) => this.#connector.readsOf(signal),
      readElsewhere: (...read) => this.#readElsewhere(urls, ...read),
      // Do not fail over while unsigned requests are pending, because their answers would be lost.
      leave: (reads, reason) =>
        this.#connector.connection?.reads !== reads || (this.#requests.size === 0 && this.#connector.leave(reason)),
      isEnded: () => this.#connector.isEnded
    })
    this.#line.follow({ up: () => {}, ended: (error) => this.#reader.end(error) })
    this.on = (name, listener) => {
      const off = this.#emitter.on(name, listener)
      this.#subscriptions.listenerAdded()
      return off
    }
    this.off = this.#emitter.off.bind(this.#emitter)
    this.#connector.endOn(options.signal, () => void this.close())
  }

  /** @internal Vue puts no proxy around an object with a tag. A proxy could not reach the private fields. */
  get [Symbol.toStringTag](): string {
    return 'HotPocketClient'
  }

  /**
   * Connects to the first node that answers, and tries each URL once. Rejects if no node answers. A node that refuses
   * this user closes the connection later, which the events `close` and `error` report.
   */
  static async connect(urls: string | string[], options: ClientOptions = {}): Promise<HotPocketClient> {
    const { urls: list, trust } = resolveTrust(checkUrls(urls), options)
    warnOfMisspeltOptions(options)
    if (options.signal?.aborted) throw new HotPocketClientError('aborted', 'connecting was aborted')
    const keyPair = options.keyPair ?? (await (options.keyTools ?? webKeyTools).createKeyPair())
    checkKeyPair(keyPair)
    const client = new HotPocketClient(list, keyPair, { ...options, trust })
    await client.#connector.connectFirst()
    return client
  }

  /** The address of the current node, or null while the client is disconnected. */
  get url(): string | null {
    return this.#connector.connection?.url ?? null
  }

  /** True while the client works through a node that `trust` leaves out. It changes with the events `open` and `close`. */
  get isVerifying(): boolean {
    return this.#connector.connection?.calls.isUntrusted === true
  }

  /** The newest ledger that this client has seen in an answer, an output, an event or a read. Its reads include that ledger. */
  get seenSeq(): number {
    return this.#line.seen.seq
  }

  /** The random text that the node sent for this connection, or null. It is part of the ids of unsigned inputs. */
  get challenge(): string | null {
    return this.#connector.connection?.challenge ?? null
  }

  /**
   * Sends an input to any contract, and waits for no answer. Returns the number by which notices name the input. Throws
   * `not_connected` or `too_much_unsent`. The input is signed only if the network takes no unsigned inputs. It runs
   * after the requests that were made before it.
   */
  send(input: string | Uint8Array): number {
    return this.#sends.send(input)
  }

  /**
   * Runs a request on all nodes, and resolves with the agreed answer. The contract needs a library or an adapter. The
   * request is signed, and survives a lost connection.
   */
  request<Answer = unknown>(message: Message, options: RequestOptions & { receipt: true }): Promise<WithReceipt<Answer>>
  request<Answer = unknown>(message: Message, options?: RequestOptions): Promise<Answer>
  request(message: Message, options: RequestOptions = {}): Promise<unknown> {
    return this.#line.withDeadline(options, async (signal) => {
      const payload = copyMessage(message)
      const { sign = !this.#connector.connection?.socket.signsInputs } = this.#options
      const isUnsigned = !sign && options.receipt !== true && options.onTicket === undefined
      const executed = isUnsigned ? this.#sendUnsigned(payload, signal) : this.#post(payload, false, options, signal)
      return resultOf(await executed, options)
    })
  }

  /** Runs a signed request whose input and output pass byte for byte. It works with any contract. */
  requestRaw(input: string | Uint8Array, options: RequestOptions = {}): Promise<RawAnswer> {
    return this.#line.withDeadline(options, async (signal) =>
      rawResultOf(await this.#post(copyMessage(input), true, options, signal), options)
    )
  }

  /**
   * Learns what became of the request of a ticket, and ends as that request would have. It sends the same signed bytes
   * again, so the request runs now if it still can, and never twice. Any client of the network can ask, with any key.
   */
  outcome<Answer = unknown>(ticket: string, options: OutcomeOptions & { receipt: true }): Promise<WithReceipt<Answer>>
  outcome<Answer = unknown>(ticket: string, options?: OutcomeOptions): Promise<Answer>
  outcome(ticket: string, options: OutcomeOptions = {}): Promise<unknown> {
    return this.#outbox.outcome(ticket, options)
  }

  /** @internal For `client --lines`, which has its own timeout, and prints the answer's bytes. See `Outgoing`. */
  requestInSeries(payload: Uint8Array): Promise<Executed> {
    const options = { timeoutMs: Number.POSITIVE_INFINITY, isInSeries: true }
    return this.#line.withDeadline(options, async (signal) => this.#post(payload, false, options, signal))
  }

  #post(
    payload: Uint8Array,
    isRaw: boolean,
    options: RequestOptions & { isInSeries?: boolean },
    signal: Ending
  ): Promise<Executed> {
    const { network, trust } = this.#options
    // With `trust`, it depends on the node that gets the batch whether it needs receipts.
    const wantsReceipt = options.receipt === true || (network !== undefined && trust === undefined)
    const { onTicket, isInSeries = false } = options
    const lifeMs = lifeOf(options, payload)
    return this.#outbox.add({ payload, isRaw, wantsReceipt, lifeMs, onTicket, isInSeries }, signal)
  }

  async #sendUnsigned(payload: Uint8Array, signal: Ending): Promise<Executed> {
    while (this.#connector.connection?.socket.readyState !== OPEN) await this.#connector.waitForConnection(signal)
    this.#sends.checkSocket()
    const send = (input: string | Uint8Array) => this.#sends.write(input)
    const sender = { publicKey: this.publicKey, challenge: this.challenge, send }
    return { answer: (await this.#requests.wait(sendRequest(sender, 'request', payload), signal)) as RequestAnswer }
  }

  /**
   * Asks one node, which runs the contract on the last agreed state and changes nothing. That state includes all
   * that this client has seen, at any node. A contract without a library gets the message as a line.
   */
  async read<Answer = unknown>(message: Message, options: ReadOptions = {}): Promise<Answer> {
    return decodeAnswer(answerOfRead(await this.#read(encodeLine(message), options))) as Answer
  }

  /** Like `read`, but input and output pass byte for byte. */
  async readRaw(input: string | Uint8Array, options: ReadOptions = {}): Promise<Output> {
    const bytes = (await this.#read(input, options)).slice()
    return { bytes, text: tryDecodeText(bytes) }
  }

  /** Resolves with a view of the node's message, which holds the connection's tag and must not reach the caller. */
  #read(input: string | Uint8Array, options: ReadOptions, isOpening = false): Promise<Uint8Array> {
    return this.#line.withDeadline(
      options,
      async (signal) => {
        const [content, after] = [encodeMessage(input), afterOf(options)]
        const release = isOpening ? await this.#openings.take(signal) : null
        try {
          if (options.onCutOff === undefined) return await this.#reader.readCurrent(content, after, signal)
          const { bytes, cutOff } = await this.#reader.read(content, after, signal)
          if (cutOff !== null) options.onCutOff(cutOff)
          return bytes
        } finally {
          release?.()
        }
      },
      'reads'
    )
  }

  /** Asks the nodes after the present one, through a client of its own that lives until `signal` is aborted. */
  async #readElsewhere(
    urls: string[],
    content: Uint8Array,
    after: number,
    signal: AbortSignal,
    turn?: number
  ): Promise<ReadResult> {
    const at = Math.max(0, urls.indexOf(this.url ?? ''))
    const others = [...urls.slice(at + 1), ...urls.slice(0, at)]
    others.push(...others.splice(0, (turn ?? 0) % others.length))
    const spare = new HotPocketClient(others, this.#keyPair, { ...this.#options, signal })
    await spare.#connector.connectFirst()
    const result = await spare.#line.withDeadline({ signal, timeoutMs: Number.POSITIVE_INFINITY }, (ending) =>
      spare.#reader.read(content, Math.max(after, this.seenSeq), ending, turn === undefined)
    )
    if (result.cutOff === null) this.#line.seen.raise(spare.seenSeq)
    return result
  }

  /**
   * Stores a file in the contract, whose handler then gets the message with `request.file`, once. Resolves with the
   * handler's answer. The upload goes on after a lost connection, also at another node.
   */
  upload<Answer = unknown>(
    file: Blob | Uint8Array,
    message: Message = '',
    options: UploadOptions = {}
  ): Promise<Answer> {
    return this.#uploader.upload(file, message, options) as Promise<Answer>
  }

  /**
   * Runs a read that answers with a file, and fetches the file in parts. It goes on after a lost connection, and verifies
   * each part at an untrusted node. A type that could hold a script, such as HTML or SVG, becomes `application/octet-stream`.
   */
  download(message: Message, options?: DownloadOptions & { to?: undefined }): Promise<File>
  download(message: Message, options: DownloadOptions): Promise<Pick<File, 'name' | 'type' | 'size'>>
  async download(message: Message, options: DownloadOptions = {}): Promise<FileFacts> {
    return await download((input, isOpening) => this.#read(input, options, isOpening), encodeLine(message), options)
  }

  /**
   * Returns an address at the present node that runs this one read as this user, for whoever has it, until it expires.
   * Nothing verifies its bytes, so with `trust` the address is always that of a trusted node.
   */
  link(message: Message, options: LinkOptions = {}): Promise<string> {
    const signer = { keyPair: this.#keyPair, keyTools: this.#options.keyTools, maker: this.#maker }
    return makeLink(this.#line, signer, message, options, this.#options.trust?.[0])
  }

  /**
   * Follows the contract's events on these topics. A topic that ends with `*` is a prefix. Once this has resolved, each
   * event comes exactly once, also after a reconnect.
   */
  subscribe<Value = unknown, State = unknown>(
    topics: string | readonly string[],
    options: SubscribeOptions<State> = {}
  ): Promise<Subscription<Value>> {
    return this.#subscriptions.open(topics, options)
  }

  /**
   * Reads a sorted, paged list once, and keeps it current from the contract's events. An event on `NAME/…` holds a new or
   * changed row, one on `NAME:removed` holds `{ id }`, and one on `NAME:reread` makes the list read again, as a gap does.
   */
  liveList<Row extends ListRow>(name: string, options: LiveListOptions<Row>): LiveList<Row> {
    return new LiveList(this.#liveHost, name, options)
  }

  /** Repeats a read after events, for a sum or another derived value. It pauses in a hidden tab, and backs off under load. */
  liveValue<Value = unknown>(read: Message, options: LiveValueOptions<Value>): LiveValue<Value> {
    return new LiveValue(this.#liveHost, read, options)
  }

  get #liveHost(): LiveHost {
    return {
      follow: (options) => this.#subscriptions.follow(options),
      read: (message, signal, onCutOff) => this.read(message, { signal, onCutOff }),
      seenSeq: () => this.seenSeq
    }
  }

  /**
   * Ends the client, and waits until the connection is closed. You may call it twice. The code 1000 in the event
   * `close` means that the node has read all inputs.
   */
  async close(): Promise<void> {
    const open = this.#connector.connection
    if (open !== null && this.#outbox.hasUnsent) {
      await this.#outbox.flush(this.#options.connectTimeoutMs, () => this.#connector.connection === open)
    }
    await this.#connector.close()
  }

  #receive({ reads, calls, challenge }: OpenConnection, data: unknown): void {
    if (reads instanceof VerifiedReads) {
      // Outputs, positions and notices carry no proof, so only the handshake and the replies to calls are taken.
      if (data instanceof ArrayBuffer) return void calls.takeReply(new Uint8Array(data))
      const notice = typeof data === 'string' ? readNotice(data) : null
      if (notice === null || !calls.takeNotice(notice)) return
      reads.confirmer.start()
      this.#line.raise(calls)
    } else if (data instanceof ArrayBuffer) {
      const bytes = new Uint8Array(data)
      if (!reads.takeAnswer(bytes) && !calls.takeReply(bytes)) this.#takeOutput({ bytes, text: null })
    } else if (typeof data === 'string') {
      const notice = readNotice(data)
      if (notice === null) return void this.#takeOutput({ bytes: encodeMessage(data), text: data })
      if (notice.notice === 'cut_off') return void reads.takeMark(notice)
      if (notice.notice === 'condition') return void this.#line.conditions.take(notice)
      if (this.#sends.isOutdated(notice)) return
      reads.takeNotice(notice)
      if (calls.takeNotice(notice)) {
        learnId(this.#options, calls.offer?.fullNetworkId)
        this.#line.raise(calls)
      }
      this.#requests.takeNotice(notice, challenge)
      this.#emitter.emitNotice(this.#sends.rename(notice))
    }
  }

  #takeOutput(output: Output): void {
    if (this.#requests.size > 0) this.#requests.takeFrames(splitFrames(output.bytes).filter(isFrame))
    this.#emitter.emitOutput(output)
  }
}
