import { describe, expect, test } from 'vitest'
import { importBundled } from '../../sim/bundle.ts'
import type { WholeMark } from '../../sim/whole/marks.ts'
import type { WholeProfile } from '../../sim/whole/profile.ts'

const { loadProgram, simulateWhole, WHOLE_MUTANTS } =
  await importBundled<typeof import('../../sim/whole/index.ts')>('test/sim/whole/index.ts')

const mutantOf = (start: string) => WHOLE_MUTANTS.find(({ name }) => name.startsWith(`load: ${start}`))!
const COLLAPSE = mutantOf('ledgers take all that waits')
const IMPATIENCE = mutantOf('a halt uses up the deadline')

const RUNS: [string, Partial<WholeProfile>, WholeMark[]][] = [
  ['a burst at four validators', COLLAPSE.override!, []],
  [
    'an overload at seven validators',
    { n: 7, load: { scene: 'overload', entrance: 'validators', requestMs: 500 } },
    ['request refused for overload']
  ],
  [
    'an overload at an observer',
    { n: 4, load: { scene: 'overload', entrance: 'observer', requestMs: 500 } },
    ['request refused for overload', 'input forwarded by an observer']
  ],
  ['a halt while bad requests are isolated', IMPATIENCE.override!, ['halt while groups wait', 'request stopped']],
  ...[0.5, 0.95, 1.5].map((utilization): (typeof RUNS)[number] => [
    `the return of a validator at ${utilization} of the capacity`,
    { n: 4, load: { scene: 'return', requestMs: 200, utilization } },
    []
  ]),
  ['a return during which another validator fails', mutantOf('a validator that returns postpones').override!, []],
  ['the return of two of seven validators', { n: 7, load: { scene: 'return', requestMs: 500, utilization: 1.5 } }, []]
]

describe('whole nodes under honest load', { timeout: 600_000 }, () => {
  test.each(RUNS)('fail no honest request and drain the backlog after %s', async (_, override, marks) => {
    const outcome = await simulateWhole(await loadProgram(), 1, { override })
    expect(outcome.violation, `seed 1 with ${JSON.stringify(override)}`).toBeNull()
    expect([...outcome.marks]).toEqual(expect.arrayContaining(marks))
  })

  test('do not call themselves caught up while they store the first run of missed ledgers', async () => {
    const outcome = await simulateWhole(await loadProgram(), 4, { override: { load: { scene: 'return' } } })
    expect(outcome.violation).toBeNull()
  })
})
