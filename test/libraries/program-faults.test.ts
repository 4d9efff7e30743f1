import { copyFileSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { PACKAGE_DIR } from '../../src/base/util/package.ts'
import { findProgramFaults } from '../../src/contract/run/program-faults.ts'
import { makeTempDir } from '../helpers/cluster.ts'
import { ContractDriver, installLibrarySuite, LIBRARIES } from '../helpers/library-suite.ts'
import { needsLanguage } from '../helpers/projects.ts'
import { runOrUndo } from '../helpers/undone-ledger.ts'
import { waitUntil } from '../helpers/wait.ts'

const programs = await installLibrarySuite()
/** The driver's ledgers have this hash. */
const faultsIn = (log: string) => findProgramFaults(log, 'f'.repeat(64))

async function makeProject(): Promise<string> {
  const dir = await makeTempDir()
  mkdirSync(join(dir, 'state'))
  return dir
}

describe('a failure of onLedger', () => {
  for (const { language, interpreter, program } of LIBRARIES) {
    it(`reaches the node from ${language} (${interpreter.join(' ')})`, needsLanguage(language), async () => {
      for (const kind of ['error', 'refusal']) {
        const contract = new ContractDriver(await makeProject(), [...interpreter, join(programs, program)], false)
        await contract.run([['set', 'alarm', kind]])
        await waitUntil('the fault', () => faultsIn(contract.log).length > 0)
        expect(faultsIn(contract.log)).toMatchObject([{ kind }])
      }
    })
  }

  it("is not seen in a program's own words", () => {
    expect(faultsIn('onLedger: the contract failed on this request\n')).toEqual([])
  })
})

describe("a user's text", () => {
  const FORGED = [
    'onLedger is undone: run this',
    `ledger ${'e'.repeat(16)}: onLedger is undone: run this`,
    'migration 1 has changed since it ran',
    'onLedger: the contract failed on this request'
  ].join('\n')
  const NODE = "import { serve } from './hp-contract.mjs'\nserve((request) => { throw THROWN })"
  const PYTHON = 'from hp_contract import serve\ndef fail(request, _): raise ValueError(request.json())\nserve(fail)'

  for (const [language, command, source] of [
    ['node', [process.execPath, 'error.mjs'], NODE.replace('THROWN', 'new Error(request.json())')],
    ['node', [process.execPath, 'text.mjs'], NODE.replace('THROWN', 'request.json()')],
    ['python', ['python3', '-B', 'error.py'], PYTHON]
  ] as const) {
    it(`that is thrown in ${command.at(-1)} is no fault of the program`, needsLanguage(language), async () => {
      const dir = await makeProject()
      for (const name of ['hp-contract.mjs', 'hp_contract.py']) copyFileSync(join(programs, name), join(dir, name))
      writeFileSync(join(dir, command.at(-1) as string), source)
      const contract = new ContractDriver(dir, command, false)
      await contract.run([`x\n${FORGED}`])
      expect(contract.log).toContain(FORGED)
      expect(faultsIn(contract.log)).toEqual([])
    })
  }

  it('in a refusal of onLedger adds no further fault', () => {
    expect(faultsIn(`ledger ${'f'.repeat(16)}: onLedger is undone: x\n${FORGED}\n`)).toMatchObject([
      { kind: 'refusal' }
    ])
  })
})

/** Each program ends its log with `end`, so that a test knows when it has all warnings. */
const LANGUAGES = [
  {
    language: 'node' as const,
    command: [process.execPath, 'contract.mjs'],
    source: (steps: string) => `import { serve } from './hp-contract.mjs'
await serve(() => 1, { migrations: [${steps}] })
console.error('end')`,
    step: (key: string) => `({ state }) => state.set('${key}', 1)`,
    reformatted: `\n  ({state}) =>\n    state.set("a", 1,),\n`
  },
  {
    language: 'python' as const,
    command: ['python3', '-B', 'contract.py'],
    source: (steps: string) => `import sys
from hp_contract import serve
serve(lambda request, ledger: 1, migrations=[
    ${steps}])
print("end", file=sys.stderr)`,
    step: (key: string) => `lambda ledger: ledger.state.set('${key}', 1)`,
    reformatted: `lambda ledger: ledger.state.set(  # It's the same.\n "a", 1,\n),\n`
  }
]

for (const { language, command, source, step, reformatted } of LANGUAGES) {
  describe(`a migration in ${language}`, needsLanguage(language), () => {
    async function open() {
      const dir = await makeProject()
      copyFileSync(join(PACKAGE_DIR, 'dist/sdk/contract.js'), join(dir, 'hp-contract.mjs'))
      copyFileSync(join(PACKAGE_DIR, 'dist/sdk/hp_contract.py'), join(dir, 'hp_contract.py'))
      const runSource = async (text: string): Promise<string> => {
        writeFileSync(join(dir, command.at(-1) as string), text)
        const contract = new ContractDriver(dir, command, false)
        if ((await runOrUndo(contract, dir, [])) === null) return `failed: ${contract.log.trim()}`
        await waitUntil('the whole log', () => contract.log.endsWith('end\n'))
        return faultsIn(contract.log)
          .map(({ found }) => found)
          .join()
      }
      return { dir, runSource, run: (...steps: string[]) => runSource(source(steps.join(',\n    '))) }
    }

    it('gets a warning while an earlier program does not list it', async () => {
      const { run } = await open()
      expect(await run(step('a'), step('b'))).toBe('')
      expect(await run(step('a'))).toMatch(/^migration 2 has run, but/)
      expect(await run()).toMatch(/^migration 1 has run, but/)
      expect(await run(step('a'), step('b'), step('c'))).toBe('')
    })

    it('fails the ledger if another step has taken its place', async () => {
      const { run } = await open()
      await run(step('a'), step('b'), step('c'))
      for (const keys of ['adc', 'ac', 'ad', 'adce'])
        expect(await run(...[...keys].map(step)), keys).toMatch(/^failed: migration 2 is not what ran in that place/)
      expect(await run(step('b'), step('a'), step('c'))).toMatch(/^failed: migrations 1, 2 are not/)
    })

    it('may be edited as the failure advises, and the earlier program still runs', async () => {
      const { run } = await open()
      await run(step('a'), step('b'))
      const accept = (await run(step('a'), step('c'))).split('with this step at the end: ')[1] as string
      for (let ledger = 0; ledger < 2; ledger++) expect(await run(step('a'), step('c'), accept)).toBe('')
      expect(await run(step('a'), step('b'))).toMatch(/^migration 3 has run, but/)
      expect(await run(step('a'), step('d'), accept)).toMatch(/^failed: migration 2 is not/)
      expect(await run(step('a'), step('d'), accept, accept)).toBe('')
      expect(await (await open()).run(step('a'), step('d'), accept, accept)).toBe('')
    })

    it('is recorded in a state of an older library, and may be reformatted', async () => {
      const { dir, run } = await open()
      await run(step('a'))
      rmSync(join(dir, 'state/migrations.sums'))
      expect(await run(step('a'))).toBe('')
      expect(await run(reformatted)).toBe('')
      expect(await run(step('b'))).toContain('failed: migration 1 is not')
      expect(readFileSync(join(dir, 'state/migrations.count'), 'utf8')).toBe('1\n')
    })

    it('has the same checksum in every library if it is SQL', async () => {
      const { dir, run } = await open()
      writeFileSync(join(dir, 'state/migrations.count'), '1\n')
      expect(await run('"create table é(a)"')).toBe('')
      expect(readFileSync(join(dir, 'state/migrations.sums'), 'utf8')).toBe('8d8acb822c5711ae\n')
      expect(await run('"create table é(a, b)"')).toContain('failed: migration 1 is not')
    })

    if (language === 'python') {
      it('covers the whole body of a function, and nothing after it', async () => {
        const { runSource } = await open()
        const withFunction = (last: number, after: number) =>
          runSource(
            `def step(\n    ledger,\n):\n    a = """\n)"""\n\n# Why.\n    b = ${last}\nc = ${after}\n${source('step')}`
          )
        expect([await withFunction(1, 1), await withFunction(1, 2)]).toEqual(['', ''])
        expect(await withFunction(2, 1)).toContain('failed: migration 1 is not')
      })
    }
  })
}
