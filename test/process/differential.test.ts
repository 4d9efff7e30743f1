/** A short piece of `npm run differential`: one fixed visit to a pool of connections in WAL mode. */
import { expect, it } from 'vitest'
import { runTrial } from '../differential/run.ts'
import { drawVisit } from '../differential/visit.ts'
import { makeTempDir } from '../helpers/cluster.ts'
import { NEEDS_LINUX, NEEDS_PYTHON } from '../helpers/needs.ts'
import { Random } from '../sim/random.ts'

const NEEDS = NEEDS_PYTHON.skip ? NEEDS_PYTHON : NEEDS_LINUX

it('a pool in WAL mode answers and stores under the adapter as it does alone', NEEDS, async () => {
  const outcome = await runTrial({
    program: { store: 'sqlite', connections: 3, workers: 'threads', journal: 'wal', mmap: 0 },
    steps: drawVisit(new Random(1), 40),
    nodes: 1,
    dir: await makeTempDir()
  })
  expect(outcome.findings).toEqual([])
  expect([outcome.undone, outcome.pages]).toEqual([2, 2])
})
