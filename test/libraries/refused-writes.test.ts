// A refused request has no effect on files that its handler has written without the library.
import { execFileSync } from 'node:child_process'
import { cp, mkdir, writeFile } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { pino } from 'pino'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { WIRE } from '../../src/base/model/wire.ts'
import { Inotify } from '../../src/base/system/inotify.ts'
import { PACKAGE_DIR } from '../../src/base/util/package.ts'
import { ContractRunner, DEFAULT_LIMITS, type Execution } from '../../src/contract/index.ts'
import { executeWithRetry } from '../../src/engine/replication/execution/retry-run.ts'
import { StateStore } from '../../src/storage/state/store.ts'
import { makeTempDir } from '../helpers/cluster.ts'
import { needsLanguage } from '../helpers/projects.ts'
import { findPython } from '../helpers/python.ts'
import { makeConfig } from '../unit/consensus/helpers.ts'

const bin = await makeTempDir()
await cp(join(PACKAGE_DIR, 'test/fixtures/refused-writes'), bin, { recursive: true })
await cp(join(PACKAGE_DIR, 'dist/sdk/contract.js'), join(bin, 'hp-contract.mjs'))
await cp(join(PACKAGE_DIR, 'dist/sdk/hp_contract.py'), join(bin, 'hp_contract.py'))
await cp(join(PACKAGE_DIR, 'dist/sdk/hp.go'), join(bin, 'hp/hp.go'))
await writeFile(join(bin, 'go.mod'), 'module contract\n\ngo 1.27\n')

const USER = '1'.repeat(64)
const USER_LINES = 4000
const log = pino({ level: 'silent' })

let isGoBuilt = false
const PROGRAMS = {
  node: () => ({ binary: process.execPath, args: [join(bin, 'contract.mjs')] }),
  python: () => ({ binary: findPython(), args: ['-B', join(bin, 'contract.py')] }),
  go: () => {
    if (!isGoBuilt) execFileSync('go', ['build', '-buildvcs=false', '-o', 'contract', '.'], { cwd: bin })
    isGoBuilt = true
    return { binary: join(bin, 'contract'), args: [] }
  }
}

/** Returns a function that runs a ledger as a node does, a second after the last, and counts the program's runs. */
async function start(language: keyof typeof PROGRAMS, isResident = true, wireVersion: number = WIRE.newest) {
  const dir = await makeTempDir()
  for (const name of ['state', 'private']) await mkdir(join(dir, name))
  const program = PROGRAMS[language]()
  const settings = ['budget=25000', `resident=${isResident}`]
  const place = { dir, logDir: join(dir, 'log'), sandbox: { mode: 'off' as const }, log }
  const runner = new ContractRunner({ ...place, ...program, settings, publicKey: USER, limits: DEFAULT_LIMITS })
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
    const users = Array.from({ length: Math.ceil(lines.length / USER_LINES) }, (_, place) => {
      const own = lines.slice(place * USER_LINES, (place + 1) * USER_LINES)
      return { key: String(place + 1).repeat(64), inputs: [Buffer.from(`${own.join('\n')}\n`)] }
    })
    const execution = { seq: ++seq, lcl: USER, timeMs: 1000 * seq, unl: [USER], users, config, continues: true }
    const outcome = await executeWithRetry({ runner: { execute }, state, stateRepair, lifecycle }, execution)
    if (outcome instanceof Error) throw outcome
    if (outcome.status === 'ok') await state.commit((await state.scan(outcome.written)).root)
    else await state.rollback()
    const answers = Buffer.concat(outcome.outputs.map(({ content }) => content)).toString()
    return { answers: answers.split('\n').slice(0, -1), runs, status: outcome.status, suspect: outcome.report?.suspect }
  }
}

const REFUSED = 'error: nö'
const FAILED = 'error: the contract failed on this request'
const WRITES = 'append write patch nest truncate stream copy rename remove rmtree child spawn'.split(' ')

