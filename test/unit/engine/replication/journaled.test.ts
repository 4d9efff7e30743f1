import { pino } from 'pino'
import { describe, expect, it } from 'vitest'
import {
  encodeProposalMessage,
  encodeUserList,
  SIGNING_DOMAINS,
  signPayload,
  voteBytes
} from '../../../../src/base/codec/index.ts'
import { type JournalRecord, JournalVote } from '../../../../src/base/codec/pb/journal.ts'
import { createKeyPair, Signer } from '../../../../src/base/crypto/index.ts'
import type { ProposalUser } from '../../../../src/base/model/index.ts'
import { closeLedger, type LedgerTip } from '../../../../src/consensus/close-ledger.ts'
import { Consensus } from '../../../../src/consensus/consensus.ts'
import { dedupLogAt } from '../../../../src/consensus/dedup-log.ts'
import { Journal, JournalError } from '../../../../src/engine/replication/driver/journal.ts'
import { addLock, addProposal, addVote, restoreJournaled } from '../../../../src/engine/replication/driver/journaled.ts'
import { ProposalPool } from '../../../../src/engine/replication/driver/proposal-pool.ts'
import { MemoryFile } from '../../../helpers/memory-file.ts'
import { certify, GENESIS, makeConfig, SIGNERS, ZERO } from '../../storage/ledger/chain.ts'
import { signForward, TestUser } from './forwarding/helpers.ts'

const log = pino({ level: 'silent' })
const signer = new Signer(createKeyPair())

const { networkId, timeMs, result } = ZERO.header
const { stateRoot, configHash } = result
const tip = {
  networkId,
  seq: 0,
  hash: ZERO.hash,
  timeMs,
  stateRoot,
  configHash,
  inputCount: 0,
  forwarded: new Map(),
  nonces: new Map(),
  hasSignedInputs: false,
  taken: dedupLogAt(undefined)
}

function restore(...records: JournalRecord[]): Promise<unknown> {
  const pool = new ProposalPool({ networkId, signer, log, inputBytes: () => 1024, fetch: async () => [] })
  return restoreJournaled(records, tip, pool, GENESIS.config, signer.publicKey)
}

const bytes = (text: string): Uint8Array<ArrayBuffer> => new Uint8Array(Buffer.from(text))
const lock = { seq: 1, round: 0, hash: new Uint8Array(32), proposals: [new Uint8Array(32)], prevotes: bytes('') }

describe('records of a journal that its validator cannot have written', () => {
  const cases: [string, JournalRecord][] = [
    ['a proposal that is none', { proposal: bytes('no proposal') }],
    ['content that is none', { content: bytes('no proposal') }],
    ['a vote that is none', { vote: JournalVote.decode(JournalVote.encode({ payload: bytes('no vote') })) }],
    ['a lock without its proposals', { lock }],
    ['a lock on nothing', { lock: { ...lock, proposals: [] } }],
    ['a lock with a hash of another length', { lock: { ...lock, proposals: [new Uint8Array(30)] } }]
  ]
  for (const [name, record] of cases) {
    it(`are refused with what to do: ${name}`, async () => {
      await expect(restore(record)).rejects.toThrow(JournalError)
      await expect(restore(record)).rejects.toThrow(/hist\/journal.*move hist\/journal away/)
    })
  }
})

it('what was said on a ledger that all have lost since binds on no other one', async () => {
  const pool = new ProposalPool({ networkId, signer, log, inputBytes: () => 1024, fetch: async () => [] })
  const sayOn = (lcl: string): JournalRecord[] => {
    const selection = { users: [], inputs: [], forwards: [] }
    const { whole, proposal } = pool.create({
      seq: 1,
      lcl,
      timeMs,
      result: { ...result, status: 'ok' },
      selection,
      approvals: []
    })
    const payload = voteBytes(networkId, { seq: 1, round: 0, kind: 'prevote', hash: proposal.hash })
    const { signature } = signPayload(SIGNING_DOMAINS.vote, payload, signer)
    const vote = { payload, signature, proposals: [] }
    return [{ proposal: encodeProposalMessage(whole) }, { vote }]
  }
  const [lost, here] = [sayOn('ab'.repeat(32)), sayOn(tip.hash)]
  expect(await restore(...here)).toMatchObject({
    abstentionReasons: [],
    votes: [{}],
    journaled: { proposal: { lcl: tip.hash } }
  })
  expect(await restore(...lost)).toMatchObject({
    abstentionReasons: [{ cause: 'parent-replaced', mayVoteFrom: 2 }],
    votes: [],
    journaled: { proposal: null }
  })
  expect(await restore(...lost, ...here)).toMatchObject({
    abstentionReasons: [{ cause: 'parent-replaced', mayVoteFrom: 2 }],
    votes: [{}],
    journaled: { votes: [{}] }
  })
})

