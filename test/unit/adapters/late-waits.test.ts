/** How long the end of a ledger waits for a late write, with a clock that only counts. */
import { afterEach, expect, it, vi } from 'vitest'
import { LateWrites } from '../../../src/adapters/http/late-writes.js'
import { parseRequest } from '../../../src/adapters/http/message.js'
import { type AdapterOptions, DEFAULT_OPTIONS } from '../../../src/adapters/options.js'
import { world } from '../../../src/adapters/world.js'

const NEVER = Number.POSITIVE_INFINITY

afterEach(() => void vi.restoreAllMocks())

/** Returns a function that runs a ledger whose one POST is saved after `savedMs`, and gives the length of its wait. */
function open(options: Partial<AdapterOptions>) {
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
  const late = new LateWrites({ ...DEFAULT_OPTIONS, ...options }, { findDataSince, collect: async () => {} })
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
])('waits as long with %j, however many logins and late saves have come before', async (options, waits) => {
  const post = open(options)
  for (let round = 0; round < 20; round++)
    expect([await post(0), await post(900), await post(3000), await post(NEVER)]).toEqual(waits)
})

it('marks a wait as a guess if it follows from the times of files', async () => {
  const noteGuess = vi.spyOn(world, 'noteGuess')
  const post = open({ linger: 100 })
  await post(0)
  expect(noteGuess).not.toHaveBeenCalled()
  await post(50)
  expect(noteGuess).toHaveBeenCalledOnce()
})
