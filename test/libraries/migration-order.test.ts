// A migration is never skipped, and never runs again. Seeds draw histories of a list of steps, with merges, removals and a
// bundler's renamings, and the real libraries run them. Each step notes its number, so the data tells what has run.
import fs from 'node:fs'
import { join } from 'node:path'
import { buildSync } from 'esbuild'
import { describe, expect, it } from 'vitest'
import { PACKAGE_DIR } from '../../src/base/util/package.ts'
import { findProgramFaults } from '../../src/contract/run/program-faults.ts'
import { ContractDriver } from '../helpers/library-suite.ts'
import { FIRST_SEED, IS_LONG } from '../helpers/long.ts'
import { needsLanguage } from '../helpers/projects.ts'
import { runOrUndo } from '../helpers/undone-ledger.ts'
import { waitUntil } from '../helpers/wait.ts'
import { makeDir } from '../unit/contract/helpers.ts'

type Language = 'node' | 'python'

/** `#` stands for the step's number. */
const KINDS = {
  node: [
    "(ledger) => note(ledger, Number('#'), DAY)",
    '(ledger) => upgrade#(ledger)',
    // biome-ignore lint/suspicious/noTemplateCurlyInString: this is the text of a program
    "function (ledger) { /* it's */ note(ledger, Number(`#${DAY}`.replace(/86400['}]?$/, '')), { DAY }) }",
    'bound#',
    'upgrade#'
  ],
  python: [
    '"create table if not exists log(n); insert into log values (#)"',
    'lambda ledger: note(#, ledger)',
    'upgrade#',
    'functools.partial(note, #)',
    'make(#)',
    'lambda ledger, n=#: note(n, ledger)',
    'Step(#)',
    'lambda ledger: os.getpid() and upgrade#(ledger)',
    'logged(upgrade#)'
  ]
}
const NUMBERS = Array.from({ length: 40 }, (_, at) => at + 1)
const stepOf = (language: Language, number: number, shift = 0): string =>
  (KINDS[language][(number + shift) % KINDS[language].length] as string).replaceAll('#', String(number))

const PYTHON = `import functools, os, sys
from hp_contract import serve
def note(n, ledger): ledger.db.executescript(f"create table if not exists log(n); insert into log values ({n})")
def make(n): return lambda ledger: note(n, ledger)
def logged(step): return lambda ledger: step(ledger)
class Step:
    def __init__(self, n): self.n = n
    def __call__(self, ledger): note(self.n, ledger)
${NUMBERS.map((n) => `def upgrade${n}(ledger): note(${n}, ledger)`).join('\n')}
serve(lambda _, ledger: [n for n, in ledger.db.execute("select n from log")], migrations=[
    STEPS])
print("end", file=sys.stderr)`
const NODE = `import { serve } from './hp-contract.mjs'
import './other.mjs'
import { DAY } from './days.mjs'
const note = (ledger, n) => ledger.state.set('log', [...ledger.state.get('log', []), n])
${NUMBERS.map((n) => `function upgrade${n}(ledger) { note(ledger, Number('${n}')) }`).join('\n')}
${NUMBERS.map((n) => `const bound${n} = upgrade${n}.bind(null)`).join('\n')}
const make = (n) => (ledger) => note(ledger, n)
const [v3, v8] = [upgrade3, upgrade8]
await serve((_, ledger) => ledger.state.get('log'), { migrations: [STEPS] })
console.error('end')`

interface Build {
  /** Names that another module uses too, so that the bundler renames those of the steps. */
  taken?: string[]
  minify?: boolean | 'layout'
  isOneLine?: boolean
}

