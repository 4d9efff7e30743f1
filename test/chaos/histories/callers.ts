/** The public interfaces, each reduced to what its manual says about the fate of a call. */
import { randomUUID } from 'node:crypto'
import type { WebSocket } from 'ws'
import { STOP_REASONS } from '../../../src/base/model/stop.ts'
import type { HotPocketClient, HotPocketClientError } from '../../../src/client/node.ts'
import type { NodeProcess } from '../../helpers/node-process.ts'
import type { Random } from '../../sim/random.ts'
import type { Build } from '../build.ts'
import type { Call, Outcome } from './history.ts'

export type Reply = Pick<Call, 'outcome' | 'session' | 'node' | 'volley'>

export interface Caller {
  readonly name: string
  /** Whether a request may be sent again, and must still run only once. */
  readonly mayRepeat: boolean
  /** Names the present connection, if the requests that are sent over it must run in their order. */
  connection(): string | undefined
  /** Returns a function that sends the request, each time that it is called. */
  prepare(message: string, random: Random): () => Promise<Reply>
  read(message: string): Promise<Reply>
  /** Goes on at another node. */
  move(random: Random): void
  close(): Promise<void>
}

/** Most calls wait so long that a starved network gets less work, and still answers. */
const LONG_MS = 120_000
/** Some users give up early, which leaves requests of unknown outcome even on a healthy network. */
const TIMEOUTS_MS = [30, 300, 3000, ...Array<number>(12).fill(LONG_MS)]

/** The table "When a request fails" of docs/clients.md. */
const KIND_OF_CODE: Record<string, Outcome['kind']> = {
  contract_error: 'refused',
  no_effect: 'no effect',
  wrong_clock: 'no effect',
  input_refused: 'no effect',
  too_much_unsent: 'no effect',
  not_connected: 'no effect',
  unsupported: 'no effect',
  // The register answers every request and no node lies, so the model will reject these.
  no_answer: 'answered',
  answer_dropped: 'answered',
  bad_answer: 'answered'
}

/** Clients and nodes of earlier wire versions know no `notRunFrom`. */
const NOT_RUN_WIRE = 8
/** The texts of outcomes that show an overload, beside HTTP's `busy`. */
const NOT_RUN = 'no_effect, not run'
const EXPIRED_WHILE_BUSY = 'no_effect, busy'

function textOf({ code, message, retryAfterMs }: HotPocketClientError): string {
  if (code === 'contract_error') return message
  if (code !== 'no_effect' || retryAfterMs === undefined) return code
  return message === STOP_REASONS.full ? NOT_RUN : EXPIRED_WHILE_BUSY
}

/** A user of the JavaScript client. One client is one session. */
export class LibraryCaller implements Caller {
  readonly name: string
  readonly client: HotPocketClient
  private readonly cut: () => void
  readonly connection: () => string
  private readonly build: Build
  private readonly kindOfCode: typeof KIND_OF_CODE
  readonly mayRepeat = false

  private constructor(
    name: string,
    client: HotPocketClient,
    cut: () => void,
    connection: () => string,
    build: Build,
    kindOfCode: typeof KIND_OF_CODE
  ) {
    this.name = name
    this.client = client
    this.cut = cut
    this.connection = connection
    this.build = build
    this.kindOfCode = kindOfCode
  }

  /**
   * @param network the network's id, if the client is to verify receipts
   * @param trust the client's option, if some of the nodes lie
   */
  static async connect(
    name: string,
    build: Build,
    urls: string[],
    random: Random,
    network?: string,
    trust?: string[]
  ): Promise<LibraryCaller> {
    const open = build.client.wsOpener()
    let socket: WebSocket | undefined
    let connections = 0
    const client = await build.client.HotPocketClient.connect(random.shuffle(urls), {
      network,
      ...(trust && { trust }),
      patienceMs: random.pick([2000, 10_000]),
      minDelayMs: 20,
      maxDelayMs: 300,
      openWebSocket: (url) => {
        const opened = open(url)
        socket = opened as unknown as WebSocket
        connections++
        return opened
      }
    })
    client.on('error', () => {})
    return new LibraryCaller(
      name,
      client,
      () => socket?.terminate(),
      () => String(connections),
      build,
      trust ? { ...KIND_OF_CODE, bad_answer: 'unknown' } : KIND_OF_CODE
    )
  }

  prepare(message: string, random: Random): () => Promise<Reply> {
    const options = { timeoutMs: random.pick(TIMEOUTS_MS), lifeMs: random.pick([100, 2000, ...Array(8).fill(LONG_MS)]) }
    return () => this.#reply(this.client.request(message, options))
  }

