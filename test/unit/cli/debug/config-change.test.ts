import { expect, it } from 'vitest'
import { compareConfigs } from '../../../../src/cli/debug/replay/config-change.ts'
import { applyPatch } from '../../../../src/contract/hotpocket/patch.ts'
import { GENESIS } from '../../storage/ledger/chain.ts'

const before = { ...GENESIS.config, interface: 'hotpocket' as const }
const slow = { consensus: { roundtime: 54_321 } }
const without = (count: number) => ({ unl: before.unl.slice(count).map((key) => `ed${key}`) })

it.each([
  ['a fulfilled request', { version: '2', ...slow }, { version: '2', ...slow }, 'same', false],
  ['a program that nobody asked for', {}, { bin_path: 'other' }, 'differs', false],
  ['a dropped variable', { environment: { A: '1' } }, {}, 'differs', false],
  ['a dropped number', slow, {}, 'overruled', false],
  ['a validator that stayed', without(1), {}, 'overruled', false],
  ['approvals on top of a request', without(1), { ...without(2), ...slow }, 'same', true]
])('a replay judges %s', (_, own, agreed, verdict, hasOtherChanges) => {
  const found = compareConfigs(before, applyPatch(before, own).config, applyPatch(before, agreed).config)
  expect(found).toMatchObject({ verdict, hasOtherChanges })
  expect(found.lines).toHaveLength(verdict === 'same' ? 0 : 3)
})
