/**
 * The main user protocol, served on `pubport`. It is called the prototype protocol because it extends that of the first
 * Hot Pocket prototype, whose clients still work.
 *
 * The node sends a challenge, and the user signs it in a message named `helo`. From then on, each message of the user
 * is an input, and each message of the node is an output or a JSON notice. A helo can also enable reads (reads.ts) and
 * calls (calls.ts), whose messages begin with a random tag. See protocols/users.md.
 */

import { isJsonObject, tryParseJson } from '../../base/util/json.ts'
import { TurnBudget } from '../../base/util/rates/turn-budget.ts'
import { READS_PER_CONNECTION, type Reads } from '../reads/types.ts'
import { CloseCode } from '../server/close-codes.ts'
import type { UserConditions } from '../server/conditions.ts'
import type { ProtocolLink, ProtocolSession, UserNotice, UserProtocol } from '../server/user-protocol.ts'
import { type CallService, OpenCalls } from './calls.ts'
import { PrototypeReads } from './reads.ts'

/** The version in every JSON message of the node. */
const HOTPOCKET_VERSION = 0.1
const HEX_KEY = /^[0-9a-f]{64}$/i
const HEX_SIGNATURE = /^[0-9a-f]{128}$/i
const HEX_TAG = /^[0-9a-f]{32}$/i
/** The prototype's clients do not know these notices, and would take them for outputs. */
const NOTICES_ON_REQUEST = new Set([
  'inputs_settled',
  'inputs_unread',
  'input_rate',
  'standstill',
  'condition',
  'cut_off',
  'jobs_running',
  'requests_settled',
  'not_listening',
  'listening'
])
/** The first byte of a request; see protocols/messages.md. */
const FRAME_START = 0x1e
/** A turn of the event loop for each input costs more than the input. All connections share this time for bursts. */
const BURST_MS = 2
/** The next connection gets its turn after this many inputs. */
const BURST_INPUTS = 16

/** The first message of a connection, byte for byte. Only a recovered network adds a field to the prototype's. */
export function encodeChallenge(challenge: string, recoveries?: readonly string[]): Buffer {
  return Buffer.from(JSON.stringify({ hotpocket: HOTPOCKET_VERSION, type: 'public_challenge', challenge, recoveries }))
}

export function encodeNotice(notice: UserNotice): Buffer {
  return Buffer.from(JSON.stringify({ hotpocket: HOTPOCKET_VERSION, type: 'notice', ...notice }))
}

interface Helo {
  challenge: string
  /** 64 lower-case hex digits. */
  pubkey: string
  /** 64 bytes. */
  signature: Uint8Array
  /** The notices of NOTICES_ON_REQUEST that the user asks for. */
  notices: string[]
  /** The 16 bytes with which this connection's reads begin. */
  readTag?: Buffer
  /** Set if the user and the node exchange positions (ledger numbers), which keep reads monotonic across nodes. */
  positions?: true
  /** Set if the user takes the answers of a node that is cut off. */
  stale?: true
  /** Set if the user takes the parts of files from the node itself, without escapes. */
  files?: true
  /** The 16 bytes with which its calls begin. */
  callTag?: Buffer
  /** Set if the user wants reports on large messages, which begin with `callTag`. */
  progress?: true
}

/** The user's answer to the challenge, or what is wrong with it in a few words. */
export function parseHelo(data: Uint8Array): Helo | string {
  const message = tryParseJson(Buffer.from(data.buffer, data.byteOffset, data.byteLength).toString())
  if (message === undefined) return 'helo is not JSON'
  if (!isJsonObject(message)) return 'helo is not a JSON object'
  const { type, challenge, pubkey, timestamp, sig, notices, readTag, callTag, positions, stale, progress, files } =
    message
  if (type !== 'helo') return 'first message must have type "helo"'
  if (typeof challenge !== 'string') return 'helo lacks the challenge'
  if (typeof pubkey !== 'string' || !HEX_KEY.test(pubkey)) return 'helo pubkey must be 64 hex digits'
  if (typeof timestamp !== 'number') return 'helo timestamp must be a number of seconds'
  if (typeof sig !== 'string' || !HEX_SIGNATURE.test(sig)) return 'helo sig must be 128 hex digits'
  return {
    challenge,
    pubkey: pubkey.toLowerCase(),
    signature: Buffer.from(sig, 'hex'),
    notices: Array.isArray(notices) ? notices.filter((name) => NOTICES_ON_REQUEST.has(name)) : [],
    ...(progress === true && { progress }),
    ...(positions === true && { positions }),
    ...(stale === true && { stale }),
    ...(files === true && { files }),
    ...(typeof readTag === 'string' && HEX_TAG.test(readTag) ? { readTag: Buffer.from(readTag, 'hex') } : {}),
    ...(typeof callTag === 'string' && HEX_TAG.test(callTag) ? { callTag: Buffer.from(callTag, 'hex') } : {})
  }
}

