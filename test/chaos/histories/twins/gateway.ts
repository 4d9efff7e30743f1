/**
 * A mock of a Byzantine node's user port. It passes each WebSocket on to a real node, and alters, drops, replays and
 * delays what comes back. Each connection lies about a few kinds of messages only, because a client that meets a lie in
 * every handshake would never get to the interesting ones.
 */
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { WebSocket, WebSocketServer } from 'ws'
import { HOST } from '../../../helpers/ports.ts'
import type { Random } from '../../../sim/random.ts'
import type { Forger } from './forger.ts'
import { alterQuestion, alterText, FORGED, inventNotice, inventRefusal } from './lies.ts'

/** The name of each kind of call, by its number. */
const CALLS = [undefined, 'request', 'subscribe', 'time', 'confirm'] as const

type Kind = 'challenge' | 'notice' | 'output' | 'position' | 'read' | NonNullable<(typeof CALLS)[number]>

const LIES = ['alter', 'alter', 'alter', 'drop', 'replay', 'replay', 'delay', 'refuse', 'invent', 'close'] as const
const CLOSE_CODES = [1001, 1009, 1011, 4000, 4002, 4005, 4007]
/** Reads, calls and their replies begin with a tag and an id. Then comes a call's kind, or a reply's status. */
const [TAG_BYTES, HEAD_BYTES] = [16, 20]
const POSITION_ID = 0xffff_ffff
const STATUS = { answer: 0, refusal: 1 }
const REMEMBERED_MAX = 50

interface Message {
  kind: Kind
  /** Empty for a message without a tag. */
  head: Buffer
  body: Buffer
  isBinary: boolean
  /** The body of the call that it replies to. */
  call?: Buffer | undefined
}

export interface Liar {
  random: Random
  forger: Forger
  count(lie: string): void
}

export class Gateway {
  private readonly server: WebSocketServer
  /** While this is null, the gateway is honest. */
  liar: Liar | null = null
  /** Earlier messages of all connections, for replays. */
  readonly remembered = new Map<Kind, Buffer[]>()
  #isUp = true

  private constructor(server: WebSocketServer) {
    this.server = server
  }

