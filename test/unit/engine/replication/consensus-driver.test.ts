import { pino } from 'pino'
import { expect, it, onTestFinished, vi } from 'vitest'
import {
  decodeConsensusMessage,
  decodeProposalPayload,
  EMPTY_OUTPUTS_ROOT,
  encodeAttestationPayload,
  encodeConsensusMessage,
  genesisLedger,
  SIGNING_DOMAINS,
  signPayload,
  voteBytes
} from '../../../../src/base/codec/index.ts'
import type { Signer } from '../../../../src/base/crypto/index.ts'
import type { ProposalUser } from '../../../../src/base/model/index.ts'
import { closeLedger, tipOf } from '../../../../src/consensus/close-ledger.ts'
import { ConsensusDriver } from '../../../../src/engine/replication/driver/consensus-driver.ts'
import type { ConsensusDriverOptions } from '../../../../src/engine/replication/driver/driver-options.ts'
import { Journal } from '../../../../src/engine/replication/driver/journal.ts'
import { addVote, type OwnVote, restoreJournaled } from '../../../../src/engine/replication/driver/journaled.ts'
import { ProposalPool } from '../../../../src/engine/replication/driver/proposal-pool.ts'
import { IDLE_PARTNERS } from '../../../helpers/driver-parts.ts'
import { MemoryFile } from '../../../helpers/memory-file.ts'
import { makeConfig, SIGNERS } from '../../storage/ledger/chain.ts'

const log = pino({ level: 'silent' })
const config = makeConfig(SIGNERS.slice(0, 4))
const genesis = genesisLedger({ contractId: 'driver', config, stateRoot: '01'.repeat(32) })
const { networkId } = genesis.header
const signer = SIGNERS[0] as Signer
const ROUNDS = 1500
/** Make votes long: a journal of some megabytes needs fewer. */
const HINT = Array.from({ length: 100 }, () => networkId)

function voteOf(by: Signer, round: number, signature?: Uint8Array): OwnVote {
  const vote = { seq: 1, round, kind: 'prevote' as const, hash: null }
  const payload = voteBytes(networkId, vote)
  const signed =
    signature === undefined ? signPayload(SIGNING_DOMAINS.vote, payload, by) : { payload, key: by.publicKey, signature }
  return { vote: { ...vote, validator: by.publicKey, signature: signed.signature, proposals: HINT }, signed }
}

const OPTIONS = {
  signer,
  log,
  abstentionReasons: [],
  timeouts: { proposeMs: 1, prevoteMs: 1, precommitMs: 1, stepMs: 0, maxMs: 1, resendMs: 1000 },
  maxGossipBytes: 1024 * 1024,
  peers: { relaysGossip: false, publish: () => {}, repeatTo: () => {} },
  approvals: { own: [], hear: () => {} },
  lifecycle: { fail: (error: unknown) => expect.fail(String(error)) }
} satisfies Partial<ConsensusDriverOptions>

function makePool(of: string): ProposalPool {
  return new ProposalPool({ networkId: of, signer, log, inputBytes: () => 1024, fetch: async () => [] })
}

it('keeps of a ledger that does not close what binds, however many rounds others rush it through', {
  timeout: 30_000
}, async () => {
  const file = new MemoryFile()
  const before = await Journal.open(file, networkId, signer.publicKey)
  for (let round = 0; round < ROUNDS; round++) addVote(before.journal, voteOf(signer, round, new Uint8Array(64)))
  await before.journal.flush()
  const length = file.bytes.length

  const { journal, records } = await Journal.open(file, networkId, signer.publicKey)
  const pool = makePool(networkId)
  const tip = tipOf(genesis)
  const driver = await ConsensusDriver.create(
    { ...OPTIONS, networkId, chain: { agreed: config, append: async () => {} }, tip, journal, pool },
    records
  )
  driver.connect(IDLE_PARTNERS)
  driver.start()
  for (const other of SIGNERS.slice(1, 3)) {
    const { signed } = voteOf(other, ROUNDS + 1)
    driver.onGossip(encodeConsensusMessage({ type: 'vote', vote: { signed, proposals: [] } }), other.publicKey)
  }
  await vi.waitFor(() => expect(file.bytes.length).not.toBe(length))
  await driver.stop()
  expect(file.bytes.length).toBeLessThan(2000)
  const { records: kept } = await Journal.open(file, networkId, signer.publicKey)
  const restored = await restoreJournaled(kept, tip, pool, config, signer.publicKey)
  expect(restored?.journaled.votes[0]).toEqual({ round: ROUNDS, kind: 'precommit', hash: null })
})

