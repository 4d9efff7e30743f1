import { setImmediate } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { blake3Hex } from '../../../../src/base/crypto/index.ts'
import { type FetchChunks, fetchAll, REQUEST_CHUNKS_MAX } from '../../../../src/storage/state/copy/fetcher.ts'
import type { ChunkWant } from '../../../../src/storage/state/tree/chunks.ts'
import { collectGarbage } from '../../../helpers/collect-garbage.ts'

const bytes = Buffer.from('content')
const want = (path: string): ChunkWant => ({ path, level: 0, index: 0, hash: blake3Hex(bytes), bytes: bytes.length })

/**
 * Wants one chunk, then looks for others until the request for it has ended; what was accepted by then is in `accepted`.
 */
async function fetchWhileLooking(options: { attempts: number; answer: FetchChunks }): Promise<string[]> {
  const accepted: string[] = []
  const wants: (ChunkWant | undefined)[] = [want('first'), undefined]
  let end = () => {}
  const ended = new Promise<void>((resolve) => {
    end = resolve
  })
  const next = async () => {
    if (wants.length > 0) return wants.shift()
    await ended
    // All that follows from its end has happened.
    await setImmediate()
    return undefined
  }
  await fetchAll(
    {
      fetchChunks: async (asked, attempt, signal) => {
        try {
          return await options.answer(asked, attempt, signal)
        } finally {
          end()
        }
      },
      onBadSource: () => expect.unreachable(),
      parallel: 3,
      timeoutMs: 60_000,
      attempts: options.attempts,
      signal: new AbortController().signal
    },
    next,
    async (fetched) => {
      for (const one of fetched) accepted.push(one.want.path)
    }
  )
  return accepted
}

const failFirst: FetchChunks = async (wants, attempt) => {
  if (attempt === 0) throw new Error('connection lost')
  return { source: 'peer', chunks: wants.map(() => bytes) }
}

it('asks again for what the last request did not bring while it looked for more', async () => {
  expect(await fetchWhileLooking({ attempts: 2, answer: failFirst })).toEqual(['first'])
})

it('fails when the last request was the last attempt while it looked for more', async () => {
  await expect(fetchWhileLooking({ attempts: 1, answer: failFirst })).rejects.toMatchObject({ code: 'unavailable' })
})

it('asks for no more than its parallel requests bring while the disk is slow', async () => {
  let [left, asked, stored, mostAhead] = [20 * REQUEST_CHUNKS_MAX, 0, 0, 0]
  const fetchChunks: FetchChunks = async (wants) => {
    mostAhead = Math.max(mostAhead, ++asked - stored)
    return { source: 'peer', chunks: wants.map(() => bytes) }
  }
  const { signal } = new AbortController()
  await fetchAll(
    { fetchChunks, onBadSource: () => expect.unreachable(), parallel: 3, timeoutMs: 60_000, attempts: 1, signal },
    async () => (left-- > 0 ? want(`file ${left}`) : undefined),
    async () => {
      await setImmediate()
      stored += 1
    }
  )
  expect({ stored, mostAhead }).toEqual({ stored: 20, mostAhead: 3 })
})

it('keeps no stored answer in memory while another source is silent', async () => {
  const ANSWERS = 20
  const answers: WeakRef<object>[] = []
  let [left, stored, kept] = [(ANSWERS + 1) * REQUEST_CHUNKS_MAX, 0, 0]
  let endSilence: (() => void) | undefined
  const fetchChunks: FetchChunks = async (wants) => {
    if (endSilence === undefined) {
      await new Promise<void>((resolve) => {
        endSilence = resolve
      })
    }
    const answer = { source: 'peer', chunks: wants.map(() => bytes) }
    answers.push(new WeakRef(answer))
    return answer
  }
  const { signal } = new AbortController()
  await fetchAll(
    { fetchChunks, onBadSource: () => expect.unreachable(), parallel: 3, timeoutMs: 60_000, attempts: 1, signal },
    async () => (left-- > 0 ? want(`file ${left}`) : undefined),
    async () => {
      if (++stored !== ANSWERS) return
      // A weak reference holds its target until the end of the turn.
      await setImmediate()
      collectGarbage()
      kept = answers.filter((answer) => answer.deref() !== undefined).length
      endSilence?.()
    }
  )
  expect(stored).toBe(ANSWERS + 1)
  expect(kept).toBeLessThanOrEqual(3)
})
