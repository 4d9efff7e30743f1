import { describe, expect, it } from 'vitest'
import type { ConfigApproval } from '../../../src/base/model/index.ts'
import { approve, viewConfig, viewUnl } from '../../../src/operator/membership.ts'
import { add, createRig, key, remove, SELF, type Setting, synced, TIP, unlOf } from './operator-rig.ts'

const createView = async (setting: Setting) => (await createRig(setting)).node

async function expectRefused(setting: Setting, wanted: ConfigApproval, words: RegExp, isFinal = false): Promise<void> {
  const node = await createView(setting)
  await expect(approve(node, { wish: wanted })).rejects.toMatchObject({
    code: 'refused',
    message: expect.stringMatching(words)
  })
  expect(node.approvals.own).toEqual([])
  if (isFinal) {
    await expect(approve(node, { wish: wanted, force: true })).rejects.toMatchObject({ code: 'refused' })
    return
  }
  const forced = await approve(node, { wish: wanted, force: true })
  expect(forced).toMatchObject({ outcome: 'pending', notes: [expect.stringMatching(words)] })
  expect(node.approvals.own).toEqual([wanted])
}

async function expectHeldBack(setting: Setting, wanted: ConfigApproval, words: RegExp): Promise<void> {
  const node = await createView(setting)
  expect((await approve(node, { wish: wanted })).change?.heldBack).toMatch(words)
  expect(node.approvals.own).toEqual([])
  expect(await approve(node, { wish: wanted, force: true })).toMatchObject({ notes: [expect.stringMatching(words)] })
  expect(node.approvals.own).toEqual([wanted])
}

describe('an approval of a change', () => {
  it('is refused for a validator that nobody can be, however much it is wanted', async () => {
    const node = await createView({ unl: unlOf(1), peers: { [key(0)]: TIP } })
    const weak: ConfigApproval = { kind: 'add-validator', key: `01${'00'.repeat(31)}` }
    await expect(approve(node, { wish: weak, force: true })).rejects.toMatchObject({
      code: 'bad-request',
      message: expect.stringMatching(/cannot be a validator's: it is of small order/)
    })
    expect(node.approvals.own).toEqual([])
  })

  it('adds who is connected and in sync, and nobody else without force', async () => {
    const node = await createView({ unl: unlOf(1), peers: synced(1) })
    expect(await approve(node, { wish: add(1) })).toEqual({
      outcome: 'pending',
      change: { wish: add(1), supporters: [SELF], missing: [], needed: 1, own: true },
      notes: []
    })
    await expectHeldBack({ unl: unlOf(1) }, add(1), /1111111111111111… is not connected to this node/)
    await expectHeldBack(
      { unl: unlOf(1), peers: { [key(1)]: TIP - 1 } },
      add(1),
      /not in sync yet: it is at ledger 99 of/
    )
    await expectHeldBack({ unl: unlOf(1), peers: { [key(1)]: null } }, add(1), /not in sync yet$/)
  })

  it('leaves a quorum of those in touch, also together with the other approvals', async () => {
    await expectRefused(
      { unl: unlOf(4), peers: synced(1, 2) },
      remove(1),
      /would halt: it would need 3 of 3 validators/
    )
    const node = await createView({ unl: unlOf(4), peers: synced(1, 2) })
    expect(await approve(node, { wish: remove(3) })).toMatchObject({ outcome: 'pending', notes: [] })
    await expect(approve(node, { wish: remove(2) })).resolves.toMatchObject({ outcome: 'pending' })
    await expectRefused(
      { unl: unlOf(4), peers: synced(1, 2) },
      { kind: 'set', name: 'threshold', value: 100 },
      /need 4 of 4 validators to close a ledger, and only 3 would vote \(3333333333333333… is not connected/
    )
  })

  it('never removes the last validator, nor makes a config that is not valid', async () => {
    await expectRefused({ unl: unlOf(1) }, remove(0), /no validator would be left/, true)
    await expectRefused(
      { unl: unlOf(1) },
      { kind: 'set', name: 'minRoundtimeMs', value: 1001 },
      /shortest time between two ledgers would be above the longest \(they are now 0 and 1000 ms\)/,
      true
    )
    const many = Array.from({ length: 127 }, (_, index) => (index + 16).toString(16).padStart(64, '0'))
    const full = [...many, SELF].sort()
    await expectRefused(
      { unl: full, peers: synced(1) },
      add(1),
      /there are 128 validators, and 128 is the maximum/,
      true
    )
  })

  it('of an observer counts for nothing and is not kept, but can be taken back', async () => {
    const node = await createView({ unl: [key(1)], peers: synced(1) })
    expect(await approve(node, { wish: remove(1) })).toEqual({ outcome: 'not-counted', change: null, notes: [] })
    expect(await approve(node, { wish: add(1) })).toMatchObject({ outcome: 'in-force' })
    expect(node.approvals.own).toEqual([])
    // From the time when it was a validator.
    await node.approvals.add(remove(1), node.chain.agreed)
    expect(await approve(node, { wish: add(1) })).toMatchObject({ outcome: 'taken-back' })
    expect(node.approvals.own).toEqual([])
  })

  it('out of range is a mistake of the caller', async () => {
    const node = await createView({ unl: unlOf(1) })
    await expect(approve(node, { wish: { kind: 'set', name: 'threshold', value: 10 } })).rejects.toMatchObject({
      code: 'bad-request'
    })
  })
})

describe('what is shown', () => {
  it('validators, observers, who is approved, and who has not approved yet', async () => {
    const node = await createView({ unl: unlOf(3), peers: { ...synced(1, 4), [key(5)]: 3 } })
    await approve(node, { wish: add(4), force: true })
    node.approvals.hear(key(1), 100, [add(4), remove(2)])
    const unl = viewUnl(node)
    expect(unl.quorum).toEqual({ needed: 3, present: 2, validators: 3, missing: [key(2)] })
    expect(unl.validators.map(({ publicKey, connected, change }) => [publicKey, connected, change])).toEqual([
      [key(0), true, null],
      [key(1), true, null],
      [key(2), false, 'remove']
    ])
    expect(unl.observers.map(({ publicKey, synced: isSynced, change }) => [publicKey, isSynced, change])).toEqual([
      [key(4), true, 'add'],
      [key(5), false, null]
    ])
    expect(viewConfig(node).pending).toEqual([
      { wish: add(4), supporters: [key(0), key(1)], missing: [key(2)], needed: 3, own: true },
      { wish: remove(2), supporters: [key(1)], missing: [key(0), key(2)], needed: 3, own: false }
    ])
  })
})

describe('the quorum that a node shows while it stores a ledger that changes the validators', () => {
  it.each([
    { change: 'another is added', size: 1, next: { quorum: 2 } },
    { change: 'this one is removed', size: 2, next: { quorum: 1, isValidator: false } }
  ])('is still that of the validators that it shows, if $change', async ({ size, next }) => {
    const { node, status } = await createRig({ unl: unlOf(size), peers: synced(1) })
    Object.assign(status, next)
    expect(viewConfig(node).quorum).toEqual({ needed: size, present: size, validators: size, missing: [] })
  })
})
