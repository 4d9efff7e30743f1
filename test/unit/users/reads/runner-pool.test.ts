import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { RUNNER_LIMITS, RunnerPool } from '../../../../src/users/reads/service/runner-pool.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())
const pass = (ms: number) => vi.advanceTimersByTimeAsync(ms)

const START_MS = 300
const { patienceMs, overdueFactor, idleMs } = RUNNER_LIMITS

/** A pool whose programs take `START_MS` to start, and whose first one is warm. */
async function rig({ warmUpMs = 1, isResident = true } = {}) {
  const living = new Set<number>()
  const pool = new RunnerPool(8, (slot) => ({
    slot,
    hasRun: false,
    start: async () => void living.add(slot),
    stop: async () => void living.delete(slot)
  }))
  const read = async (
    ms: number,
    { stateDir = 'replica', isApart = false, mayWait = true, signal = new AbortController().signal } = {}
  ) => {
    const askedMs = performance.now()
    const warmAnother = async (): Promise<void> => void (await read(warmUpMs, { stateDir, mayWait: false }))
    const { slot, allowedMs } = await pool.use({
      purpose: { stateDir, isApart },
      waiting: mayWait && !isApart ? { signal, warmAnother } : undefined,
      work: async (runner, allowedMs) => {
        await new Promise((resolve) => setTimeout(resolve, ms + (runner.hasRun ? 0 : START_MS)))
        runner.hasRun = isResident
        return { slot: runner.slot, allowedMs }
      },
      leavesWarm: () => isResident
    })
    return { slot, allowedMs, tookMs: performance.now() - askedMs }
  }
  void read(0)
  await pass(START_MS)
  return { pool, living, read }
}

it('lets quick reads take turns on one program, in their order', async () => {
  const { read, living } = await rig()
  const reads = Promise.all([read(5), read(5), read(5), read(4)])
  await pass(1000)
  expect((await reads).map(({ tookMs }) => tookMs)).toEqual([5, 10, 15, 19])
  expect([...living]).toEqual([1])
})

it('starts another program in the background, and gives a waiting read the warm one if that is free first', async () => {
  const { read, living } = await rig()
  const reads = Promise.all([read(50), read(1), read(1)])
  await pass(1000)
  expect((await reads).map(({ tookMs }) => tookMs)).toEqual([50, 51, 52])
  expect([...living]).toEqual([1, 2])
})

it('serves a read on the new program while another read hangs', async () => {
  const { read } = await rig()
  void read(10_000)
  const waiting = read(1)
  await pass(1000)
  expect(await waiting).toEqual({ slot: 2, allowedMs: 0, tookMs: patienceMs + START_MS + 2 })
})

it('starts a program for the read itself if the warm-up hangs too, and allows for that start', async () => {
  const { read } = await rig({ warmUpMs: 10_000 })
  void read(10_000)
  const waiting = read(1)
  await pass(2000)
  const overdueMs = overdueFactor * START_MS
  expect(await waiting).toEqual({ slot: 3, allowedMs: overdueMs, tookMs: overdueMs + patienceMs + START_MS + 1 })
})

it('tells a start from a slow read', async () => {
  const { pool, read } = await rig()
  void read(10_000)
  expect(pool.isStarting).toBe(false)
  void read(1)
  await pass(2 * patienceMs)
  expect(pool.isStarting).toBe(true)
  await pass(START_MS)
  expect(pool.isStarting).toBe(false)
})

it('lets no read wait for a warm-up on another replica', async () => {
  const { read } = await rig()
  void read(10_000)
  void read(1)
  await pass(patienceMs)
  const elsewhere = read(1, { stateDir: 'newer' })
  await pass(1000)
  expect((await elsewhere).tookMs).toBe(START_MS + 1)
})

it('lets no read wait where every read starts its own program', async () => {
  const { read } = await rig({ isResident: false })
  const reads = Promise.all([read(5), read(5), read(5)])
  await pass(1000)
  expect((await reads).map(({ tookMs }) => tookMs)).toEqual([305, 305, 305])
})

it('forgets a waiting read that is cancelled', async () => {
  const { read, living } = await rig()
  const connection = new AbortController()
  void read(100)
  const cancelled = expect(read(1, { signal: connection.signal })).rejects.toBe('gone')
  await pass(patienceMs / 2)
  connection.abort('gone')
  await pass(1000)
  await cancelled
  expect([...living]).toEqual([1])
})

it('gives a suspect another runner than the one that serves other users', async () => {
  const { read } = await rig()
  const slots: number[] = []
  for (const isApart of [false, true, false, true]) {
    const reading = read(1, { isApart })
    await pass(1000)
    slots.push((await reading).slot)
  }
  expect(slots).toEqual([1, 2, 1, 2])
})

it('ends the programs that nobody needs, except one for usual reads', async () => {
  const { pool, read, living } = await rig()
  for (const ms of [2000, 2000, 2000]) void read(ms)
  void read(3000, { isApart: true })
  await pass(5000)
  await pool.closeSpare()
  expect(living.size).toBeGreaterThanOrEqual(4)
  for (let passedMs = 0; passedMs < 10 * idleMs; passedMs += 1000) {
    void read(1)
    await pass(1000)
    await pool.closeSpare()
  }
  expect(living.size).toBe(1)
  await pass(100 * idleMs)
  await pool.closeSpare()
  const late = read(1)
  await pass(1000)
  expect((await late).tookMs).toBe(1)
})
