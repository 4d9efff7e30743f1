// A refused request has no effect on files that its handler has written without the library.
import { execFile } from 'node:child_process'
import { cp, mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { pino } from 'pino'
import { describe, expect, it, onTestFinished } from 'vitest'
import { WIRE } from '../../src/base/model/wire.ts'
import { PACKAGE_DIR } from '../../src/base/util/package.ts'
import { ContractRunner, DEFAULT_LIMITS, type Execution } from '../../src/contract/index.ts'
import { executeWithRetry } from '../../src/engine/replication/execution/retry-run.ts'
import { StateStore } from '../../src/storage/state/store.ts'
import { makeTempDir } from '../helpers/cluster.ts'
import { MISSING_LANGUAGES, needsLanguage } from '../helpers/projects.ts'
import { findPython } from '../helpers/python.ts'
import { makeConfig } from '../unit/consensus/helpers.ts'

const COPIES = {
  'test/fixtures/refused-writes': '.',
  'dist/sdk/contract.js': 'hp-contract.mjs',
  'dist/sdk/hp_contract.py': 'hp_contract.py',
  'dist/sdk/hp.go': 'hp/hp.go',
  'templates/go/go.mod': 'go.mod'
}
const bin = await makeTempDir()
for (const [from, to] of Object.entries(COPIES)) await cp(join(PACKAGE_DIR, from), join(bin, to), { recursive: true })
if (!MISSING_LANGUAGES.has('go'))
  await promisify(execFile)('go', ['build', '-buildvcs=false', '-o', 'go'], { cwd: bin })

const COMMANDS = {
  node: [process.execPath, join(bin, 'contract.mjs')],
  python: ['python3', '-B', join(bin, 'contract.py')],
  go: [join(bin, 'go')]
}
const USER = '1'.repeat(64)
const log = pino({ level: 'silent' })

/** Returns a function that runs a ledger as a node does, and counts the program's runs. */
async function start(language: keyof typeof COMMANDS, isResident: boolean, wireVersion: number = WIRE.newest) {
  const dir = await makeTempDir()
  await mkdir(join(dir, 'state'))
  const [command = '', ...args] = COMMANDS[language]
  const binary = command === 'python3' ? findPython() : command
  const settings = ['budget=25000', `resident=${isResident}`]
  const place = { dir, logDir: join(dir, 'log'), sandbox: { mode: 'off' as const }, log }
  const runner = new ContractRunner({ ...place, binary, args, settings, publicKey: USER, limits: DEFAULT_LIMITS })
  const state = await StateStore.open({ stateDir: join(dir, 'state'), metaDir: join(dir, 'meta'), log })
  onTestFinished(() => runner.stop().then(() => state.close()))
  const config = { ...makeConfig(1), wireVersion }
  const stateRepair = { rollBack: () => state.rollback().then(() => true) }
  const lifecycle = { isDraining: false, signal: new AbortController().signal }
  let seq = 0
  return async (...lines: string[]) => {
    let runs = 0
    const execute = (each: Execution) => {
      runs++
      return runner.execute(each)
    }
    const users = [{ key: USER, inputs: [Buffer.from(`${lines.join('\n')}\n`)] }]
    const execution = { seq: ++seq, lcl: USER, timeMs: 0, unl: [USER], users, config, continues: true }
    const outcome = await executeWithRetry({ runner: { execute }, state, stateRepair, lifecycle }, execution)
    if (outcome instanceof Error) throw outcome
    if (outcome.status === 'ok') await state.commit(outcome.stateRoot ?? (await state.scan(outcome.written)).root)
    else await state.rollback()
    const answers = Buffer.concat(outcome.outputs.map(({ content }) => content)).toString()
    return { answers: answers.split('\n').slice(0, -1), runs, reason: outcome.reason, suspect: outcome.report?.suspect }
  }
}

const WAYS = [
  ['node', true],
  ['node', false],
  ['python', true],
  ['go', true]
] as const

for (const [language, isResident] of WAYS) {
  describe(`the ${language} library, ${isResident ? 'resident' : 'restarted'}`, needsLanguage(language), () => {
    it('undoes the file of a refused request, which keeps its answer', async () => {
      const run = await start(language, isResident)
      expect((await run('+', '+!', '+')).answers).toEqual(['1', 'error: nö at 2', '2'])
      expect((await run('?')).answers).toEqual(['2'])
    })

    it('shortens an error that does not fit, so that it is not taken for silence', async () => {
      const run = await start(language, isResident)
      expect((await run('L')).answers).toEqual(['error: the error is too large'])
    })
  })
}

describe('the node', () => {
  it('runs a ledger once, unless it has both a refusal and a write to a file of the program', async () => {
    const run = await start('node', true)
    expect(await run('k', 'k!')).toMatchObject({ answers: ['0', 'error: nö at 0'], runs: 1 })
    expect(await run('+')).toMatchObject({ runs: 1 })
    expect(await run('!', 'kk')).toMatchObject({ answers: ['error: nö at 1', '1'], runs: 1 })
  })

  it('needs one more run for any number of refusals that have written nothing', async () => {
    const run = await start('node', true)
    const answers = ['error: nö at 0', '1', 'error: nö at 1', 'error: nö at 1']
    expect(await run('!', '+', '!', '!')).toMatchObject({ answers, runs: 2 })
  })

  it('lets no later request see the write, even one that takes it back', async () => {
    const run = await start('node', true)
    await run('+-')
    expect((await run('+!', '-')).answers).toEqual(['error: nö at 1', 'error: nö at 0'])
    await run('+')
    expect((await run('-!', '-')).answers).toEqual(['error: nö at 0', '0'])
  })

  it('fails an execution that it cannot repeat because of the party line, and blames the refusal', async () => {
    const run = await start('node', true)
    expect(await run('p', '+!')).toMatchObject({
      reason: expect.stringContaining('party line'),
      suspect: { user: USER, index: 1, cause: 'limit' }
    })
    expect(await run('p!')).toMatchObject({ answers: ['error: nö at 0'], reason: null })
  })

  it('keeps the file in a ledger of an older wire version', async () => {
    const run = await start('node', true, WIRE.pinnedRefusals - 1)
    expect((await run('+!', '?')).answers).toEqual(['error: nö at 1', '1'])
  })
})
