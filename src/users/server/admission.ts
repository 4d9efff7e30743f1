/**
 * Tracks the users' WebSocket connections through their stages: pending (the challenge is unanswered), authenticated,
 * and closing. `UserServer` asks it whether a new connection exceeds a limit, and which connections to evict when
 * handshakes or buffers pile up. `Listener` limits the raw sockets before that.
 */

import { Counts } from '../../base/util/collections/index.ts'
import type { UserLimits } from '../../config/user-limits.ts'
import { CloseCode } from './close-codes.ts'
import type { Connection } from './connection.ts'

/** Limits the connections in their closing handshake. A further one terminates the oldest. */
const CLOSING_MAX = 256

export interface Refusal {
  code: number
  reason: string
}

/** A connection or an HTTP exchange, which holds buffers for a user. */
export interface Holder {
  readonly address: string
  readonly heldBytes: number
}

/** Counts connections by stage and by address, and checks them against the limits. */
export class UserAdmission {
  readonly #limits: UserLimits
  /** Every connection that is not closing. */
  readonly #active = new Set<Connection>()
  /** The active connections that have not answered the challenge, oldest first. */
  readonly #pending = new Set<Connection>()
  readonly #closing = new Set<Connection>()
  readonly #activeOf = new Counts<string>()
  #isDraining = false
  #onEmpty: (() => void) | null = null

  constructor(limits: UserLimits) {
    this.#limits = limits
  }

  /** Connections that are not closing. */
  get active(): ReadonlySet<Connection> {
    return this.#active
  }

  get pending(): number {
    return this.#pending.size
  }

  /** True when a further connection cannot even be told that there is no room. */
  get isFlooded(): boolean {
    return this.#closing.size >= CLOSING_MAX && this.#active.size >= this.#limits.connections
  }

  /** Chooses connections whose closing frees `bytes`. The largest connections of the heaviest address come first. */
  findHeaviest<Other extends Holder>(bytes: number, others: Iterable<Other>): (Connection | Other)[] {
    const ofAddress = new Counts<string>()
    const holders = [...this.#active, ...this.#closing, ...others].filter(({ heldBytes }) => heldBytes > 0)
    for (const { address, heldBytes } of holders) ofAddress.add(address, heldBytes)
    holders.sort((a, b) => ofAddress.of(b.address) - ofAddress.of(a.address) || b.heldBytes - a.heldBytes)
    let left = bytes
    return holders.filter(({ heldBytes }) => {
      left -= heldBytes
      return left + heldBytes > 0
    })
  }

  isPending(connection: Connection): boolean {
    return this.#pending.has(connection)
  }

  /** Counts a new connection. Returns a refusal if it exceeds a limit. */
  enter(connection: Connection): Refusal | null {
    const { connections, connectionsPerAddress } = this.#limits
    this.#active.add(connection)
    this.#activeOf.add(connection.address, 1)
    if (this.#active.size > connections) {
      const reason = `this node has its ${connections} connections: try another node, or try again later`
      return { code: CloseCode.tooManyConnections, reason }
    }
    if (this.#activeOf.of(connection.address) > connectionsPerAddress) {
      const reason = `more than ${connectionsPerAddress} connections from one address`
      return { code: CloseCode.tooManyFromAddress, reason }
    }
    this.#pending.add(connection)
    return null
  }

  /**
   * Returns the connection to evict if too many handshakes are pending. Evicting the oldest lets prompt clients in even
   * during a flood.
   */
  findOverdue(): Connection | null {
    if (this.#pending.size <= this.#limits.pendingHandshakes) return null
    const [oldest] = this.#pending
    return oldest ?? null
  }

  /** Records that the connection has answered the challenge. */
  confirm(connection: Connection): void {
    this.#pending.delete(connection)
  }

  /** Stops counting a connection that is closing. Returns false if it had left already. */
  leave(connection: Connection): boolean {
    if (!this.#active.delete(connection)) return false
    this.#pending.delete(connection)
    this.#activeOf.add(connection.address, -1)
    this.#closing.add(connection)
    // When the node stops, all connections close together, and each gets its full timeout.
    if (this.#closing.size > CLOSING_MAX && !this.#isDraining) {
      const [oldest] = this.#closing
      // The entry stays until its close event. Moving it to the end keeps it from being chosen again.
      this.#closing.delete(oldest!)
      this.#closing.add(oldest!)
      oldest!.terminate()
    }
    return true
  }

  /** The connection is gone. */
  forget(connection: Connection): void {
    this.#closing.delete(connection)
    if (this.#active.size === 0 && this.#closing.size === 0) this.#onEmpty?.()
  }

  /** From now on the number of closing connections is not bounded. */
  startDraining(): void {
    this.#isDraining = true
  }

  /** Resolves when no connection is left. */
  async waitUntilEmpty(): Promise<void> {
    if (this.#active.size === 0 && this.#closing.size === 0) return
    await new Promise<void>((resolve) => {
      this.#onEmpty = resolve
    })
  }
}
