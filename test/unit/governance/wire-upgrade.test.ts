import { pino } from 'pino'
import { expect, it, vi } from 'vitest'
import type { ConsensusConfig } from '../../../src/base/model/index.ts'
import { WIRE } from '../../../src/base/model/wire.ts'
import { WireUpgrade } from '../../../src/governance/wire-upgrade.ts'
import type { PeerInfo } from '../../../src/network/index.ts'
import { checkVersionOverlap, offerTo } from '../../../src/network/peers/versions.ts'
import { GENESIS } from '../storage/ledger/chain.ts'

function createUpgrade(versions: Record<string, number>, more: Partial<ConsensusConfig> = {}) {
  const agreed = { ...GENESIS.config, unl: ['self', 'ann'], ...more }
  const wire = new WireUpgrade(
    { agreed, isValidator: (key) => agreed.unl.includes(key) },
    'self',
    pino({ level: 'silent' })
  )
  const dropOutdated = vi.fn()
  wire.connect({ dropOutdated, peer: (key) => ({ wireVersion: versions[key] ?? null }) as PeerInfo })
  return { wire, dropOutdated }
}

it('approves the version of all possible peers without an absent validator', () => {
  const { wire } = createUpgrade({})
  expect(wire.approvals([])).toEqual([{ kind: 'wire', version: WIRE.oldestPeer }])
  expect(wire.describeDelay([])).toBeNull()
})

it('waits for a validator whose addition is approved, and drops old observers first', () => {
  const versions: Record<string, number> = { observer: 2 }
  const { wire, dropOutdated } = createUpgrade(versions)
  versions.ann = WIRE.newest
  expect(wire.approvals([{ kind: 'add-validator', key: 'observer' }])).toEqual([])
  expect(wire.oldestFor('observer')).toBe(WIRE.oldest)
  expect(wire.approvals([])).toEqual([{ kind: 'wire', version: WIRE.newest }])
  expect(dropOutdated).toHaveBeenCalledOnce()
  expect(['ann', 'observer'].map((key) => wire.oldestFor(key))).toEqual([WIRE.oldest, WIRE.newest])
})

it('moves from an old version to the newest that all validators speak', () => {
  const { wire } = createUpgrade({ ann: 6 })
  expect(wire.approvals([])).toEqual([{ kind: 'wire', version: 6 }])
  expect(wire.oldestFor('observer')).toBe(6)
  expect(createUpgrade({ ann: 6 }, { wireVersion: 6 }).wire.approvals([])).toEqual([])
})

it('names the validator that keeps a network at version 5', () => {
  const describe = (versions: Record<string, number>) =>
    createUpgrade(versions, { wireVersion: 5 }).wire.describeDelay([])
  expect(describe({ ann: 5 })).toMatch(/version 5, .* speak 6: .*ann… \(speaks 5\)$/)
  expect(describe({ ann: 10 })).toBeNull()
})

it('starts at 4 with a new field in the genesis, and stops beyond its own version', () => {
  expect(createUpgrade({}, { signedOnly: true }).wire.oldestFor('ann')).toBe(4)
  expect(createUpgrade({}, { interface: 'hotpocket' }).wire.oldestFor('ann')).toBe(4)
  expect(() => createUpgrade({}, { wireVersion: WIRE.newest + 1 })).toThrow(/update hp-p2p/)
})

it('takes a peer that has the newest version at any version in force, and tells an older one the remedy', () => {
  const ours = offerTo('ann', { oldestWire: () => WIRE.oldest })
  for (const protocolVersion of [6, 9, 10]) {
    const theirs = { protocolVersion, newestVersion: 10 }
    expect([checkVersionOverlap(ours, theirs), checkVersionOverlap(theirs, ours)]).toEqual([null, null])
  }
  for (const theirs of [{ protocolVersion: 2 }, { protocolVersion: 6, newestVersion: 9 }])
    expect(checkVersionOverlap(ours, theirs)).toMatch(/too old .* needs 10: update hp-p2p$/)
  expect(checkVersionOverlap({ protocolVersion: 11 }, { protocolVersion: 10 })).toMatch(/needs 11: update hp-p2p$/)
  expect(checkVersionOverlap(ours, { protocolVersion: WIRE.newest + 1 })).toMatch(/this node needs an update/)
})
