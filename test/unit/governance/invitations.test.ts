import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { createKeyPair } from '../../../src/base/crypto/index.ts'
import { formatInvitation, parseInvitation } from '../../../src/cli/operator/invitation-line.ts'
import { Invitations, type InvitationsOptions } from '../../../src/governance/invitations.ts'
import { type ClaimStage, createClaim, encodeClaim, openClaim, saveClaim } from '../../../src/governance/join/claims.ts'
import { seekAdmission } from '../../../src/operator/candidacy.ts'
import type { NodeView } from '../../../src/operator/node-view.ts'
import { ConfigDates } from '../../../src/storage/ledger/config-dates.ts'
import { GENESIS } from '../storage/ledger/chain.ts'

const newKey = () => createKeyPair().publicKey
const [networkId, self, ann, bob] = ['aa'.repeat(32), newKey(), newKey(), newKey()]
const secret = { seed: Buffer.alloc(32, 7), expiresMs: 60_000 }
const request = { key: createKeyPair(secret.seed).publicKey, expiresMs: secret.expiresMs }
const ADD_ANN = [{ kind: 'add-validator', key: ann }]

beforeEach(() => void vi.useFakeTimers({ now: 0, toFake: ['Date', 'performance'] }))
afterEach(() => void vi.useRealTimers())

/** A validator that has approved the invitation. */
async function createRig() {
  const metas = new Map<string, Uint8Array>()
  const agreed = { ...GENESIS.config, unl: [self] }
  const dates = new ConfigDates({ ...agreed })
  const setValidators = (...unl: string[]) => {
    agreed.unl = unl
    dates.note({ seq: dates.changes + 1, timeMs: 0 }, { ...agreed })
  }
  let handler: (request: Uint8Array, from: string) => Promise<unknown>
  const options = {
    networkId,
    ledgers: { getMeta: metas.get.bind(metas), putMeta: metas.set.bind(metas) },
    chain: { agreed, dates, isValidator: (key: string) => agreed.unl.includes(key) },
    network: {
      handle: (_name: string, _version: number, _limits: object, given: typeof handler) => (handler = given)
    }
  } as unknown as InvitationsOptions
  const restart = () => Invitations.open(options)
  const invitations = await restart()
  await invitations.approve(request)
  const claim = (from: string, stage: ClaimStage, madeFor = from) =>
    handler(encodeClaim(createClaim(secret, networkId, madeFor), stage), from)
  return { invitations, agreed, claim, restart, setValidators, metas }
}

it('approves the holder only while it says that it is ready', async () => {
  const { invitations, claim } = await createRig()
  await claim(ann, 'take')
  expect(invitations.approvals()).toEqual([])
  await claim(ann, 'ready')
  expect(invitations.approvals()).toEqual(ADD_ANN)
  vi.advanceTimersByTime(3001)
  expect(invitations.approvals()).toEqual([])
})

it('names its holder as a candidate, for which the validator makes room, until it is revoked', async () => {
  const { invitations, claim } = await createRig()
  await claim(bob, 'check')
  expect(invitations.candidates()).toEqual([])
  await claim(ann, 'take')
  expect(invitations.candidates()).toEqual([ann])
  await invitations.revoke()
  expect(invitations.candidates()).toEqual([])
})

it('serves one node, across restarts, and not again after its removal', async () => {
  const { agreed, claim, restart } = await createRig()
  await expect(claim(bob, 'take', ann)).rejects.toThrow(/not valid/)
  await claim(bob, 'check')
  await claim(ann, 'take')
  const invitations = await restart()
  await expect(claim(bob, 'ready')).rejects.toThrow(/another node/)
  agreed.unl = [self, ann]
  await invitations.ledgerClosed({ config: agreed })
  agreed.unl = [self]
  await expect((await restart()).approve(request)).rejects.toThrow(/used up/)
  await expect(claim(ann, 'ready')).rejects.toThrow(/used up/)
})

it.each(['check', 'ready'] as const)('ends with the removal of a validator, who may know it: %s', async (stage) => {
  const { invitations, claim, restart, setValidators } = await createRig()
  setValidators(self, bob)
  await claim(ann, stage)
  setValidators(self)
  expect([invitations.approvals(), invitations.candidates()]).toEqual([[], []])
  await expect(claim(ann, 'ready')).rejects.toThrow('a validator was removed')
  // As after a crash, or after skipped ledgers.
  await expect((await restart()).approve(request)).rejects.toThrow('a validator was removed')
  await expect(claim(ann, 'ready')).rejects.toThrow('a validator was removed')
})

