import { cpSync, existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, describe, expect, it } from 'vitest'
import type { SandboxMode } from '../../../src/contract/index.ts'
import { findSandboxLack } from '../../helpers/sandbox-lack.ts'
import { makeExecution, makeRunner, textOf, until } from '../../unit/contract/helpers.ts'
import { makeContractDir, makeNode } from '../../unit/contract/hotpocket-helpers.ts'

const lack = await findSandboxLack()
beforeEach(({ skip }) => skip(lack !== null, `${lack}`))

/** The options of a runner on a copy of the state. The file `value` tells the copy from the live state. */
function makeReader(mode: SandboxMode) {
  const dir = makeContractDir()
  const stateDir = join(dir, 'hist/copy/state')
  cpSync(join(dir, 'state'), stateDir, { recursive: true })
  writeFileSync(join(stateDir, 'value'), 'agreed')
  writeFileSync(join(dir, 'state/value'), 'live')
  writeFileSync(join(dir, 'own'), 'private')
  return { dir, logDir: join(dir, 'log/reads/0'), readOnly: { stateDir }, sandbox: { mode } }
}

describe.each(['on', 'off'] as const)('a read-only run with the sandbox %s', (mode) => {
  it('of fdlist starts the program of the copy, and finds the party line ended', async () => {
    const options = makeReader(mode)
    const script = '#!/bin/sh\necho hello >&4; { grep readonly; cat state/value own - <&3; } >&6'
    writeFileSync(join(options.readOnly.stateDir, 'contract'), script, { mode: 0o755 })
    const outcome = await makeRunner('state/contract', options).execute(makeExecution([['x']]))
    expect(textOf(outcome)).toBe(' "readonly": true,\nagreedprivate')
  })

  it('of hotpocket sees the agreed files, and leaves the running contract of a ledger alone', async () => {
    const options = makeReader(mode)
    const { dir, sandbox } = options
    const running = makeNode({ dir, sandbox }).shell(
      `echo '{"version":"2"}' >../patch.cfg; touch begun; until [ -e go ]; do sleep 0.05; done`
    )
    await until(() => existsSync(join(dir, 'state/begun')))
    const marker = readFileSync(join(dir, 'log/contract.pid'), 'utf8')
    const { runner, ask } = makeNode(options)
    await runner.start()
    const seen =
      await ask(`const files = ['value', '../own', '../cfg/hp.cfg'].map((path) => attempt(() => fs.readFileSync(path, 'utf8')))
      return [ctx.readonly, ctx.timestamp, ctx.lclSeqNo, (await ctx.getConfig()).version, ...files]`)
    expect(seen).toEqual([true, 0, null, '1.0', 'agreed', 'private', 'ENOENT'])
    await runner.stop()
    expect(readFileSync(join(dir, 'log/contract.pid'), 'utf8')).toBe(marker)
    writeFileSync(join(dir, 'state/go'), '')
    expect((await running).config?.patch).toContain('"version":"2"')
  })
})

it('the sandbox lets a read-only run of either interface write nothing, and shows it no secret', async () => {
  const script =
    'for path in state/value state/new own new; do echo >$path && echo $path; done >&6; cat cfg/* own >&6; true'
  const runner = makeRunner('/bin/sh', { ...makeReader('on'), args: ['-c', script] })
  expect(textOf(await runner.execute(makeExecution([['x']])))).toBe('private')
  const seen = await makeNode(makeReader('on')).ask(`return [
    ...['value', 'new', '../own', '../new', '../patch.cfg'].map((path) => attempt(() => fs.writeFileSync(path, ''))),
    ...['cfg', 'hist'].flatMap((name) => fs.readdirSync('../../ro/' + name))]`)
  expect(seen).toEqual(Array(5).fill('EROFS'))
})

it('a killed run leaves the runner usable', async () => {
  const runner = makeRunner('/bin/sh', { ...makeReader('on'), args: ['-c', 'sleep "$(cat <&5)"'] })
  const slow = runner.execute(makeExecution([['600']]))
  runner.kill('the user has left')
  expect((await slow).reason).toBe('the user has left')
  expect((await runner.execute(makeExecution([['0']]))).status).toBe('ok')
})