function openProject(language: Language) {
  const dir = makeDir()
  const write = (name: string, text: string) => fs.writeFileSync(join(dir, name), text)
  fs.mkdirSync(join(dir, 'state'))
  fs.copyFileSync(join(PACKAGE_DIR, 'dist/sdk/contract.js'), join(dir, 'hp-contract.mjs'))
  fs.copyFileSync(join(PACKAGE_DIR, 'dist/sdk/hp_contract.py'), join(dir, 'hp_contract.py'))

  /** Returns the numbers of all steps that have run and the warnings, or the refusal. */
  async function deploy(steps: string[], { taken = [], minify = false, isOneLine }: Build = {}) {
    const list = steps.join(isOneLine ? ', ' : ',\n    ')
    if (language === 'python') write('contract.py', PYTHON.replace('STEPS', list))
    else {
      write('days.mjs', 'export const DAY = 86_400 + process.argv.length * 0')
      write('other.mjs', taken.map((name) => `let ${name} = process.pid; globalThis.x = () => ${name}++`).join('\n'))
      write(
        'main.mjs',
        NODE.replace('STEPS', () => list)
      )
      const files = { entryPoints: [join(dir, 'main.mjs')], outfile: join(dir, 'contract.mjs') }
      const minifying = minify === 'layout' ? { minifyWhitespace: true } : { minify }
      buildSync({ ...files, ...minifying, bundle: true, external: ['./hp-contract.mjs'], format: 'esm' })
    }
    const argv = language === 'node' ? [process.execPath, 'contract.mjs'] : ['python3', '-B', 'contract.py']
    const contract = new ContractDriver(dir, argv, false)
    const answers = await runOrUndo(contract, dir, [0])
    if (answers === null) return { refusal: contract.log.trim() }
    await waitUntil('the whole log', () => contract.log.endsWith('end\n'))
    return { log: answers[0], warned: findProgramFaults(contract.log, 'f'.repeat(64)).map(({ found }) => found) }
  }
  return { dir, deploy }
}

const acceptingStep = ({ refusal = '' }: { refusal?: string }): string => refusal.split('at the end: ')[1] as string

async function playHistory(language: Language, seed: number): Promise<void> {
  let state = seed * 7919
  const below = (bound: number) => {
    state = (state * 48_271) % 2_147_483_647
    return state % bound
  }
  const project = openProject(language)
  const shift = below(9)
  const deploy = (list: number[]) =>
    project.deploy(
      list.map((number) => stepOf(language, number, shift)),
      { taken: ['DAY', 'ledger', 'note'].filter(() => below(2) === 0), isOneLine: below(2) === 0 }
    )
  let ran: number[] = []
  let list: number[] = []
  for (let next = 1, round = 0; round < 6; round++) {
    const anywhere = () => below(list.length)
    const edits = [
      () => list.push(next++, next++),
      () => list.push(list[anywhere()] as number),
      () => list.splice(anywhere(), 0, next++),
      () => list.splice(anywhere(), 0, next++, next++),
      () => list.push(...list.splice(anywhere(), 1), next++),
      () => list.splice(anywhere(), 1, ...(below(2) === 0 || list.length === 1 ? [next++] : []))
    ]
    edits[round === 0 ? 0 : below(edits.length)]?.()
    const scene = `seed ${seed}: ${list} after ${ran}`
    const isInOrder = ran.every((number, at) => list[at] === number)
    const isSkipping = ran.some((number, at) => at < list.length && list[at] !== number)
    let outcome = await deploy(list)
    const isRefused = outcome.refusal !== undefined
    expect(isRefused, `${scene}: ${outcome.refusal}`).toBe(isSkipping)
    if (outcome.refusal !== undefined) {
      const order = /in the order (.*)/.exec(outcome.refusal)?.[1]?.split(', ')
      const places = order?.flatMap((run) => {
        const [first = 0, last = first] = run.split('-').map(Number)
        return NUMBERS.slice(first - 1, last)
      })
      list = places?.map((place) => list[place - 1] as number) ?? [...ran, ...list.filter((n) => !ran.includes(n))]
      outcome = await deploy(list)
    }
    if (isRefused || isInOrder) expect(outcome.warned, scene).toEqual([])
    if (isRefused) expect(list.slice(0, ran.length), scene).toEqual(ran)
    ran = [...ran, ...list.slice(ran.length)]
    expect(outcome.log, scene).toEqual(ran)
  }
}

for (const language of ['node', 'python'] as const) {
  describe(`a list of migrations in ${language}`, needsLanguage(language), () => {
    it.each(Array.from({ length: IS_LONG ? 100 : 2 }, (_, at) => FIRST_SEED + at))(
      'skips and repeats no step, and its advice works, in history %i',
      (seed) => playHistory(language, seed)
    )

    it('is refused after a merge, with the checksums of release 0.7', async () => {
      const { dir, deploy } = openProject(language)
      fs.writeFileSync(join(dir, 'state/migrations.count'), '1\n')
      fs.writeFileSync(join(dir, 'state/migrations.sums'), '8d8acb822c5711ae\n')
      expect(await deploy(['"select 1"', '"select 2"', '"create table é(a)"'])).toEqual({
        refusal:
          'migration 3 has already run as migration 1, so no step is run: new steps belong at the end, so list the present steps in the order 3, 1-2'
      })
    })
  })
}

