// Each test plants a fault in the core, and runs it under the real driver, journal and lifecycle.
import { tmpdir } from 'node:os'
import { pino } from 'pino'
import { expect, it, onTestFinished, vi } from 'vitest'
import {
  encodeConsensusMessage,
  genesisLedger,
  SIGNING_DOMAINS,
  signPayload,
  voteBytes
} from '../../../../src/base/codec/index.ts'
import type { Signer } from '../../../../src/base/crypto/index.ts'
import { tipOf } from '../../../../src/consensus/close-ledger.ts'
import { InvariantError } from '../../../../src/consensus/invariants.ts'
import { ProposalScheduler } from '../../../../src/consensus/proposal-scheduler.ts'
import { VoteBook } from '../../../../src/consensus/vote-book.ts'
import { Lifecycle } from '../../../../src/engine/lifecycle/lifecycle.ts'
import { ConsensusDriver } from '../../../../src/engine/replication/driver/consensus-driver.ts'
import { Journal } from '../../../../src/engine/replication/driver/journal.ts'
import { ProposalPool } from '../../../../src/engine/replication/driver/proposal-pool.ts'
import { IDLE_PARTNERS } from '../../../helpers/driver-parts.ts'
import { MemoryFile } from '../../../helpers/memory-file.ts'
import { makeConfig, SIGNERS } from '../../storage/ledger/chain.ts'

const log = pino({ level: 'silent' })
const config = makeConfig(SIGNERS.slice(0, 4), { roundtimeMs: 1e6 })
const genesis = genesisLedger({ contractId: 'invariants', config, stateRoot: '01'.repeat(32) })
const { networkId } = genesis.header
const signer = SIGNERS[0] as Signer
const result = { ...genesis.header.result, status: 'ok' as const }

async function makeNode(file: MemoryFile, roundtimeMs = config.roundtimeMs) {
  const { journal, records } = await Journal.open(file, networkId, signer.publicKey)
  const lifecycle = new Lifecycle(tmpdir(), log)
  const fail = vi.spyOn(lifecycle, 'fail')
  const publish = vi.fn()
  const driver = await ConsensusDriver.create(
    {
      networkId,
      signer,
      log,
      journal,
      lifecycle,
      tip: tipOf(genesis),
      pool: new ProposalPool({ networkId, signer, log, inputBytes: () => 1024, fetch: async () => [] }),
      abstentionReasons: [],
      timeouts: { proposeMs: 1e6, prevoteMs: 1e6, precommitMs: 1e6, stepMs: 0, maxMs: 1e6, resendMs: 1e6 },
      maxGossipBytes: 1024 * 1024,
      peers: { relaysGossip: false, publish, repeatTo: () => {} },
      approvals: { own: [], hear: () => {} },
      chain: { agreed: { ...config, roundtimeMs }, append: async () => {} }
    },
    records
  )
  driver.connect(IDLE_PARTNERS)
  onTestFinished(async () => {
    vi.restoreAllMocks()
    await driver.stop()
  })
  return { driver, lifecycle, fail, publish, file }
}

type Node = Awaited<ReturnType<typeof makeNode>>

async function propose({ driver, publish }: Node): Promise<void> {
  const sent = new Promise((resolve) => publish.mockImplementation(resolve))
  driver.start()
  driver.executed(0, result)
  driver.inputsWaiting()
  await sent
  await new Promise(setImmediate)
}

/** Makes the scheduler forget that this validator has proposed. */
function plantSecondProposal(): void {
  vi.spyOn(ProposalScheduler.prototype, 'hasTurn', 'get').mockReturnValue(true)
  vi.spyOn(ProposalScheduler.prototype, 'takeTurn').mockReturnValue({ type: 'propose', result })
}

function sendVote({ driver }: Node, by: Signer, round: number): string {
  const payload = voteBytes(networkId, { seq: 1, round, kind: 'prevote', hash: null })
  const signed = signPayload(SIGNING_DOMAINS.vote, payload, by)
  return driver.onGossip(encodeConsensusMessage({ type: 'vote', vote: { signed, proposals: [] } }), by.publicKey)
}

/** Runs `trip`, and checks that the node stops for good, with a report and without another message. */
async function expectStop(node: Node, trip: () => void): Promise<void> {
  const journalBytes = node.file.bytes.length
  node.publish.mockClear()
  trip()
  const error = await node.lifecycle.stopped
  expect(error?.message).toMatch(/broken in ledger 1, round 0: .* follows the proposal .*start the node again/)
  expect(error).toMatchObject({ restart: false })
  expect(node.fail.mock.calls).toEqual([[expect.any(InvariantError)]])
  expect(sendVote(node, SIGNERS[3] as Signer, 0)).toBe('ignore')
  await node.driver.stop()
  expect(node.publish).not.toHaveBeenCalled()
  expect(node.file.bytes.length).toBe(journalBytes)
}

it('stops when a message of a peer uncovers a fault, and does not blame that peer', async () => {
  const node = await makeNode(new MemoryFile())
  await propose(node)
  const counted = vi.spyOn(VoteBook.prototype, 'add')
  await expectStop(node, () => {
    plantSecondProposal()
    expect(sendVote(node, SIGNERS[1] as Signer, 0)).not.toBe('reject')
  })
  expect(counted).toHaveBeenCalledOnce()
})

it('stops when a timer uncovers a fault', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  onTestFinished(() => void vi.useRealTimers())
  const node = await makeNode(new MemoryFile(), 1000)
  await propose(node)
  await expectStop(node, () => {
    plantSecondProposal()
    vi.advanceTimersByTime(1000)
  })
})

it('stops when the start from its journal uncovers a fault', async () => {
  const before = await makeNode(new MemoryFile())
  await propose(before)
  await before.driver.stop()
  const node = await makeNode(before.file)
  await expectStop(node, () => {
    plantSecondProposal()
    node.driver.start()
  })
})
