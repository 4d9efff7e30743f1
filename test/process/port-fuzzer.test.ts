import { expect, it } from 'vitest'
import { OWN_BUILD } from '../chaos/build.ts'
import { KINDS } from '../fuzz/ports/conduct.ts'
import { type Effort, FULL_EFFORT, fuzzPorts } from '../fuzz/ports/run.ts'
import { makeTempDir } from '../helpers/cluster.ts'
import { IS_LONG } from '../helpers/long.ts'

const SHORT_EFFORT: Effort = {
  callers: { mutate: 2, repeat: 1, fill: 1, stall: 1, crowd: 10 },
  floodBytes: 100_000,
  stayMs: 100
}

it('a node withstands mutated, repeated and stalled bytes at each layer of each port', {
  timeout: 1_200_000
}, async () => {
  const rounds = await fuzzPorts({
    build: OWN_BUILD,
    dir: await makeTempDir(),
    seed: 1,
    effort: IS_LONG ? FULL_EFFORT : SHORT_EFFORT,
    isOver: (count) => count === KINDS.length
  })
  expect(rounds.flatMap(({ findings }) => findings)).toEqual([])
  for (const { kind, calls } of rounds)
    expect(calls.filter(({ isReached }) => isReached).length, kind).toBeGreaterThan(20)
})
