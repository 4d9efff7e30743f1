import { pino } from 'pino'
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { createKeyPair } from '../../../src/base/crypto/index.ts'
import { Approvals } from '../../../src/governance/approvals.ts'
import { Guests } from '../../../src/governance/guests.ts'
import { Invitations } from '../../../src/governance/invitations.ts'
import { type ClaimStage, createClaim, encodeClaim, encodeIntroduction } from '../../../src/governance/join/claims.ts'
import { GuestLists, OBSERVERS_MAX, saveInviter } from '../../../src/governance/join/guest-lists.ts'
import { HeldGuests } from '../../../src/governance/join/held-guests.ts'
import type { Network } from '../../../src/network/index.ts'
import { examineHolds } from '../../../src/operator/diagnosis/after-restore.ts'
import { examineExposure } from '../../../src/operator/diagnosis/risks.ts'
import { admitGuest, expelGuest, viewGuests } from '../../../src/operator/guests.ts'
import type { NodeView } from '../../../src/operator/node-view.ts'
import { ConfigDates } from '../../../src/storage/ledger/config-dates.ts'
import { type Held, writeHeld } from '../../../src/storage/ledger/index.ts'
import { GENESIS } from '../storage/ledger/chain.ts'

type Handler = (request: Uint8Array, from: string) => Promise<Uint8Array>

const newKey = () => createKeyPair().publicKey
const [networkId, ann, bob] = ['aa'.repeat(32), newKey(), newKey()]
const secret = { seed: Buffer.alloc(32, 7), expiresMs: 600_000 }
const request = { key: createKeyPair(secret.seed).publicKey, expiresMs: secret.expiresMs }
const dedupKeyOf = (from: string, stage: ClaimStage = 'check') =>
  encodeClaim(createClaim(secret, networkId, from), stage)

beforeEach(() => void vi.useFakeTimers({ now: 1 }))
afterEach(() => void vi.useRealTimers())

