import { expect, it } from 'vitest'
import { examineSetup } from '../../../src/operator/diagnosis/setup-warnings.ts'

const SELF = 'aa'.repeat(32)
const OTHER = 'bb'.repeat(32)

interface Setting {
  /** UNL of the genesis. */
  began?: string[]
  /** In force. */
  agreed?: string[]
  /** In hp.cfg, as are the peers. */
  unl?: string[]
  peers?: string[]
  /** The other node is connected. */
  met?: boolean
}

function warningsOf({ began = [SELF], agreed = began, unl = began, peers = ['a'], met = false }: Setting): string {
  const config = { consensus: { unl }, network: { peers } }
  const network = {
    connected: () => (met ? [OTHER] : []),
    peers: () => [{ address: met ? '/ip4/10.0.0.1/tcp/1/ws' : null }]
  }
  const node = {
    publicKey: SELF,
    chain: { agreed: { unl: agreed } },
    genesis: { config: { unl: began } },
    config,
    network
  }
  return examineSetup(node as unknown as Parameters<typeof examineSetup>[0])
    .map(({ found }) => found)
    .join('\n')
}

it('is judged by the UNL that the ledgers agree on, not by hp.cfg', () => {
  // Added by an approval, removed by one, an observer from the beginning.
  expect(warningsOf({ began: [OTHER], agreed: [OTHER, SELF] })).toBe('')
  expect(warningsOf({ began: [OTHER, SELF], agreed: [OTHER] })).toBe('')
  expect(warningsOf({ began: [OTHER] })).toBe('')
  expect(warningsOf({ began: [OTHER], unl: [OTHER, SELF] })).toMatch(
    /observer and does not vote until .*unl add <dir> aa/
  )
})

it('is odd for a node that is alone in its UNL although others were to be there', () => {
  expect(warningsOf({})).toMatch(
    /the only validator of its network, though `peers` .* `hp-p2p join` in new directories/
  )
  expect(warningsOf({ met: true })).toBe('')
  expect(warningsOf({ peers: [] })).toBe('')
})

it('is odd where an earlier version has taken a validator that nobody can be', () => {
  const weak = '00'.repeat(32)
  expect(warningsOf({ began: [SELF, weak], met: true })).toMatch(
    /^the validator 0+ has a key that is of small order.* unl remove <dir> 0+`/
  )
})

it('is odd for a node that has nobody to dial', () => {
  expect(warningsOf({ began: [SELF, OTHER], peers: [] })).toMatch(/waits for others to dial it/)
  expect(warningsOf({ began: [SELF, OTHER], peers: [], met: true })).toBe('')
})

it('is not odd for the only survivor of a network', () => {
  expect(warningsOf({ began: [OTHER], agreed: [SELF] })).toBe('')
  expect(warningsOf({ began: [OTHER, SELF], agreed: [SELF] })).toBe('')
})