class PrototypeSession implements ProtocolSession {
  private readonly link: ProtocolLink
  private readonly reads: Reads | undefined
  private readonly services: readonly CallService[]
  private readonly bursts: TurnBudget
  private readonly conditions: UserConditions | undefined
  #inputs = 0
  /** Null unless the helo has asked for reads. */
  #ownReads: PrototypeReads | null = null
  /** Null unless the helo has asked for calls. */
  #calls: OpenCalls | null = null
  /** True if the user's last message was text, as the helo usually is. */
  #prefersText = true
  #notices: string[] = []
  /** Sends the notice `condition` if one is due. It must precede the failure that it explains. */
  #explain = (): void => {}

  constructor(
    link: ProtocolLink,
    reads: Reads | undefined,
    services: readonly CallService[],
    bursts: TurnBudget,
    conditions?: UserConditions
  ) {
    this.link = link
    this.reads = reads
    this.services = services
    this.bursts = bursts
    this.conditions = conditions
  }

  start(): void {
    this.link.send(encodeChallenge(this.link.challenge, this.link.recoveries), false)
  }

  receiveHandshake(data: Buffer, binary: boolean): void {
    const helo = parseHelo(data)
    if (typeof helo === 'string') {
      this.link.close(CloseCode.malformedHelo, helo)
    } else if (helo.challenge !== this.link.challenge) {
      this.link.close(CloseCode.wrongChallenge, 'helo answers a challenge that was not sent on this connection')
    } else {
      this.#prefersText = !binary
      this.#notices = helo.notices
      if (helo.readTag !== undefined && this.reads !== undefined) {
        const { positions } = helo
        this.#ownReads = new PrototypeReads(
          this.link,
          this.reads,
          helo.pubkey,
          helo.readTag,
          helo,
          (notice) => this.sendNotice(notice),
          () => this.#explain()
        )
        // This notice comes first, so that any other message tells a client that the node knows no reads.
        this.sendNotice({ notice: 'reads', concurrent: READS_PER_CONNECTION, ...(positions && { positions }) })
      }
      if (helo.callTag !== undefined && this.services.length > 0) {
        this.#calls = new OpenCalls(this.link, this.services, helo.pubkey, helo.callTag, () => this.#explain())
        this.sendNotice(this.#calls.notice)
      }
      if (helo.progress && helo.callTag !== undefined) this.link.reportTransfers(helo.callTag)
      const isKnown = this.link.authenticate(helo.pubkey, helo.signature)
      if (isKnown && this.conditions !== undefined && helo.notices.includes('condition'))
        this.#explain = this.conditions.follow((notice) => this.sendNotice(notice), this.link.signal)
    }
  }

  receive(data: Buffer, binary: boolean): void {
    if (this.#ownReads?.take(data) === true || this.#calls?.take(data) === true) return
    this.#prefersText = !binary
    // A client cannot know at its helo whether it will send requests, and plain inputs need no notice in every ledger.
    if (data[0] === FRAME_START)
      this.#notices = this.#notices.map((name) => (name === 'requests_settled' ? 'inputs_settled' : name))
    this.link.takeInput(data)
    this.#inputs += 1
    if (this.#inputs % BURST_INPUTS !== 0 && this.bursts.hasTime()) this.link.hurry()
  }

  sendOutput(output: Uint8Array, isText: boolean): boolean {
    this.#ownReads?.sendPosition()
    return this.link.send(output, !(isText && this.#prefersText))
  }

  sendNotice(notice: UserNotice): boolean {
    if (NOTICES_ON_REQUEST.has(notice.notice) && !this.#notices.includes(notice.notice)) return false
    if (notice.notice === 'execution_failed') this.#explain()
    if (notice.notice === 'inputs_settled') this.#ownReads?.sendPosition()
    return this.link.send(encodeNotice(notice), false)
  }
}

/** The protocol of the Hot Pocket prototype: a challenge, its answer, then every message is an input or an output. */
export function createPrototypeProtocol(
  reads?: Reads,
  services: readonly CallService[] = [],
  conditions?: UserConditions
): UserProtocol {
  const bursts = new TurnBudget(BURST_MS)
  return {
    name: 'hotpocket-0.1',
    handshakeBytes: 4_096,
    open: (link) => new PrototypeSession(link, reads, services, bursts, conditions)
  }
}

/** The protocol without reads. */
export const prototypeProtocol = createPrototypeProtocol()
