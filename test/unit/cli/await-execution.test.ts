import { expect, it, vi } from 'vitest'
import { awaitFirstRun } from '../../../src/cli/deploy/await-execution.ts'

const { runs, results } = vi.hoisted(() => ({ runs: new Map<string, { seq: number }>(), results: [] as string[] }))
const RAN = { seq: 7, status: 'ok' }
const deployments = [0, 7].map((seq) => ({ seq, hash: String(seq).repeat(64) }))

vi.mock('../../../src/operator/admin-api/index.ts', async (original) => ({
  ...(await original<object>()),
  adminRequest: async (dir: string, path: string) => {
    const run = runs.get(dir)
    if (!path.startsWith('/v1/ledgers/')) return { deployments, lastExecution: run, seq: 100 }
    expect(path).toBe(`/v1/ledgers/${Number(run?.seq) + 1}`)
    runs.set(dir, { ...run, seq: Number(run?.seq) + 1 })
    return { result: { status: results.shift() ?? 'ok' } }
  }
}))

it.each([
  [{ seq: 6, status: 'ok' }, /no execution of it has ended .*`hp-p2p deploy a b original` goes back/],
  [{ seq: 7, status: 'failed', reason: 'exit code 1' }, /failed for ledger 7 \(exit code 1\)/]
])('a deploy is no success while one node has only the execution %j', async (run, words) => {
  runs.set('a', RAN).set('b', run)
  await awaitFirstRun(['a'], 0)
  await expect(awaitFirstRun(['a', 'b'], 0)).rejects.toThrow(words)
})

it.each([
  [['void', 'state-only', 'void'], 600_000, 'did not agree on its result for ledger 7, 8, 9'],
  [['void'], -1, 'did not agree on its result for ledger 7 ('],
  [['failed'], 600_000, 'failed for ledger 7 on the other validators']
])('a deploy that ran well on this node is no success with the agreed results %j', async (agreed, timeoutMs, words) => {
  runs.set('a', RAN)
  results.push(...agreed)
  await expect(awaitFirstRun(['a'], timeoutMs)).rejects.toThrow(words)
})

it('a deploy succeeds if a discarded execution is followed by an agreed one', async () => {
  runs.set('a', RAN)
  results.push('void', 'ok')
  await awaitFirstRun(['a'], 600_000)
  expect(results).toEqual([])
})