  read(message: string): Promise<Reply> {
    return this.#reply(this.client.read(message, { timeoutMs: LONG_MS }))
  }

  /** The client takes the next node when it loses its connection. */
  move(): void {
    this.cut()
  }

  close(): Promise<void> {
    const closed = this.client.close()
    this.cut()
    return closed
  }

  async #reply(answer: Promise<unknown>): Promise<Reply> {
    try {
      return { outcome: { kind: 'answered', text: String(await answer) }, session: this.name }
    } catch (error) {
      if ((error as Error).name !== 'HotPocketClientError') throw error
      const text = textOf(error as HotPocketClientError)
      if (text === STOP_REASONS.full && this.build.wireVersion < NOT_RUN_WIRE)
        return { outcome: { kind: 'no effect', text: NOT_RUN }, session: this.name }
      const kind = this.kindOfCode[(error as HotPocketClientError).code] ?? 'unknown'
      return { outcome: { kind, text }, session: this.name }
    }
  }
}

export const httpUrlOf = (node: NodeProcess): string => node.userUrl.replace(/^ws/, 'http')

export const fullIdAt = async (node: NodeProcess): Promise<string> =>
  (await node.waitFor('its id', ({ fullNetworkId }) => typeof fullNetworkId === 'string')).fullNetworkId as string

/** The table "Errors" of docs/http.md. */
const KIND_OF_EFFECT: Record<string, Outcome['kind']> = { none: 'no effect', refused: 'not taken' }

export async function post(
  node: NodeProcess,
  path: string,
  body: string,
  timeoutMs: number,
  headers: Record<string, string> = {},
  onLedger?: (seq: number) => void
): Promise<Outcome> {
  let response: Response
  let text: string
  try {
    const signal = AbortSignal.timeout(timeoutMs)
    response = await fetch(`${httpUrlOf(node)}/v1/${path}`, { method: 'POST', headers, body, signal })
    text = await response.text()
  } catch (error) {
    return { kind: 'unknown', text: (error as Error).name === 'TimeoutError' ? 'timeout' : 'connection lost' }
  }
  onLedger?.(Number(response.headers.get('HP-Ledger')))
  if (response.ok) return { kind: 'answered', text }
  // Node.js itself answers so, without a body, if the node was frozen for longer than a request's head may take.
  if (response.status === 408 && text === '') return { kind: 'unknown', text: 'head timed out' }
  if (text === '') throw new Error(`a node has answered ${response.status} without a reason`)
  const { error, effect, reason } = JSON.parse(text) as { error: string; effect: string; reason: string }
  if (error === 'contract_error') return { kind: 'refused', text: reason }
  return { kind: KIND_OF_EFFECT[effect] ?? 'unknown', text: error }
}

/** A user of plain HTTP, who gives each request an Idempotency-Key. */
export class HttpCaller implements Caller {
  readonly name: string
  private readonly nodes: NodeProcess[]
  private readonly isSession: boolean
  private readonly token: string | undefined
  readonly mayRepeat = true
  #node: NodeProcess
  #highestLedger = 0

  /**
   * @param isSession whether reads ask for the highest ledger that the user has seen
   * @param token that of an integration which all the nodes have
   */
  constructor(name: string, nodes: NodeProcess[], random: Random, isSession: boolean, token?: string) {
    this.name = name
    this.nodes = nodes
    this.isSession = isSession
    this.token = token
    this.#node = random.pick(nodes)
  }

  prepare(message: string, random: Random): () => Promise<Reply> {
    const headers = {
      'Idempotency-Key': `${Math.floor(Date.now() / 1000)}-${randomUUID()}`,
      ...(this.token && { Authorization: `Bearer ${this.token}` })
    }
    return () => this.#post('request', message, random.pick(TIMEOUTS_MS), headers)
  }

  read(message: string): Promise<Reply> {
    return this.#post('read', message, LONG_MS, this.isSession ? { 'HP-After': String(this.#highestLedger) } : {})
  }

  move(random: Random): void {
    this.#node = random.pick(this.nodes)
  }

  connection(): undefined {}

  async close(): Promise<void> {}

  async #post(path: string, body: string, timeoutMs: number, headers: Record<string, string>): Promise<Reply> {
    const node = this.#node
    const processOf = () => (node.isRunning ? `node ${this.nodes.indexOf(node)} (pid ${node.pid})` : undefined)
    const before = processOf()
    const outcome = await post(node, path, body, timeoutMs, headers, (seq) => {
      this.#highestLedger = Math.max(this.#highestLedger, seq)
    })
    const session = this.isSession ? this.name : undefined
    return { outcome, session, node: processOf() === before ? before : undefined }
  }
}
