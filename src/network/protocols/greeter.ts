/**
 * Drives each new connection through the hello handshake (../peers/hello.ts), and decides whether to accept the peer. A
 * peer is refused if it is a stranger to a closed network, is on another branch after a recovery, has an incompatible
 * version or another network, is banned, duplicates a connected key, or finds no free slot. Accepted peers enter the
 * peer table. Refusals and goodbyes are logged, and delay the next dial.
 */

import type { Connection, Stream } from '@libp2p/interface'
import type { PublicKey } from '../../base/model/index.ts'
import { toError } from '../../base/util/thrown.ts'
import { toPublicKey } from '../addresses/peer-id.ts'
import type { Admission } from '../admission.ts'
import type { Context } from '../context.ts'
import type { Dialer } from '../dialing/dialer.ts'
import type { Endpoint } from '../endpoint.ts'
import { remoteOf } from '../patches/socket.ts'
import { silenceOf } from '../peers/delay.ts'
import { DUPLICATE_KEY, DUPLICATE_KEY_ADVICE, DuplicateKeys } from '../peers/duplicate-keys.ts'
import { readGoodbye } from '../peers/goodbye.ts'
import {
  describeHelloFailure,
  exchangeHello,
  GOODBYE_PROTOCOL,
  HELLO_PROTOCOL,
  type HelloDecision,
  judgeHello
} from '../peers/hello.ts'
import { type Link, statusOf } from '../peers/link.ts'
import { originOf } from '../peers/origin.ts'
import type { Peers } from '../peers/peers.ts'
import { helloForStranger, NO_LONGER_ADMITTED, REMOVED, RESTRICTED, refuseStranger } from '../peers/restriction.ts'
import { describeOutdated, newestOf, offerTo } from '../peers/versions.ts'
import type { PeerScores } from '../scores.ts'
import type { SelfInfo } from '../self-info.ts'
import type { HelloInfo } from '../types.ts'
import { Deadline, withDeadline } from '../wire/deadline.ts'
import { finishStream } from '../wire/frames.ts'

export interface GreeterParts extends Context {
  endpoint: Endpoint
  peers: Peers
  scores: PeerScores
  dialer: Dialer
  admission: Admission
  selfInfo: SelfInfo
}

export class Greeter {
  readonly #parts: GreeterParts
  readonly duplicateKeys: DuplicateKeys

  constructor(parts: GreeterParts) {
    this.#parts = parts
    this.duplicateKeys = new DuplicateKeys(parts.limits.maxKnownPeers)
  }