it.each(['lock', 'pledge'])(
  'a %s that a damaged ledger hides is not voted against, and binds once that is mended',
  async (kind) => {
    // All must vote: nothing else would keep this validator silent.
    const [self, ...others] = SIGNERS.slice(0, 3) as [Signer, ...Signer[]]
    const config = makeConfig([self, ...others])
    const makePool = (by: Signer) =>
      new ProposalPool({ networkId, signer: by, log, inputBytes: () => 1024, fetch: async () => [] })
    const pool = makePool(self)
    const observer = new Signer(createKeyPair())
    const user = new TestUser(observer.publicKey, networkId)
    const inputs = ['x', 'y'].map((text, ordinal) => ({ user: 0, ordinal, content: Buffer.from(text) }))
    const batch = await pool.forwardBook.check(
      pool.forwardBook.open(signForward(observer, { networkId, untilSeq: 40, users: [user.entry], inputs }))
    )
    // An earlier ledger had room for the first input alone, so that the batch is proposed again.
    const whole: LedgerTip = { ...tip, forwarded: new Map([[batch?.inputs[0]?.id ?? '', 40]]) }
    const result = { status: 'ok' as const, ...{ stateRoot, configHash, outputsRoot: ZERO.header.result.outputsRoot } }
    const selection = { users: [], inputs: [], forwards: batch === null ? [] : [batch] }
    const { proposal } = pool.create({ seq: 1, lcl: tip.hash, timeMs, result, selection, approvals: [] })
    const ledger = closeLedger(whole, [proposal], config)
    expect(ledger.inputs).toHaveLength(1)

    const file = new MemoryFile()
    const { journal } = await Journal.open(file, networkId, self.publicKey)
    const vote = { seq: 1, round: 0, kind: 'precommit' as const, hash: ledger.hash }
    const prevotes = kind === 'lock' ? certify(ledger, [self, ...others]) : null
    addLock(journal, { round: 0, ledger, proposals: [proposal], prevotes }, pool, new Set(), [...config.unl])
    const signed = signPayload(SIGNING_DOMAINS.vote, voteBytes(networkId, vote), self)
    const { signature } = signed
    // A compacted journal holds a pledge without its vote.
    if (kind === 'lock')
      addVote(journal, { signed, vote: { ...vote, validator: self.publicKey, signature, proposals: [] } })
    await journal.flush()
    const { records } = await Journal.open(file, networkId, self.publicKey)
    const restoreOn = async (on: LedgerTip, isWhole: boolean) =>
      (await restoreJournaled(records, on, makePool(self), config, self.publicKey, isWhole))?.journaled ?? null

    const hidden = await restoreOn(tip, false)
    const core = new Consensus({
      self: self.publicKey,
      config,
      tip,
      journaled: hidden,
      abstentionReasons: [{ cause: 'history-incomplete', mayVoteFrom: 64 }]
    })
    expect(core.abstention).not.toBeNull()
    core.step({ type: 'certified', ledger, certificate: certify(ledger, [self, ...others]) })
    expect(core).toMatchObject({ seq: 2, abstention: null })
    expect((await restoreOn(whole, true))?.lock?.ledger.hash).toBe(ledger.hash)
    await expect(restoreOn(tip, true)).rejects.toThrow(JournalError)
  }
)

it('one whose journal knows later ledgers than its store closes none of them again while it is alone', async () => {
  const sayOn = (seq: number): JournalRecord => {
    const payload = voteBytes(networkId, { seq, round: 0, kind: 'prevote', hash: null })
    return {
      vote: {
        payload,
        signature: signPayload(SIGNING_DOMAINS.vote, payload, signer).signature,
        proposals: []
      }
    }
  }
  expect(await restore(sayOn(1))).toMatchObject({ abstentionReasons: [] })
  expect(await restore(sayOn(1), sayOn(3))).toMatchObject({
    abstentionReasons: [{ cause: 'ledgers-lost', mayVoteFrom: 4 }],
    votes: [{}]
  })
})

