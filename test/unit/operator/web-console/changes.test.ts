import { expect, it, vi } from 'vitest'
import type { ConfigApproval } from '../../../../src/base/model/index.ts'
import type { AdminSource, Deployment } from '../../../../src/operator/admin-api/index.ts'
import { followChange, withdrawChange } from '../../../../src/operator/monitoring/console-changes.ts'

const [OLD, NEW] = ['c'.repeat(64), 'd'.repeat(64)]
const DEPLOY: ConfigApproval = { kind: 'program', hash: NEW }

function setUp({ isPending = false, deployments = [] as Deployment[], executedSeq = 0 }) {
  const pending = isPending ? [{ wish: DEPLOY, supporters: ['a'], needed: 3, own: true }] : []
  const admin = {
    config: () => ({ agreed: { program: OLD }, pending, reachesQuorum: true }),
    deployments: async () => ({ deployments }),
    status: () => ({ undoneDeploy: null, lastExecution: { seq: executedSeq } }),
    approve: vi.fn()
  }
  return admin as unknown as AdminSource
}

it.each<[string, Parameters<typeof setUp>[0], string, boolean]>([
  ['lacks approvals', { isPending: true }, 'pending', false],
  [
    'was undone only before',
    { isPending: true, deployments: [{ hash: NEW, seq: 5, trial: 'void' }] },
    'pending',
    false
  ],
  ['is on trial', { deployments: [{ hash: NEW, seq: 11, trial: 'running' }] }, 'pending', false],
  ['has passed, and been replaced', { deployments: [{ hash: NEW, seq: 11, trial: 'passed' }] }, 'in-force', true],
  ['still runs here', { deployments: [{ hash: NEW, seq: 11, trial: 'failed' }], executedSeq: 10 }, 'undone', false],
  ['has failed', { deployments: [{ hash: NEW, seq: 11, trial: 'failed' }], executedSeq: 11 }, 'undone', true],
  ['nobody approves', {}, 'withdrawn', true]
])('follows a deploy that %s', async (_what, facts, state, isFinal) => {
  expect(await followChange(setUp(facts), DEPLOY, 10)).toMatchObject({ state, isFinal })
})

it('withdraws an approval only while it is pending', async () => {
  const [pending, finished] = [setUp({ isPending: true }), setUp({})]
  await withdrawChange(pending, DEPLOY)
  expect(pending.approve).toHaveBeenCalledExactlyOnceWith({ wish: { kind: 'program', hash: OLD } })
  await expect(withdrawChange(finished, DEPLOY)).rejects.toThrow('no pending approval')
  expect(finished.approve).not.toHaveBeenCalled()
})
