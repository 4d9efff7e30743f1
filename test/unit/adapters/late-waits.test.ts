/** How long the end of a ledger waits for a late write, with a clock that only counts. */
import { afterEach, expect, it, vi } from 'vitest'
import { fileClock } from '../../../src/adapters/changes.js'
import { LateWrites } from '../../../src/adapters/http/late-writes.js'
import { LearnedWait } from '../../../src/adapters/http/learned-wait.js'
import { parseRequest } from '../../../src/adapters/http/message.js'
import { type AdapterOptions, DEFAULT_OPTIONS } from '../../../src/adapters/options.js'
import { world } from '../../../src/adapters/world.js'
import { makeTempDir } from '../../helpers/cluster.js'

const NEVER = Number.POSITIVE_INFINITY
const UNLEARNED = { ms: 0, noteLateWrite: () => {}, takeSigns: () => false, measure: async () => 0 }

afterEach(() => void vi.restoreAllMocks())

/** Returns a function that runs a ledger whose one POST is saved after `savedMs`, and gives the length of its wait. */
function open(options: Partial<AdapterOptions>, learnedMs = 0) {
  let [nowMs, dueMs] = [0, NEVER]
  vi.spyOn(console, 'error').mockReturnValue()
  vi.spyOn(world, 'pass').mockImplementation(async (ms) => {
    nowMs += ms
  })
  const findDataSince = () => {
    if (nowMs < dueMs) return null
    dueMs = NEVER
    return 'notes'
  }
  const learned = { ...UNLEARNED, ms: learnedMs }
  const late = new LateWrites({ ...DEFAULT_OPTIONS, ...options }, { findDataSince, collect: async () => {} }, learned)
  return async (savedMs: number): Promise<number> => {
    nowMs = 0
    dueMs = savedMs
    late.noteResponse(parseRequest(Buffer.from('POST /api')), 200, 0n)
    await late.linger()
    late.endLedger()
    return nowMs
  }
}

it.each([
  [{}, [0, 1000, 1000, 1000]],
  [{ linger: 1500 }, [1500, 1500, 3050, 6500]],
  [{ linger: 1500, timeout: 1 }, [1500, 1500, 2500, 2500]],
  [{ linger: 1500, overtime: 0 }, [1500, 1500, 1500, 1500]],
  [{ linger: 19_000 }, [19_000, 19_000, 19_000, 20_000]],
  [{ overtime: 4000 }, [0, 4000, 4000, 4000]],
  [{ linger: 0 }, [0, 0, 0, 0]],
  [{ shutdown: true }, [0, 0, 0, 0]]
])('waits as long with %j, however many logins have come before', async (options, waits) => {
  const post = open(options)
  for (let round = 0; round < 20; round++)
    expect([await post(0), await post(900), await post(3000), await post(NEVER)]).toEqual(waits)
})

it('leaves out only `overtime` if the tracer sees no timer, because it does not see every cause of a save', async () => {
  vi.spyOn(world, 'findFirstTimer').mockReturnValue(null)
  const waits = [await open({})(NEVER), await open({ linger: 1500 })(NEVER), await open({}, 450)(NEVER)]
  expect(waits).toEqual([0, 1500, 450])
})

it.each([300, null])('notices a save while the tracer looks for a timer, and finds %s', async (ms) => {
  let savedNs = -1n
  vi.spyOn(console, 'error').mockReturnValue()
  vi.spyOn(world, 'isLogical', 'get').mockReturnValue(true)
  vi.spyOn(world, 'pass').mockResolvedValue()
  vi.spyOn(world, 'findFirstTimer').mockImplementation(() => {
    savedNs = fileClock()
    return ms
  })
  const writes = { findDataSince: (timeNs: bigint) => (savedNs >= timeNs ? 'notes' : null), collect: async () => {} }
  const late = new LateWrites(DEFAULT_OPTIONS, writes, UNLEARNED)
  late.noteResponse(parseRequest(Buffer.from('POST /api')), 200, 0n)
  await late.linger()
  expect(late).toMatchObject({ hasSavedLate: true, mayHoldUnsaved: false })
})

it('marks a wait as a guess if it follows from the times of files', async () => {
  const noteGuess = vi.spyOn(world, 'noteGuess')
  const post = open({ linger: 100 })
  await post(0)
  expect(noteGuess).not.toHaveBeenCalled()
  await post(50)
  expect(noteGuess).toHaveBeenCalledOnce()
})

/** `post` runs a ledger after which the file `notes` changes at these times, and gives the learned wait. */
async function openLearning(options: Partial<AdapterOptions> = {}) {
  let [nowMs, timesMs]: [number, number[]] = [0, []]
  vi.spyOn(world, 'isLogical', 'get').mockReturnValue(true)
  vi.spyOn(world, 'pass').mockImplementation(async (ms) => {
    nowMs += ms
  })
  const watchData =
    async (sinceMs = nowMs) =>
    () =>
      timesMs.some((ms) => ms > sinceMs && ms <= nowMs) ? ['notes'] : []
  const dir = await makeTempDir()
  const start = () => new LearnedWait({ ...DEFAULT_OPTIONS, ...options }, dir, { collect: async () => {}, watchData })
  const wait = start()
  const post = async (...changesMs: number[]): Promise<number> => {
    nowMs = 0
    timesMs = changesMs
    if (wait.takeSigns()) await wait.measure(wait.ms)
    if (changesMs.some((ms) => ms > Math.max(nowMs, wait.ms))) wait.noteLateWrite('notes')
    return wait.ms
  }
  return { post, wait, start }
}

it('learns one wait, which only grows, outlasts the adapter, and ends with a deploy', async () => {
  const { post, start } = await openLearning()
  const waits = [await post(300), await post(300), await post(100), await post(2000), await post(2000), await post()]
  expect([...waits, start().ms]).toEqual([0, 450, 450, 450, 3000, 3000, 3000])
  start().forget()
  expect(start().ms).toBe(0)
})

it('learns nothing from a background job, and nothing without the safety net', async () => {
  const ticking = await openLearning()
  const ticksMs = Array.from({ length: 60 }, (_, tick) => 1000 * tick + 700)
  for (let round = 0; round < 9; round++) expect(await ticking.post(...ticksMs)).toBe(0)
  const rare = await openLearning()
  for (let minute = 0; minute < 3; minute++) rare.wait.noteLateWrite('notes')
  expect(await rare.post(300)).toBe(0)
  const off = await openLearning({ overtime: 0 })
  expect([await off.post(300), await off.post(300)]).toEqual([0, 0])
})