it('proposes the result that it attested before a restart, whatever a second execution comes to', async () => {
  const file = new MemoryFile()
  const tip = { ...tipOf(genesis), inputCount: 1 }
  const attested = { ...genesis.header.result, status: 'ok' as const, outputsRoot: '02'.repeat(32) }
  const runUntilFirstMessage = async (result: typeof attested) => {
    const { journal, records } = await Journal.open(file, networkId, signer.publicKey)
    const sent: Uint8Array[] = []
    const peers = { ...OPTIONS.peers, publish: (_: string, bytes: Uint8Array) => void sent.push(bytes) }
    const timeouts = { ...OPTIONS.timeouts, proposeMs: 1e6, resendMs: 1e6 }
    const chain = { agreed: { ...config, roundtimeMs: 1e6 }, append: async () => {} }
    const pool = makePool(networkId)
    const driver = await ConsensusDriver.create(
      { ...OPTIONS, networkId, chain, tip, journal, pool, peers, timeouts },
      records
    )
    driver.connect({ ...IDLE_PARTNERS, source: { compose: () => ({ users: [], inputs: [] }) } })
    driver.start()
    driver.executed(0, result)
    await vi.waitFor(() => expect(sent).toHaveLength(1), 20_000)
    await driver.stop()
    return decodeConsensusMessage(sent[0]!, OPTIONS.maxGossipBytes)
  }
  expect((await runUntilFirstMessage(attested)).type).toBe('attestation')
  const message = await runUntilFirstMessage({ ...attested, outputsRoot: '03'.repeat(32) })
  expect(message.type === 'proposal' && decodeProposalPayload(message.proposal.signed.payload).result).toEqual(attested)
})

/** A started driver of validator 0 in a network whose timers never expire. */
async function startDriver(file: MemoryFile, peers: Partial<ConsensusDriverOptions['peers']>) {
  const { journal, records } = await Journal.open(file, networkId, signer.publicKey)
  const timeouts = { ...OPTIONS.timeouts, proposeMs: 1e6, resendMs: 1e6 }
  const chain = { agreed: { ...config, roundtimeMs: 1e6 }, append: async () => {} }
  const pool = makePool(networkId)
  const options = { ...OPTIONS, networkId, chain, tip: tipOf(genesis), journal, pool, timeouts }
  const driver = await ConsensusDriver.create({ ...options, peers: { ...OPTIONS.peers, ...peers } }, records)
  driver.connect(IDLE_PARTNERS)
  driver.start()
  onTestFinished(() => driver.stop())
  return { driver, pool }
}

const UNCHANGED = { ...genesis.header.result, status: 'ok' as const }

it('repeats its proposal to a validator that connects, but only once the proposal is in the journal', async () => {
  const file = new MemoryFile()
  const repeated: [string, string][] = []
  const repeatTo = (peer: string, bytes: Uint8Array) =>
    void repeated.push([peer, decodeConsensusMessage(bytes, OPTIONS.maxGossipBytes).type])
  const { driver } = await startDriver(file, { repeatTo })
  const endSync = await new Promise<() => void>((resolve) => {
    file.sync = () => new Promise((end) => resolve(end))
    driver.executed(0, UNCHANGED)
    driver.inputsWaiting()
  })
  const [validator, stranger] = [SIGNERS[1]!.publicKey, SIGNERS[4]!.publicKey]
  const greetings = [validator, validator, stranger].map((peer) => driver.greet(peer))
  await new Promise(setImmediate)
  const early = [...repeated]
  endSync()
  await Promise.all(greetings)
  expect([early, repeated]).toEqual([[], [[validator, 'proposal']]])
})

