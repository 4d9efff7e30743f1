import { expect, it } from 'vitest'
import { Holdings } from '../../../../src/base/codec/pb/sync.js'
import { askForOlder } from '../../../../src/engine/peers/holdings.js'
import { allowQuickStart, SHORT_HISTORY } from '../../../../src/governance/join/quick-start.js'
import { type Network, RequestError } from '../../../../src/network/index.js'
import type { LedgerStore } from '../../../../src/storage/ledger/index.js'

/** Each validator is named after its release. */
const network = {
  publicKey: 'self',
  async request(peer: string, name: string, _: Uint8Array, { version }: { version: number }) {
    if (peer === 'down') throw new RequestError('not-connected', peer)
    if (peer === '0.9' && version > 1) throw new RequestError('unsupported', name)
    const holdings = { ledgers: [], holes: [], checkedUntil: 0, isPruning: false }
    return Holdings.encode(version > 1 ? { ...holdings, awaitedFrom: 0 } : holdings)
  }
} as unknown as Network

it.each([
  [[], 9000, true],
  [[], SHORT_HISTORY, false],
  [['0.10', '0.10', 'down'], 9000, true],
  [['0.10', '0.10', '0.9'], 9000, false],
  [['down', 'down', 'down'], 9000, false]
])('beside the validators %j, a node that wants %i ledgers votes first: %s', async (others, wanted, isQuick) => {
  const configAt = async () => ({ unl: ['self', ...others], threshold: 67 })
  const ledgers = {
    older: { awaited: null },
    first: () => 1,
    tip: () => ({ seq: 9000 }),
    configAt
  } as unknown as LedgerStore
  const answer = await allowQuickStart(network, ledgers, wanted).catch(({ code }: RequestError) => code)
  expect(answer).toEqual(isQuick ? new Uint8Array() : 'refused')
})

it.each([
  [{}, { from: 100, isFetching: false }],
  [{ isPruning: true }, { from: 100, isFetching: false, pruningPeer: '0.10' }],
  [{ awaitedFrom: 7 }, { from: 7, isFetching: true }]
])('awaits only what a peer with the ledgers 100 to 300 and %j will have', async (facts, expected) => {
  const request = async () => Holdings.encode({ ledgers: [{ first: 100, last: 300 }], ...facts })
  expect(
    await askForOlder({ ...network, request } as unknown as Network, '0.10', new AbortController().signal)
  ).toEqual(expected)
})
