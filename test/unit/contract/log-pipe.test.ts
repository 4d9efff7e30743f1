import { readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import type { SandboxMode } from '../../../src/contract/index.ts'
import { NEEDS_LINUX, skipFor } from '../../helpers/needs.ts'
import { findSandboxLack } from '../../helpers/sandbox-lack.ts'
import { makeExecution, makeRunner, type TestOptions } from './helpers.ts'
import { makeNode } from './hotpocket-helpers.ts'

const lack = await findSandboxLack()
const logOf = (dir: string, stream: string) => readFileSync(join(dir, 'log', `contract.${stream}.log`), 'utf8')

/** Both return the node directory, and a function that runs a script of the shell. */
const INTERFACES = {
  fdlist: (options: TestOptions) => {
    const runner = makeRunner('/bin/sh', { ...options, args: ['-c', 'eval "$(cat <&5)"'] })
    return { dir: runner.dir, shell: (script: string) => runner.execute(makeExecution([[script]])) }
  },
  hotpocket: (options: TestOptions) => makeNode(options)
}

for (const mode of ['off', 'on'] satisfies SandboxMode[]) {
  describe(`a contract's log, with the sandbox ${mode}`, mode === 'on' ? skipFor(lack) : NEEDS_LINUX, () => {
    it.each(Object.entries(INTERFACES))('can only be appended to, however it is opened: %s', async (_, open) => {
      const { dir, shell } = open({ sandbox: { mode } })
      await shell('echo earlier; echo earlier >&2')
      const writes = 'echo a >/dev/stdout; echo b >/proc/self/fd/1; echo c 1<>/dev/fd/1; echo d'
      const attacks = [
        'dd if=/dev/stderr iflag=nonblock status=none',
        'truncate -s 0 /dev/stderr',
        'chmod 666 /dev/stderr',
        'ln -L /proc/self/fd/2 kept'
      ]
      // Each attack gets the log as descriptor 9, and its own complaints are left out.
      const quiet = attacks.map(
        (attack) => `${attack.replace(/\/dev\/stderr|\/proc\/self\/fd\/2/, '/dev/fd/9')} 9>&2 2>/dev/null`
      )
      await shell(`PATH=/usr/bin:/bin; ${quiet.join('; ')}; ${writes}; echo later >/dev/stderr`)
      expect(logOf(dir, 'stdout')).toBe('earlier\na\nb\nc\nd\n')
      expect(logOf(dir, 'stderr')).toBe('earlier\nlater\n')
      expect(statSync(join(dir, 'log', 'contract.stderr.log'))).toMatchObject({ mode: 0o100600, nlink: 1 })
    })
  })
}

describe("a contract's log", () => {
  it('keeps earlier executions, and the start and the end of a flood', async () => {
    const { dir, shell } = INTERFACES.fdlist({ limits: { logBytes: 10_000 } })
    await shell('echo earlier')
    expect((await shell('echo first; yes | head -c 5000000; echo last')).status).toBe('ok')
    const [start, end = ''] = logOf(dir, 'stdout').split('\n[hp-p2p] 4985915 bytes were dropped here')
    expect(start).toBe(`earlier\nfirst\n${'y\n'.repeat(4997)}`)
    expect(end).toMatch(/^[^\n]+\n\n(y\n){2045}last\n$/)
  })

  it('is whole if it exceeds its size by little', async () => {
    const { dir, shell } = INTERFACES.fdlist({ limits: { logBytes: 4 } })
    await shell('echo 0123456789')
    expect(logOf(dir, 'stdout')).toBe('0123456789\n')
  })

  it('has all that Node.js printed at once before process.exit()', NEEDS_LINUX, async () => {
    const script = "console.log(); require('fs').writeSync(1, 'x'.repeat(900_000)); process.exit(0)"
    const runner = makeRunner(process.execPath, { args: ['-e', script] })
    expect((await runner.execute(makeExecution([]))).status).toBe('ok')
    expect(logOf(runner.dir, 'stdout')).toHaveLength(900_001)
  })
})
