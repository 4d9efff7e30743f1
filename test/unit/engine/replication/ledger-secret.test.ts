import { pino } from 'pino'
import { expect, it } from 'vitest'
import { deriveSeed } from '../../../../src/adapters/secret.ts'
import {
  decodeLedgerHeader,
  decodeProposalPayload,
  encodeLedgerHeader,
  genesisLedger,
  hashedHeaderOf
} from '../../../../src/base/codec/index.ts'
import { createKeyPair, Signer } from '../../../../src/base/crypto/index.ts'
import { WIRE } from '../../../../src/base/model/wire.ts'
import { wireNeededBy } from '../../../../src/base/model/wire-needs.ts'
import { closeLedger, tipOf } from '../../../../src/consensus/close-ledger.ts'
import { encodeExecution } from '../../../../src/contract/resident/frames.ts'
import { ProposalPool } from '../../../../src/engine/replication/driver/proposal-pool.ts'
import { executionOf } from '../../../../src/engine/run/run.ts'
import { GENESIS } from '../../storage/ledger/chain.ts'

const validator = createKeyPair()
const config = { ...GENESIS.config, unl: [validator.publicKey], wireVersion: WIRE.newest }
const zero = genesisLedger({ ...GENESIS, config })
const tip = tipOf(zero)

/** Closes the first ledger from a proposal of which a user knows every field. */
function close(isSalted: boolean, keys = validator, lcl = tip.hash) {
  const options = { log: pino({ level: 'silent' }), inputBytes: () => 0, fetch: async () => [] }
  const pool = new ProposalPool({ ...options, networkId: tip.networkId, signer: new Signer(keys) })
  const result = { ...zero.header.result, status: 'ok' as const }
  const draft = { seq: 1, lcl, timeMs: 5, result, selection: { users: [], inputs: [] }, approvals: [] }
  const { proposal, whole } = pool.create({ ...draft, isSalted })
  const { salt = [] } = decodeProposalPayload(whole.signed.payload)
  return { proposal, salt: Buffer.from(salt).toString('hex'), ledger: closeLedger(tip, [proposal], config) }
}

it('gives each proposal a new salt, derived from the secret key', () => {
  const others = [close(true, createKeyPair()), close(true, validator, '07'.repeat(32))]
  const salts = [close(true), ...others].map(({ salt }) => salt)
  expect(salts[0]).toMatch(/^[0-9a-f]{32}$/)
  expect(new Set(salts).size).toBe(3)
  expect(close(true).ledger.hash).not.toBe(close(false).ledger.hash)
})

it('lets no salted proposal count beside older releases', () => {
  expect([true, false].map((isSalted) => wireNeededBy(close(isSalted).proposal))).toEqual([WIRE.secrets, WIRE.oldest])
})

it('gives a ledger no secret that a user could guess, even if it raises the wire version', () => {
  expect(executionOf(close(false).ledger, config).secret).toBeUndefined()
})

it('finds the same secret in a stored header, and keeps its source out of receipts', () => {
  const { ledger, proposal } = close(true)
  const { secret } = executionOf(ledger, config)
  const header = decodeLedgerHeader(encodeLedgerHeader(ledger.header))
  expect(secret).toMatch(/^[0-9a-f]{64}$/)
  expect(executionOf({ ...ledger, header }, config).secret).toBe(secret)
  expect(Buffer.from(hashedHeaderOf(header)).toString('hex')).not.toContain(proposal.hash)
})

it('gives the secret to no read', () => {
  const execution = executionOf(close(true).ledger, config)
  const holds = (isRead: boolean) => encodeExecution(execution, '', isRead).includes(execution.secret as string)
  expect([holds(false), holds(true)]).toEqual([true, false])
})

it('derives another seed for each secret and label', () => {
  const [one, other] = ['01'.repeat(32), '02'.repeat(32)]
  const seeds = [deriveSeed(one, 'a'), deriveSeed(one, 'b'), deriveSeed(other, 'a'), deriveSeed(one, 'a')]
  expect(seeds.map((seed) => seed.length)).toEqual([32, 32, 32, 32])
  expect(new Set(seeds.map((seed) => seed.toString('hex'))).size).toBe(3)
})
