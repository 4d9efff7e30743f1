import { expect, it } from 'vitest'
import type { Execution, ExecutionOutcome } from '../../../../src/contract/index.ts'
import { CheckedReader, type Reader } from '../../../../src/users/reads/service/checked-reader.ts'
import { Random } from '../../../sim/random.ts'

type Program = (state: string) => string

function readerOf(program: Program): Reader {
  const execute = async ({ stateRoot }: Execution) =>
    ({ status: 'ok', outputs: [{ content: Buffer.from(program(String(stateRoot))) }] }) as unknown as ExecutionOutcome
  return { execute } as Reader
}

/** Reads once on each of 50 states, and returns how many of them were reported. */
async function countAlarms(running: Program, restarted: Program): Promise<number> {
  let alarms = 0
  const reader = new CheckedReader([readerOf(running), readerOf(restarted)], ['resident=true'], () => alarms++)
  for (let state = 0; state < 50; state++) await reader.execute({ stateRoot: `${state}` } as Execution)
  return alarms
}

it('reports each state on which a read answers from an outdated cache', async () => {
  expect(await countAlarms(() => '0', String)).toBe(49)
})

// Go walks a small map in one of a few orders, of which one is the most likely.
it.each([0.5, 0.125])('does not report a read that gives another answer with a chance of %d', async (chance) => {
  const random = new Random(1)
  const program: Program = (state) => `${state} ${random.chance(chance)}`
  expect(await countAlarms(program, program)).toBe(0)
})
