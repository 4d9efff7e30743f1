import { once } from 'node:events'
import WebSocket from 'ws'

export const INPUT_BYTES = 40

let inputsMade = 0

/** Every input is different, and has the form key=value that CometBFT's kvstore demands. */
export function nextInput(): string {
  return `${String(inputsMade++).padStart(19, 'k')}=`.padEnd(INPUT_BYTES, 'v')
}

/** One connection. An input counts as answered once it is agreed and executed. */
export interface User {
  send(): void
  /** Set by the measurement, and called with the number of inputs that were just answered. */
  onAnswers(count: number): void
  close(): void
}

/** A network of either system on loopback, configured but not yet started. */
export interface Cluster {
  readonly size: number
  /** Each user of a crowd keeps so many inputs under way. The system reaches its highest rate with it. */
  readonly window: number
  /** Its nodes close the connections of users after a freeze of half a minute. */
  readonly dropsSilentUsers?: boolean
  /** Of the nodes that run, in their order, and then of applications that run apart from them. */
  pids(): number[]
  start(node: number): void
  kill(node: number): Promise<void>
  /**
   * Connects a user who sends one input at a time. The nodes count round and round. Rejects while the node is not ready.
   *
   * @param user numbers the users of a crowd that does not go round all nodes
   */
  connect(node: number, user?: number): Promise<User>
  connectCrowd(count: number): Promise<User[]>
  /** Connects users who each send one input at a time over HTTP, to all nodes. */
  connectHttpCrowd?(count: number): Promise<User[]>
  /** Connects a user to the first node whose every `send` is a read, which needs no ledger. */
  connectReader?(): Promise<User>
  /** Rejects unless the state is what the answered inputs must have made of it. */
  audit?(): Promise<void>
  /** Rejects if two nodes have found a way around the site's delay. */
  checkDelay?(): Promise<void>
  /** The newest certificate that the first node has, with the indexes of its signers. */
  certificate(): Promise<{ height: number; signers: number[] }>
  /** The number of the last block that a node has executed. Rejects if the node does not answer. */
  executed(node: number): Promise<number>
  stop(): Promise<void>
}

export interface Site {
  /** An empty folder. */
  dir: string
  size: number
  /** All bytes between two nodes are to take so long, each way. */
  delayMs?: number | undefined
  /** For each node, what all its links take beyond `delayMs`. It needs Linux. */
  distancesMs?: number[]
  /** So many of the last nodes are observers. Only hp-p2p's networks support it. */
  observers?: number
  /** The nodes will have CPU quotas, for which their timeouts must allow. */
  isThrottled?: boolean
  /** The network is frozen while others have their turns. */
  isFrozen?: boolean
  /** Aborts once the measurement is over. */
  ended?: AbortSignal
  /** Ends the measurement for a refused input, a wrong answer or a node that died. */
  fail(error: Error): void
}

/** A user whose every `send` is one call of `ask`. A rejection ends the measurement. */
export function userOf(ask: () => Promise<unknown>, close: () => unknown, { fail }: Site): User {
  const user: User = { send: () => void ask().then(() => user.onAnswers(1), fail), onAnswers: () => {}, close }
  return user
}

/** Gives each user of a crowd its own address on loopback, as real users have. A node limits what one address may send. */
export const localAddressOf = (user: number): string => `127.1.${Math.floor(user / 250)}.${1 + (user % 250)}`

/** Thousands of handshakes at once would overflow a node's backlog. */
const CONNECTING_MAX = 100

export async function connectInTurn<T>(count: number, connect: (index: number) => Promise<T>): Promise<T[]> {
  const connected: T[] = []
  while (connected.length < count) {
    const length = Math.min(CONNECTING_MAX, count - connected.length)
    connected.push(...(await Promise.all(Array.from({ length }, (_, index) => connect(connected.length + index)))))
  }
  return connected
}

export type System = (site: Site) => Promise<Cluster>

/** An error that `onMessage` throws ends the measurement. */
export async function openSocket(
  url: string,
  { fail }: Site,
  onMessage: (data: Buffer, socket: WebSocket) => void
): Promise<WebSocket> {
  const socket = new WebSocket(url, { perMessageDeflate: false })
  socket.on('message', (data: Buffer) => {
    try {
      onMessage(data, socket)
    } catch (error) {
      fail(error as Error)
    }
  })
  await once(socket, 'open')
  return socket.on('error', fail)
}