it.each([
  ['no users', 1, null],
  ['a user who only listens', 1, 0],
  ['a user with an input', 0, null]
])('attests to all peers at once after a ledger in which it had %s', async (_name, withUser, withListener) => {
  const published: unknown[][] = []
  let onPublish = (): void => {}
  const { driver, pool } = await startDriver(new MemoryFile(), {
    publish: (_, bytes, ...how) => {
      published.push([decodeConsensusMessage(bytes, OPTIONS.maxGossipBytes).type, ...how])
      onPublish()
    }
  })
  const [user] = makeUsers(1) as [ProposalUser]
  const input = {
    kind: 'unsigned' as const,
    user: user.key,
    ordinal: 0,
    id: '04'.repeat(32),
    content: Buffer.from('input')
  }
  const draft = { seq: 1, lcl: genesis.hash, timeMs: 1, result: UNCHANGED, approvals: [] }
  const proposals = [0, 1, 2].map((index) => {
    const users = index === withUser || index === withListener ? [user] : []
    const selection = { users, inputs: index === withUser ? [input] : [] }
    const { proposal } = pool.create({ ...draft, timeMs: index + 1, selection })
    return Object.assign(proposal, { validator: SIGNERS[index]!.publicKey })
  })
  const ledger = closeLedger(tipOf(genesis), proposals, config)
  await driver.certified(ledger, { seq: 1, round: 0, hash: ledger.hash, signatures: [] })
  // A read at another node misses a write for as long as the attestation waits, for a timer or for some peers only.
  vi.useFakeTimers({ toFake: ['setTimeout'] })
  onTestFinished(() => void vi.useRealTimers())
  await new Promise<void>((resolve) => {
    onPublish = resolve
    driver.executed(1, { ...UNCHANGED, outputsRoot: '02'.repeat(32) })
  })
  expect(published).toEqual([['attestation', false]])
  driver.inputsWaiting()
  await vi.waitFor(() => expect(published).toHaveLength(2), 20_000)
  expect(published[1]).toEqual(['proposal', false])
})

function makeUsers(count: number): ProposalUser[] {
  const proof = { expiryMs: 1, nonce: new Uint8Array(16).fill(1), signature: new Uint8Array(64).fill(2) }
  return Array.from({ length: count }, (_, index) => ({ key: (index + 2).toString(16).padStart(64, '0'), proof }))
}

/** What one validator alone writes down and sends for an idle ledger, after the first ones. */
async function measureIdle(users: ProposalUser[]): Promise<{ written: number; sent: number }> {
  const alone = makeConfig([signer], { roundtimeMs: 5 })
  const first = genesisLedger({ contractId: 'idle', config: alone, stateRoot: '01'.repeat(32) })
  const file = new MemoryFile()
  const { journal, records } = await Journal.open(file, first.header.networkId, signer.publicKey)
  let sent = 0
  const lengths: { written: number; sent: number }[] = []
  const execute = ({ seq, result }: { seq: number; result: { stateRoot: string; configHash: string } }): void =>
    driver.executed(seq, { ...result, status: 'ok', outputsRoot: EMPTY_OUTPUTS_ROOT })
  const driver = await ConsensusDriver.create(
    {
      ...OPTIONS,
      networkId: first.header.networkId,
      tip: tipOf(first),
      journal,
      pool: makePool(first.header.networkId),
      peers: {
        ...OPTIONS.peers,
        publish: (_, bytes) => {
          sent += bytes.length
        }
      },
      chain: {
        agreed: alone,
        append: async ([closed]) => {
          const { ledger } = closed!
          expect(ledger.users).toHaveLength(users.length)
          lengths.push({ written: file.bytes.length, sent })
          setImmediate(() => execute(ledger.header))
        }
      }
    },
    records
  )
  driver.connect({ ...IDLE_PARTNERS, source: { compose: () => ({ users, inputs: [] }) } })
  driver.start()
  execute(first.header)
  await vi.waitFor(() => expect(lengths.length).toBeGreaterThan(12), 20_000)
  await driver.stop()
  const [from, to] = [lengths[2], lengths[12]] as [(typeof lengths)[0], (typeof lengths)[0]]
  return { written: (to.written - from.written) / 10, sent: (to.sent - from.sent) / 10 }
}

it('writes down and sends for an idle ledger as much with 1,000 silent users as with none', async () => {
  const [none, many] = [await measureIdle([]), await measureIdle(makeUsers(1000))]
  expect(none.written).toBeGreaterThan(100)
  expect(many.written).toBeLessThan(1.1 * none.written)
  expect(many.sent).toBeLessThan(1.1 * none.sent)
})

it("tells flow control of another validator's attestation, which makes a pause cost more", async () => {
  const { driver } = await startDriver(new MemoryFile(), {})
  const ready = vi.fn()
  driver.connect({ ...IDLE_PARTNERS, flowControl: { admit: (_, resume) => resume(), ready } })
  const other = SIGNERS[1] as Signer
  const payload = encodeAttestationPayload({ networkId, seq: 1, lcl: genesis.hash, result: UNCHANGED })
  const signed = signPayload(SIGNING_DOMAINS.attestation, payload, other)
  driver.onGossip(encodeConsensusMessage({ type: 'attestation', signed }), other.publicKey)
  expect(ready.mock.calls).toEqual([[other.publicKey, 1]])
})
