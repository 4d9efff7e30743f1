import { pino } from 'pino'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { CLOCK_ID, encodeClaim } from '../../../../src/base/model/no-effect-proof.ts'
import { checkNoEffectProof, checkTimeProof } from '../../../../src/client/receipts/no-effect-proof.ts'
import { LedgerProofs } from '../../../../src/users/requests/service/ledger-proofs.ts'
import {
  NO_EFFECT_PROOF_LIMITS,
  NoEffectProofs,
  type NoEffectProofsOptions
} from '../../../../src/users/requests/service/no-effect-proofs.ts'
import type { NotExecuted, Outcome } from '../../../../src/users/requests/types.ts'
import { PaperNetwork, signersOf } from './rig.ts'

const EXPIRED: Outcome = { status: 'not_executed', code: 'expired', reason: 'too late' }
const RAN: Outcome = { status: 'answered', seq: 1, answers: [] }
const FORGOTTEN: Outcome = { status: 'unknown', code: 'forgotten', reason: 'it is gone' }
const USER = 'ab'.repeat(32)

type Handler = (request: Uint8Array, from: string, signal: AbortSignal) => Promise<Uint8Array>

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

/** Four validators, each with its own knowledge of a batch. The first tells its user that the batch has expired. */
async function startValidators(known: (Outcome | null)[]) {
  const paper = new PaperNetwork()
  const { signal } = new AbortController()
  const handlers = new Map<string, Handler>()
  const nodes = signersOf(paper.config).map(
    (signer, index) =>
      new NoEffectProofs({
        outcomes: { inquire: async () => known[index] },
        proofs: new LedgerProofs(paper),
        networkId: paper.id,
        signer,
        chain: { agreed: paper.config },
        network: {
          handle: async (...args: unknown[]) => void handlers.set(signer.publicKey, args[3] as Handler),
          request: (key: string, _service: string, request: Uint8Array) => handlers.get(key)?.(request, 'peer', signal)
        },
        engine: { status: { connectedValidators: paper.config.unl } },
        log: pino({ level: 'silent' })
      } as unknown as NoEffectProofsOptions)
  )
  for (const node of nodes) await node.serve()
  const { content } = paper.batch(USER, ['a'])
  const batch = { user: USER, content, signature: new Uint8Array(64), wantsReceipts: true, wantsNoEffectProof: true }
  const submit = () => nodes[0]!.addTo(EXPIRED as NotExecuted, { ...batch, origin: '198.51.100.1', signal })
  const check = ({ verdict }: NotExecuted) => checkNoEffectProof(verdict, batch, { network: paper.id })
  const ask = (request: Uint8Array) => [...handlers.values()][0]!(request, 'peer', signal)
  return { submit, check, ask, handlers, network: paper.id, proveTime: () => nodes[0]!.proveTime() }
}

async function settle<T>(promise: Promise<T>): Promise<T> {
  await vi.advanceTimersByTimeAsync(2 * NO_EFFECT_PROOF_LIMITS.waitMs)
  return await promise
}

it('no validator signs for a batch that has run, may still run, or that it has forgotten', async () => {
  const { submit } = await startValidators([EXPIRED, RAN, null, FORGOTTEN])
  expect(await settle(submit())).toEqual(EXPIRED)
})

it('waits for a validator that is a moment behind', async () => {
  const known = [EXPIRED, null, FORGOTTEN, FORGOTTEN]
  const { submit, check } = await startValidators(known)
  const outcome = submit()
  await vi.advanceTimersByTimeAsync(NO_EFFECT_PROOF_LIMITS.waitMs / 2)
  known[1] = EXPIRED
  const proven = (await settle(outcome)) as NotExecuted
  expect(proven.verdict?.signatures.filter(Boolean)).toHaveLength(2)
  expect(() => check(proven)).not.toThrow()
})

it('signs nothing about another branch, refuses what is no claim, and bounds the proofs of an address', async () => {
  const { submit, ask } = await startValidators([EXPIRED, null, null, null])
  const claims = [0, 7].map((recoveredAt) => ask(encodeClaim({ id: USER, expiryMs: 1, recoveredAt })))
  expect((await Promise.all(claims)).map(({ length }) => length)).toEqual([64, 0])
  for (const bytes of [new Uint8Array(47), new Uint8Array(48).fill(255)])
    await expect(ask(bytes)).rejects.toThrow('not a claim')
  const outcomes = await settle(Promise.all([submit(), submit(), submit()]))
  expect(outcomes).toMatchObject([{ code: 'expired' }, { code: 'expired' }, { code: 'busy' }])
})

it('signs a time only once its own clock has reached it, whatever its ledgers say', async () => {
  const { ask } = await startValidators([EXPIRED, EXPIRED, EXPIRED, EXPIRED])
  const claims = [-60_000, 1000, NO_EFFECT_PROOF_LIMITS.waitMs + 1000].map((aheadMs) =>
    ask(encodeClaim({ id: CLOCK_ID, expiryMs: Date.now() + aheadMs, recoveredAt: 0 }))
  )
  expect((await settle(Promise.all(claims))).map(({ length }) => length)).toEqual([64, 64, 0])
})

it('proves its time with a quorum, once for all who ask together', async () => {
  const { proveTime, handlers, network } = await startValidators([null, null, null, null])
  const [, second, third] = [...handlers.keys()] as [string, string, string]
  const refuse = vi.fn(async () => new Uint8Array())
  handlers.set(second, refuse)
  const nowMs = Date.now()
  const proofs = [...(await Promise.all([proveTime(), proveTime()])), await proveTime()]
  expect(proofs.map((proof) => checkTimeProof(proof, { network }))).toEqual([nowMs, nowMs, nowMs])
  expect(refuse).toHaveBeenCalledOnce()
  handlers.set(third, refuse)
  await vi.advanceTimersByTimeAsync(NO_EFFECT_PROOF_LIMITS.timeProofMs)
  expect(await settle(proveTime())).toBeNull()
})
