/**
 * Both sides of the first step of `hp-p2p join`. The hello handshake requires the network id, which a new node does not
 * have yet, so these protocols hand out the genesis without it (the message `Invitation`). They are open to anybody and
 * therefore rate-limited. A closed network answers only a node whose key it admits, or that proves that it holds an
 * invitation from a validator. Any other node may knock. protocols/join.md has the wire format.
 */

import type { Connection, Stream, StreamHandler } from '@libp2p/interface'
import { multiaddr } from '@multiformats/multiaddr'
import { createLibp2p } from 'libp2p'
import type { Logger } from 'pino'
import { LIMITS } from '../../base/codec/limits.ts'
import type { KeyPair } from '../../base/crypto/index.ts'
import type { PublicKey } from '../../base/model/index.ts'
import { PeerRates } from '../../base/util/rates/peer-rates.ts'
import { TokenBucket } from '../../base/util/rates/token-bucket.ts'
import { toError } from '../../base/util/thrown.ts'
import { adviseOnAddress } from '../addresses/address-advice.ts'
import { ipOf, parseAddress } from '../addresses/addresses.ts'
import { toPrivateKey, toPublicKey } from '../addresses/peer-id.ts'
import { NetworkError } from '../errors.ts'
import { limitHandshakes } from '../patches/negotiation.ts'
import { repairedNoise } from '../patches/noise.ts'
import { repairedTcp } from '../patches/tcp.ts'
import { repairedWebSockets } from '../patches/websockets.ts'
import { repairedYamux } from '../patches/yamux.ts'
import type { Knocks } from '../peers/knocks.ts'
import { Deadline, HANDSHAKE_SLACK_MAX_MS, HandshakeDeadline, raceAbort } from '../wire/deadline.ts'
import { printable } from '../wire/decode.ts'
import { FRAME_ERROR, FRAME_MESSAGE, FrameReader, finishStream, writeFrame } from '../wire/frames.ts'

export const JOIN_PROTOCOL = '/hp/join/1'
/** The same for a closed network, where the asking node must show a claim to an invitation first. */
export const ENTRY_PROTOCOL = '/hp/entry/1'
/** Shows a claim to the relay of the inviter. The answer is empty, whatever came of it. */
export const INTRODUCE_PROTOCOL = '/hp/introduce/1'
/** Tells a closed node the name of a stranger that waits to be admitted. The answer is empty. */
export const KNOCK_PROTOCOL = '/hp/knock/1'

/** An invitation is a genesis and a ledger's number. */
export const MAX_INVITATION_BYTES = LIMITS.genesisBytes + 16
const MAX_CLAIM_BYTES = 192
const MAX_REASON_CHARS = 200
const ANSWER_TIMEOUT_MS = 20_000
/** The rates are low because each new node asks only once. */
const PER_ADDRESS = { perSecond: 1, burst: 10 }
const IN_ALL = { perSecond: 50, burst: 200 }
const ADDRESSES_MAX = 4096
const RESTRICTED_REMEDY =
  'is in a closed network ("restrict"), and no validator has admitted this node: that takes `hp-p2p unl add` or `hp-p2p peers admit` with its key, or a line from `hp-p2p invite`'

const NOT_INTRODUCED =
  'is the relay of a closed network, and does not accept the invitation. Either that is used or revoked, or the inviting node is not connected there: `hp-p2p invite` on any validator makes a new one'

/** A closed node does not admit the key, which has shown no invitation. */
export class NotAdmitted extends NetworkError {
  readonly isListed: boolean

  /** @param isListed the node has taken the knock */
  constructor(address: string, isListed: boolean) {
    super('refused', `${address} ${RESTRICTED_REMEDY}`)
    this.isListed = isListed
  }
}

/** What `restrict` makes of the asking node. On an open node, everybody is `anybody`. */
type Standing = 'stranger' | 'admitted' | 'anybody'

/** Returns the answer, or the reason for a refusal. */
type Responder = (deadline: Deadline) => Promise<Uint8Array | string>

async function readOne(stream: Stream, maxBytes: number, deadline: Deadline) {
  const reader = new FrameReader(stream)
  const frame = await reader.read(maxBytes, deadline)
  reader.detach()
  return frame
}

