// A migration runs whole, and an edit of its text is noticed, but not a change of its layout.
import fs from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { PACKAGE_DIR } from '../../src/base/util/package.ts'
import { ContractDriver } from '../helpers/library-suite.ts'
import { needsLanguage } from '../helpers/projects.ts'
import { compilePythonLibrary } from '../helpers/python.ts'
import { runOrUndo } from '../helpers/undone-ledger.ts'
import { makeDir } from '../unit/contract/helpers.ts'

type Language = 'node' | 'python'

const sql = (text: string): string => JSON.stringify(text)
const TOWNS = "create table t(a text); -- Towns\ninsert into t values ('LeMans\n')"
/** The first text of a step, the same in another layout, and edits. In Python, a `def` is listed by its name. */
const SQL_CASE = [
  sql(TOWNS),
  sql(`\ufeff${TOWNS.replaceAll('\n', '\r\n').replace('(a', ' (\n\ta')}\r\n`),
  sql(TOWNS.replace('LeMans', 'Le Mans')),
  sql(TOWNS.replace('a text', 'atext'))
]
const DEF =
  'def step(_):\n    """A\n    step."""\n    if 1 in (1,):\n        print("a,b", 1, 2)\n        print(f"{\'c\'}")'
const CASES: Record<Language, string[][]> = {
  node: [
    SQL_CASE,
    [
      "() => { Object({ 'a': 'k;m'.split(','), b: [1, 2] }) }",
      '() => {\r\n  Object({\n    a: "k;m".split(","),\n    b: [1, 2,],\n  });\n}',
      "() => { Object({ 'a': 'k;m'.split(';'), b: [1, 2] }) }",
      "() => { Object({ 'a': 'k;m'.split(','), b: [12] }) }"
    ],
    [
      '() => { do { if (Date) Date(); else return; } while (!Date); Object(Date); [1].at(0); return Date(); }',
      '() => {\n do {\n if (Date)\n Date()\n else return\n } while (!Date)\n Object(Date)\n ;[1].at(0)\n return Date()\n}',
      '() => { do { if (Date) Date(); else return; } while (!Date); Object(Date); [1].at(0); return\nDate(); }',
      '() => { do { if (Date) Date(); else; return; } while (!Date); Object(Date); [1].at(0); return Date(); }',
      '() => { do { if (Date) Date(); else return; } while (!Date); Object(Date)\n[1].at(0); return Date(); }'
    ],
    ['() => { if (Date()) Date() }', '() => { if (Date())\n Date(); }', '() => { if (Date()); Date() }']
  ],
  python: [
    SQL_CASE,
    [
      DEF,
      'def step(_):\r\n  """A\r\n  step."""\r\n  if 1 in (1,):\r\n    print(\r\n      \'a,\' \'b\', 1, 2,  # Three.\r\n    )\r\n    print(f\'{"c"}\')',
      DEF.replace('a,b', 'ab'),
      DEF.replace('1, 2', '12'),
      DEF.replace('(1,)', '(1)'),
      DEF.replace('        print(f', '    print(f')
    ],
    ['lambda _: "a b"', "lambda _: 'a b', lambda _: 0", 'lambda _: "ab"'],
    ['make("a b")', "make(\n'a b',\n)", 'make("ab")']
  ]
}

const PROGRAMS = {
  node: (steps: string[]) => `import { serve } from './hp-contract.mjs'\nserve(() => 'ok', { migrations: [${steps}] })`,
  python: (steps: string[]) => `from hp_contract import serve
def make(text): return lambda _: text
${steps.filter((step) => step.startsWith('def ')).join('\n')}
serve(lambda *_: "ok", migrations=[
    ${steps.map((step) => (step.startsWith('def ') ? 'step' : step)).join(',\n    ')}])`
}

