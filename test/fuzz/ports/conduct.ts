/** What one caller does: it talks honestly up to one message, distorts that one, and then leaves in some way. */
import { setTimeout as delay } from 'node:timers/promises'
import type { Random } from '../../sim/random.ts'
import { mutateBytes, randomBytes } from '../engine/mutate/bytes.ts'
import { mutate } from '../engine/mutate/mutate.ts'
import type { Caller, Message, Talk } from './layer.ts'

/** A write that makes no progress for this long, although the node rests, has met its backpressure. */
const STUCK_MS = 500
const WORK_MAX_MS = 20_000
const PIECES = [4000, 16_000, 60_000, 1_000_000]

export interface Play extends Talk {
  caller: Caller
  /** The message to distort, and those that would follow it. */
  messages: [Message, ...Message[]]
  random: Random
  /** The size of a flood. */
  floodBytes: number
}

/** Returns what it did, in words. */
type Distortion = (play: Play) => Promise<string>

/** Returns false if the node takes no more. */
export async function send({ pipe, caller }: Pick<Play, 'pipe' | 'caller'>, bytes: Uint8Array): Promise<boolean> {
  let timer: NodeJS.Timeout | undefined
  const isSent = await new Promise<boolean>((resolve) => {
    timer = setTimeout(() => caller.subject.whenIdle(WORK_MAX_MS).then(() => resolve(false)), STUCK_MS)
    void pipe.write(bytes).then(() => resolve(true))
  })
  clearTimeout(timer)
  return isSent && !pipe.isClosed
}

/** Most floods never read, since the replies that pile up are what a node must bound. */
async function flood(play: Play, piece: Uint8Array, what: string): Promise<string> {
  const isDeaf = play.random.chance(0.9)
  if (isDeaf) play.caller.socket?.pause()
  let sent = 0
  // Small pieces cost the fuzzer more than the node, so their number is bounded too.
  const most = Math.min(play.floodBytes, 2000 * piece.length)
  while (sent < most && (await send(play, piece))) sent += piece.length
  // Beside the next flood, the node might reach its timeout before the end of this one.
  await play.caller.subject.whenIdle(WORK_MAX_MS)
  return `${what} in writes of ${piece.length} bytes, ${sent} sent${isDeaf ? ', never reading' : ''}`
}

export const DISTORTIONS = {
  async mutate(play) {
    const { messages, random } = play
    const [{ body, shape, frame }, ...rest] = messages
    const other = random.pick(messages).body
    const target = { shape, seeds: [], errors: [], run: () => {} }
    const bytes = random.chance(0.6)
      ? frame(mutate(body, other, target, random))
      : mutateBytes(frame(body), other, random)
    // A wrong message right behind a right one meets the node between two of its steps.
    const all = [bytes, ...rest.map((each) => each.frame(each.body))]
    for (const piece of random.chance(0.3) ? [Buffer.concat(all)] : all) await send(play, piece)
    return `mutated to ${Buffer.from(bytes).toString('hex', 0, 48)} (${bytes.length} bytes)`
  },

  repeat(play) {
    const [{ body, frame }] = play.messages
    const once = frame(body)
    const times = Math.ceil(play.random.pick(PIECES) / once.length)
    return flood(play, Buffer.alloc(times * once.length, once), 'repeated')
  },

  fill(play) {
    const { random } = play
    const [{ frame }] = play.messages
    const pattern = random.pick([[0xff], [0xff], [0x80], [0], [0x41], [...randomBytes(random, 61)]])
    const filling = Buffer.alloc(random.pick([...PIECES, 1_000_000]), Uint8Array.from(pattern))
    const isFramed = random.chance(0.25)
    const what = `${isFramed ? 'its body ' : ''}replaced by ${filling.toString('hex', 0, 2)}...`
    return flood(play, isFramed ? frame(filling) : filling, what)
  },

  async stall(play) {
    const [{ body, frame }] = play.messages
    const bytes = frame(body)
    const length = play.random.between(0, bytes.length)
    const dripped = Math.min(length, play.random.pick([0, 0, 8]))
    await send(play, bytes.subarray(0, length - dripped))
    for (const byte of bytes.subarray(length - dripped, length))
      await delay(20).then(() => send(play, Uint8Array.of(byte)))
    return `stalled after ${length} of ${bytes.length} bytes`
  },

  /** An honest caller who gives up. Many of them come at once, so that they meet the node's queues. */
  async crowd(play) {
    const [{ body, frame }] = play.messages
    await send(play, frame(body))
    return 'sent whole'
  }
} satisfies Record<string, Distortion>

export type Kind = keyof typeof DISTORTIONS
export const KINDS = Object.keys(DISTORTIONS) as Kind[]

/** Stays for `stayMs`, unless the node closes first, and then leaves. */
export async function leave({ socket }: Caller, how: 'close' | 'reset' | 'half-close', stayMs: number): Promise<void> {
  if (socket === undefined) return
  if (how === 'half-close') socket.end()
  if (stayMs > 0 && !socket.destroyed && !socket.readableEnded) {
    const gone = new AbortController()
    socket.once('close', () => gone.abort()).once('end', () => gone.abort())
    await delay(stayMs, null, { signal: gone.signal }).catch(() => {})
  }
  // Only TCP can be reset, and only while it is open.
  if (how === 'reset' && socket.remotePort !== undefined && !socket.destroyed) socket.resetAndDestroy()
  else socket.destroy()
}
