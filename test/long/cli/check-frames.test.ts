import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { keyPairOf } from '../../../src/sdk/testing/keys.ts'
import { callCli } from '../../helpers/call-cli.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { writeFiles } from '../../unit/cli/debug/helpers.ts'

it('check sends frames to a contract that answers them, so an input of two lines stays one request', async () => {
  const project = join(await makeTempDir(), 'project')
  await callCli(['init', project])
  const program = `import { serve } from './hp-contract.mjs'
    await serve((request) => (request.json().crashes ? process.exit(3) : "ok"))`
  writeFiles(project, { 'bin/contract.mjs': program })
  const inputs = ['--input', '{}', '--input', '{\n"crashes": true}']
  const { code, stdout } = await callCli(['check', project, '--rounds', '1', ...inputs])
  expect([code, stdout]).toEqual([1, expect.stringMatching(/^ledger 2 \(input 2\) failed/)])
}, 300_000)

async function checkProgram(program: string, ...args: string[]) {
  const project = join(await makeTempDir(), 'project')
  await callCli(['init', project])
  writeFiles(project, { 'bin/contract.mjs': `import { Refusal, serve } from './hp-contract.mjs'\n${program}` })
  return await callCli(['check', project, '--rounds', '1', ...args])
}

describe('check says what it has reached', { timeout: 300_000 }, () => {
  const ROLES = `serve(({ user, text }) => {
    if (user !== '${keyPairOf('alice').publicKey}') throw new Refusal('this needs a role')
    if (text === 'crash') process.exit(3)
  })`

  it('fails if every input is refused', async () => {
    const { code, stdout } = await checkProgram(ROLES, '--input', 'crash')
    expect(stdout).toMatch(
      /^the contract refused every input\n +10 requests sent, 10 refused\n.*input 1 \(this needs a/
    )
    expect(code).toBe(1)
  })

  it('sends each input as the user who is named before it', async () => {
    const { code, stdout } = await checkProgram(ROLES, ...'--input a --user alice --user bob --input crash'.split(' '))
    expect(stdout).toMatch(/^no difference found.*\n +18 requests sent, 16 refused\n.*refusal of input 2 /)
    expect(code).toBe(0)
    expect(await checkProgram(ROLES, '--user', 'missing.key')).toMatchObject({ code: 2 })
  })

  const withJob = (job: string) => `serve(({ text }, ledger) => {
    if (text === 'cancel') return ledger.unschedule('remind/2')
    for (const id of [1, 2]) ledger.schedule('remind/' + id, { at: ledger.time + 30 * 86400 })
  }, { jobs: { remind: (_, ledger) => ledger.schedule('close', { at: ledger.time + 86400 }), close: ${job} } })`

  it('runs the scheduled jobs and those that they schedule, and names one that never came due', async () => {
    const { code, stdout } = await checkProgram(withJob('() => {}'), '--input', 'plan', '--input', 'cancel')
    expect(stdout).toMatch(
      /jobs that ran: remind\/1, close\n +not checked: the job remind\/2, because it was unscheduled/
    )
    expect(code).toBe(0)
  })

  it('reaches a yearly job behind one of every minute', async () => {
    const program = `serve((_, ledger) => {
      ledger.schedule('tick', { every: 60 })
      ledger.schedule('yearly', { at: ledger.time + 365 * 86400 })
    }, { jobs: { tick() {}, yearly() { throw new Error('reached') } } })`
    const { code, stdout } = await checkProgram(program, '--input', 'a')
    expect([code, stdout]).toEqual([1, expect.stringMatching(/^ledger 6 \(job .*yearly.*\) failed: .*reached/s)])
  })

  it('notes a job that a node would stop for its time', async () => {
    const slow = withJob('() => new Promise((resolve) => setTimeout(resolve, 4000))')
    const { code, stderr } = await checkProgram(slow, '--input', 'a')
    expect([code, stderr]).toEqual([0, expect.stringMatching(/took longer than the budget of 2000 ms: a node would/)])
  })

  it('finds a job that is not deterministic', async () => {
    const { code, stdout } = await checkProgram(
      withJob("(_, { state }) => state.set('at', Date.now())"),
      '--input',
      'a'
    )
    expect([code, stdout]).toEqual([1, expect.stringMatching(/^ledger 5 \(job close\) gave different results/)])
  })
})
