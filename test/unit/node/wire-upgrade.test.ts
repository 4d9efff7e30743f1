import { pino } from 'pino'
import { expect, it, vi } from 'vitest'
import type { ConsensusConfig } from '../../../src/model/index.js'
import { WIRE } from '../../../src/model/wire.js'
import type { PeerInfo } from '../../../src/network/index.js'
import { findVersionGap, VersionOffers } from '../../../src/network/peers/versions.js'
import { WireUpgrade } from '../../../src/node/governance/wire-upgrade.js'
import { GENESIS, ZERO } from '../ledger/chain.js'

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

it('waits for every validator, also an absent or a approved-for one, and drops old observers first', () => {
  const versions: Record<string, number> = { observer: 2 }
  const { wire, dropOutdated } = createUpgrade(versions)
  expect(wire.approvals([])).toEqual([])
  expect(wire.describeDelay([])).toMatch(/ann… \(not connected\)/)
  versions.ann = WIRE.newest
  expect(wire.approvals([{ kind: 'add-validator', key: 'observer' }])).toEqual([])
  expect(wire.oldestFor('observer')).toBe(WIRE.oldest)
  expect(wire.approvals([])).toEqual([{ kind: 'wire', version: WIRE.newest }])
  expect(dropOutdated).toHaveBeenCalledOnce()
  expect(['ann', 'observer'].map((key) => wire.oldestFor(key))).toEqual([WIRE.oldest, WIRE.newest])
})

it('moves to the newest version that all validators speak, if they can read the approval', () => {
  expect(createUpgrade({ ann: 3 }).wire.approvals([])).toEqual([])
  const { wire } = createUpgrade({ ann: 4 })
  expect(wire.approvals([])).toEqual([{ kind: 'wire', version: 4 }])
  expect(wire.oldestFor('observer')).toBe(4)
  const atFour = createUpgrade({ ann: 4 }, { wireVersion: 4 }).wire
  expect(atFour.approvals([])).toEqual([])
  expect(atFour.describeDelay([])).toMatch(
    /stays at wire version 4, with slower answers, until all validators speak 5.*ann… \(speaks 4\)/
  )
})

it('parts with observers that cannot read an approval, for as long as it may hand on that of another validator', () => {
  const { wire, dropOutdated } = createUpgrade({})
  const close = (seq: number) => wire.ledgerClosed({ ...ZERO, config: null, header: { ...ZERO.header, seq } })
  wire.hear({ seq: 7, approvals: [{ kind: 'remove-validator', key: 'ann' }] })
  expect(wire.oldestFor('observer')).toBe(WIRE.oldest)
  wire.hear({ seq: 7, approvals: [{ kind: 'wire', version: WIRE.newest }] })
  expect(dropOutdated).toHaveBeenCalledOnce()
  close(8)
  expect(['ann', 'observer'].map((key) => wire.oldestFor(key))).toEqual([WIRE.oldest, WIRE.upgrades])
  close(9)
  expect(wire.oldestFor('observer')).toBe(WIRE.oldest)
})

it('says what a network lacks while it stays at version 5', () => {
  const describe = (versions: Record<string, number>, more = {}) =>
    createUpgrade(versions, { wireVersion: 5, ...more }).wire.describeDelay([])
  expect(describe({ ann: 5 })).toMatch(/version 5, .*five, six or eight validators, until all .* speak 6: .*can halt/)
  expect(describe({})).toMatch(/ann… \(not connected\)$/)
  expect(describe({ ann: 5 }, { interface: 'hotpocket' })).toMatch(/state lost whenever its outputs differ/)
  expect(describe({ ann: 6 })).toBeNull()
})

it('starts at 4 with a new field in the genesis, and stops beyond its own version', () => {
  expect(createUpgrade({}, { signedOnly: true }).wire.oldestFor('ann')).toBe(4)
  expect(createUpgrade({}, { interface: 'hotpocket' }).wire.oldestFor('ann')).toBe(4)
  expect(() => createUpgrade({}, { wireVersion: WIRE.newest + 1 })).toThrow(/update hp-p2p/)
})

it('offers an old release its own number, and a later release a range', () => {
  const offers = new VersionOffers({}, 8)
  const hellos = [null, { protocolVersion: 3 }, null, { protocolVersion: 4, newestVersion: 5 }]
  expect(hellos.map((hello) => offers.offerTo('ann', hello).protocolVersion)).toEqual([2, 3, 3, 2])
  const ours = { protocolVersion: 2, newestVersion: 4 }
  expect(findVersionGap(ours, { protocolVersion: 4, newestVersion: 5 })).toBeNull()
  expect(findVersionGap(ours, { protocolVersion: 5, newestVersion: 5 })).toMatch(/this node needs an update/)
  expect(findVersionGap(ours, { protocolVersion: 1 })).toMatch(/too old/)
})

it('says what a network lacks while it stays at version 6, and that a liar can halt it', () => {
  const words = createUpgrade({ ann: 6 }, { wireVersion: 6 }).wire.describeDelay([])
  expect(words).toMatch(/version 6, .*release 0.3.* speak 7: .*\(speaks 6\); one lying validator can halt/)
})