for (const language of ['node', 'python', 'go'] as const) {
  describe(`the ${language} library`, needsLanguage(language), () => {
    it('undoes each way of writing, and lets no later request see it', async () => {
      const run = await start(language)
      expect((await run('child refuse', 'mkdir throw', 'list')).answers).toEqual([REFUSED, FAILED, '[]'])
      await run('append mkdir')
      for (const step of WRITES)
        expect((await run(`${step} refuse`, 'list')).answers, step).toEqual([REFUSED, '[a=x dir]'])
      expect((await run('append', 'append refuse', 'append')).answers).toEqual(['[a=xx dir]', REFUSED, '[a=xxx dir]'])
    })

    it('runs a ledger once if its refused requests have not written, whatever the others do', async () => {
      const run = await start(language)
      expect(await run('idle refuse', 'remove refuse', 'rename', 'patch')).toMatchObject({ runs: 1 })
      await run('mkdir')
      const lines = ['append party', 'refuse', 'stores refuse', 'private refuse', 'mkdir refuse', 'create']
      const answers = ['[a=x dir]', REFUSED, REFUSED, REFUSED, REFUSED, FAILED]
      expect(await run(...lines)).toMatchObject({ answers, runs: 1 })
    })

    it('runs a ledger once if a refused request has opened a file for writing, and only read it', async () => {
      const run = await start(language)
      const answers = ['[a=x]', REFUSED, '[a=p]', REFUSED]
      expect(await run('append', 'look refuse', 'patch', 'look refuse')).toMatchObject({ answers, runs: 1 })
    })

    it.for(['hold', 'log'])('undoes a write to a file that stays open, as after a restart: %s', async (step) => {
      const run = await start(language)
      await run(step)
      expect(await run(step, 'refuse')).toMatchObject({ answers: ['[a=hh]', REFUSED], runs: 1 })
      for (const program of ['running', 'restarted'])
        expect((await run(`${step} refuse`, 'list')).answers, program).toEqual([REFUSED, '[a=hh]'])
    })

    it('gives the later requests the same random numbers with and without a second run', async () => {
      const run = await start(language)
      const once = await run('draw refuse', 'random')
      expect(await run('draw append refuse', 'random')).toMatchObject({ answers: once.answers, runs: 2 })
    })

    it('undoes the rows of a database that the program opens itself, and only reads it without a second run', async () => {
      const run = await start(language)
      await run('insert')
      expect(await run('insert', 'insert refuse', 'count')).toMatchObject({ answers: ['[]', REFUSED, '2'], runs: 2 })
      expect(await run('insert', 'select refuse', 'count')).toMatchObject({ answers: ['[]', REFUSED, '3'], runs: 1 })
    })

    it('undoes a write that came before a wait, and blames no waiting request for the writes of another', async () => {
      const run = await start(language)
      expect((await run('append wait wait refuse', 'list')).answers).toEqual([REFUSED, '[]'])
      expect(await run('wait append', 'wait refuse', 'append wait', 'refuse')).toMatchObject({ runs: 1 })
    })

    it('undoes writes into a folder that the same ledger has made, with one further run for all other refusals', async () => {
      const run = await start(language)
      const answers = ['[dir]', REFUSED, REFUSED, REFUSED, '[dir dir/c=n]']
      expect(await run('mkdir', 'refuse', 'nest refuse', 'refuse', 'nest')).toMatchObject({ answers })
      expect(await run('nest', 'refuse')).toMatchObject({ runs: 1 })
      expect(await run('rmtree mkdir', 'refuse', 'refuse', 'nest', 'refuse')).toMatchObject({ runs: 2 })
    })

    it('judges a request anew that was refused because of a write that is undone', async () => {
      const run = await start(language)
      expect((await run('create refuse', 'create')).answers).toEqual([REFUSED, '[a=new]'])
    })

    it('undoes the files of a program that is not resident', async () => {
      const run = await start(language, false)
      expect((await run('append', 'append refuse', 'list')).answers).toEqual(['[a=x]', REFUSED, '[a=x]'])
    })

    it('undoes the files of a failed job', async () => {
      const run = await start(language)
      await run('schedule')
      expect(await run('list')).toMatchObject({ answers: ['[]'], runs: 2 })
    })

    it('fails an execution that cannot run again, and blames the request that has written', async () => {
      const failure = { status: 'failed', suspect: { user: USER, index: 2 } }
      const resident = await start(language)
      expect(await resident('party', 'refuse', 'append refuse', 'list')).toMatchObject(failure)
    })
  })
}

