/**
 * The limits that protect a node from its users, with their defaults: on connections and on reads.
 */

/** What users may ask of one node. Every number is whole, from 1 to 2^31 - 1 (`totalBufferedBytes`: to 2^53 - 1). */
export const DEFAULT_USER_LIMITS = {
  /** Bytes of one message. */
  messageBytes: 1024 * 1024,
  /**
   * Inputs of one user in a minute, over all connections. They may come in one burst. Beyond the limit, the node takes
   * the input, and pauses reading until the rate is kept again.
   */
  messagesPerMinute: 600,
  /** Connections in all, those in their handshake included. */
  connections: 10_000,
  /** Connections from one IPv4 address or one IPv6 /64 network. */
  connectionsPerAddress: 2_048,
  /** New connections in a second. A burst may reach the limit on connections, so that all users can reconnect together. */
  connectionsPerSecond: 250,
  /** New connections in a second from one address. A burst may reach the limit on its connections. */
  addressConnectionsPerSecond: 50,
  /** Connections with one user's key. */
  connectionsPerUser: 64,
  /** Connections that have not answered the challenge. A further connection evicts the oldest. */
  pendingHandshakes: 1_024,
  /** Milliseconds to answer the challenge, and also for the HTTP upgrade and for the TLS handshake. */
  handshakeMs: 15_000,
  /** Bytes that may wait for a slow reader. One larger message still goes out when nothing else waits. */
  bufferedBytes: 32 * 1024 * 1024,
  /**
   * Unsent bytes and incomplete messages of all connections. Beyond the limit, the node closes the largest holders at
   * the address that holds most.
   */
  totalBufferedBytes: 256 * 1024 * 1024,
  /** Milliseconds between two pings. A connection that is silent for two of them is dead. */
  pingMs: 15_000,
  /** Milliseconds for the closing handshake. The node then cuts the connection, and the client sees the code 1006. */
  closeMs: 2_000
}

export type UserLimits = typeof DEFAULT_USER_LIMITS

/** `pubmaxsize` of a new hp.cfg. A photo fits, and leaves room for others in a ledger of the default size. */
export const NEW_MESSAGE_BYTES = 6 * 1024 * 1024

/** The longest timer of Node and the largest message of a WebSocket. As a rate, it stands for no limit. */
export const INT32_MAX = 2 ** 31 - 1

/** Returns `limits`, or throws a RangeError that names the first limit out of range. */
export function checkUserLimits(limits: UserLimits): UserLimits {
  for (const [name, value] of Object.entries(limits)) {
    const max = name === 'totalBufferedBytes' ? Number.MAX_SAFE_INTEGER : INT32_MAX
    if (!Number.isSafeInteger(value) || value < 1 || value > max) {
      throw new RangeError(`user limit ${name} must be a whole number from 1 to ${max}, not ${value}`)
    }
  }
  return limits
}

/**
 * Limits the fragments of a message, since even tiny ones take memory. Real clients send a kilobyte or more in each.
 */
export function fragmentsMax(messageBytes: number): number {
  return 1024 + Math.floor(messageBytes / 1024)
}

/** File descriptors that the node and its contract need when a ledger lists the maximum number of users. */
const CROWD_FILES = 10_000

/**
 * Lowers the connection limits so that users cannot exhaust the process's file descriptors. Each user takes a socket,
 * and two more files during an execution.
 *
 * @param files the process's limit on open files
 */
export function fitToOpenFiles(limits: UserLimits, files: number): UserLimits {
  return {
    ...limits,
    connections: Math.min(limits.connections, Math.max(Math.ceil(files / 5), files - CROWD_FILES)),
    pendingHandshakes: Math.min(limits.pendingHandshakes, Math.ceil(files / 8))
  }
}

/** The default has a reserve beyond 10,000 users. Losing only that is no reason for a warning. */
export function lacksConnections(allowed: number, configured: number): boolean {
  return allowed < (configured === DEFAULT_USER_LIMITS.connections ? 10_000 : configured)
}

export interface ReadLimits {
  mode: 'auto' | 'on' | 'off'
  /** Reads that run concurrently. */
  concurrency: number
  timeoutMs: number
}

export const DEFAULT_READS: ReadLimits = { mode: 'auto', concurrency: 4, timeoutMs: 10_000 }
