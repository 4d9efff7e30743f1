/** The option `trust`: which nodes a client believes, and how it finds out that one of them is back. */
import { parseCursor } from '../../base/codec/events/cursor.ts'
import { pause } from '../../base/util/pause.ts'
import { checkUrls } from '../addresses.ts'
import { decodeMessages, SUBSCRIBE_CALL } from '../events/messages.ts'
import { encodeMessage } from '../frames.ts'
import { discard, type OpenConnection } from '../handshake.ts'
import type { ClientOptions } from '../options.ts'
import type { Seen } from '../seen.ts'

/** The spread keeps a node's users from returning together. With a connect timeout, a round takes under 30 s. */
const PROBE_MS = { least: 2000, spread: 8000, reply: 5000 }

/** Returns the client's URLs with the trusted ones first, and those in the same spelling. */
export function resolveTrust(given: string[], { trust, network }: ClientOptions): { urls: string[]; trust?: string[] } {
  if (trust === undefined) return { urls: given }
  if (!Array.isArray(trust)) throw new TypeError('`trust` must be a list of the URLs of your own nodes')
  const own = trust.flatMap((url) => checkUrls([url]))
  const others = given.filter((url) => !own.some((each) => new URL(each).href === new URL(url).href))
  if (network === undefined && others.length > 0) {
    throw new TypeError('to verify the nodes that `trust` leaves out, give `network` the id from `hp-p2p status`')
  }
  return { urls: [...own, ...others], trust: own }
}

/** Connects again and again, and hands over the first connection whose node is current. */
export async function probe(
  open: () => Promise<OpenConnection>,
  seen: Seen,
  signal: AbortSignal,
  adopt: (connection: OpenConnection) => void
): Promise<void> {
  while (!signal.aborted) {
    // This is taken before the pause, because on a busy network a node may always be a moment behind the client.
    const { seq } = seen
    await pause(PROBE_MS.least + Math.random() * PROBE_MS.spread, signal)
    const connection = await open().catch(() => null)
    if (connection === null) continue
    if ((await isCurrent(connection, seq, signal)) && connection.calls.isOpen && !signal.aborted) adopt(connection)
    else discard(connection.socket)
  }
}

/** A subscription's first message says where its node is, and whether that lacks recent ledgers. */
async function isCurrent(
  { socket, calls, backlog }: OpenConnection,
  seq: number,
  signal: AbortSignal
): Promise<boolean> {
  const replied = new AbortController()
  const end = (): void => replied.abort()
  let isLive = false
  socket.onmessage = ({ data }: { data: unknown }) => {
    if (!(data instanceof ArrayBuffer && calls.takeReply(new Uint8Array(data)))) backlog.push(data)
  }
  const cancel = calls.open(SUBSCRIBE_CALL, encodeMessage({ topics: ['hp-p2p/probe'], listens: true }), {
    part: (part) => {
      const [first] = decodeMessages(part) ?? []
      isLive ||= first?.type === 'progress' && first.isLive && (parseCursor(first.cursor)?.seq ?? 0) >= seq
      end()
    },
    answer: end,
    refusal: end,
    loss: end
  })
  signal.addEventListener('abort', end)
  await pause(PROBE_MS.reply, replied.signal)
  signal.removeEventListener('abort', end)
  cancel()
  return isLive
}
