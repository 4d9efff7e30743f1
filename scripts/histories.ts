/** npm run histories: random work under faults, checked against a model, see docs/development/faults.md. */
import { randomInt } from 'node:crypto'
import { loadBuild, OWN_BUILD } from '../test/chaos/build.ts'
import { runHistory } from '../test/chaos/histories/run.ts'
import { HISTORY_FAULTS, OPERATIONS } from '../test/chaos/histories/scenario.ts'
import { describeFindings, Totals } from '../test/chaos/histories/totals.ts'
import { lackOf, VARIANTS, type Variant } from '../test/chaos/histories/variants.ts'
import { parseOptions, readCount, refuse } from './options.ts'

const NAMES = VARIANTS.map(({ name }) => name)
const USAGE = `usage: npm run histories -- [options]
  --minutes N      how long new runs begin; with 0, there is one run (default: 10)
  --seconds N      how long faults begin in each run (default: 45)
  --seed N         of the first run; each run takes the next (default: a random one)
  --variants A,B   the runs take these in turn (default: all that this machine can run)
                   ${NAMES.join(' ')}
  --kinds A,B      these faults only
                   ${HISTORY_FAULTS.join(' ')}
  --operations A,B what the operators do, or "none" (default: all)
                   ${OPERATIONS.join(' ')}
  --validators N   1, 2 or 4 (default: the seed chooses 1 or 4)
  --ledgers N      the length of the past in the variant succession (default: 5200)
  --users N        (default: 6)
  --pause MS       the mean pause between a user's steps; 500 is a modest load (default: 100)
  --overload       the users offer more slow requests than the network can run
  --copy DIR       test this built checkout: its nodes, libraries and client
  --packages DIR   a folder node_modules with better-sqlite3, for the variants node-db
  --verbose        print each fault`

const { values } = parseOptions(USAGE, {
  options: {
    minutes: { type: 'string', default: '10' },
    seconds: { type: 'string', default: '45' },
    seed: { type: 'string', default: String(randomInt(1, 100_000_000)) },
    variants: { type: 'string' },
    kinds: { type: 'string' },
    operations: { type: 'string' },
    validators: { type: 'string' },
    ledgers: { type: 'string' },
    users: { type: 'string', default: '6' },
    pause: { type: 'string', default: '100' },
    overload: { type: 'boolean', default: false },
    copy: { type: 'string' },
    packages: { type: 'string' },
    verbose: { type: 'boolean', default: false }
  }
})

/** A variant that was asked for by name must run. */
function chooseVariants(): Variant[] {
  const named = values.variants
    ?.split(',')
    .map((name) => VARIANTS.find((variant) => variant.name === name) ?? refuse(`--variants takes ${NAMES.join()}`))
  return (named ?? VARIANTS).filter((variant) => {
    const lack = lackOf(variant)
    if (lack !== null && named !== undefined) refuse(`${variant.name} ${lack}`)
    if (lack !== null) console.log(`left out: ${variant.name} ${lack}`)
    return lack === null
  })
}

const kinds = values.kinds
  ?.split(',')
  .map((name) => HISTORY_FAULTS.find((kind) => kind === name) ?? refuse(`--kinds takes ${HISTORY_FAULTS.join()}`))
const operations = (values.operations?.split(',') ?? OPERATIONS)
  .filter((name) => name !== 'none')
  .map((name) => OPERATIONS.find((each) => each === name) ?? refuse(`--operations takes ${OPERATIONS.join()} or none`))
const { validators } = values
if (validators !== undefined && !['1', '2', '4'].includes(validators)) refuse('--validators takes 1, 2 or 4')
const settings = {
  operations,
  seconds: readCount(values.seconds, 'seconds'),
  users: readCount(values.users, 'users', 1),
  pauseMs: readCount(values.pause, 'pause'),
  ledgers: values.ledgers === undefined ? undefined : readCount(values.ledgers, 'ledgers', 1),
  hasOverload: values.overload,
  build: values.copy === undefined ? OWN_BUILD : await loadBuild(values.copy).catch(({ message }) => refuse(message)),
  packages: values.packages,
  override: { ...(kinds && { kinds }), ...(validators !== undefined && { validators: Number(validators) }) },
  onLine: values.verbose ? (line: string) => console.log(line) : undefined
}
const firstSeed = readCount(values.seed, 'seed', 1)
const beginMs = performance.now()
const endMs = beginMs + readCount(values.minutes, 'minutes') * 60_000
const variants = chooseVariants()
const sameOptions = (
  ['seconds', 'kinds', 'operations', 'validators', 'ledgers', 'users', 'pause', 'copy', 'packages'] as const
)
  .flatMap((name) => (values[name] === undefined ? [] : [`--${name} ${values[name]}`]))
  .concat(values.overload ? '--overload' : [])
  .join(' ')

const totals = new Totals()
const failures: string[] = []
let runs = 0
let notSetUp = 0
do {
  const [seed, variant] = [firstSeed + runs, variants[runs % variants.length] as Variant]
  const [name, startMs] = [`seed ${seed}, ${variant.name}`, performance.now()]
  runs++
  try {
    const outcome = await runHistory({ ...settings, seed, variant })
    const { histories, visits, findings, error, keptIn } = outcome
    totals.add(variant.name, outcome)
    const took = `${histories.flatMap(({ calls }) => calls).length + visits.length} calls in ${((performance.now() - startMs) / 1000).toFixed(0)} s`
    console.log(`${name}: ${took}, ${keptIn === null ? 'the model explains them' : 'FAILED'}`)
    if (keptIn === null) continue
    for (const line of [...describeFindings(findings), ...(error ? [error.message] : [])]) console.log(`  ${line}`)
    console.log(`  again: npm run histories -- --minutes 0 --seed ${seed} --variants ${variant.name} ${sameOptions}`)
    console.log(`  evidence: ${keptIn}`)
    const rules = new Set([...findings.map(({ rule }) => rule), ...(error ? ['did not reach its end'] : [])])
    failures.push(`${name}: ${[...rules].join(', ')}; ${keptIn}`)
  } catch (error) {
    console.log(`${name}: FAILED to set up: ${(error as Error).stack}`)
    failures.push(`${name}: could not be set up`)
    // One mishap must not end a long series, but a lasting cause would fail hundreds of runs.
    if (++notSetUp === 3) break
  }
} while (performance.now() < endMs)

console.log(`\n${totals.details()}`)
for (const failure of failures) console.log(`FAILED ${failure}`)
const minutes = ((performance.now() - beginMs) / 60_000).toFixed(1)
console.log(`checked in ${minutes} min from seed ${firstSeed}: ${totals.summary()}; ${failures.length} runs failed`)
process.exit(failures.length > 0 ? 1 : 0)
