/**
 * Builds the engine's parts, each from those before it, and connects them. No data passes through this file at run time.
 *
 * An input goes: UserInputs -> ProposalSource -> ConsensusDriver -> Chain -> Executor -> Answers.
 */

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { SCHEDULE_FOLDER } from '../../base/model/jobs.js'
import { wireOf } from '../../base/model/wire.js'
import { contractPaths } from '../../config/index.js'
import { knowsLiveBatches } from '../../consensus/dedup-log.js'
import { DEFAULT_LIMITS } from '../../network/limits.js'
import { forPart, type GovernanceLayer, type NodeContext } from '../api/engine.js'
import { serveHoldings } from '../peers/holdings.js'
import { CloseTimes } from './close-times.js'
import { Differences } from './differences/differences.js'
import type { Disk } from './disk.js'
import { ConsensusDriver } from './driver/consensus-driver.js'
import { createJournalTrust } from './driver/journal-note.js'
import { ProposalPool } from './driver/proposal-pool.js'
import { Answers } from './execution/answers.js'
import { Backlog } from './execution/backlog.js'
import { connectContractPeers } from './execution/contract-peers.js'
import type { DeliveredMark } from './execution/delivered.js'
import { Executor } from './execution/executor.js'
import { FastForward } from './execution/fast-forward.js'
import type { NetworkProgress } from './execution/lag.js'
import { connectPartyLine } from './execution/party-line.js'
import { StateRepair } from './execution/state-repair.js'
import { StateScrub } from './execution/state-scrub.js'
import type { PeerChoice } from './fetch/peer-choice.js'
import { ProposalFetcher } from './fetch/proposal-fetcher.js'
import { serve } from './fetch/services.js'
import { serveState } from './fetch/state-copy.js'
import { serveVotedUntil, VotedUntilPoll } from './fetch/voted-until.js'
import type { FileWatch } from './file-watch.js'
import { FlowControl } from './flow-control.js'
import { Forwarding } from './forwarding/forwarding.js'
import { Backfill } from './history/backfill.js'
import { Checkpoints } from './history/checkpoints.js'
import { DedupLogKeeper } from './history/dedup-log-keeper.js'
import { Eraser } from './history/eraser.js'
import { ForkWatch } from './history/fork-watch.js'
import { createCatchUp, createScrub } from './history/index.js'
import { JobClock } from './inputs/job-clock.js'
import { JobNotices } from './inputs/job-notices.js'
import { LeftOutListeners } from './inputs/left-out-listeners.js'
import { ProposalSource } from './inputs/proposal-source.js'
import { ProposalTime } from './inputs/proposal-time.js'
import type { UserInputs } from './inputs/user-inputs.js'
import { Leases } from './leases/leases.js'
import { Pacemaker } from './pacemaker.js'
import { RestoreGate } from './recovery/restore-gate.js'

/** What is open before the parts are built. */
type Base = Disk & NodeContext & { users: UserInputs; delivered: DeliveredMark; peers: PeerChoice; files: FileWatch }
type WithConsensus = Awaited<ReturnType<typeof addConsensus>>
type WithInputs = ReturnType<typeof addInputs>
type WithExecution = ReturnType<typeof addExecution>
export type Parts = ReturnType<typeof addUpkeep>

export async function assemble(base: Base, governance: GovernanceLayer): Promise<Parts> {
  const withConsensus = await addConsensus(base, governance)
  const withInputs = addInputs(withConsensus, governance)
  const withExecution = addExecution(withInputs, governance)
  const parts = addUpkeep(withExecution, governance)
  parts.driver.connect(parts)
  orderStops(parts)
  followLedgers(parts)
  return parts
}

async function addConsensus(base: Base, { approvals, namedObservers }: GovernanceLayer) {
  const consensus = forPart(base, 'consensus')
  const fetcher = new ProposalFetcher(base.network, base.networkId, consensus.log)
  const inputBytes = () => base.chain.agreed.ledgerInputBytes
  const pool = new ProposalPool({ ...consensus, inputBytes, fetch: fetcher.fetch.bind(fetcher) })
  const { maxGossipBytes } = DEFAULT_LIMITS
  const evidenceDir = contractPaths(base.config.dir).evidence
  // The records are moved out of `base`, which would hold their megabytes for the life of the node.
  const driver = await ConsensusDriver.create(
    { ...consensus, pool, approvals, maxGossipBytes, wireOf, evidenceDir },
    base.journalRecords.splice(0)
  )
  const forks = await ForkWatch.open(forPart(base, 'catch-up'))
  const restoreGate = await RestoreGate.open({ ...consensus, driver, admitted: namedObservers })
  const catchUp = createCatchUp({ ...base, driver, forks })
  const dedupLog = new DedupLogKeeper({ ...consensus, driver })
  return { ...base, pool, driver, forks, restoreGate, catchUp, dedupLog, closes: new CloseTimes() }
}

function addInputs(parts: WithConsensus, governance: GovernanceLayer) {
  const { config, users, driver, pool } = parts
  users.batches.connect({ driver, proofs: pool.proofs })
  users.pending.time.limitRequests(governance.requestsPerLedger)
  const forwarding = new Forwarding({ ...forPart(parts, 'forwarding'), forwards: pool.forwardBook })
  const hasSchedule = () => existsSync(join(contractPaths(config.dir).state, SCHEDULE_FOLDER))
  const jobClock = new JobClock({ ...parts, hasSchedule, takesBatches: () => knowsLiveBatches(driver.tip) })
  return { ...parts, forwarding, jobClock, source: new ProposalSource({ ...parts, forwarding, jobClock }) }
}

