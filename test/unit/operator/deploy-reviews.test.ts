import { describe, expect, it, onTestFinished, vi } from 'vitest'
import type { AdminSource } from '../../../src/operator/admin-api/index.ts'
import { Reviews } from '../../../src/operator/monitoring/deploy-reviews.ts'
import type { NodeView } from '../../../src/operator/node-view.ts'

const [SELF, OTHER, OLD, NEW] = ['a', 'b', 'c', 'd'].map((digit) => digit.repeat(64)) as [
  string,
  string,
  string,
  string
]

function setUp({
  supporters = [OTHER],
  verdict = 'passed' as string | null,
  settings = [] as string[],
  isCompared = true,
  hasSandbox = true
} = {}) {
  const config = {
    agreed: { program: OLD },
    pending: [{ wish: { kind: 'program', hash: NEW }, supporters, own: supporters.includes(SELF) }]
  }
  const approve = vi.fn(async () => ({ outcome: 'pending' }))
  const state = { root: OLD }
  const admin = {
    state: () => state,
    config: () => config,
    approve,
    describeProgram: async () => ({ settings }),
    deployments: async () => ({ grants: { sandboxnetwork: 'none' } })
  }
  const command = vi.fn(async () => ({
    isOk: isCompared,
    stdout: verdict === null ? '' : JSON.stringify({ trial: { verdict } }),
    stderr: ''
  }))
  const node = {
    publicKey: SELF,
    signal: new AbortController().signal,
    engine: { status: { contract: { sandbox: { active: hasSandbox } } } },
    config: { contract: { sandbox: { network: 'none' } } }
  }
  const reviews = new Reviews(admin as unknown as AdminSource, node as unknown as NodeView, command)
  const review = () => expect.poll(() => reviews.review(NEW, false).isDone).toBe(true)
  return { reviews, review, config, state, approve, command }
}

describe('a deploy in the console', () => {
  it('is approved after one review, and never forced', async () => {
    const { reviews, review, approve, command } = setUp()
    await expect(reviews.approve(NEW)).rejects.toThrow('has not been reviewed')
    await review()
    await reviews.approve(NEW)
    expect(command).toHaveBeenCalledTimes(2)
    expect(approve.mock.calls).toEqual([[{ wish: { kind: 'program', hash: NEW } }]])
  })

  it.each([
    ['nobody', OLD, [OTHER]],
    ['only this validator', NEW, [SELF]]
  ])('is neither run nor approved if %s proposes it', async (_who, hash, supporters) => {
    const { reviews, command } = setUp({ supporters })
    expect(() => reviews.review(hash, false)).toThrow('no other validator')
    await expect(reviews.approve(hash)).rejects.toThrow('no other validator')
    expect(command).not.toHaveBeenCalled()
  })

  it.each([
    [{ verdict: 'failed' }, 'not passed'],
    [{ verdict: 'differs' }, 'not passed'],
    [{ verdict: null }, 'without a result'],
    [{ isCompared: false }, 'could not be compared'],
    [{ settings: ['sandboxnetwork=host'] }, 'more than this node grants']
  ])('is refused with %j', async (options, words) => {
    const { reviews, review, approve } = setUp(options)
    await review()
    await expect(reviews.approve(NEW)).rejects.toThrow(words)
    expect(approve).not.toHaveBeenCalled()
  })

  it('is approved without a dry run on a node that has no sandbox', async () => {
    const { reviews, review } = setUp({ verdict: null, hasSandbox: false })
    await review()
    expect(await reviews.approve(NEW)).toEqual({ outcome: 'pending' })
  })

  it('is refused once its proposal is gone, or another program is in force', async () => {
    const { reviews, review, config } = setUp()
    await review()
    config.agreed.program = 'e'.repeat(64)
    await expect(reviews.approve(NEW)).rejects.toThrow('has not been reviewed')
    config.pending = []
    await expect(reviews.approve(NEW)).rejects.toThrow('no other validator')
  })

  it('is neither shown nor approved by an old review once the data has changed', async () => {
    const { reviews, review, state, command } = setUp()
    await review()
    const laterMs = Date.now() + 301_000
    const clock = vi.spyOn(Date, 'now').mockReturnValue(laterMs)
    onTestFinished(() => clock.mockRestore())
    await reviews.approve(NEW)
    state.root = NEW
    await expect(reviews.approve(NEW)).rejects.toThrow('the data has changed')
    await review()
    expect(command).toHaveBeenCalledTimes(4)
    // Users go on writing while the operator reads.
    state.root = OTHER
    expect(await reviews.approve(NEW)).toEqual({ outcome: 'pending' })
  })
})
