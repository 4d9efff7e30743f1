/**
 * A thin wrapper around the libp2p instance, which the other components use to dial with a deadline, to probe whether
 * an address is reachable, and to list the addresses on which this node listens.
 */

import { setImmediate as nextTurn } from 'node:timers/promises'
import type { Connection, Libp2p } from '@libp2p/interface'
import type { Multiaddr } from '@multiformats/multiaddr'
import { needsRelay, publicFirst } from './addresses/addresses.ts'
import type { Context } from './context.ts'
import { HandshakeDeadline, raceAbort } from './wire/deadline.ts'

/** libp2p's default priority for a dial is 75. */
const URGENT = 100
/** libp2p takes a millisecond to list its addresses, and every hello and status needs them. */
const LISTENING_MAX_AGE_MS = 10_000

interface DialOptions {
  /** Dials even if the peer has a connection. */
  force: boolean
  /** Goes ahead of the dials that wait in libp2p's queue. */
  isUrgent?: boolean
}

export type BoundService = { bound: { addresses(): Multiaddr[] } }

/** Lists the listeners' addresses. `getMultiaddrs` leaves out public ones until AutoNAT confirms them, which never runs here. */
export function createBoundService(components: {
  transportManager: { getAddrs(): Multiaddr[] }
}): BoundService['bound'] {
  return { addresses: () => components.transportManager.getAddrs() }
}

/** This node's libp2p instance: how it dials and where it listens. */
export class Endpoint {
  readonly node: Libp2p
  readonly #bound: BoundService['bound']
  readonly #context: Context
  readonly #probes = new Set<string>()
  #listening: { addresses: string[]; atMs: number } | null = null

  constructor(context: Context, node: Libp2p<BoundService>) {
    this.#context = context
    this.node = node
    this.#bound = node.services.bound
    for (const name of ['start', 'transport:listening', 'transport:close'] as const)
      node.addEventListener(name, () => this.forgetListening())
  }

  async dial(address: Multiaddr, parent: AbortSignal, { force, isUrgent }: DialOptions): Promise<Connection> {
    this.#context.tasks.throwIfStopped()
    const deadline = new HandshakeDeadline(this.#context.limits.dialTimeoutMs, parent)
    const { signal, onProgress } = deadline
    const opening = this.#open(address, { signal, onProgress, force, ...(isUrgent ? { priority: URGENT } : {}) })
    return await raceAbort(opening, signal)
      .catch((error: unknown) => Promise.reject(parent.aborted ? error : deadline.explain(error)))
      .finally(() => deadline.clear())
  }

  /** Tests whether the address leads to the node that it names. The connection is closed immediately. */
  async probe(address: Multiaddr, signal: AbortSignal): Promise<boolean> {
    this.#context.tasks.throwIfStopped()
    const text = address.toString()
    this.#probes.add(text)
    try {
      const connection = await this.#open(address, { signal, force: true })
      if (connection.remoteAddr.toString() !== text) return false
      await connection.close().catch((error: Error) => connection.abort(error))
      return true
    } finally {
      this.#probes.delete(text)
    }
  }

  async #open(address: Multiaddr, options: Parameters<Libp2p['dial']>[1]): Promise<Connection> {
    // An aborted dial stays in libp2p's queue until this turn ends. The peer's next address would join it, and fail untried.
    await nextTurn()
    return await this.#context.dialGate.whileDialling(address, () => this.node.dial(address, options))
  }

  /** The addresses that this node listens on or announces, without relayed addresses. */
  listening(): readonly string[] {
    const nowMs = performance.now()
    if (this.#listening === null || nowMs - this.#listening.atMs > LISTENING_MAX_AGE_MS) {
      const isAnnounced = this.#context.options.announce.length > 0
      const all = (isAnnounced ? this.node.getMultiaddrs() : this.#bound.addresses()).map(String)
      const direct = all.filter((address) => !needsRelay(address))
      this.#listening = { addresses: isAnnounced ? direct : publicFirst(direct), atMs: nowMs }
    }
    return this.#listening.addresses
  }

  /** Invalidates the cached addresses, after the listeners or this machine's addresses have changed. */
  forgetListening(): void {
    this.#listening = null
  }

  listenPorts(): { port: number; suffix: '' | '/ws' }[] {
    const ports = this.listening().flatMap((address) => {
      const match = /\/tcp\/(\d+)(\/ws)?(?=\/p2p|$)/.exec(address)
      return match === null ? [] : [[Number(match[1]), match[2] === undefined ? '' : '/ws'] as const]
    })
    return [...new Map(ports)].map(([port, suffix]) => ({ port, suffix }))
  }

  /** True for a connection that `probe` has opened, on which no hello handshake must start. */
  isProbe({ direction, remoteAddr }: Connection): boolean {
    return direction === 'outbound' && this.#probes.has(remoteAddr.toString())
  }
}
