import { expect, it, vi } from 'vitest'
import { EMPTY_OUTPUTS_ROOT } from '../../../../src/base/codec/index.ts'
import * as crypto from '../../../../src/base/crypto/keys.ts'
import { loadSodium } from '../../../../src/base/crypto/sodium.ts'
import { dedupLogAt } from '../../../../src/consensus/dedup-log.ts'
import { PendingInputs } from '../../../../src/engine/mempool/pending-inputs.ts'
import { openProposal } from '../../../../src/engine/replication/driver/proposal-parts.ts'
import { ProposalPool } from '../../../../src/engine/replication/driver/proposal-pool.ts'
import { BatchIntake } from '../../../../src/engine/replication/inputs/batch-intake.ts'
import { RequestService } from '../../../../src/users/requests/service/request-service.ts'
import type { Submission } from '../../../../src/users/requests/types.ts'
import { log, makeSigner } from '../../../unit/engine/replication/forwarding/helpers.ts'
import { NETWORK_ID as networkId } from '../../../unit/users/helpers.ts'
import { faultOf, NOW_MS, signedAsk, startHttp } from '../../../unit/users/http/helpers.ts'

vi.mock('../../../../src/base/crypto/keys.ts', { spy: true })

const ZERO = '00'.repeat(32)
const result = { status: 'ok', stateRoot: ZERO, outputsRoot: EMPTY_OUTPUTS_ROOT, configHash: ZERO } as const

/** The real parts from a submission to the proposals. No ledger closes, so each proposal repeats all batches. */
function makeValidator() {
  const shared = { networkId, log, inputBytes: () => 65_536 }
  const pool = new ProposalPool({ ...shared, signer: makeSigner(), fetch: async () => [] })
  const pending = new PendingInputs()
  const tip = { seq: 0, timeMs: NOW_MS, taken: dedupLogAt(undefined) }
  const options = { pending, tip, isBeingUpgraded: () => false, onQueued: () => {} }
  const intake = new BatchIntake({ ...shared, ...options })
  intake.connect({ driver: { tip }, proofs: pool.proofs })
  const { signal } = new AbortController()
  const engine = { submitBatch: intake.offer.bind(intake), onBatch: intake.events.on.bind(intake.events) }
  const service = new RequestService({ engine, signal, log } as unknown as ConstructorParameters<
    typeof RequestService
  >[0])
  const propose = (seq: number) =>
    pool.create({ seq, lcl: ZERO, timeMs: NOW_MS, result, selection: pending.select(1e6, []), approvals: [] }).whole
  return { pool, pending, service, propose }
}

const verificationsOf = ({ user }: Pick<Submission, 'user'>): number =>
  vi.mocked(crypto.verifySignature).mock.calls.filter(([key]) => key === user).length

it('verifies a batch once at each validator, and not at all at the one that has signed it', async () => {
  const { ask, node } = await startHttp()
  await ask('/v1/request', { body: 'unsigned' })
  await ask('/v1/request', signedAsk(['signed']))
  const [unsigned, signed] = node.submitted as [Submission, Submission]
  const { headers, body: content } = signedAsk(['by WebSocket'])
  const signature = Buffer.from(headers['HP-Signature'], 'hex')
  const called = {
    user: headers['HP-User'],
    content,
    signature,
    wantsReceipts: false,
    origin: '',
    signal: signed.signal
  }

  const validators = Array.from({ length: 4 }, makeValidator)
  for (const submission of [unsigned, signed, called, called]) void validators[0]?.service.submit(submission)
  void validators[1]?.service.submit(called)
  expect(validators.map(({ pending }) => pending.size)).toEqual([3, 1, 0, 0])
  for (const seq of [1, 2]) {
    for (const message of validators.map(({ propose }) => propose(seq))) {
      for (const { pool } of validators)
        expect(await pool.take(message, openProposal(message, networkId), [])).not.toBeNull()
    }
  }
  expect([unsigned, signed, called].map(verificationsOf)).toEqual([3, 4, 4])
})

it('submits no batch of an HTTP caller whose signature is false', async () => {
  const { ask, node } = await startHttp()
  const { headers } = signedAsk(['a'])
  expect(faultOf(await ask('/v1/request', { ...signedAsk(['b']), headers }))).toBe('401 bad_signature refused')
  expect(node.submitted).toEqual([])
})

it.skipIf(loadSodium() === null).each([
  ['no key', {}],
  ['a UUID', { 'Idempotency-Key': '3b241101-e2bb-4255-8caf-4136c566a962' }]
])('derives the one-time user once for a request with %s', async (_, headers) => {
  const { ask } = await startHttp()
  const derive = vi.spyOn(loadSodium() as NonNullable<ReturnType<typeof loadSodium>>, 'crypto_sign_seed_keypair')
  const { status } = await ask('/v1/request', { body: 'add 5', headers })
  const { length } = derive.mock.calls
  derive.mockRestore()
  expect([status, length]).toEqual([200, 1])
})
