/** How long the end of a ledger waits for a late write, with a clock that only counts. */
import { afterEach, expect, it, vi } from 'vitest'
import { LateWrites } from '../../../src/adapters/http/late-writes.js'
import { parseRequest } from '../../../src/adapters/http/message.js'
import { DEFAULT_OPTIONS } from '../../../src/adapters/options.js'
import { world } from '../../../src/adapters/world.js'

afterEach(() => void vi.restoreAllMocks())

/** The server writes `path` by a timer, every 3 s. */
function open(path: string) {
  let [nowMs, lookedMs] = [0, 0]
  vi.spyOn(world, 'pass').mockImplementation(async (ms) => {
    nowMs += ms
  })
  const findDataSince = () => {
    const isDue = Math.floor(nowMs / 3000) > Math.floor(lookedMs / 3000)
    lookedMs = nowMs
    return isDue ? path : null
  }
  const late = new LateWrites(DEFAULT_OPTIONS, { findDataSince, collect: async () => {} })
  /** Returns the wait of a ledger whose request writes nothing. */
  const post = async (target: string): Promise<number> => {
    const beganMs = nowMs
    findDataSince()
    late.noteResponse(parseRequest(Buffer.from(`POST ${target}`)), 200, 0n)
    await late.linger()
    late.endLedger()
    return nowMs - beganMs
  }
  return { late, post }
}

it('waits for the save of a server that has written a file late', async () => {
  const { late, post } = open('notes')
  late.noteOverdue('notes', 'late')
  expect(await post('/notes')).toBeGreaterThanOrEqual(3000)
})

it('waits no longer for a search because a job opens and closes a database, which changes only its folder', async () => {
  const { late, post } = open('./')
  late.noteOverdue('./', 'late')
  for (const route of 'abcdef') expect(await post(`/${route}`)).toBeLessThanOrEqual(1000)
})

it('marks each wait as a guess that follows from the times of files', async () => {
  vi.spyOn(world, 'pass').mockResolvedValue()
  const noteGuess = vi.spyOn(world, 'noteGuess')
  const prompt = new LateWrites(DEFAULT_OPTIONS, { findDataSince: () => 'notes', collect: async () => {} })
  prompt.noteOverdue('notes', 'late')
  prompt.noteResponse(parseRequest(Buffer.from('POST /')), 200, 0n)
  await prompt.linger()
  expect([vi.mocked(world.pass).mock.calls, noteGuess.mock.calls.length]).toEqual([[[1000]], 1])
})
