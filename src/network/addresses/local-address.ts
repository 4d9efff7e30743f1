/**
 * Polls this machine's IP addresses. When one disappears, for example after a change of network, its connections are
 * dead although TCP has not noticed yet. maintenance.ts then closes them, and checks the node's reachability again.
 */

import { networkInterfaces } from 'node:os'
import { plainIp } from '../../base/net/ip.ts'

let lastRead: string[] = []

/** The IP addresses of this machine. If the call fails, for example for lack of descriptors, the last result holds. */
function readOwnAddresses(): string[] {
  try {
    lastRead = Object.values(networkInterfaces()).flatMap((each) => each?.map(({ address }) => address) ?? [])
  } catch {
    // The next call, a second later, tries again.
  }
  return lastRead
}

/** The IP addresses of this machine as of the last poll, which is at most a second old in a running network. */
export function ownAddresses(): string[] {
  return lastRead.length > 0 ? lastRead : readOwnAddresses()
}

/** An address is gone after this many checks in a row have missed it. A cable may be unplugged for a moment. */
const MISSES = 2

/** Tracks the IP addresses that this machine gains and loses. */
export class LocalAddresses {
  readonly #read: () => string[]
  /** For each address ever seen, how many checks in a row have missed it. */
  readonly #misses = new Map<string, number>()

  constructor(read: () => string[] = readOwnAddresses) {
    this.#read = read
  }

  /** Runs every second. Returns true if the addresses have changed. */
  poll(): boolean {
    const own = new Set(this.#read().map(plainIp))
    let hasChanged = false
    for (const [address, misses] of this.#misses) {
      if (own.has(address)) continue
      if (misses === 0) hasChanged = true
      this.#misses.set(address, Math.min(misses + 1, MISSES))
    }
    for (const address of own) {
      if (this.#misses.get(address) !== 0) hasChanged = true
      this.#misses.set(address, 0)
    }
    // IPv6 addresses rotate, and the old ones have no connections left.
    if (this.#misses.size > 1000) {
      for (const [address, misses] of this.#misses) if (misses >= MISSES) this.#misses.delete(address)
    }
    return hasChanged
  }

  /** An address that the machine never listed does not count as gone. Routers and containers produce such addresses. */
  readonly isGone = (address: string): boolean => (this.#misses.get(address) ?? 0) >= MISSES
}
