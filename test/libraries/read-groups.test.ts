import { cp, mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { pino } from 'pino'
import { expect, it, onTestFinished } from 'vitest'
import { PACKAGE_DIR } from '../../src/base/util/package.ts'
import { ContractRunner, DEFAULT_LIMITS } from '../../src/contract/index.ts'
import { makeTempDir } from '../helpers/cluster.ts'

const KEY = '1'.repeat(64)
const PROGRAM = `import { serve } from './hp-contract.mjs'
let fired = 0
serve(({ text }) => {
  if (text === 'leave') setTimeout(() => fired++, 50)
  if (text === 'exit') process.exit(0)
  return fired
})`

/** Returns a function that runs its messages as one group of reads. */
async function startReader() {
  const dir = await makeTempDir()
  const stateDir = join(dir, 'state')
  await mkdir(stateDir)
  await cp(join(PACKAGE_DIR, 'dist/sdk/contract.js'), join(dir, 'hp-contract.mjs'))
  await writeFile(join(dir, 'contract.mjs'), PROGRAM)
  const runner = new ContractRunner({
    dir,
    logDir: join(dir, 'log'),
    sandbox: { mode: 'off' },
    log: pino({ level: 'silent' }),
    binary: process.execPath,
    args: [join(dir, 'contract.mjs')],
    settings: ['resident=true'],
    publicKey: KEY,
    limits: DEFAULT_LIMITS,
    readOnly: { stateDir }
  })
  onTestFinished(() => runner.stop())
  return async (...messages: string[]) => {
    const users = messages.map((message) => ({ key: KEY, inputs: [Buffer.from(`${message}\n`)] }))
    const reads = { users: users.slice(0, 1), following: users.slice(1), continues: true }
    const outcome = await runner.execute({ seq: 1, lcl: KEY, timeMs: 0, unl: [KEY], ...reads })
    if (outcome.status === 'failed') return outcome.reason
    const answers = [outcome.outputs, ...(outcome.following ?? [])]
    return answers.map(([output]) => Number(/\d+$/m.exec(String(output?.content))))
  }
}

it('ends a group of reads only after what its handlers have left running, and waits for that once', async () => {
  const read = await startReader()
  expect(await read('leave', 'leave', 'look')).toEqual([0, 0, 0])
  expect(await read('look')).toEqual([2])
})

it('fails a group of reads in which a handler exits with 0', async () => {
  const read = await startReader()
  expect(await read('look', 'exit', 'look')).toMatch(/\b1\b/)
})
