import { expect, it, vi } from 'vitest'
import { awaitFirstRun } from '../../../src/cli/deploy/first-run.js'

const { runs } = vi.hoisted(() => ({ runs: new Map<string, object>() }))
const deployments = [0, 7].map((seq) => ({ seq, hash: String(seq).repeat(64) }))

vi.mock('../../../src/admin/index.js', async (original) => ({
  ...(await original<object>()),
  adminRequest: async (dir: string) => ({ deployments, lastExecution: runs.get(dir) })
}))

it.each([
  [{ seq: 6, status: 'ok' }, /no execution of it has ended .*`hp-p2p deploy a b original` goes back/],
  [{ seq: 7, status: 'failed', reason: 'exit code 1' }, /failed for ledger 7 \(exit code 1\)/]
])('a deploy is no success while one node has only the execution %j', async (run, words) => {
  runs.set('a', { seq: 7, status: 'ok' }).set('b', run)
  await awaitFirstRun(['a'], 0)
  await expect(awaitFirstRun(['a', 'b'], 0)).rejects.toThrow(words)
})