function addExecution(parts: WithInputs, { programs, trials, isAdapted }: GovernanceLayer) {
  const { users, driver } = parts
  const execution = forPart(parts, 'execution')
  const answers = new Answers(parts, parts.ledgers.executions, parts.delivered)
  const backlog = new Backlog(watchProgress(parts), parts.signal)
  const helpers = {
    backlog,
    fastForward: new FastForward({ ...execution, answers, backlog }),
    stateRepair: new StateRepair(forPart(parts, 'state')),
    differences: new Differences(forPart(parts, 'differences')),
    checkpoints: new Checkpoints(forPart(parts, 'state'))
  }
  const executor = new Executor({ ...execution, ...helpers, programs, trials, answers, pending: users.pending })
  const time = new ProposalTime({ isAdapted, tip: () => driver.tip, lastExecution: () => executor.lastExecution })
  const leases = new Leases({ ...forPart(parts, 'reads'), agreedState: executor.agreedState })
  const partyLine = connectPartyLine(parts)
  connectContractPeers(parts)
  return { ...parts, ...helpers, executor, time, leases, partyLine }
}

function watchProgress({ catchUp, chain, driver, clock }: WithConsensus): NetworkProgress {
  return {
    get target() {
      return catchUp.target
    },
    timeIfAhead() {
      const { unl } = chain.agreed
      return unl.filter((key) => catchUp.isBehind(key, 2)).length > unl.length - driver.quorum ? clock.now() : null
    }
  }
}

function addUpkeep(parts: WithExecution, { approvals, programs, invited }: GovernanceLayer) {
  const backfill = new Backfill(forPart(parts, 'ledger'))
  const scrub = createScrub({ ...parts, holes: backfill.holes })
  const eraser = new Eraser({ ...forPart(parts, 'ledger'), programs })
  const pacemaker = new Pacemaker({ ...parts, approvals, invited })
  const flowControl = new FlowControl({ ...parts, invited, onPause: (ms) => parts.users.pending.time.paused(ms) })
  const stateScrub = new StateScrub(forPart(parts, 'state'))
  return { ...parts, backfill, scrub, eraser, pacemaker, flowControl, stateScrub }
}

/** The last one stops first. */
function orderStops({ lifecycle, ...parts }: Parts): void {
  lifecycle.onStop('checkpoints', () => parts.checkpoints.idle())
  lifecycle.onStop('execution', () => Promise.all([parts.executor.stop(), parts.fastForward.stop()]))
  lifecycle.onStop('reads', () => parts.leases.stop())
  lifecycle.onStop('consensus', () => parts.driver.stop())
  lifecycle.onStop('forwarding', () => parts.forwarding.stop())
  lifecycle.onStop('taken batches', () => parts.dedupLog.stop())
  lifecycle.onStop('catch-up', () => parts.catchUp.stop())
  lifecycle.onStop('check of the ledgers', () => parts.scrub.stop())
  lifecycle.onStop('backfill', () => parts.backfill.stop())
  lifecycle.onStop('check of the state', () => parts.stateScrub.stop())
  lifecycle.onStop('erasure', () => parts.eraser.idle())
  lifecycle.onStop('party line', () => parts.partyLine.stop())
}

function followLedgers(parts: Parts): void {
  const { chain } = parts
  chain.follow('verify', parts.recoveries, parts.forks)
  chain.follow('adopt', parts.closes, parts.flowControl)
  chain.follow('dequeue', parts.time, parts.source, parts.peers)
  // The pacemaker reads the unsettled execution, which the executor then settles.
  chain.follow('execute', parts.pacemaker, parts.executor)
  chain.follow('notify', new JobNotices(parts), new LeftOutListeners(forPart(parts, 'users')))
  chain.follow('persist', parts.dedupLog, parts.eraser, createJournalTrust(parts, parts.driver, parts.log))
}

export async function servePeers(parts: Parts): Promise<void> {
  const { network, driver, ledgers, chain, lifecycle } = parts
  network.onGossip('consensus', driver.onGossip.bind(driver))
  network.on('peer:ready', ({ publicKey }) => lifecycle.watch(driver.greet(publicKey)))
  await parts.forwarding.start()
  await parts.dedupLog.start()
  await serve(network, parts.pool, ledgers)
  await serveState(network, parts.state, (peer) => chain.isValidator(peer))
  await parts.differences.serve()
  await serveVotedUntil(network, driver)
  await serveHoldings(network, ledgers, parts.backfill.holes)
}

export function startParts(parts: Parts): void {
  const { lifecycle, executor, scrub, backfill, stateScrub } = parts
  lifecycle.watch(executor.start())
  parts.driver.start()
  new VotedUntilPoll(forPart(parts, 'consensus')).start()
  parts.pacemaker.start()
  parts.jobClock.start()
  lifecycle.watch(scrub.start())
  lifecycle.watch(backfill.start())
  lifecycle.watch(stateScrub.start())
  parts.runner.trackDisk()
}
