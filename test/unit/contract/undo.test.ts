import { describe, expect, it } from 'vitest'
import { DEFAULT_LIMITS } from '../../../src/contract/limits.ts'
import { AnswerReader } from '../../../src/contract/resident/frames.ts'
import { executeUndoing } from '../../../src/contract/run/undo.ts'
import type { Execution, ExecutionOutcome } from '../../../src/contract/types.ts'

const EXECUTION: Execution = { seq: 1, lcl: 'a', timeMs: 0, unl: [], users: [], continues: true }
const RUN = { exitCode: 0, signal: null, outputs: [], durationMs: 300, nplMessages: 0, nplBytesSent: 0 }
const OK: ExecutionOutcome = { ...RUN, status: 'ok', reason: null }

const undoing = (index: number, more: Partial<ExecutionOutcome> = {}): ExecutionOutcome => ({
  ...RUN,
  status: 'failed',
  reason: 'undone',
  undo: { note: `note ${index}`, limitMs: 1000 },
  report: { fits: 1, suspect: { user: 'ann', index, cause: 'limit' } },
  ...more
})

async function run(outcomes: ExecutionOutcome[], more: Partial<Execution> = {}, canRollBack = true) {
  const runs: Execution[] = []
  const execute = async (execution: Execution) => outcomes[runs.push(execution) - 1] as ExecutionOutcome
  const state = { rollBack: async () => canRollBack, scan: async () => ({ root: '' }) }
  return { outcome: await executeUndoing(execute, state, { ...EXECUTION, ...more }), runs }
}

describe('a request that the program asks to have undone', () => {
  it('is noted for a new process, and its user pays for the lost runs', async () => {
    const { outcome, runs } = await run([undoing(0), undoing(3), OK])
    const undone = [0, 3].map((index) => ({ user: 'ann', index, note: `note ${index}` }))
    expect(runs.at(-1)).toMatchObject({ continues: false, undone })
    expect(outcome).toMatchObject({ status: 'ok', durationMs: 900, costs: new Map([['ann', 600]]) })
  })

  it("is left to the network's retries once the ledger's time is used up, unless the network has kept the result", async () => {
    const outcomes = [...[0, 1, 2, 3, 4].map((index) => undoing(index)), OK]
    expect((await run(outcomes)).outcome).toMatchObject({ status: 'failed', report: { suspect: { index: 3 } } })
    expect((await run(outcomes, { isUntimed: true })).outcome.status).toBe('ok')
  })

  it('does not run again at its third frame, after the party line, or on a state that is not restored', async () => {
    expect((await run([undoing(0), undoing(0), undoing(0), OK], { isUntimed: true })).runs).toHaveLength(3)
    expect((await run([undoing(0, { nplMessages: 1 }), OK])).runs).toHaveLength(1)
    expect((await run([undoing(0), OK], {}, false)).runs).toHaveLength(1)
  })

  it('needs a note of bounded size, and a ledger', () => {
    const take = (text: string, onParty: (() => void) | null = () => {}) => {
      const reader = new AnswerReader(EXECUTION, DEFAULT_LIMITS, onParty)
      reader.take(Buffer.from(text))
      return reader
    }
    expect(take('undo - 2\nabdone - 0\n')).toMatchObject({ undoNote: Buffer.from('ab'), isDone: false })
    for (const text of ['undo - 0\n', 'undo - 32769\n']) expect(() => take(text)).toThrow('malformed')
    expect(() => take('undo - 1\na', null)).toThrow('malformed')
  })
})
