import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { REQUEST_BATCH } from '../../../../src/base/codec/index.ts'
import * as crypto from '../../../../src/base/crypto/keys.ts'
import { closeLedger, nextTip } from '../../../../src/consensus/close-ledger.ts'
import { dedupLogAt } from '../../../../src/consensus/dedup-log.ts'
import type { BatchInput } from '../../../../src/consensus/request-batches.ts'
import { PendingInputs } from '../../../../src/engine/mempool/pending-inputs.ts'
import { ForwardBook, indexInputs } from '../../../../src/engine/replication/driver/forward-book.ts'
import { UserProofs } from '../../../../src/engine/replication/driver/user-proofs.ts'
import { ForwardInbox } from '../../../../src/engine/replication/forwarding/inbox.ts'
import { BatchIntake } from '../../../../src/engine/replication/inputs/batch-intake.ts'
import { type BatchParts, signRequests } from '../../../helpers/request-batch.ts'
import { makeConfig, makeProposal } from '../../consensus/helpers.ts'
import { log, makeSigner, makeTip, NETWORK, signForward, TestUser } from './forwarding/helpers.ts'

vi.mock('../../../../src/base/crypto/keys.ts', { spy: true })

const NOW = 1_000_000
const CONFIG = { ...makeConfig(1), ledgerInputBytes: 10_000 }
const signer = makeSigner()
const sign = (parts: Partial<BatchParts> = {}) =>
  signRequests(signer, { networkId: NETWORK, expiryMs: NOW + 1000, ...parts })

beforeEach(() => void vi.useFakeTimers({ now: NOW, toFake: ['Date'] }))
afterEach(() => void vi.useRealTimers())

/** The two ways of a batch into a validator. */
class Entrance {
  tip = makeTip(10)
  isUpdated = true
  correctionMs = 0
  readonly told: string[] = []
  readonly pending = new PendingInputs()
  readonly proofs = new UserProofs(NETWORK)
  readonly intake = new BatchIntake({
    clock: { now: () => Date.now() + this.correctionMs },
    networkId: NETWORK,
    pending: this.pending,
    tip: this.tip,
    isBeingUpgraded: () => !this.isUpdated,
    inputBytes: () => 200,
    onQueued: () => {},
    log
  })
  readonly inbox = new ForwardInbox({
    book: new ForwardBook(NETWORK, this.proofs),
    log,
    proposes: () => true,
    isTooNew: () => !this.isUpdated,
    refusesUnsigned: () => true,
    tip: () => this.tip,
    knownFrom: 0,
    inputBytes: () => 1000,
    fetch: () => Promise.reject(new Error('gone')),
    sourceOf: String,
    onInputs: () => {},
    onBadForward: () => this.told.push('blamed')
  })

  constructor() {
    this.intake.connect({ driver: this, proofs: this.proofs })
    for (const name of ['taken', 'expired', 'dropped'] as const) this.intake.events.on(name, () => this.told.push(name))
  }

  offer({ user, content, batch }: BatchInput, isOneTime = false) {
    return this.intake.offer({ user, content, signature: batch.signature, origin: '192.0.2.1', isOneTime })
  }

  async forward(...batches: BatchInput[]): Promise<string> {
    const observer = makeSigner()
    const inputs = indexInputs({ users: [], inputs: batches.map((input) => ({ ...input, ordinal: 0 })) })
    return (await this.inbox.receive(observer.publicKey, { forward: signForward(observer, { inputs }) })).verdict
  }

  close(timeMs: number, ...inputs: BatchInput[]): void {
    const ledger = closeLedger(this.tip, [{ ...makeProposal(CONFIG.unl[0]!, { timeMs }), inputs }], CONFIG)
    this.tip = nextTip(this.tip, ledger)
    this.intake.ledgerClosed(ledger)
    this.pending.ledgerClosed(ledger.inputs)
    this.inbox.ledgerClosed(ledger)
  }

  loseRecords(): void {
    this.tip = { ...this.tip, taken: dedupLogAt(this.tip.taken.link) }
  }
}

const forge = (input: BatchInput): BatchInput => ({ ...input, batch: { ...input.batch, signature: Buffer.alloc(64) } })