  async start(): Promise<void> {
    const { node } = this.#parts.endpoint
    node.addEventListener('connection:open', ({ detail }) => this.#onOpen(detail))
    node.addEventListener('connection:close', ({ detail }) => this.#parts.peers.onClose(detail))
    await node.handle(HELLO_PROTOCOL, this.#onHelloStream, { maxInboundStreams: 4 })
    await node.handle(GOODBYE_PROTOCOL, this.#onGoodbyeStream, { maxInboundStreams: 4 })
  }

  /** Disconnects the peers whose release is no longer accepted. */
  dropOutdated(): void {
    for (const { hello } of this.#parts.peers.all()) this.#dropIfOutdated(hello)
  }

  #dropIfOutdated(hello: HelloInfo): void {
    const needed = this.#parts.options.node.oldestWire?.(hello.publicKey) ?? 0
    if (newestOf(hello) >= needed) return
    this.#parts.peers.disconnect(hello.publicKey, 'version', describeOutdated(newestOf(hello), needed))
  }

  #onOpen(connection: Connection): void {
    const { endpoint, peers, admission, tasks } = this.#parts
    if (endpoint.isProbe(connection) || peers.linkOf(connection) !== undefined) return
    const publicKey = toPublicKey(connection.remotePeer)
    if (tasks.signal.aborted || publicKey === null) {
      connection.abort(new Error('only peers with an ed25519 key of their own are welcome'))
      return
    }
    const refusal = admission.refuseConnection(connection, publicKey)
    if (refusal !== null) {
      connection.abort(new Error(refusal))
      return
    }
    const link = peers.open(connection, publicKey)
    if (connection.direction === 'inbound') return
    if (!admission.isRestricted(publicKey)) return void tasks.run(this.#greet(link))
    // The dialler sends its hello first, and would describe its network to a node that it is going to refuse.
    this.#refused(publicKey, RESTRICTED, 'us')
    peers.cut(link, new Error(RESTRICTED.reason))
  }

  async #greet(link: Link): Promise<void> {
    await withDeadline(this.#parts.limits.helloTimeoutMs, this.#parts.tasks.signal, async (signal) =>
      this.#hello(link, await link.connection.newStream(HELLO_PROTOCOL, { signal }), true)
    ).catch((error: unknown) => this.#failHello(link, error))
  }

  /** Handler of the hello protocol: the other side has dialled. */
  readonly #onHelloStream = (stream: Stream, connection: Connection): void => {
    const link = this.#parts.peers.linkOf(connection)
    if (link === undefined || link.helloStarted || connection.direction === 'outbound') {
      stream.abort(new Error('hello is not due'))
      return
    }
    this.#parts.tasks.run(this.#hello(link, stream, false))
  }

  readonly #onGoodbyeStream = (stream: Stream, connection: Connection): void => {
    const link = this.#parts.peers.linkOf(connection)
    if (link === undefined) stream.abort(new Error('unknown peer'))
    else this.#parts.tasks.run(this.#readGoodbye(link.publicKey, stream))
  }

  async #readGoodbye(publicKey: PublicKey, stream: Stream): Promise<void> {
    const goodbye = await readGoodbye(stream)
    if (goodbye === null) return
    const { code, reason } = goodbye
    // The peer runs, and would refuse the next hello. Without this, it would count as down until that hello.
    if (code === 'disconnected' && reason === NO_LONGER_ADMITTED) return this.#refused(publicKey, RESTRICTED, 'peer')
    if (code === REMOVED.code && reason === REMOVED.reason) return this.#refused(publicKey, REMOVED, 'peer')
    this.#parts.peers.notes.remember(publicKey, `the peer said goodbye: ${reason}`)
    this.#parts.log.info({ peer: publicKey, reason }, `peer ${short(publicKey)} says goodbye: ${reason}`)
    const { dialer, limits } = this.#parts
    if (code === 'banned' || code === 'disconnected') dialer.postpone(publicKey, limits.banMs, reason)
  }

  async #hello(link: Link, stream: Stream, dialled: boolean): Promise<void> {
    link.helloStarted = true
    const { publicKey } = link
    using deadline = new Deadline(this.#parts.limits.helloTimeoutMs, this.#parts.tasks.signal, true)
    try {
      const alone = (): boolean => {
        link.saidAlone = !this.#parts.peers.isResponsive(publicKey)
        return link.saidAlone
      }
      const isStranger = this.#parts.admission.isRestricted(publicKey)
      const { ours, theirs, given, received } = await exchangeHello(
        stream,
        dialled,
        (theirs) => {
          const own = this.#parts.selfInfo.hello(alone(), originOf(this.#parts, link.connection))
          const hello = { ...own, ...offerTo(publicKey, this.#parts.options.node) }
          return isStranger && theirs !== null ? helloForStranger(hello, theirs) : hello
        },
        publicKey,
        (ours, theirs) => {
          link.clockOffsetMs = theirs.timeMs - Date.now()
          this.#parts.peers.notes.wireVersions.set(theirs.publicKey, newestOf(theirs))
          // Any other refusal would tell a stranger how its guesses about the network differ from the truth.
          if (isStranger) return refuseStranger(this.#parts, publicKey)
          return this.#decide(ours, theirs, remoteOf(link.connection))
        },
        deadline
      )
      const done = finishStream(stream)
      // Only a trusted peer can convince this node that its key is a duplicate.
      if (received.code === DUPLICATE_KEY && given.accepted && this.#parts.members.isTrusted(publicKey))
        this.#reportOwnDuplicate()
      if (given.accepted && received.accepted) {
        link.greeting = statusOf(ours)
        const peer = this.#parts.peers.accept(link, theirs)
        if (peer !== null) this.#parts.admission.makeRoomFor(peer)
        // The network's wire version may have risen during the exchange.
        this.#dropIfOutdated(theirs)
        return
      }
      if (!given.accepted) this.#refused(publicKey, given, 'us')
      if (!received.accepted) this.#refused(publicKey, received, 'peer')
      await done
      await link.connection.close().catch(() => link.connection.abort(new Error('refused at hello')))
    } catch (error) {
      stream.abort(toError(error))
      this.#failHello(link, error)
    }
  }

  #decide(ours: HelloInfo, theirs: HelloInfo, remote: string): HelloDecision {
    // This comes before the versions, so that a peer that is too old learns of the recovery too.
    const branch = ours.networkId === theirs.networkId ? this.#parts.options.node.judgeBranch?.(theirs) : null
    if (typeof branch === 'string') return { accepted: false, code: 'recovery', reason: branch }
    const judged = judgeHello(ours, theirs)
    if (judged !== null) return judged
    const { scores } = this.#parts
    if (scores.isBanned(theirs.publicKey))
      return { accepted: false, code: 'banned', reason: 'you are banned for a while' }
    if (this.#isSecondInstance(theirs)) {
      this.duplicateKeys.refuse(theirs.publicKey)
      const reason = 'another node with your key is connected: stop one of the two'
      return { accepted: false, code: DUPLICATE_KEY, reason }
    }
    const refusal =
      this.#parts.peers.get(theirs.publicKey) !== undefined
        ? null
        : this.#parts.admission.refuse(theirs.publicKey, remote)
    if (refusal !== null) return refusal
    this.#meet(theirs)
    if (!this.duplicateKeys.isDuplicate(theirs.publicKey)) return { accepted: true, code: 'ok', reason: '' }
    return { accepted: true, code: DUPLICATE_KEY, reason: 'another node uses your key' }
  }

  #meet({ publicKey: peer, instance }: HelloInfo): void {
    if (!this.duplicateKeys.meet(peer, instance)) return
    this.#parts.log.error({ peer }, `two nodes use the key ${peer} at once: ${DUPLICATE_KEY_ADVICE}`)
  }

  /** A peer has met another node with the key of this one. */
  #reportOwnDuplicate(): void {
    if (!this.duplicateKeys.told(this.#parts.self)) return
    this.#parts.log.error(`another node uses the key of this node: ${DUPLICATE_KEY_ADVICE}`)
  }

  /** The connected instance of a duplicate key stays. Otherwise the two instances would replace each other endlessly. */
  #isSecondInstance({ publicKey, instance }: HelloInfo): boolean {
    const peer = this.#parts.peers.get(publicKey)
    return (
      peer !== undefined &&
      peer.hello.instance !== instance &&
      this.duplicateKeys.isDuplicate(publicKey) &&
      silenceOf(peer) < this.#parts.limits.suspectPeerAfterMs
    )
  }

  #failHello(link: Link, error: unknown): void {
    const words = describeHelloFailure(error)
    this.#parts.peers.notes.remember(link.publicKey, `hello failed: ${words}`)
    if (link.connection.status !== 'open') return
    const { publicKey: peer } = link
    const line = `the handshake with peer ${short(peer)} failed: ${words}; the connection is closed`
    // An incompatible version needs the operator's attention, so it gets one warning.
    if (
      error instanceof Error &&
      error.name === 'UnsupportedProtocolError' &&
      this.#parts.peers.notes.isNews(`${peer} ${words}`)
    ) {
      this.#parts.log.warn({ peer }, line)
    } else this.#parts.log.info({ peer }, line)
    this.#parts.peers.cut(link, new Error('hello failed'))
  }

  #refused(publicKey: PublicKey, decision: HelloDecision, by: 'us' | 'peer'): void {
    const reason = decision.reason === '' ? decision.code : decision.reason
    const isRemoval = decision.code === REMOVED.code && reason === REMOVED.reason
    this.#parts.peers.notes.rememberRefusal(
      publicKey,
      { by, code: decision.code, ...(isRemoval && { isRemoval }) },
      reason
    )
    if (this.#parts.peers.notes.isNews(`${publicKey} ${by} ${reason}`)) {
      const peer = publicKey
      if (by === 'us') this.#parts.log.warn({ peer, reason }, `peer ${short(peer)} is refused; we tell it: ${reason}`)
      else this.#parts.log.warn({ peer, reason }, `peer ${short(peer)} refuses us; it says: ${reason}`)
    }
    const { limits, dialer, peers, events } = this.#parts
    // The duplicate may be the same node before a power loss. Its old connection counts as dead after the shorter time.
    // A closed node may admit this one at any moment, and knows no address at which to notify it.
    const isBrief = decision.code === DUPLICATE_KEY || (by === 'peer' && decision.code === RESTRICTED.code)
    const delayMs = isBrief ? limits.suspectPeerAfterMs : limits.mismatchRedialMs
    dialer.postpone(publicKey, delayMs, peers.notes.lastError(publicKey)?.text ?? decision.reason)
    events.emit('peer:refused', { publicKey, reason: decision.reason, by })
  }
}

function short(key: PublicKey): string {
  return key.slice(0, 16)
}
