import { expect, it } from 'vitest'
import { examineCandidates, examineRemoval } from '../../../src/operator/diagnosis/membership.ts'
import { createRig, key, unlOf } from './operator-rig.ts'

const WAITING = { sync: 'waiting-for-quorum' } as const

it.each([
  [2, 1],
  [3, 1],
  [4, 2]
])('one of %i validators believes its removal once %i others report it', async (size, needed) => {
  const { node, facts } = await createRig({ unl: unlOf(size) })
  for (const each of unlOf(size).slice(1)) facts[each] = { refusal: { by: 'peer', code: 'restricted' } }
  for (let index = 1; index <= needed; index++) {
    expect(examineRemoval(node, WAITING)).toBeNull()
    facts[key(index)] = { refusal: { by: 'peer', code: 'restricted', isRemoval: true } }
  }
  expect(examineRemoval(node, WAITING)).toMatchObject({ code: 'removed', state: 'problem' })
  expect(examineRemoval(node, { sync: 'synced' })).toBeNull()
})

it('names an approved key that has neither knocked nor connected', async () => {
  const { node, facts } = await createRig({ unl: unlOf(1) })
  const [typo, knocking, met] = [key(1), key(2), key(3)]
  await node.approvals.addValidators([typo, knocking, met], false)
  Object.assign(node.network, { hasKnocked: (each: string) => each === knocking })
  facts[met] = { lastWireVersion: 5 }
  expect(examineCandidates(node, { uptimeS: 0 })).toEqual([])
  expect(examineCandidates(node, { uptimeS: 60 })).toMatchObject([{ code: 'candidate-absent', subject: typo }])
})
