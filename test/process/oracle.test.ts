/** A short piece of `npm run oracle`. */
import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { ALLOWED } from '../differential/drawn/allowed.ts'
import { drawScene, OLD_FAULTS } from '../differential/drawn/draw.ts'
import { withOracle } from '../differential/drawn/run.ts'
import { makeTempDir } from '../helpers/cluster.ts'
import { NEEDS_PYTHON, skipFor } from '../helpers/needs.ts'
import { findTracingLack } from '../helpers/tracing-lack.ts'
import { Random } from '../sim/random.ts'

/** In the third, a declared read replaces a file by one of the same size and time. */
const SEEDS = [2, 7, 884_702, ...OLD_FAULTS.map(({ seed }) => seed)]
const NEEDS = NEEDS_PYTHON.skip ? NEEDS_PYTHON : skipFor(findTracingLack())

it('generated servers answer and store under the adapter as they do alone', NEEDS, async () => {
  await withOracle(await makeTempDir(), async (oracle) => {
    for (const seed of SEEDS) expect(await oracle.visit(drawScene(new Random(seed), 16)), `seed ${seed}`).toBeNull()
    expect(oracle.counts.equal).toBeGreaterThan(50)
  })
})

it('the manual lists the same differences as the oracle allows', () => {
  const rows = ALLOWED.map(({ bare, adapted }) => `| ${bare} | ${adapted} |\n`)
  expect(readFileSync('docs/reference/adapters.md', 'utf8')).toContain(`|---|---|\n${rows.join('')}\n`)
})
