import { execFile } from 'node:child_process'
import { cp, mkdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { promisify } from 'node:util'
import { pino } from 'pino'
import { describe, expect, it, onTestFinished } from 'vitest'
import { WIRE } from '../../src/base/model/wire.ts'
import { PACKAGE_DIR } from '../../src/base/util/package.ts'
import { ContractRunner, DEFAULT_LIMITS, type Execution } from '../../src/contract/index.ts'
import { executeWithRetry } from '../../src/engine/replication/execution/retry-run.ts'
import { makeTempDir } from '../helpers/cluster.ts'
import { MISSING_LANGUAGES, needsLanguage } from '../helpers/projects.ts'
import { findPython } from '../helpers/python.ts'
import { makeConfig } from '../unit/consensus/helpers.ts'

const COPIES = {
  'test/fixtures/budget': '.',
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
const [FIRST, SECOND] = ['1'.repeat(64), '2'.repeat(64)]

async function start(language: keyof typeof COMMANDS, isResident: boolean, budgetMs = 1000) {
  const dir = await makeTempDir()
  await mkdir(join(dir, 'state'))
  const [command = '', ...args] = COMMANDS[language]
  const binary = command === 'python3' ? findPython() : command
  const settings = [`budget=${budgetMs}`, `resident=${isResident}`]
  const place = { dir, logDir: join(dir, 'log'), sandbox: { mode: 'off' as const }, log: pino({ level: 'silent' }) }
  const runner = new ContractRunner({ ...place, binary, args, settings, publicKey: FIRST, limits: DEFAULT_LIMITS })
  onTestFinished(() => runner.stop())
  const config = { ...makeConfig(1), wireVersion: WIRE.retries }
  let seq = 0
  return {
    runner,
    log: () => readFile(join(dir, 'log/contract.stderr.log'), 'utf8'),
    run: (lines: string, more: Partial<Execution> = {}, execute = (each: Execution) => runner.execute(each)) => {
      const users = [
        { key: FIRST, inputs: [] },
        { key: SECOND, inputs: [Buffer.from(lines)] }
      ]
      return execute({
        seq: ++seq,
        lcl: FIRST,
        timeMs: 0,
        unl: [FIRST],
        users,
        config,
        continues: true,
        ...more
      })
    }
  }
}

const WAYS = [
  ['node', true],
  ['node', false],
  ['python', true],
  ['go', true],
  ['go', false]
] as const

for (const [language, isResident] of WAYS) {
  describe(`the ${language} library, ${isResident ? 'resident' : 'restarted'}`, needsLanguage(language), () => {
    it('marks the request that loops or crashes, and refuses it once it is stopped', async () => {
      const { run, log } = await start(language, isResident)
      expect(await run('a\nloop\nb\n')).toMatchObject({
        reason: 'a request took longer than the budget of 1000 ms',
        report: { suspect: { user: SECOND, index: 1, cause: 'time' } }
      })
      // Node.js needs another thread for this, which may come too late on a busy machine.
      if (language !== 'node') expect(await log()).toMatch(/contract\.(mjs|py|go)/)
      expect((await run('a\nb\ncrash\n')).report?.suspect).toEqual({ user: SECOND, index: 2, cause: 'crash' })
      const stopped = [
        { user: SECOND, first: 1, last: 1, reason: 'too long' },
        { user: SECOND, first: 3, last: 2 ** 32 - 1, reason: 'not run' },
        { user: FIRST, first: 0, last: 0, reason: 'of another user' }
      ]
      const { outputs, report } = await run('a\nloop\nb\ncrash\nc\n', { stopped })
      expect(String(outputs[0]?.content)).toBe('1\nerror: too long\n2\nerror: not run\nerror: not run\n')
      expect(report).toEqual({ fits: expect.any(Number) })
    })

    if (!isResident) return
    it('does not count waits on the party line', async () => {
      const { run } = await start(language, isResident)
      expect(await run('wait\n')).toMatchObject({ status: 'ok' })
    })

    it('does not count a pause of the machine against a timeout on the party line', async () => {
      const { run, log, runner } = await start(language, isResident, 20_000)
      const outcome = run('hear\n', { unl: [FIRST, SECOND] })
      await expect.poll(log, { timeout: 30_000 }).toMatch(/pid \d+\n/)
      const pid = Number(/pid (\d+)/.exec(await log())?.[1])
      await delay(100)
      process.kill(pid, 'SIGSTOP')
      await delay(4000)
      process.kill(pid, 'SIGCONT')
      await delay(200)
      runner.deliverNpl({ seq: 1, lcl: FIRST, sender: SECOND, ordinal: 0, data: Buffer.from('1.0 true') })
      expect(await outcome).toMatchObject({ status: 'ok' })
    })
  })
}

describe('the node', () => {
  it('names a timer that was left running, and blames no request', async () => {
    const { run, log } = await start('node', true)
    const { reason, report } = await run('timer\na\n')
    expect([reason, report?.suspect]).toEqual([expect.stringContaining('a timer'), undefined])
    expect(await log()).toMatch(/left running \(.*Timeout.*unref/)
  })

  it.each(['late crash', 'late loop', 'poison'])('blames no later ledger for what is left behind: %s', async (word) => {
    const { run, runner } = await start('node', true)
    const lifecycle = { isDraining: false, signal: new AbortController().signal }
    const state = { expectWrites() {}, scan: () => Promise.reject(new Error('no store')) }
    const parts = { runner, lifecycle, state, stateRepair: { rollBack: async () => true } }
    // On a busy machine, the timer may fire within its own ledger.
    await expect.poll(async () => (await run(`${word}\n`)).status, { timeout: 30_000 }).toBe('ok')
    if (word !== 'poison') await delay(1000)
    const execute = (each: Execution) => executeWithRetry(parts, each) as ReturnType<typeof runner.execute>
    expect(await run('a\n', {}, execute)).toMatchObject({ status: 'ok' })
    expect((await run('crash\n', {}, execute)).report?.suspect).toEqual({ user: SECOND, index: 0, cause: 'crash' })
  })

  it('finishes an execution whose requests take many budgets together', async () => {
    const { run } = await start('node', true, 500)
    const { status, costs } = await run('slow\n'.repeat(20))
    expect(status).toBe('ok')
    expect(costs?.get(SECOND)).toBeGreaterThan(1000)
  })

  it('gives requests no budget before the wire version of retries', async () => {
    const { run } = await start('node', true, 100)
    const outcome = await run('slow\n'.repeat(5), { config: { ...makeConfig(1), wireVersion: WIRE.retries - 1 } })
    expect([outcome.status, outcome.report]).toEqual(['ok', undefined])
    expect((await run('crash\n', { isUntimed: true })).report?.suspect?.cause).toBe('crash')
  })
})