describe('the intake', () => {
  it('queues a batch once, and names its ledger to whoever has the signature', () => {
    const [node, input] = [new Entrance(), sign()]
    const statuses = [input, input, forge(input)].map((each) => node.offer(each).status)
    expect([statuses, node.pending.size]).toEqual([['queued', 'queued', 'refused'], 1])
    node.close(NOW, input)
    node.close(NOW + 5000)
    expect(node.told).toEqual(['taken'])
    expect(node.offer(input)).toEqual({ status: 'taken', id: input.id, seq: 11 })
    expect(node.offer(forge(input))).toMatchObject({ code: 'bad_signature' })
  })

  it.each([
    ['malformed', { ...sign(), content: Buffer.from('pay 1') }],
    ['other_network', sign({ networkId: 'ee'.repeat(32) })],
    ['bad_signature', { ...sign(), user: makeSigner().publicKey }],
    ['expiry_too_far', sign({ expiryMs: NOW + REQUEST_BATCH.lifeMs + 1 })],
    ['too_large', sign({ messages: ['x'.repeat(200)] })]
  ])('refuses with %s', (code, input) => {
    const node = new Entrance()
    expect(node.offer(input)).toMatchObject({ status: 'refused', code })
    expect(node.pending.size).toBe(0)
  })

  it.for([-30_000, 30_000])(
    "queues the longest life by either clock, if the validators' differ by %i ms",
    (offsetMs) => {
      const node = new Entrance()
      node.correctionMs = offsetMs
      const laterMs = NOW + Math.max(0, offsetMs)
      const input = sign({ expiryMs: laterMs + REQUEST_BATCH.lifeMs })
      expect(node.offer(input).status).toBe('queued')
      expect(node.offer(sign({ expiryMs: input.batch.expiryMs + 1 }))).toMatchObject({ code: 'expiry_too_far' })
      node.close(laterMs, input)
      expect(node.told).toEqual(['taken'])
    }
  )

  it('refuses before the update and during a stop, and reports what a stop drops', () => {
    const node = new Entrance()
    node.offer(sign())
    node.pending.close('stopping')
    node.pending.dropUnselected()
    expect([node.told, node.offer(sign())]).toMatchObject([['dropped'], { code: 'stopping' }])
    node.isUpdated = false
    expect(node.offer(sign())).toMatchObject({ code: 'catching_up', reason: expect.stringContaining('wire version') })
  })

  it('says "expired" by the time of a ledger, and never by its clock', () => {
    const [node, input] = [new Entrance(), sign({ expiryMs: NOW - 5 })]
    expect(node.offer(input).status).toBe('queued')
    node.close(NOW - 6)
    expect(node.told).toEqual([])
    node.close(NOW - 5)
    expect([node.told, node.offer(input).status, node.pending.size]).toEqual([['expired'], 'expired', 0])
  })

  it('takes nothing and denies nothing that a missing record may hold', () => {
    const [node, input] = [new Entrance(), sign()]
    node.close(NOW, input)
    node.loseRecords()
    expect(node.offer(input)).toMatchObject({ code: 'catching_up' })
    node.close(NOW + 1000)
    expect([input, sign({ expiryMs: NOW + 2000 })].map((each) => node.offer(each).status)).toEqual([
      'unknown',
      'queued'
    ])
  })

  it('takes a new batch, but no forgotten one, while the first ledger after a halt is being stored', () => {
    const [node, old, later] = [new Entrance(), sign(), NOW + 86_400_000]
    node.close(NOW, old)
    vi.setSystemTime(later)
    node.tip = nextTip(node.tip, closeLedger(node.tip, [makeProposal(CONFIG.unl[0]!, { timeMs: later })], CONFIG))
    expect(node.offer(old)).toMatchObject({ code: 'catching_up' })
    expect(node.offer(sign({ expiryMs: later + 1000 })).status).toBe('queued')
  })

  it('keeps a batch over the old ledger that ends a standstill, but not while its own clock is ahead', () => {
    const node = new Entrance()
    node.offer(sign())
    for (let count = 0; count < 15; count++) node.close(100)
    expect(node.told).toEqual([])
    node.close(100)
    expect([node.told, node.pending.size]).toEqual([['dropped'], 0])
  })

  it("counts a life from the ledgers' time while that is ahead of the clock", () => {
    const node = new Entrance()
    node.close(5 * NOW)
    expect(node.offer(sign({ expiryMs: node.intake.nowMs + REQUEST_BATCH.lifeMs })).status).toBe('queued')
  })

  it('checks a signature once, however the batch comes again', async () => {
    const [node, input] = [new Entrance(), sign()]
    const verify = vi.mocked(crypto.verifySignature).mockClear()
    node.offer(input)
    node.offer(input)
    await node.proofs.checkInputs([input])
    expect(verify).toHaveBeenCalledTimes(1)
    await expect(node.proofs.checkInputs([forge(input)])).rejects.toThrow('not signed by')
  })

  it("selects batches without a proof, beside their user's other inputs", () => {
    const [node, user] = [new Entrance(), new TestUser(makeSigner().publicKey)]
    const [alone, own] = [sign(), signRequests(user.signer, { networkId: NETWORK, expiryMs: NOW })]
    node.offer(alone)
    node.offer(own)
    const plain = user.send(node.pending, 'pay 2')
    const { users, inputs } = node.pending.select(1000, [])
    expect([users, inputs.map(({ id }) => id)]).toEqual([[user.entry], [plain, alone.id, own.id]])
  })
})

describe('a forward', () => {
  it('needs no proof of a connection, and waits until any ledger has it or it expires', async () => {
    const [node, first, second] = [new Entrance(), sign(), sign({ nonce: 1 })]
    expect(await node.forward(first, second)).toBe('taken')
    node.close(NOW, first)
    expect([node.inbox.hasInputs, await node.forward(first)]).toEqual([true, 'known'])
    node.close(NOW + 1000)
    expect(node.inbox.hasInputs).toBe(false)
  })

  it('is refused if forged or of another network, with blame', async () => {
    const node = new Entrance()
    for (const input of [forge(sign()), sign({ networkId: 'ee'.repeat(32) })]) await node.forward(input)
    expect([node.told, node.inbox.size]).toEqual([['blamed', 'blamed'], 0])
  })

  it('is refused before the update, and while live records are missing', async () => {
    const [old, lacking] = [new Entrance(), new Entrance()]
    old.isUpdated = false
    lacking.close(NOW, sign({ nonce: 1 }))
    lacking.loseRecords()
    expect([await old.forward(sign()), await lacking.forward(sign())]).toEqual(['refused', 'refused'])
  })
})

describe('an idempotent batch', () => {
  const [own, rival] = ['a', 'b'].map((text) => sign({ isIdempotent: true, messages: [text] })) as [
    BatchInput,
    BatchInput
  ]

  it('waits no longer when a ledger takes another with its claim', () => {
    const node = new Entrance()
    expect([node.offer(own).status, node.offer(rival).status, node.pending.size]).toEqual(['queued', 'queued', 1])
    node.close(NOW, rival)
    expect([node.told, node.pending.size]).toEqual([['taken'], 0])
    expect(node.offer(own)).toMatchObject({ status: 'taken', id: rival.batch.claim, idempotent: { id: own.id } })
  })
})