it('tells apart every kind of step in Python, also within one line', needsLanguage('python'), async () => {
  const { deploy } = openProject('python')
  const kinds = [...KINDS.python.keys()]
  const steps = kinds.map((kind) => stepOf('python', 1 + kind, 8))
  const others = kinds.map((kind) => stepOf('python', 10 + kind, 8))
  await deploy(steps, { isOneLine: true })
  expect((await deploy([...others, ...steps])).refusal).toMatch(/in the order 10-18, 1-9$/)
})

it('runs a new step in Python after an old one of the same maker was emptied', needsLanguage('python'), async () => {
  const { deploy } = openProject('python')
  await deploy(['make(1)'])
  const accept = acceptingStep(await deploy(['lambda _: None', 'make(2)']))
  expect((await deploy(['lambda _: None', 'make(2)', accept])).log).toEqual([1, 2])
})

it.each([...KINDS.python.keys()])('skips no step of kind %i in Python', needsLanguage('python'), async (kind) => {
  const { deploy } = openProject('python')
  const stepWith = (number: number) => (KINDS.python[kind] as string).replaceAll('#', `${number}`)
  await deploy([stepWith(1), stepWith(2)])
  expect((await deploy([stepWith(1), stepWith(3)])).refusal).toMatch(/^migration 2 is not what ran/)
})

it.each(KINDS.node)('does not skip %s', async (kind) => {
  const { deploy } = openProject('node')
  await deploy([kind.replaceAll('#', '2')])
  expect((await deploy([kind.replaceAll('#', '3')])).refusal).toMatch(/^migration 1 is not what ran/)
})

it('knows a step in Python by its name if its source is missing', needsLanguage('python'), async () => {
  const { deploy } = openProject('python')
  const compiled = (name: string) => `(exec("def ${name}(ledger): note(1, ledger)", globals()), ${name})[1]`
  const deployNames = (...names: string[]) => deploy([`*[${names.map(compiled)}]`])
  expect((await deployNames('first', 'second')).log).toEqual([1, 1])
  expect((await deployNames('first', 'third')).refusal).toMatch(/^migration 2 is not what ran/)
})

describe('steps that one function has made', () => {
  it.each([
    ['node', '...[1, 2].map(make)', ['(ledger) => make(1)(ledger)', '(ledger) => make(2)(ledger)']],
    ['node', '...[1, 2].map((n) => ((m, l) => note(l, m)).bind(null, n))', ['upgrade1', 'upgrade2']],
    ['python', '*[make(n) for n in (1, 2)]', ['make(1)', 'make(2)']],
    ['python', '*[functools.partial(note, n) for n in (1, 2)]', ['make(1)', 'make(2)']]
  ] as const)(
    'are refused in %s until they are written out: %s',
    needsLanguage('python'),
    async (language, made, written) => {
      const { deploy } = openProject(language)
      expect((await deploy([made])).refusal).toMatch(/^migration 1 cannot be told from migration 2/)
      expect((await deploy([...written])).log).toEqual([1, 2])
    }
  )

  it('may have run under an older library', async () => {
    const { dir, deploy } = openProject('node')
    fs.writeFileSync(join(dir, 'state/migrations.count'), '2\n')
    expect((await deploy(['...[1, 2].map(make)', 'upgrade3'])).log).toEqual([3])
  })

  it('are not two steps that are only written alike', async () => {
    const step = '(ledger) => upgrade1(ledger)'
    expect((await openProject('node').deploy([step, step])).log).toEqual([1, 1])
  })
})

it('describes steps in Python alike on nodes that differ', needsLanguage('python'), async () => {
  const describeSteps = async () => {
    const { dir, deploy } = openProject('python')
    const values = [
      'os.getpid()',
      'os.getcwd()',
      'os.path.basename(os.getcwd())',
      'os.urandom(8)',
      'tuple({*"abcdefgh"})'
    ]
    await deploy([
      stepOf('python', 9),
      ...values.flatMap((value) => [`functools.partial(lambda *_: 0, ${value})`, `lambda _, value=${value}: 0`])
    ])
    return fs.readFileSync(join(dir, 'state/migrations.fingerprints'), 'utf8').trim().split('\n')
  }
  const lines = await describeSteps()
  expect(new Set(lines).size).toBe(11)
  expect(await describeSteps()).toEqual(lines)
})

