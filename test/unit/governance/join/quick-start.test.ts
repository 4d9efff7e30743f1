import { expect, it } from 'vitest'
import { Holdings } from '../../../../src/base/codec/pb/sync.ts'
import { askForOlder } from '../../../../src/engine/peers/holdings.ts'
import { allowQuickStart, SHORT_HISTORY } from '../../../../src/governance/join/quick-start.ts'
import type { Network } from '../../../../src/network/index.ts'
import type { LedgerStore } from '../../../../src/storage/ledger/index.ts'

it('lets a node vote first only if it wants more than a short history', () => {
  const ledgers = { older: { awaited: null }, first: () => 1, tip: () => ({ seq: 9000 }) } as unknown as LedgerStore
  expect(allowQuickStart(ledgers, 9000)).toEqual(new Uint8Array())
  expect(() => allowQuickStart(ledgers, SHORT_HISTORY)).toThrow('the history is short')
})

it.each([
  [{}, { from: 100, isFetching: false }],
  [{ isPruning: true }, { from: 100, isFetching: false, pruningPeer: 'peer' }],
  [{ awaitedFrom: 7 }, { from: 7, isFetching: true }]
])('awaits only what a peer with the ledgers 100 to 300 and %j will have', async (facts, expected) => {
  const request = async () => Holdings.encode({ ledgers: [{ first: 100, last: 300 }], ...facts })
  expect(await askForOlder({ request } as unknown as Network, 'peer', new AbortController().signal)).toEqual(expected)
})