describe('the users that a proposal names', () => {
  const makePool = () => new ProposalPool({ networkId, signer, log, inputBytes: () => 1024, fetch: async () => [] })
  const makeUsers = (count: number) =>
    Array.from({ length: count }, () => new TestUser(signer.publicKey, networkId).entry).sort((a, b) =>
      a.key < b.key ? -1 : 1
    )
  const keysOf = (users: ProposalUser[]) => users.map(({ key }) => key)
  const [some, others] = [makeUsers(20), makeUsers(20)]
  const pool = makePool()

  /** Adds the own proposal for ledger `seq`, and returns how many bytes that took. */
  async function propose(journal: Journal, file: MemoryFile, seq: number, users: ProposalUser[]): Promise<number> {
    const before = file.bytes.length
    const draft = { seq, lcl: tip.hash, timeMs, result: { ...result, status: 'ok' as const }, approvals: [] }
    const { whole } = pool.create({ ...draft, selection: { users, inputs: [] } })
    addProposal(journal, 'proposal', whole)
    await journal.flush()
    return file.bytes.length - before
  }

  /** Those of the own proposal for ledger `seq`, as a node knows them that starts with this journal. */
  async function usersIn(records: JournalRecord[], seq: number): Promise<string[] | undefined> {
    const before = { ...tip, seq: seq - 1 }
    const restored = await restoreJournaled(records, before, makePool(), GENESIS.config, signer.publicKey)
    const proposal = restored?.journaled.proposal
    return proposal == null ? undefined : keysOf(proposal.users)
  }

  async function open(file: MemoryFile): Promise<{ journal: Journal; records: JournalRecord[] }> {
    return Journal.open(file, networkId, signer.publicKey)
  }

  it('are written once, as long as they are the same, and read back with each', async () => {
    const file = new MemoryFile()
    const { journal } = await open(file)
    expect(await propose(journal, file, 1, some)).toBeGreaterThan(2000)
    expect(await propose(journal, file, 2, some)).toBeLessThan(600)
    expect(await propose(journal, file, 3, others)).toBeGreaterThan(2000)
    expect(await usersIn((await open(file)).records, 3)).toEqual(keysOf(others))
    expect(await propose(journal, file, 4, some)).toBeLessThan(600)
    expect(await usersIn((await open(file)).records, 4)).toEqual(keysOf(some))
  })

  it('are written again in a compacted journal', async () => {
    const file = new MemoryFile()
    const { journal } = await open(file)
    await propose(journal, file, 1, some)
    journal.add({ content: bytes('x'.repeat(5 * 1024 * 1024)) })
    await journal.flush()
    await journal.ledgerClosed()
    await propose(journal, file, 2, some)
    expect(file.bytes.length).toBeLessThan(10_000)
    expect(await usersIn((await open(file)).records, 2)).toEqual(keysOf(some))
  })

  it('are not guessed where they are missing, or others stand in their place', async () => {
    const file = new MemoryFile()
    const { journal } = await open(file)
    await propose(journal, file, 1, some)
    const { records } = await open(file)
    const part = (users: ProposalUser[]) => ({ part: encodeUserList(users) })
    expect(Buffer.from(records[0]?.part ?? [])).toEqual(Buffer.from(part(some).part))
    await expect(usersIn(records.slice(1), 1)).rejects.toThrow(/lacks a list.*move hist\/journal away/)
    await expect(usersIn([part(others), ...records.slice(1)], 1)).rejects.toThrow(JournalError)
    expect(await usersIn([part(others), ...records], 1)).toEqual(keysOf(some))
  })

  it('stand with each proposal in a journal of the version before', async () => {
    const { whole } = pool.create({
      ...{ seq: 1, lcl: tip.hash, timeMs, result: { ...result, status: 'ok' as const }, approvals: [] },
      selection: { users: some, inputs: [] }
    })
    expect(await usersIn([{ proposal: encodeProposalMessage(whole) }], 1)).toEqual(keysOf(some))
  })
})
