import { expect, it } from 'vitest'
import { createKeyPair } from '../../../src/base/crypto/index.ts'
import { findAbsentees } from '../../../src/operator/diagnosis/absentees.ts'
import { createRig, key, synced, unlOf } from '../operator/operator-rig.ts'
import { startNode, type TestNode, until } from './helpers.ts'

it('both sides of a refusal know who refused, and over what', { timeout: 60_000 }, async () => {
  const [host, guest] = [await startNode(createKeyPair()), await startNode(createKeyPair())]
  host.options.node.judgeBranch = () => 'the network was recovered'
  await expect(guest.network.connect(host.address)).rejects.toThrow()
  const refusalOf = (node: TestNode, other: TestNode) => node.network.peer(other.keyPair.publicKey).refusal
  await until('the refusal', () => refusalOf(host, guest) !== undefined && refusalOf(guest, host) !== undefined)
  expect([refusalOf(host, guest), refusalOf(guest, host)]).toEqual([
    { by: 'us', code: 'recovery' },
    { by: 'peer', code: 'recovery' }
  ])
})

it.each([
  ['0.9.0', false],
  ['0.12.2', false],
  ['0.13.0', true],
  ['0.100.0', true],
  ['1.1.0', true]
])('a peer of release %s is accepted: %s', { timeout: 60_000 }, async (version, isAccepted) => {
  const host = await startNode(createKeyPair())
  const guest = await startNode(createKeyPair(), { agentVersion: `hp-p2p/${version}` })
  const connecting = guest.network.connect(host.address)
  if (isAccepted) await connecting
  else await expect(connecting).rejects.toThrow()
  await until('the verdict', () => {
    const { connected, refusal } = host.network.peer(guest.keyPair.publicKey)
    return isAccepted ? connected : refusal?.code === 'old-release'
  })
  const { lastError } = host.network.peer(guest.keyPair.publicKey)
  if (!isAccepted) expect(lastError).toMatch(/too old .* 0\.13 first, or stop them all/)
})

it('an expelled guest knows from the goodbye that it is shut out', { timeout: 60_000 }, async () => {
  const [host, guest] = [await startNode(createKeyPair()), await startNode(createKeyPair())]
  await guest.network.connect(host.address)
  await until('the connection', () => host.network.connected().length === 1)
  const refusal = new Promise((resolve) => guest.network.on('peer:refused', resolve))
  // The host stays open, so no hello can be refused.
  host.network.disconnect(guest.keyPair.publicKey, 'no longer on the list of this node')
  expect(await refusal).toMatchObject({ by: 'peer', reason: expect.stringContaining('peers admit') })
})

it('a removed validator knows that from the goodbye', { timeout: 60_000 }, async () => {
  const removed = await startNode(createKeyPair())
  const host = await startNode(createKeyPair(), { restrict: true, validators: () => [removed.keyPair.publicKey] })
  await removed.network.connect(host.address)
  await until('the connection', () => host.network.connected().length === 1)
  host.options.node.wasRemoved = () => true
  host.network.setMembers([host.keyPair.publicKey])
  const refusalOf = () => removed.network.peer(host.keyPair.publicKey).refusal
  await until('the refusal', () => refusalOf() !== undefined)
  expect(refusalOf()).toMatchObject({ by: 'peer', isRemoval: true })
})

it('a held node does not blame the validators whose votes it is not given', async () => {
  const rig = await createRig({ unl: [key(1), key(2)], peers: synced(1, 2) })
  for (const index of [1, 2]) rig.facts[key(index)] = { heardAgoMs: Number.POSITIVE_INFINITY }
  rig.guests.holders.add(key(1))
  expect(findAbsentees(rig.node, true)).toMatchObject([{ publicKey: key(2), cause: 'silent' }])
})

it.each([
  ['us', 'recovery', 'runs, but this node refuses it because of a recovery', /stop that node .*recover --accept/],
  ['peer', 'recovery', 'runs, but it refuses this node because of a recovery', /stop this node .*recover --accept/],
  ['peer', 'restricted', expect.stringContaining('takes only validators'), /`hp-p2p peers admit`/],
  ['peer', 'rm -rf /', 'runs, but it refuses this node', /^`hp-p2p peers` shows the reason$/]
] as const)('a validator refused by %s with the code "%s" is not called down', async (by, code, found, remedy) => {
  const rig = await createRig({ unl: unlOf(4), peers: synced(1, 2, 3) })
  rig.facts[key(3)] = { connected: false, isResponsive: false, refusal: { by, code } }
  expect(findAbsentees(rig.node, true)).toEqual([
    { publicKey: key(3), cause: 'refused', found, remedy: expect.stringMatching(remedy) }
  ])
})
