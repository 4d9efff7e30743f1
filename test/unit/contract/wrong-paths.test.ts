import { mkdirSync, realpathSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { skipFor } from '../../helpers/needs.ts'
import { findSandboxLack } from '../../helpers/sandbox-lack.ts'
import { makeDir, makeExecution, makeRunner, textOf } from './helpers.ts'

/** Runs a contract that prints the node's key and a granted file, as far as it sees them. */
async function peek(wrongPath: (dir: string) => string) {
  const dir = realpathSync(makeDir())
  const feed = join(realpathSync(makeDir()), 'feed')
  mkdirSync(join(dir, 'cfg'), { recursive: true })
  writeFileSync(join(dir, 'cfg/hp.cfg'), 'key ')
  writeFileSync(feed, 'feed ')
  const runner = makeRunner('/bin/sh', {
    dir,
    args: ['-c', `{ cat cfg/hp.cfg ${feed}; printf end; } >&6`],
    sandbox: { mode: 'on', paths: [wrongPath(dir), feed] }
  })
  return { seen: textOf(await runner.execute(makeExecution([['x']]))), fact: runner.sandbox }
}

describe('a wrong entry of sandboxpaths does not turn the sandbox off', skipFor(await findSandboxLack()), () => {
  it.each([
    ['does not exist', () => '/opt/no-such-feed'],
    ['contains or is inside', dirname],
    ['contains or is inside', (dir: string) => join(dir, 'cfg')]
  ])('if it %s (%#)', async (problem, path) => {
    expect(await peek(path)).toMatchObject({ seen: 'feed end', fact: { leftOut: [expect.stringContaining(problem)] } })
  })

  it('if bubblewrap cannot mount it', async () => {
    // The sandbox's /proc has no such process, and nothing can be created there.
    expect(await peek(() => `/proc/${process.pid}/status`)).toMatchObject({
      seen: 'end',
      fact: { leftOut: [expect.stringContaining('shows none')] }
    })
  })

  it('and a directory that cannot be confined runs no contract', async () => {
    const runner = makeRunner('/bin/sh', { dir: '/usr/share', logDir: makeDir(), sandbox: {} })
    const refusal = { code: 'sandbox-missing', message: expect.stringContaining('/usr/share') }
    await expect(runner.start()).rejects.toMatchObject(refusal)
    await expect(runner.execute(makeExecution([['x']]))).rejects.toMatchObject(refusal)
  })
})