describe("a write in the buffer of Python's file", needsLanguage('python'), () => {
  it('is undone with its request, and is kept if that succeeds', async () => {
    const run = await start('python')
    await run('append')
    expect((await run('leak refuse', 'list')).answers).toEqual([REFUSED, '[a=x]'])
    expect((await run('buffer refuse', 'buffer', 'flush')).answers.at(-1)).toBe('[a=xb]')
    expect(await run('buffer', 'refuse', 'flush')).toMatchObject({ runs: 1 })
    expect((await run('buffer', 'buffer refuse', 'flush')).answers.at(-1)).toBe('[a=xbbb]')
  })
})

describe('the node', () => {
  it('keeps the files of a refused request while nodes of 0.13 may run beside it', async () => {
    const run = await start('node', true, WIRE.refusedWrites - 1)
    expect(await run('append refuse', 'list')).toMatchObject({ answers: [REFUSED, '[a=x]'], runs: 1 })
  })

  it('undoes a write that follows more refusals than the kernel queues, which cost other programs no run', async () => {
    const run = await start('node')
    // A refusal is two of the 16,384 events. The further runs grow with the refusals that the kernel has not reported.
    const flood = Array.from({ length: 8200 }, () => 'refuse')
    expect(await run('stores', ...flood)).toMatchObject({ status: 'ok', runs: 1 })
    const { answers, runs } = await run(...flood, 'append refuse', 'list')
    expect(answers.at(-1)).toBe('[]')
    expect(runs).toBeGreaterThan(2)
    expect(await run('append', 'refuse')).toMatchObject({ answers: ['[a=x]', REFUSED], runs: 1 })
  })

  it('undoes files without inotify too', async () => {
    vi.stubEnv('HP_P2P_PORTABLE', '1')
    onTestFinished(() => void vi.unstubAllEnvs())
    const run = await start('node')
    await run('append mkdir')
    expect((await run('nest refuse', 'patch refuse', 'list')).answers).toEqual([REFUSED, REFUSED, '[a=x dir]'])
    expect(await run('stores', 'look refuse')).toMatchObject({ runs: 1 })
  })

  it('gives the same answers without inotify, where a refusal came from a write that is undone', async () => {
    vi.stubEnv('HP_P2P_PORTABLE', '1')
    onTestFinished(() => void vi.unstubAllEnvs())
    const run = await start('node')
    const { answers } = await run('refuse', 'refuse', 'create refuse', 'create', 'refuse')
    expect(answers).toEqual([REFUSED, REFUSED, REFUSED, '[a=new]', REFUSED])
    expect(await run('append', 'refuse', 'look refuse', 'refuse', 'refuse')).toMatchObject({ runs: 2 })
  })

  it('judges a request anew that was refused because of a write into a new folder', async () => {
    const run = await start('node')
    const { answers } = await run('mkdir', 'claim refuse', 'claim')
    expect(answers).toEqual(['[dir]', REFUSED, '[dir dir/c=new]'])
  })

  it('follows a folder that is renamed, and does not look through the others again', async () => {
    const run = await start('node')
    await run('mkdir nest')
    await run('away')
    expect(await run('outside refuse')).toMatchObject({ runs: 1 })
    await run('mkdir nest')
    const add = vi.spyOn(Inotify.prototype, 'add')
    onTestFinished(() => add.mockRestore())
    await run('shift')
    add.mockClear()
    await run('list')
    expect(add.mock.calls.map(([path]) => basename(path))).toEqual(['moved'])
    expect(await run('follow refuse')).toMatchObject({ runs: 2 })
  })
})
