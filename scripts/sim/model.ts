/** Visits every state of the model of the voting rules. See docs/development/simulator.md. */
import { importBundled } from '../../test/sim/bundle.ts'
import { parseOptions, readCount, refuse } from '../options.ts'

const USAGE = 'usage: npm run sim model -- [--n 4,5,6] [--threshold 67] [--ledgers 3] [--broken TEXT]'

const { values } = parseOptions(USAGE, {
  options: {
    n: { type: 'string', default: '4,5,6' },
    threshold: { type: 'string', default: '67' },
    ledgers: { type: 'string', default: '3' },
    broken: { type: 'string' }
  }
})
const { BROKEN, explore, rulesFor } =
  await importBundled<typeof import('../../test/sim/model/index.ts')>('test/sim/model/index.ts')

const sizes = values.n.split(',').map((n) => readCount(n, 'n', 1))
const threshold = readCount(values.threshold, 'threshold', 67)
if (threshold > 100) refuse('--threshold is at most 100')
const ledgers = readCount(values.ledgers, 'ledgers', 2)
if (ledgers > 5) refuse('--ledgers is at most 5, because the states must fit into memory')
const { broken } = values
const variants = broken === undefined ? [null] : Object.keys(BROKEN).filter((name) => name.includes(broken))
if (variants.length === 0) refuse(`no broken variant has ${broken} in its name:\n${Object.keys(BROKEN).join('\n')}`)

for (const n of sizes) {
  for (const variant of variants) {
    const sound = rulesFor(n, threshold)
    const rules = variant === null ? sound : { ...sound, ...BROKEN[variant]?.(sound) }
    const { states, fork } = explore(rules, ledgers)
    const name = `n ${n}, quorum ${rules.quorum}, ${rules.byzantine} Byzantine${variant === null ? '' : `, ${variant}`}`
    console.log(`${name}: ${fork === null ? 'no fork in' : 'FORK after'} ${states} states`)
    if (fork === null) continue
    console.log(fork.join('\n'))
    process.exitCode = 1
  }
}
