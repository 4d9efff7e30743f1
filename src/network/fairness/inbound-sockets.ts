/**
 * Protects the peer port against floods of connections, before any peer is identified. An inbound socket passes three
 * bounded stages: `silent` until it sends its first bytes, a queue that limits the rate of handshakes while the node is
 * serving users, and `handshaking` until libp2p has a connection. The IP addresses of trusted peers have their own set
 * of stages, so that a flood from elsewhere cannot keep a validator from connecting.
 *
 * One budget of time and bytes covers all stages, so a socket ends even if some stage or library forgets it.
 */

import type { Socket } from 'node:net'
import { plainIp } from '../../base/net/ip.ts'
import { AcceptQueue } from '../../base/util/rates/accept-queue.ts'
import { addressGroupOf } from '../../base/util/rates/address.ts'
import type { Context } from '../context.ts'
import type { Endpoint } from '../endpoint.ts'
import type { SocketGate } from '../patches/listeners.ts'
import { socketOf } from '../patches/socket.ts'
import { HalfOpenSockets } from './half-open.ts'
import type { TimeSharing } from './time-sharing.ts'
import type { TrustedIps } from './trusted-ips.ts'

/** The limit while the node is serving users. A handshake costs two milliseconds or more. */
const HANDSHAKES_PER_SECOND = 50
/** A dialer gives up after five seconds, the handshake included. */
const MAX_WAIT_MS = 2000
/** What a socket may send until it is a connection: the request for a WebSocket, the handshake, and a hello behind it. */
const HANDSHAKE_BYTES = 64 * 1024

/** The stages of a socket before it is a connection. */
function createStages({ limits, options: { node } }: Context) {
  return {
    silent: new HalfOpenSockets(limits.maxSilentSockets),
    queue: new AcceptQueue({
      perSecond: HANDSHAKES_PER_SECOND,
      waitingMax: limits.maxSilentSockets,
      waitMaxMs: MAX_WAIT_MS,
      isBusy: () => node.isBusy?.() === true
    }),
    handshaking: new HalfOpenSockets(limits.maxPendingConnections)
  }
}

type Stages = ReturnType<typeof createStages>

export interface InboundSocketsParts extends Context {
  endpoint: Endpoint
  time: TimeSharing
  trustedIps: TrustedIps
}

/** Bounds the inbound sockets that are not connections yet. The IP addresses of trusted peers have slots of their own. */
export class InboundSockets implements SocketGate {
  readonly #parts: InboundSocketsParts
  readonly #stages: [strangers: Stages, trusted: Stages]
  /** Ends the budget of a socket. */
  readonly #lifts = new WeakMap<Socket, () => void>()
  #isClosed = false

  constructor(parts: InboundSocketsParts) {
    this.#parts = parts
    this.#stages = [createStages(parts), createStages(parts)]
    parts.endpoint.node.addEventListener('connection:open', ({ detail: connection }) => {
      for (const { handshaking } of this.#stages) handshaking.release(connection.remoteAddr.toString())
      const socket = socketOf(connection)
      if (socket !== null) this.#lifts.get(socket)?.()
      parts.time.onOpen(connection)
    })
  }

  /** Whether some node is connecting, whose key is not known yet. */
  get isHandshaking(): boolean {
    return this.#stages.some(({ silent, handshaking }) => silent.size + handshaking.size > 0)
  }

  accept(socket: Socket, isWebSocket: boolean): void {
    if (this.#isClosed || (this.#parts.members.areOthersShutOut && !this.#isTrusted(socket))) {
      socket.destroy()
      return
    }
    this.#limit(socket)
    this.#stagesOf(socket).silent.add(socket, isWebSocket)
    this.#parts.time.outsiders.add(socket)
  }

  queueHandshake(socket: Socket, isWebSocket: boolean, begin: () => void): void {
    this.#stagesOf(socket).queue.enter(addressGroupOf(socket.remoteAddress ?? ''), {
      isGone: () => socket.destroyed || !socket.readable,
      refuse: () => void socket.destroy(),
      letIn: () => {
        for (const { silent } of this.#stages) silent.forget(socket, isWebSocket)
        this.#stagesOf(socket).handshaking.add(socket, isWebSocket)
        begin()
      }
    })
  }

  /** Closes the sockets that come from the address of no trusted peer. */
  dropStrangers(): void {
    const [{ silent, handshaking }] = this.#stages
    silent.end()
    handshaking.end()
  }

  close(): void {
    this.#isClosed = true
    for (const { silent, queue, handshaking } of this.#stages) {
      silent.end()
      handshaking.end()
      queue.close()
    }
    this.#parts.time.outsiders.end()
  }

  #limit(socket: Socket): void {
    const timer = setTimeout(() => socket.destroy(), this.#parts.limits.upgradeTimeoutMs)
    const onData = (): void => {
      if (socket.bytesRead > HANDSHAKE_BYTES) socket.destroy()
    }
    const lift = (): void => {
      clearTimeout(timer)
      socket.off('data', onData)
    }
    // Unlike `on`, this does not start the flow of data.
    socket.prependListener('data', onData)
    socket.once('close', lift)
    this.#lifts.set(socket, lift)
  }

  #isTrusted({ remoteAddress = '' }: Socket): boolean {
    return this.#parts.trustedIps.has(plainIp(remoteAddress))
  }

  #stagesOf(socket: Socket): Stages {
    return this.#stages[this.#isTrusted(socket) ? 1 : 0]
  }
}
