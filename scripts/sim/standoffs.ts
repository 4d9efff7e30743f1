/** Tries every combination of pledges and locks on the real cores. See docs/development/simulator.md. */

import { WIRE } from '../../src/base/model/wire.ts'
import { importBundled } from '../../test/sim/bundle.ts'
import { parseOptions, readCount, refuse } from '../options.ts'

const { values } = parseOptions(
  'usage: npm run sim standoffs -- [--n 4,5,6,7,8] [--wire VERSION] [--threshold 67] [--locks]',
  {
    options: {
      n: { type: 'string', default: '4,5,6,7,8' },
      wire: { type: 'string', default: String(WIRE.newest) },
      threshold: { type: 'string', default: '67' },
      locks: { type: 'boolean', default: false }
    }
  }
)
const { CORE, tryStandoffs } =
  await importBundled<typeof import('../../test/sim/search/index.ts')>('test/sim/search/index.ts')

const wire = readCount(values.wire, 'wire', 2)
const threshold = readCount(values.threshold, 'threshold', 67)
if (threshold > 100) refuse('--threshold is at most 100')

for (const n of values.n.split(',').map((each) => readCount(each, 'n', 4))) {
  const { combinations, stuck, rounds } = tryStandoffs(CORE, {
    n,
    wire,
    threshold,
    hasLocks: values.locks,
    places: n
  })
  console.log(`n ${n}: ${combinations} combinations, ${stuck.length} stuck; the others close within ${rounds} rounds`)
  for (const combination of stuck.slice(0, 5)) console.log(`  ${combination}`)
  if (stuck.length > 0) process.exitCode = 1
}