async function readClaim(stream: Stream, connection: Connection, deadline: Deadline): Promise<[Uint8Array, PublicKey]> {
  const frame = await readOne(stream, MAX_CLAIM_BYTES, deadline)
  const from = toPublicKey(connection.remotePeer)
  if (frame?.kind !== FRAME_MESSAGE || from === null) throw new Error('it has shown no claim')
  return [frame.body, from]
}

function isFirst(seen: WeakSet<Connection>, connection: Connection): boolean {
  if (seen.has(connection)) return false
  seen.add(connection)
  return true
}

/** The server side of these protocols. */
export class Inviter {
  readonly #invitation: () => Uint8Array
  readonly #standingOf: (connection: Connection) => Standing
  readonly #log: Logger
  readonly #all = new TokenBucket(IN_ALL.perSecond, IN_ALL.burst)
  readonly #addresses = new PeerRates(PER_ADDRESS, ADDRESSES_MAX)
  readonly #refused = new WeakSet<Connection>()
  readonly #knocked = new WeakSet<Connection>()

  /**
   * @param invitation the answer, at most `MAX_INVITATION_BYTES`
   * @param standingOf a stranger gets no answer, because the genesis may hold the contract's environment.
   */
  constructor(invitation: () => Uint8Array, standingOf: (connection: Connection) => Standing, log: Logger) {
    this.#standingOf = standingOf
    this.#invitation = invitation
    this.#log = log
  }

  /**
   * On a closed node, neither a connection's first refusal nor an admitted key draws on the shared rates. Strangers could
   * otherwise use them up, and keep a new node from learning that it must wait, or that it is admitted.
   */
  readonly onStream: StreamHandler = (stream, connection) => {
    const standing = this.#standingOf(connection)
    const respond = async () => (standing === 'stranger' ? '' : this.#invitation())
    if (standing === 'admitted') this.#serveIf(this.#addresses.take(`${connection.remotePeer}`), stream, respond)
    else if (standing === 'stranger' && isFirst(this.#refused, connection)) this.#serveIf(true, stream, respond)
    else this.#serve(stream, connection, respond)
  }

  /** A connection may knock once, so each knock costs its sender a handshake. */
  knockFor(knocks: Knocks): StreamHandler {
    return (stream, connection) =>
      this.#serveIf(isFirst(this.#knocked, connection), stream, async (deadline) => {
        const [name, from] = await readClaim(stream, connection, deadline)
        knocks.add(from, Buffer.from(name).toString('latin1'), connection.remoteAddr.toString())
        return new Uint8Array()
      })
  }

  /** @param enter judges a claim, and returns the reason of a refusal, or null */
  entryFor(enter: (claim: Uint8Array, from: PublicKey) => string | null): StreamHandler {
    return (stream, connection) =>
      this.#serve(stream, connection, async (deadline) => {
        return enter(...(await readClaim(stream, connection, deadline))) ?? this.#invitation()
      })
  }

  introductionFor(introduce: (request: Uint8Array, from: PublicKey) => Promise<void>): StreamHandler {
    return (stream, connection) =>
      this.#serve(stream, connection, async (deadline) => {
        await raceAbort(introduce(...(await readClaim(stream, connection, deadline))), deadline.signal)
        return new Uint8Array()
      })
  }

  #serve(stream: Stream, connection: Connection, respond: Responder): void {
    const from = connection.remoteAddr.toString()
    this.#serveIf(this.#addresses.take(ipOf(from) ?? from) && this.#all.take(), stream, respond)
  }

  #serveIf(mayAsk: boolean, stream: Stream, respond: Responder): void {
    if (!mayAsk) {
      stream.abort(new Error('asked too often'))
      return
    }
    this.#answer(stream, respond).catch((error: unknown) => {
      stream.abort(toError(error))
      this.#log.debug({ err: error }, 'a stranger who asked for the network went away')
    })
  }

  async #answer(stream: Stream, respond: Responder): Promise<void> {
    using deadline = new Deadline(ANSWER_TIMEOUT_MS, undefined, true)
    const answer = await respond(deadline)
    if (typeof answer === 'string') await writeFrame(stream, FRAME_ERROR, Buffer.from(answer), deadline)
    else await writeFrame(stream, FRAME_MESSAGE, answer, deadline)
    await finishStream(stream)
  }
}

export interface AskOptions {
  keyPair: KeyPair
  /** Is shown if the node is closed. */
  claim?: Uint8Array | undefined
  /** Takes the place of the claim if the node is only the relay of the inviter. */
  introduction?: Uint8Array | undefined
  /** Without a claim, the node knocks with this name if it is refused. */
  knockAs?: string | undefined
  timeoutMs: number
  signal?: AbortSignal
}

