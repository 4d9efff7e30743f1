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
  /** Connects a user who sends one input at a time. Rejects while the node is not ready for that. */
  connect(node: number): Promise<User>
  connectCrowd(count: number): Promise<User[]>
  /** Connects a user to the first node whose every `send` is a read, which needs no ledger. */
  connectReader?(): Promise<User>
  /** Rejects unless the state is what the answered inputs must have made of it. */
  audit?(): Promise<void>
  /** Rejects if two nodes have found a way around the site's delay. */
  checkDelay?(): Promise<void>
  /** The newest certificate that the first node has, with the indexes of its signers. */
  certificate(): Promise<{ height: number; signers: number[] }>
  stop(): Promise<void>
}

export interface Site {
  /** An empty folder. */
  dir: string
  size: number
  /** All bytes between two nodes are to take so long, each way. */
  delayMs?: number | undefined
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