async function openProject() {
  const dir = makeDir()
  fs.mkdirSync(join(dir, 'state'))
  fs.copyFileSync(join(PACKAGE_DIR, 'dist/sdk/contract.js'), join(dir, 'hp-contract.mjs'))
  fs.copyFileSync(join(PACKAGE_DIR, 'dist/sdk/hp_contract.py'), join(dir, 'hp_contract.py'))
  await compilePythonLibrary(join(dir, 'hp_contract.py'), dir)
  /** Returns `ok`, or why the ledger has failed. */
  async function deploy(language: Language, ...steps: string[]): Promise<string> {
    const file = language === 'node' ? 'contract.mjs' : 'contract.py'
    fs.writeFileSync(join(dir, file), PROGRAMS[language](steps))
    const contract = new ContractDriver(dir, [language === 'node' ? process.execPath : 'python3', file], false)
    return String((await runOrUndo(contract, dir, [0]))?.[0] ?? contract.log.trim())
  }
  return { dir, deploy }
}

const UNCLOSED = sql('create table a(x); /* note\ncreate table b(x);')
const EDITED = /^migration 1 is not what ran/

for (const language of ['node', 'python'] as const) {
  describe(`a migration in ${language}`, needsLanguage(language), () => {
    it.each(CASES[language])(
      'may change its layout, and nothing else: %s',
      async (first = '', laidOut = '', ...edits) => {
        const { deploy } = await openProject()
        expect([await deploy(language, first), await deploy(language, laidOut)]).toEqual(['ok', 'ok'])
        for (const edit of edits) expect(await deploy(language, edit), edit).toMatch(EDITED)
      }
    )

    it('is watched from the first ledger on a state of release 0.13, and an edit can be accepted', async () => {
      const { dir, deploy } = await openProject()
      const [plain, edited, other] = [sql('create table é(a)'), sql('create tableé(a)'), sql('createtable é(a)')]
      fs.writeFileSync(join(dir, 'state/migrations.count'), '1\n')
      fs.writeFileSync(join(dir, 'state/migrations.sums'), '8d8acb822c5711ae\n')
      expect(await deploy(language, plain)).toBe('ok')
      const accept = (await deploy(language, edited)).split('at the end: ')[1] as string
      expect([await deploy(language, edited, accept), await deploy(language, plain)]).toEqual(['ok', 'ok'])
      expect(await deploy(language, other, accept)).toMatch(EDITED)
    })

    it.each([
      [sql('select 1;\r\n\r\0\n\0s\0'), 'zero byte'],
      [sql('select 1; /* One.\nselect 2'), 'never closed'],
      [sql('-- One.\rselect 1'), 'CR alone'],
      ...(language === 'node'
        ? [`(ledger) => ledger.db.exec(${UNCLOSED})`, `(ledger) => ledger.db.prepare(${UNCLOSED}).run()`]
        : [`lambda ledger: ledger.db.executescript(${UNCLOSED})`, `lambda ledger: ledger.db.execute(${UNCLOSED})`]
      ).map((step) => [step, 'never closed']),
      [language === 'node' ? 'function* () {}' : 'def step(_): yield', 'generator'],
      [language === 'node' ? '() => new Error()' : 'lambda _: ValueError()', '']
    ])('fails if it would not run whole: %s', async (step, words) => {
      const { deploy } = await openProject()
      expect(await deploy(language, step)).toMatch(new RegExp(`migration 1 failed.*${words}`))
    })
  })
}

it('SQL that has run in Node.js is the same step in Python', needsLanguage('python'), async () => {
  const { deploy } = await openProject()
  const step = sql(`\ufeff${TOWNS}; /* é */ create table "é ""x"([a b], c default 1.5)`)
  expect([await deploy('node', step), await deploy('python', step.replace('\ufeff', ''))]).toEqual(['ok', 'ok'])
})

it('an SQL file of a step in Python may change its layout, and nothing else', needsLanguage('python'), async () => {
  const { dir, deploy } = await openProject()
  fs.mkdirSync(join(dir, 'bin'))
  const answers = []
  for (const text of SQL_CASE) {
    fs.writeFileSync(join(dir, 'bin/1.sql'), JSON.parse(text))
    answers.push(await deploy('python', 'make("bin/1.sql")'))
  }
  expect(answers).toEqual(['ok', 'ok', expect.stringMatching(EDITED), expect.stringMatching(EDITED)])
})