/**
 * Asks the node at the direct `address` for its network. The answer is not checked here.
 *
 * @throws NetworkError 'bad-address', 'refused', 'unreachable' with what went wrong
 */
export async function askForInvitation(
  address: string,
  { keyPair, claim, introduction, knockAs, timeoutMs, signal }: AskOptions
): Promise<{ invitation: Uint8Array; peer: string; neededClaim: boolean }> {
  parseAddress(address)
  const mostMs = timeoutMs + HANDSHAKE_SLACK_MAX_MS
  const node = await createLibp2p({
    privateKey: toPrivateKey(keyPair),
    addresses: { listen: [] },
    transports: [repairedWebSockets(() => true), repairedTcp(() => true)],
    connectionEncrypters: [repairedNoise()],
    streamMuxers: [repairedYamux()],
    connectionGater: { denyDialMultiaddr: () => false },
    connectionMonitor: { enabled: false },
    connectionManager: { dialTimeout: mostMs, addressDialTimeout: mostMs, reconnectRetries: 0 }
  })
  limitHandshakes(node)
  const deadline = new HandshakeDeadline(timeoutMs, signal)
  try {
    const connection = await node.dial(multiaddr(address), { signal: deadline.signal, onProgress: deadline.onProgress })
    const peer = toPublicKey(connection.remotePeer)
    if (peer === null) throw new Error("its key is not a node's ed25519 key")
    if (introduction !== undefined) {
      // The relay now waits for the inviter, whose link may be far slower than the one that the handshake has measured.
      deadline.allowing(() => HANDSHAKE_SLACK_MAX_MS)
      // Older relays lack this protocol, and an open network does not need it.
      await ask(connection, INTRODUCE_PROTOCOL, introduction, deadline).catch(() => {})
    }
    const open = await ask(connection, JOIN_PROTOCOL, null, deadline)
    if (!open.isRefused) return { invitation: open.body, peer, neededClaim: false }
    if (introduction !== undefined) throw new NetworkError('unreachable', `${address} ${NOT_INTRODUCED}`)
    if (claim === undefined) {
      // Admission does not depend on the knock, which release 0.12 does not take.
      const knock = knockAs === undefined ? null : ask(connection, KNOCK_PROTOCOL, Buffer.from(knockAs), deadline)
      throw new NotAdmitted(address, (await knock?.catch(() => null))?.isRefused === false)
    }
    const closed = await ask(connection, ENTRY_PROTOCOL, claim, deadline)
    if (!closed.isRefused) return { invitation: closed.body, peer, neededClaim: true }
    const reason = printable(Buffer.from(closed.body).toString('latin1'), MAX_REASON_CHARS)
    throw new NetworkError('refused', `the invitation is not accepted (${reason}): \`hp-p2p invite\` makes a new one`)
  } catch (error) {
    if (signal?.aborted === true) throw signal.reason
    if (error instanceof NetworkError) throw error
    const failure = wordsOf(deadline.explain(error))
    const words = `cannot reach a node at ${address} (${failure}): ${adviseOnAddress(address, failure)}`
    throw new NetworkError('unreachable', words, { cause: error })
  } finally {
    deadline.clear()
    await node.stop()
  }
}

async function ask(connection: Connection, protocol: string, request: Uint8Array | null, deadline: Deadline) {
  const stream = await connection.newStream(protocol, { signal: deadline.signal, runOnLimitedConnection: true })
  const [frame] = await Promise.all([
    readOne(stream, MAX_INVITATION_BYTES, deadline),
    request && writeFrame(stream, FRAME_MESSAGE, request, deadline)
  ])
  if (frame?.kind !== FRAME_MESSAGE && frame?.kind !== FRAME_ERROR)
    throw new Error('it closed the stream without an answer')
  await finishStream(stream)
  return { body: frame.body, isRefused: frame.kind === FRAME_ERROR }
}

function wordsOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error)
  if (error.name === 'UnsupportedProtocolError')
    return 'it speaks another protocol (is it an hp-p2p node, and new enough?)'
  if (error.name === 'AggregateError') return (error as AggregateError).errors.map(wordsOf).join('; ').slice(0, 300)
  return error.message
}