/** A closed node with its real parts. Its requests reach the other nodes that are up. */
class Node {
  private readonly up: Set<Node>
  readonly key = newKey()
  readonly handlers = new Map<string, Handler>()
  readonly #metas = new Map<string, Uint8Array>()
  readonly listeners = new Map<string, (event: { publicKey: string }) => void>()
  #tipMs = 0
  readonly ledgers = {
    getMeta: async (name: string) => this.#metas.get(name) ?? null,
    putMeta: async (name: string, value: Uint8Array) => void this.#metas.set(name, value),
    tipLink: () => ({ header: { seq: this.chain.dates.validatorsSince, timeMs: this.#tipMs } })
  }
  readonly chain = {
    agreed: GENESIS.config,
    dates: new ConfigDates(GENESIS.config),
    isValidator: (key: string): boolean => this.chain.agreed.unl.includes(key)
  }
  approvals!: Approvals
  guests!: Guests
  held!: HeldGuests
  observers: string[] = []
  invitations!: Invitations
  #life = new AbortController()
  #isClosed = true

  constructor(up: Set<Node>) {
    this.up = up
  }

  async start(isClosed = true): Promise<void> {
    this.stop()
    this.#isClosed = isClosed
    this.#life = new AbortController()
    const { ledgers, chain, up, key } = this
    const network = {
      handle: async (name: string, _: number, __: object, handler: Handler) => this.handlers.set(name, handler),
      request: async (peer: string, name: string, body: Uint8Array) =>
        await ([...up].find((node) => node.key === peer) as Node).call(name, body, key),
      connected: () => [...up].flatMap((node) => (node === this ? [] : node.key)),
      on: this.listeners.set.bind(this.listeners),
      reviewGuests: () => {}
    } as unknown as Network
    this.approvals = await Approvals.load(ledgers, chain.agreed)
    const lists = await GuestLists.open({ self: key, ledgers, chain }, this.approvals.additions)
    this.held = await HeldGuests.open({ ledgers, chain, observers: this.observers })
    this.guests = new Guests({
      lists,
      held: this.held,
      chain,
      isClosed,
      signal: this.#life.signal,
      log: pino({ level: 'silent' })
    })
    this.invitations = await Invitations.open({ networkId, ledgers, chain, network })
    await this.guests.connect(network, this.invitations)
    up.add(this)
  }

  /** What the operator's commands see of this node. */
  get view(): NodeView {
    const { approvals, guests, invitations, chain, key } = this
    const config = { dir: 'node', network: { restrict: this.#isClosed, observers: this.observers }, contract: {} }
    const parts = {
      heldGuests: this.held,
      integrations: { list: () => [] },
      engine: { status: { isValidator: chain.isValidator(key) } },
      network: { connected: () => [] },
      programs: { settingsOr: () => [] },
      log: pino({ level: 'silent' })
    }
    return { ...parts, approvals, guests, invitations, chain, config, publicKey: key } as unknown as NodeView
  }

  /** Starts as a restore leaves a node: without guests, and with these holds. */
  async restore(held: Partial<Held>): Promise<void> {
    this.#metas.clear()
    await writeHeld(this.ledgers, { own: [], listed: [], others: [], sinceMs: 0, seq: 0, ...held })
    await this.start()
    for (const node of this.up) if (node !== this) node.listeners.get('peer:ready')?.({ publicKey: this.key })
    await pass()
  }

  stop(): void {
    this.#life.abort()
    this.up.delete(this)
  }

  call(name: string, body: Uint8Array, from: string): Promise<Uint8Array> {
    return (this.handlers.get(name) as Handler)(body, from)
  }

  /** Takes a milestone as a returning node does, without notifying the ledger listeners. */
  skipTo(unl: string[]): void {
    const { dates } = this.chain
    this.chain.agreed = { ...GENESIS.config, unl }
    this.#tipMs = Date.now()
    dates.note({ seq: dates.validatorsSince + 1, timeMs: this.#tipMs }, this.chain.agreed)
  }

  async changeValidators(unl: string[]): Promise<void> {
    this.skipTo(unl)
    const config = this.chain.agreed
    await this.invitations.ledgerClosed({ config })
    await this.guests.ledgerClosed({ config })
  }
}

const pass = (seconds = 2) => vi.advanceTimersByTimeAsync(seconds * 1000)

/** Two validators, of which the first has made the invitation. */
async function createPair(admits: 'validator' | 'observer') {
  const up = new Set<Node>()
  const [host, other] = [new Node(up), new Node(up)]
  const unl = [host.key, other.key]
  for (const node of [host, other]) {
    node.chain.agreed = { ...GENESIS.config, unl }
    await node.start()
    onTestFinished(() => node.stop())
  }
  await pass()
  await host.invitations.approve({ ...request, admits })
  const take = (key: string) => host.call('claim', dedupKeyOf(key, 'take'), key)
  return { host, other, unl, take, admitting: (key: string) => [host.guests.has(key), other.guests.has(key)] }
}

describe.each(['validator', 'observer'] as const)('an invitation for a %s', (role) => {
  it('lets one node at a time reach the inviter, and the node that takes it reach all', async () => {
    const { host, take, admitting } = await createPair(role)
    expect(host.guests.enter(dedupKeyOf(ann), bob)).toMatch(/not valid/)
    expect(host.guests.enter(dedupKeyOf(bob), bob)).toBeNull()
    expect(admitting(bob)).toEqual([true, false])
    expect(host.guests.enter(dedupKeyOf(ann), ann)).toBeNull()
    expect(admitting(bob)).toEqual([false, false])
    await take(ann)
    await take(ann)
    expect(admitting(ann)).toEqual([true, true])
    expect(host.guests.enter(dedupKeyOf(bob), bob)).toMatch(/another node has used it/)
  })

  it('opens nothing at a validator that has only approved it', async () => {
    const { other, admitting } = await createPair(role)
    await other.invitations.approve(request)
    expect(other.guests.enter(dedupKeyOf(bob), bob)).toMatch(/has not made it/)
    await other.call('claim', dedupKeyOf(bob, 'take'), bob)
    await pass(70)
    expect(admitting(bob)).toEqual([false, false])
  })

  it.each(['expired', 'revoked'])('opens nothing once it is %s', async (how) => {
    const { host, admitting } = await createPair(role)
    host.guests.enter(dedupKeyOf(ann), ann)
    await (how === 'expired' ? pass(601) : host.invitations.revoke())
    expect(admitting(ann)).toEqual([false, false])
    expect(host.guests.enter(dedupKeyOf(ann), ann)).toMatch(how)
  })

  it('does not bring back a removed validator, even through a host that has missed the change', async () => {
    const { host, other, unl, take, admitting } = await createPair(role)
    await take(ann)
    for (const list of [[...unl, ann], unl]) await other.changeValidators(list)
    await pass(70)
    expect(other.guests.has(ann)).toBe(false)
    for (const list of [[...unl, ann], unl]) await host.changeValidators(list)
    expect(host.guests.enter(dedupKeyOf(ann), ann)).toMatch(/used up/)
    await pass(70)
    expect(admitting(ann)).toEqual([false, false])
  })

  it('does not bring back a removed validator at nodes that have skipped its whole time', async () => {
    const { host, other, unl, take, admitting } = await createPair(role)
    await take(ann)
    for (const node of [host, other]) node.stop()
    for (const node of [other, host]) {
      for (const list of [[...unl, ann], unl]) node.skipTo(list)
      await node.start()
      expect(node.guests.has(ann)).toBe(false)
    }
    await pass()
    await host.guests.setObserver(ann, true)
    for (const node of [host, other]) await node.start()
    expect(admitting(ann)).toEqual([true, true])
  })

  it('lists a node that reads by it and never takes it, and lets the operator expel that node', async () => {
    const { host, admitting } = await createPair(role)
    host.guests.enter(dedupKeyOf(ann), ann)
    expect(viewGuests(host.view)).toMatchObject([{ publicKey: ann, host: host.key, untilMs: secret.expiresMs }])
    await expelGuest(host.view, ann)
    expect(admitting(ann)).toEqual([false, false])
    expect(host.guests.enter(dedupKeyOf(bob), bob)).toMatch(/revoked/)
  })

  it('keeps its holder at a node that has yet to see it become a validator', async () => {
    const { host, unl, take, admitting } = await createPair(role)
    await take(ann)
    await host.changeValidators([...unl, ann])
    await pass(70)
    expect(admitting(ann)).toEqual([true, true])
  })
})

it('admits a future validator until its invitation expires, also while its host is away', async () => {
  const { host, other, take } = await createPair('validator')
  await take(ann)
  host.stop()
  await other.start()
  expect(other.guests.has(ann)).toBe(true)
  await pass(601)
  expect(other.guests.has(ann)).toBe(false)
})

describe('a node that the operator approves as a validator', () => {
  async function approveBoth() {
    const pair = await createPair('validator')
    await pair.host.approvals.addValidators([ann, bob], false)
    await pair.host.guests.setCandidates([ann, bob], true)
    return pair
  }

  it('loses the approval when it is expelled, so that it is not promoted once it is admitted as an observer', async () => {
    const { host, admitting } = await approveBoth()
    await expelGuest(host.view, ann)
    expect(admitting(ann)).toEqual([false, false])
    expect(host.approvals.own).toEqual([{ kind: 'add-validator', key: bob }])
  })

  it('is not proposed for removal if it is expelled after it has become a validator', async () => {
    const { host, unl } = await approveBoth()
    host.skipTo([...unl, ann])
    await expect(expelGuest(host.view, ann)).rejects.toThrow('it is a validator')
    expect(host.approvals.own).not.toContainEqual({ kind: 'remove-validator', key: ann })
  })

  it('is shut out at the next start if only the approval was withdrawn, as by a crash or by release 0.12', async () => {
    const { host } = await approveBoth()
    await host.approvals.add({ kind: 'remove-validator', key: ann }, host.chain.agreed)
    await host.start()
    expect([host.guests.has(ann), host.guests.has(bob)]).toEqual([false, true])
  })
})

it('admits an observer until it is expelled, and never proposes it', async () => {
  const { host, other, take, admitting } = await createPair('observer')
  await host.call('claim', dedupKeyOf(ann, 'ready'), ann)
  expect(host.invitations.approvals()).toEqual([])
  await pass(601)
  await host.start()
  expect(admitting(ann)).toEqual([true, true])
  other.stop()
  await host.guests.setObserver(ann, false)
  await other.start()
  await pass()
  expect(admitting(ann)).toEqual([false, false])
  await expect(take(ann)).rejects.toThrow()
})

it("lets an observer repeat its whole attempt if the inviter's last answer was lost", async () => {
  const { host, take } = await createPair('observer')
  await take(ann)
  await host.start()
  await expect(host.call('claim', dedupKeyOf(ann), ann)).resolves.toHaveLength(0)
  await expect(host.call('claim', dedupKeyOf(bob), bob)).rejects.toThrow(/another node has used it/)
})

it('shuts out the guests of a removed validator, whatever it says then', async () => {
  const { host, other, take } = await createPair('observer')
  await take(ann)
  await other.changeValidators([other.key])
  await host.changeValidators([host.key])
  await host.guests.setObserver(bob, true)
  await pass(70)
  expect([other.guests.has(ann), other.guests.has(bob)]).toEqual([false, false])
})

it('leaves an invitation unused while its host has no room', async () => {
  const { host, take } = await createPair('observer')
  for (let count = 0; count < OBSERVERS_MAX; count++) await host.guests.lists.setObserver(newKey(), true)
  await expect(take(ann)).rejects.toThrow(/admit no more/)
  expect(host.guests.enter(dedupKeyOf(bob), bob)).toBeNull()
})

it('lets a new node admit its inviter until it has the ledgers of that moment', async () => {
  const { other, unl } = await createPair('observer')
  await saveInviter(other.ledgers, bob, 1)
  await other.start()
  expect(other.guests.has(bob)).toBe(true)
  await other.changeValidators(unl)
  expect(other.guests.has(bob)).toBe(false)
})

it('shuts out an inviter that has claimed ledgers which never come', async () => {
  const { other, unl } = await createPair('observer')
  await saveInviter(other.ledgers, bob, Number.MAX_SAFE_INTEGER)
  await other.start()
  await pass(70)
  expect(other.guests.has(bob)).toBe(true)
  await other.changeValidators(unl)
  expect(other.guests.has(bob)).toBe(false)
})

it('learns immediately of an expulsion by a host that has come back without a disconnect', async () => {
  const { host, other, take } = await createPair('observer')
  await take(ann)
  await host.start()
  other.listeners.get('peer:ready')?.({ publicKey: host.key })
  await pass(0)
  await host.guests.setObserver(ann, false)
  expect(other.guests.has(ann)).toBe(false)
})

it('finds the peers that admit strangers', async () => {
  const { host, other } = await createPair('observer')
  expect(host.guests.openPeers).toEqual([])
  await other.start(false)
  await pass(70)
  expect(host.guests.openPeers).toEqual([other.key])
  expect(JSON.stringify(examineExposure(host.view))).toContain('strangers may connect to')
})

it('warns the one open node of a closed network, until it has closed', async () => {
  const { host, other } = await createPair('observer')
  await other.start(false)
  await pass(70)
  expect(examineExposure(other.view)).toMatchObject([
    { code: 'network-open', found: expect.stringContaining('strangers may connect to this node') }
  ])
  await other.start()
  await pass(70)
  expect([examineExposure(other.view), examineExposure(host.view)]).toEqual([[], []])
})

describe('a relay of the inviter', () => {
  async function show(relay: Node, inviter: Node, from: string, claim = dedupKeyOf(from)): Promise<void> {
    await Promise.all([relay.guests.introduce(encodeIntroduction(inviter.key, claim), from), pass(1)])
  }

  it.each(['validator', 'observer'] as const)(
    'admits one invited %s at a time, until the line is revoked',
    async (role) => {
      const { host, other, admitting } = await createPair(role)
      await show(other, host, ann)
      expect(admitting(ann)).toEqual([true, true])
      await show(other, host, bob)
      expect([...admitting(ann), ...admitting(bob)]).toEqual([false, false, true, true])
      await host.invitations.revoke()
      await show(other, host, bob)
      expect(admitting(bob)).toEqual([false, false])
    }
  )

  it.each(['has expired', 'is that of a removed validator'])(
    'drops its visitor, and passes no claim on, once the line %s',
    async (end) => {
      const { host, other } = await createPair('validator')
      await show(other, host, ann)
      expect(other.guests.has(ann)).toBe(true)
      if (end === 'has expired') vi.setSystemTime(secret.expiresMs)
      else await other.changeValidators([other.key])
      const calls = vi.spyOn(host, 'call')
      for (const node of [ann, bob]) await show(other, host, node)
      expect([other.guests.has(ann), other.guests.has(bob)]).toEqual([false, false])
      expect(calls.mock.calls.map(([name]) => name)).not.toContain('introduce')
    }
  )

  it('drops its visitor when another one comes to the inviter directly', async () => {
    const { host, other, admitting } = await createPair('validator')
    await show(other, host, ann)
    host.guests.enter(dedupKeyOf(bob), bob)
    await pass()
    expect([...admitting(ann), ...admitting(bob)]).toEqual([false, false, true, false])
  })

  it('passes on nothing of a made-up, copied, malformed or used claim, and asks once for a crowd', async () => {
    const { host, other, take, admitting } = await createPair('validator')
    const calls = vi.spyOn(host, 'call')
    const madeUp = encodeClaim(createClaim({ ...secret, seed: Buffer.alloc(32, 8) }, networkId, bob), 'check')
    const crowd = Array.from({ length: 100 }, () => other.guests.introduce(encodeIntroduction(host.key, madeUp), bob))
    await Promise.all([...crowd, pass(1)])
    for (const claim of [dedupKeyOf(ann), Buffer.from('nonsense')]) await show(other, host, bob, claim)
    expect(calls.mock.calls.map(([name, body]) => [name, body.length])).toEqual([['invitations', 0]])
    await take(ann)
    await show(other, host, bob)
    expect(calls.mock.calls.map(([name]) => name)).not.toContain('introduce')
    expect(admitting(bob)).toEqual([false, false])
  })

  it('cannot make the inviter admit a node without a claim of its own', async () => {
    const { host, other, admitting } = await createPair('validator')
    await expect(host.call('introduce', encodeIntroduction(bob, dedupKeyOf(ann)), other.key)).rejects.toThrow(
      /not valid/
    )
    expect(admitting(bob)).toEqual([false, false])
  })

  it.each([
    ['for a minute more, even across a restart', [ann], true],
    ['no longer if it is a removed validator', [ann, bob], false]
  ])('is admitted by the new node while that catches up, and %s', async (_, earlier, hasGrace) => {
    const node = new Node(new Set())
    onTestFinished(() => node.stop())
    await saveInviter(node.ledgers, ann, 2, bob)
    await node.start()
    expect(node.guests.has(bob)).toBe(true)
    for (const unl of [earlier, [ann, newKey()]]) await node.changeValidators(unl)
    await pass(50)
    await node.start()
    expect(node.guests.has(bob)).toBe(hasGrace)
    await pass(12)
    expect(node.guests.has(bob)).toBe(false)
  })
})

describe('a restored validator', () => {
  it('takes no guest from its peers and gives none back, until its operator has decided', async () => {
    const { host, other, admitting } = await createPair('observer')
    const [relay, expelled] = [ann, bob]
    await host.guests.setObserver(relay, true)
    await host.restore({ own: [relay, expelled] })
    expect([admitting(relay), admitting(expelled)]).toEqual([
      [false, true],
      [false, false]
    ])
    await host.changeValidators(host.chain.agreed.unl)
    await other.changeValidators(other.chain.agreed.unl)
    expect(host.held.has(relay)).toBe(true)
    await expelGuest(host.view, relay)
    expect([host.held.has(relay), other.guests.has(relay)]).toEqual([false, false])
  })

  it('takes from its peers what it revokes while it holds guests, also from one that was away', async () => {
    const { host, other, take, admitting } = await createPair('validator')
    await host.restore({ own: [newKey()] })
    await host.invitations.approve({ ...request, admits: 'validator' })
    await take(ann)
    await host.guests.setCandidates([bob], true)
    expect([other.guests.has(ann), other.guests.has(bob)]).toEqual([true, true])
    await host.invitations.revoke()
    expect(admitting(ann)).toEqual([false, false])
    other.stop()
    await host.guests.setCandidates([bob], false)
    for (const node of [host, other]) await node.start()
    await pass()
    expect(admitting(bob)).toEqual([false, false])
    await host.guests.setObserver(bob, true)
    expect(admitting(bob)).toEqual([true, true])
  })

  it('ends at its peers the invitations from before the restore', async () => {
    const { host, take, admitting } = await createPair('validator')
    await take(ann)
    await host.restore({ own: [bob] })
    expect(admitting(ann)).toEqual([false, false])
  })

  it("holds another's guest until that host has sent its whole list", async () => {
    const { host, other } = await createPair('observer')
    await host.restore({ own: [ann] })
    await other.restore({ others: [ann] })
    expect(other.held.has(ann)).toBe(true)
    expect(examineHolds(other.view)).toMatchObject([{ code: 'restore-holds', found: expect.stringContaining(ann) }])
    await expelGuest(host.view, ann)
    await pass()
    expect([other.held.has(ann), examineHolds(other.view)]).toEqual([false, []])
  })

  it.each(['own', 'others'])('tells its peers whom it expels of the %s, until a ledger closes', async (list) => {
    const { host, other } = await createPair('validator')
    await pass()
    await host.restore({ [list]: [ann], sinceMs: Date.now() })
    await expelGuest(host.view, ann)
    await host.start()
    expect([host.guests.expelled, other.guests.expelled, other.guests.has(ann)]).toEqual([[ann], [ann], false])
    for (const node of [host, other]) await node.changeValidators(node.chain.agreed.unl)
    await pass(61)
    expect([host.guests.expelled, other.guests.expelled]).toEqual([[], []])
  })

  it('makes no guest of a confirmed node that only hp.cfg lists', async () => {
    const { host, other } = await createPair('observer')
    host.observers = [ann]
    await host.restore({ listed: [ann] })
    await expect(expelGuest(host.view, ann)).rejects.toThrow(/hp.cfg lists it/)
    expect(host.held.has(ann)).toBe(true)
    await admitGuest(host.view, ann)
    await pass()
    expect([host.held.has(ann), other.guests.has(ann)]).toEqual([false, false])
  })

  it('holds no observer that has come into hp.cfg since', async () => {
    const { host } = await createPair('observer')
    host.observers = [ann]
    await host.restore({ others: [ann, bob], sinceMs: Date.now() })
    expect([host.held.has(ann), host.held.has(bob)]).toEqual([false, true])
  })
})
