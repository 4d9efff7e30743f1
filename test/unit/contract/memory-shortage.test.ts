import { existsSync, mkdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { usesLinux } from '../../../src/base/system/platform.ts'
import { listDescendants, readUsage } from '../../../src/contract/process/process-tree.ts'
import { MINIMAL_LIBC } from '../../helpers/minimal-libc.ts'
import { needs } from '../../helpers/needs.ts'
import { findBestSandbox } from '../../helpers/sandbox-lack.ts'
import { makeDir, makeExecution, makeRunner, textOf, until } from './helpers.ts'

const BEST = await findBestSandbox()
const HAS_SCORES = usesLinux() && existsSync('/proc/self/oom_score_adj')
const scoreOf = (pid: number | string) => readFileSync(`/proc/${pid}/oom_score_adj`, 'utf8').trim()

/** Prints the score of the contract, of a child, and of one that left the contract's group and lost its parent. */
const TELL = `
read -r list
mine=$(cat /proc/$$/oom_score_adj)
child=$(cat /proc/self/oom_score_adj)
(setsid sh -c 'cat /proc/$$/oom_score_adj > state/stray.new; mv state/stray.new state/stray' &)
while [ ! -e state/stray ]; do sleep 0.01; done
echo "$mine $child $(cat state/stray)" >&6`

describe('where memory runs out', needs('oom_score_adj in /proc', HAS_SCORES), () => {
  for (const mode of new Set([BEST, 'off'] as const)) {
    for (const libc of [undefined, MINIMAL_LIBC]) {
      const way = `sandbox ${mode}, ${libc !== undefined ? 'without' : 'with'} optional calls of the C library`
      it(`the system ends processes of the contract before the node, ${way}`, { timeout: 30_000 }, async () => {
        const before = scoreOf('self')
        const dir = makeDir()
        mkdirSync(join(dir, 'state'))
        const options = { dir, args: ['-c', TELL], sandbox: { mode } }
        const runner = makeRunner('/bin/bash', libc !== undefined ? { ...options, libc } : options)
        await runner.start()
        expect(textOf(await runner.execute(makeExecution([['x']])))).toBe('1000 1000 1000\n')
        expect(scoreOf('self')).toBe(before)
      })
    }

    it(`also what waits for the next ledger, sandbox ${mode}`, async () => {
      const dir = makeDir()
      const runner = makeRunner('/bin/true', { dir, sandbox: { mode } })
      await runner.start()
      await runner.execute(makeExecution([]))
      const findLauncher = () => listDescendants(process.pid, 100).find((pid) => readUsage(pid)?.name === 'hp-launcher')
      await until(() => findLauncher() !== undefined)
      expect(scoreOf(findLauncher() as number)).toBe('1000')
    })
  }

  it('a contract in its sandbox cannot change that', async () => {
    const script = '(echo 0 > /proc/self/oom_score_adj) 2>/dev/null; cat /proc/self/oom_score_adj >&6'
    const runner = makeRunner('/bin/bash', { args: ['-c', script], sandbox: { mode: BEST } })
    await runner.start()
    if (runner.sandbox.active) expect(textOf(await runner.execute(makeExecution([['x']])))).toBe('1000\n')
  })
})
