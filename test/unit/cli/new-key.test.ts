import { expect, it } from 'vitest'
import { adviseOnKey } from '../../../src/cli/operator/new-key.ts'

const [OLD, NEW] = ['aa'.repeat(32), 'bb'.repeat(32)]
const unlOf = (size: number) => [OLD, ...Array.from({ length: size - 1 }, (_, index) => `${index}`.repeat(64))]
const changeIn = (unl: string[]) => ({ oldPublicKey: OLD, publicKey: NEW, unl })
const adviceFor = (size: number, unl = unlOf(size)) =>
  adviseOnKey({ unl, threshold: 67 }, changeIn([OLD, NEW])).join('\n')

it('a new key is named in hp.cfg before there are ledgers, and voted in afterwards', () => {
  expect(adviseOnKey(null, changeIn(['cc'.repeat(32), NEW]))).toEqual([
    expect.stringMatching(/`unl` of every other node/)
  ])
  expect(adviceFor(4)).toMatch(/unl add <dir> bb[\s\S]*unl remove <dir> aa/)
  expect(adviceFor(4)).not.toMatch(/new network/)
  expect(adviceFor(1, ['cc'.repeat(32)])).not.toMatch(/remove/)
})

it('the old key must leave a network that has not begun, which would wait for it', () => {
  expect(adviseOnKey(null, changeIn([OLD, 'cc'.repeat(32), NEW])).join('\n')).toMatch(
    /take it out of `unl` on every node before the first start.*: aa/
  )
  expect(adviseOnKey(null, changeIn([NEW]))).toEqual([expect.stringMatching(/a network of its own/)])
})

it('nobody can vote it in where the others are no quorum without the old key', () => {
  expect(adviceFor(1)).toMatch(/the only validator: only while a node with the old key runs .*hp-p2p recover/)
  expect(adviceFor(3)).toMatch(/needs 3 of 3 validators.*hp-p2p recover/)
})
