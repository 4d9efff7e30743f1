import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, vi } from 'vitest'
import { applyPatch } from '../../../src/contract/hotpocket/patch.ts'
import { countOomKills } from '../../../src/contract/process/oom-kills.ts'
import { findSandboxLack } from '../../helpers/sandbox-lack.ts'
import { makeExecution, NODE } from '../../unit/contract/helpers.ts'
import { AGREED, makeContractDir, makeNode, messagesOf } from '../../unit/contract/hotpocket-helpers.ts'

// The real count is that of the whole machine, on which anything may run out of memory.
vi.mock('../../../src/contract/process/oom-kills.ts', () => ({ countOomKills: vi.fn(() => 7) }))

const lack = await findSandboxLack()
const ANSWER = String.raw`printf '\0\0\0\2ok' >&6`

describe.each(['on', 'off'] as const)('SIGKILL with the sandbox %s', (mode) => {
  async function prepare(script: string) {
    const { shell, runner } = makeNode({ sandbox: { mode } })
    // This first run has an older wire version.
    const old = await shell(`${ANSWER}; ${script}`)
    const { config } = applyPatch({ ...AGREED, wireVersion: 6 }, { bin_path: 'contract.sh' })
    return { old, run: () => runner.execute({ ...makeExecution([['a']], 2, [NODE]), config }) }
  }

  it.for(['kill -KILL $$', 'exit 137'])('keeps the results of %j, but not beside 0.2', async (script, { skip }) => {
    skip(mode === 'on' && lack !== null, `${lack}`)
    const { old, run } = await prepare(script)
    expect(old.reason).toBe('killed by SIGKILL')
    expect(messagesOf(await run())).toEqual(['ok'])
  })

  it('counts for Node.js only if the contract has sent it', async ({ skip }) => {
    skip(mode === 'on' && lack !== null, `${lack}`)
    const { runner } = makeNode({ sandbox: { mode } })
    const config = { ...AGREED, wireVersion: 6 }
    const run = (script: string, seq: number) => runner.execute({ ...makeExecution([[script]], seq, [NODE]), config })
    const fromOutside = "process.mainModule.require('child_process').execSync('kill -9 ' + process.pid)"
    expect((await run(fromOutside, 1)).reason).toBe('killed by SIGKILL')
    expect(await run("process.kill(process.pid, 'SIGKILL')", 2)).toMatchObject({ reason: null, signal: 'SIGKILL' })
  })

  it('keeps the answer of a read in Node.js', async ({ skip }) => {
    skip(mode === 'on' && lack !== null, `${lack}`)
    const dir = makeContractDir()
    const stateDir = join(dir, 'hist/copy/state')
    cpSync(join(dir, 'state'), stateDir, { recursive: true })
    const { runner } = makeNode({ sandbox: { mode }, dir, readOnly: { stateDir } })
    const execution = makeExecution([["process.kill(process.pid, 'SIGKILL')"]])
    const outcome = await runner.execute({ ...execution, config: { ...AGREED, wireVersion: 6 } })
    expect(outcome).toMatchObject({ reason: null, signal: 'SIGKILL' })
  })

  it('fails the run if the kernel may have sent it', async ({ skip }) => {
    skip(mode === 'on' && lack !== null, `${lack}`)
    const { run } = await prepare('kill -KILL $$')
    vi.mocked(countOomKills).mockReturnValueOnce(6)
    expect((await run()).reason).toBe('killed by SIGKILL')
    vi.mocked(countOomKills).mockReturnValueOnce(null)
    expect((await run()).reason).toBe('killed by SIGKILL')
  })
})

// Go ignores SIGXCPU too. Linux's ps counts whole seconds, so under the POSIX fallback the kernel strikes before the watchdog.
it('fails a run that the kernel kills at the limit of CPU time', async () => {
  const { shell, runner } = makeNode({ isPortable: true })
  await shell(`[ -e begun ] || exec touch begun; ${ANSWER}; trap '' XCPU; while :; do :; done`)
  runner.setLimits({ cpuSeconds: 1 })
  const { config } = applyPatch({ ...AGREED, wireVersion: 6 }, { bin_path: 'contract.sh' })
  const { reason } = await runner.execute({ ...makeExecution([['a']], 2, [NODE]), config })
  expect(reason).toMatch(/^killed by SIGKILL|^CPU time limit/)
})