it("outlasts an earlier removal, and any removal if it is an observer's, which no other validator knows", async () => {
  const { invitations, restart, setValidators } = await createRig()
  const [ofObserver, early, late] = [newKey(), newKey(), newKey()]
  setValidators(self, bob)
  await invitations.approve({ ...request, key: ofObserver, admits: 'observer' })
  await invitations.approve({ ...request, key: early, admits: 'validator' })
  setValidators(self)
  await invitations.approve({ ...request, key: late, admits: 'validator' })
  expect((await restart()).unusedKeys()).toEqual([ofObserver, late])
})

it('that 0.12 has stored ends with a removal too', async () => {
  const { claim, restart, setValidators, metas } = await createRig()
  metas.set('invitations', Buffer.from(JSON.stringify([{ ...request, holder: null, isClosed: false }])))
  await restart()
  setValidators(self, bob)
  await claim(ann, 'check')
  setValidators(self)
  await expect(claim(ann, 'check')).rejects.toThrow('a validator was removed')
})

it.each(['expired', 'revoked'])('ends when it is %s', async (how) => {
  const { invitations, claim } = await createRig()
  await claim(ann, 'ready')
  if (how === 'expired') vi.setSystemTime(secret.expiresMs)
  else expect([await invitations.revoke(bob), await invitations.revoke(ann)]).toEqual([0, 1])
  expect(invitations.approvals()).toEqual([])
  await expect(claim(ann, 'ready')).rejects.toThrow(how)
})

it.each(['expired', 'revoked'])('lasts while its holder reports progress, until it is %s', async (how) => {
  const { claim, restart } = await createRig()
  for (let reports = 0; reports < 9; reports++) {
    await claim(ann, 'take')
    vi.advanceTimersByTime(4 * 60_000)
  }
  const invitations = await restart()
  await claim(ann, 'ready')
  expect(invitations.approvals()).toEqual(ADD_ANN)
  await expect(claim(bob, 'take')).rejects.toThrow('another node')
  if (how === 'expired') vi.advanceTimersByTime(6 * 60_000)
  else await invitations.revoke()
  await expect(claim(ann, 'take')).rejects.toThrow(how)
})

it('is renewed by a node that catches up, and given up by one that only follows', async () => {
  vi.useRealTimers()
  vi.useFakeTimers({ now: 0 })
  const { invitations, claim } = await createRig()
  const metas = new Map<string, Uint8Array>()
  const ledgers = {
    getMeta: async (name: string) => metas.get(name) ?? null,
    putMeta: async (name: string, value: Uint8Array) => void metas.set(name, value),
    tip: () => ({ seq: Date.now() })
  }
  await saveClaim(ledgers, createClaim(secret, networkId, ann))
  const send = (_peer: string, _name: string, bytes: Uint8Array) => claim(ann, openClaim(bytes, networkId, ann).stage)
  const log = { debug: () => {}, warn: vi.fn() }
  const node = {
    ...{ ledgers, log, network: { connected: () => [self], request: send }, chain: { isValidator: () => false } },
    ...{ engine: { status: { targetSeq: 12 * 60_000, backlog: 0, stateRepair: {} } }, config: { network: {} } },
    signal: new AbortController().signal
  }
  void seekAdmission(node as unknown as NodeView, () => false)
  await vi.advanceTimersByTimeAsync(15 * 60_000)
  expect([await invitations.approve(request), log.warn.mock.calls]).toEqual([ann, []])
  await vi.advanceTimersByTimeAsync(8 * 60_000)
  expect(log.warn).toHaveBeenCalledWith(expect.stringContaining('has expired'))
  await expect(claim(ann, 'take')).rejects.toThrow('expired')
})

it('is a line that shows damage and age', () => {
  const line = formatInvitation({ ...secret, networkId, inviter: self, addresses: ['/ip4/127.0.0.1/tcp/1/ws'] })
  expect(formatInvitation(parseInvitation(` ${line}\r\n`))).toBe(line)
  for (let end = 10; end < line.length; end++) expect(() => parseInvitation(line.slice(0, end))).toThrow(/incomplete/)
  vi.setSystemTime(secret.expiresMs)
  expect(() => parseInvitation(line)).toThrow(/expired at/)
})