  static async start(nodeUrl: string): Promise<Gateway> {
    const server = new WebSocketServer({ host: HOST, port: 0, verifyClient: (): boolean => gateway.#isUp })
    const gateway: Gateway = new Gateway(server)
    server.on('connection', (user) => new Connection(gateway, user, new WebSocket(nodeUrl)))
    await once(server, 'listening')
    return gateway
  }

  get url(): string {
    return `ws://${HOST}:${(this.server.address() as AddressInfo).port}`
  }

  setUp(isUp: boolean): void {
    this.#isUp = isUp
    if (!isUp) for (const user of this.server.clients) user.terminate()
  }

  async close(): Promise<void> {
    this.setUp(false)
    await new Promise((resolve) => this.server.close(resolve))
  }
}

class Connection {
  private readonly gateway: Gateway
  private readonly user: WebSocket
  #tags: { readTag?: string; callTag?: string } | null = null
  readonly #calls = new Map<number, { kind: Kind; call: Buffer }>()
  /** The share of each kind of message that this connection lies about. */
  readonly #rates = new Map<Kind, number>()

  constructor(gateway: Gateway, user: WebSocket, node: WebSocket) {
    this.gateway = gateway
    this.user = user
    user.on('message', (data: Buffer, binary) => node.send(this.#fromUser(data), { binary }))
    node.on('message', (data: Buffer, isBinary) => this.#fromNode(this.#parse(data, isBinary)))
    user.on('error', () => {}).on('close', () => node.terminate())
    node.on('error', () => {}).on('close', () => user.terminate())
  }

  #liarFor(kind: Kind): Liar | null {
    const { liar } = this.gateway
    if (liar === null) return null
    const rates = kind === 'challenge' || kind === 'notice' ? [0, 0, 0.2] : [0, 0.05, 0.2, 0.6]
    const rate = this.#rates.get(kind) ?? liar.random.pick(rates)
    this.#rates.set(kind, rate)
    return liar.random.chance(rate) ? liar : null
  }

  /** The true answer to another question is a lie too, and it has honest signatures. */
  #fromUser(data: Buffer): Buffer {
    this.#tags ??= JSON.parse(data.toString())
    const kind = data.toString('hex', 0, TAG_BYTES) === this.#tags?.callTag && CALLS[data.readUInt8(HEAD_BYTES)]
    if (!kind) return data
    this.#calls.set(data.readUInt32BE(TAG_BYTES), { kind, call: data.subarray(HEAD_BYTES + 1) })
    const liar = data.includes('"topics"') ? this.#liarFor(kind) : null
    if (!liar?.random.chance(0.3)) return data
    liar.count('alter question')
    return Buffer.from(alterQuestion(data.toString('latin1'), liar.random), 'latin1')
  }

  #parse(data: Buffer, isBinary: boolean): Message {
    const split = (at: number) => ({ head: data.subarray(0, at), body: data.subarray(at), isBinary })
    if (this.#tags === null) return { kind: 'challenge', ...split(0) }
    const tag = data.toString('hex', 0, TAG_BYTES)
    if (tag === this.#tags.readTag)
      return { kind: data.readUInt32BE(TAG_BYTES) === POSITION_ID ? 'position' : 'read', ...split(HEAD_BYTES) }
    const call = tag === this.#tags.callTag && this.#calls.get(data.readUInt32BE(TAG_BYTES))
    return call ? { ...call, ...split(HEAD_BYTES) } : { kind: isBinary ? 'output' : 'notice', ...split(0) }
  }

  #fromNode(message: Message): void {
    const { kind, head, body, isBinary } = message
    const send = (rest: Buffer): void => this.user.send(Buffer.concat([head, rest]), { binary: isBinary })
    const earlier = [body, ...(this.gateway.remembered.get(kind) ?? [])].slice(0, REMEMBERED_MAX)
    this.gateway.remembered.set(kind, earlier)
    const liar = this.#liarFor(kind)
    if (liar === null) {
      send(body)
      return
    }
    const { random } = liar
    // There are many kinds of forgery, and each needs its turns.
    const lie = kind === 'confirm' && random.chance(0.5) ? 'alter' : random.pick(LIES)
    liar.count(`${lie} ${kind}`)
    if (lie === 'alter') send(alter(message, liar))
    else if (lie === 'replay') for (const each of [random.pick(earlier), body]) send(each)
    else if (lie === 'delay') setTimeout(send, random.pick([20, 300, 3000]), body).unref()
    else if (lie === 'refuse') send(Buffer.concat([Buffer.of(STATUS.refusal), Buffer.from(inventRefusal(random))]))
    else if (lie === 'close') this.user.close(random.pick(CLOSE_CODES), FORGED)
    else if (lie === 'invent') {
      this.#invent(random)
      send(body)
    }
  }

  #invent(random: Random): void {
    const farPosition = Buffer.from(`${this.#tags?.readTag}ffffffff00000000ffffffff`, 'hex')
    this.user.send(random.pick([inventNotice(random), inventNotice(random), `\x1e- text ${FORGED}\n`, farPosition]))
  }
}

function alter({ kind, body, call }: Message, { random, forger, count }: Liar): Buffer {
  if (kind === 'confirm' && call !== undefined && body[0] === STATUS.answer) {
    const { name, reply } = forger.forge(call, body.subarray(1), random)
    count(`forge ${name}`)
    return Buffer.concat([body.subarray(0, 1), reply])
  }
  if (kind !== 'position' && random.chance(0.8))
    return Buffer.from(alterText(body.toString('latin1'), random), 'latin1')
  // The first bytes hold the status, and the number of a ledger.
  const at = random.between(0, Math.min(body.length - 1, random.pick([8, Infinity])))
  return Buffer.from(body.map((byte, index) => (index === at ? byte ^ 1 : byte)))
}