it.each([
  ['path', 'path.resolve()', 'value.read_text()'],
  ['name', 'path.name', 'open("bin/sql/" + value).read()'],
  ['text', 'path.read_text()', 'value']
])(
  'knows an SQL file by its %s in Python, also once it is renumbered',
  needsLanguage('python'),
  async (_, value, sql) => {
    const { dir, deploy } = openProject('python')
    const deployFiles = (...numbers: number[]) => {
      fs.mkdirSync(join(dir, 'bin/sql'), { recursive: true })
      for (const [at, number] of numbers.entries())
        fs.writeFileSync(join(dir, `bin/sql/${at}.sql`), JSON.parse(stepOf('python', 9)).replace('9', `${number}`))
      const paths = 'sorted(__import__("pathlib").Path("bin/sql").iterdir())'
      return deploy([`*[lambda ledger, value=${value}: ledger.db.executescript(${sql}) for path in ${paths}]`])
    }
    await deployFiles(1, 2)
    expect((await deployFiles(1, 3, 2)).refusal).toMatch(/order 1, 3, 2$/)
    expect(await deployFiles(1, 2, 3)).toEqual({ log: [1, 2, 3], warned: [] })
  }
)

it.each(['(ledger) => upgrade#(ledger)', '(ledger) => v#(ledger)', 'upgrade#.bind(null)'])(
  'runs a new %s after an old one was emptied',
  async (kind) => {
    const { deploy } = openProject('node')
    await deploy([kind.replace('#', '3')])
    const steps = ['() => {}', kind.replace('#', '8')]
    expect(await deploy([...steps, acceptingStep(await deploy(steps))])).toEqual({ log: [3, 8], warned: [] })
  }
)

describe("a bundler's renaming", () => {
  const [first, second, other] = [stepOf('node', 5), stepOf('node', 2), stepOf('node', 10)]
  const taken = ['DAY', 'ledger', 'note']

  it.each(['this release', 'release 0.7'])('is no edit, and hides no merge, in a state of %s', async (release) => {
    const { dir, deploy } = openProject('node')
    await deploy([first, second])
    if (release === 'release 0.7') fs.rmSync(join(dir, 'state/migrations.fingerprints'))
    expect((await deploy([first, other, second], { taken })).refusal).toMatch(/order 1, 3, 2$/)
    expect(await deploy([first, second, other], { taken })).toEqual({ log: [5, 2, 10], warned: [] })
  })

  it('may be that of a minifier', async () => {
    const { deploy } = openProject('node')
    await deploy([first], { minify: true })
    expect((await deploy([other, first], { taken, minify: true })).refusal).toMatch(/order 2, 1$/)
    expect(await deploy([first, other], { taken, minify: true })).toEqual({ log: [5, 10], warned: [] })
  })

  it('may give a new step the short name that an old one had', async () => {
    const { deploy } = openProject('node')
    const named = (names: string, numbers: string) =>
      `...((${names}) => [${names.replace(/\w/g, '(l) => $&(l)')}])(${numbers.replace(/\d/g, 'upgrade$&')})`
    const build = { minify: 'layout' } as const
    await deploy([named('a', '1')], build)
    expect((await deploy([named('b, a', '1, 2')], build)).log).toEqual([1, 2])
  })

  it('is told from a call of another numbered function', async () => {
    const { deploy } = openProject('node')
    const call = (number: number) => `(ledger) => upgrade${number}(ledger)`
    await deploy([call(2), call(3)])
    expect((await deploy([call(2), call(4)])).refusal).toMatch(/^migration 2 is not what ran/)
    expect((await deploy([call(2), call(4), call(3)], { taken })).refusal).toMatch(/order 1, 3, 2$/)
    expect((await deploy([call(2), other, call(32)])).refusal).toMatch(/may have run.*as they were/)
    expect((await deploy([call(3), call(2), call(4)])).refusal).toMatch(/^migrations 1, 2 are not what ran/)
  })
})
