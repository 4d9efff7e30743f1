/**
 * The composition root. `assemble` builds every part of a node from the parts before it, connects them, and starts
 * them. No data passes through this file at run time. The parts stop in the reverse order of their `onStop` calls.
 *
 * An input goes: UserInputs -> ProposalSource -> ConsensusDriver -> Chain -> Executor -> Answers.
 * docs/development/architecture.md follows requests through the files.
 */

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { Logger } from 'pino'
import { Signer } from '../base/crypto/index.js'
import { SCHEDULE_FOLDER } from '../base/model/jobs.js'
import { wireOf } from '../base/model/wire.js'
import { spareBytes } from '../base/system/disk-reserve.js'
import { measureSizedDisk } from '../base/system/disk-room.js'
import { StrayErrors } from '../base/util/stray-errors.js'
import { isDiskFull } from '../base/util/thrown.js'
import { knowsLiveBatches } from '../consensus/dedup-log.js'
import { adapterOf } from '../contract/run/agreed-world.js'
import { contractPaths, type NodeConfig } from '../engine/config/index.js'
import { diskFullError } from '../engine/lifecycle/disk-full.js'
import { Lifecycle } from '../engine/lifecycle/lifecycle.js'
import { serveHoldings } from '../engine/peers/holdings.js'
import { CloseTimes } from '../engine/replication/close-times.js'
import { Differences } from '../engine/replication/differences/differences.js'
import { openDisk } from '../engine/replication/disk.js'
import { ConsensusDriver } from '../engine/replication/driver/consensus-driver.js'
import { createJournalTrust } from '../engine/replication/driver/journal-note.js'
import { ProposalPool } from '../engine/replication/driver/proposal-pool.js'
import { Answers } from '../engine/replication/execution/answers.js'
import { Backlog } from '../engine/replication/execution/backlog.js'
import { connectContractPeers } from '../engine/replication/execution/contract-peers.js'
import { DeliveredMark } from '../engine/replication/execution/delivered.js'
import { Executor } from '../engine/replication/execution/executor.js'
import { FastForward } from '../engine/replication/execution/fast-forward.js'
import type { NplBridge } from '../engine/replication/execution/npl-bridge.js'
import { connectPartyLine } from '../engine/replication/execution/party-line.js'
import { StateRepair } from '../engine/replication/execution/state-repair.js'
import { StateScrub } from '../engine/replication/execution/state-scrub.js'
import { PeerChoice } from '../engine/replication/fetch/peer-choice.js'
import { ProposalFetcher } from '../engine/replication/fetch/proposal-fetcher.js'
import { serve } from '../engine/replication/fetch/services.js'
import { serveState } from '../engine/replication/fetch/state-copy.js'
import { serveVotedUntil, VotedUntilPoll } from '../engine/replication/fetch/voted-until.js'
import { FileWatch } from '../engine/replication/file-watch.js'
import { Forwarding } from '../engine/replication/forwarding/forwarding.js'
import { Backfill } from '../engine/replication/history/backfill.js'
import { Checkpoints } from '../engine/replication/history/checkpoints.js'
import { DedupLogKeeper } from '../engine/replication/history/dedup-log-keeper.js'
import { Eraser } from '../engine/replication/history/eraser.js'
import { ForkWatch } from '../engine/replication/history/fork-watch.js'
import { withHistoryInForce } from '../engine/replication/history/full-history.js'
import { createCatchUp, createScrub } from '../engine/replication/history/index.js'
import { drainInputs } from '../engine/replication/inputs/drain.js'
import { JobClock } from '../engine/replication/inputs/job-clock.js'
import { JobNotices } from '../engine/replication/inputs/job-notices.js'
import { LeftOutListeners } from '../engine/replication/inputs/left-out-listeners.js'
import { ProposalSource } from '../engine/replication/inputs/proposal-source.js'
import { ProposalTime } from '../engine/replication/inputs/proposal-time.js'
import { UserInputs } from '../engine/replication/inputs/user-inputs.js'
import { NetworkClock } from '../engine/replication/network-clock.js'
import { Pacemaker } from '../engine/replication/pacemaker.js'
import { RestoreGate } from '../engine/replication/recovery/restore-gate.js'
import { Approvals } from '../governance/approvals.js'
import { openPrograms } from '../governance/deploy/index.js'
import { Trials } from '../governance/deploy/trials.js'
import { Guests } from '../governance/guests.js'
import { Invitations } from '../governance/invitations.js'
import { GuestLists } from '../governance/join/guest-lists.js'
import { serveJoining } from '../governance/join/join-services.js'
import { JoinedId } from '../governance/join/named-validators.js'
import { requestsPerLedger } from '../governance/programs/budget.js'
import { checkStateBeforeFirstStart } from '../governance/programs/initial-state-secrets.js'
import { WireUpgrade } from '../governance/wire-upgrade.js'
import { DEFAULT_LIMITS as NETWORK_LIMITS, openNetwork } from '../network/index.js'
import type { AdminSource } from '../operator/admin-api/index.js'
import { CutOffWatch } from '../operator/diagnosis/cut-off.js'
import { Lateness } from '../operator/diagnosis/lateness.js'
import { OwnNonVotingReasons } from '../operator/diagnosis/own-non-voting-reasons.js'
import { serveOperator } from '../operator/index.js'
import type { NodeView } from '../operator/node-view.js'
import { checkProposalSafety } from '../operator/quorum-guard.js'
import { ConfirmCalls } from '../users/confirm/service/confirm-calls.js'
import { createSubscribeCalls } from '../users/events/by-web-socket.js'
import { Events } from '../users/events/service/events.js'
import { prepareHpPort } from '../users/hotpocket/service/index.js'
import { OutputProofs } from '../users/hotpocket/service/output-proofs.js'
import { createHttpService } from '../users/http/service/index.js'
import { RequestCalls, TimeCalls } from '../users/index.js'
import { IntegrationStore } from '../users/integrations/store.js'
import { ContractReads } from '../users/reads/service/contract-reads.js'
import { createSignedRequests } from '../users/requests/service/index.js'
import type { Requests } from '../users/requests/types.js'
import { Gateway } from '../users/server/service/gateway.js'
import { Webhooks } from '../users/webhooks/service/webhooks.js'
import { networkOptions } from './network-options.js'
import { isVitalError } from './vital-errors.js'

/** The parts of a running node. */
export interface HotPocketNode extends NodeView {
  readonly lifecycle: Lifecycle
  readonly admin: AdminSource
  readonly forwarding: Forwarding
  readonly partyLine: NplBridge
  readonly requests: Requests
}

/** Starts a node. When a part cannot start, this closes the parts before it and rejects. */
export async function openNode(
  config: NodeConfig,
  log: Logger,
  strayErrors = new StrayErrors(log)
): Promise<HotPocketNode> {
  const lifecycle = new Lifecycle(config.dir, log)
  try {
    return await assemble(config, log, lifecycle, strayErrors)
  } catch (error) {
    await lifecycle.stop()
    throw isDiskFull(error) ? diskFullError(config.dir, error) : error
  }
}

async function assemble(
  configured: NodeConfig,
  log: Logger,
  lifecycle: Lifecycle,
  strayErrors: StrayErrors
): Promise<HotPocketNode> {
  const startedAtMs = Date.now()
  const signer = new Signer(configured.keys)

  // Disk
  await checkStateBeforeFirstStart(configured, log)
  const disk = await openDisk(configured, log, lifecycle)
  const config = withHistoryInForce(configured, disk.ledgers, log)
  const { networkId, genesis, ledgers, chain, state, runner, knownFrom } = disk
  const joinedId = await JoinedId.open(ledgers, log)
  const approvals = await Approvals.load(ledgers, chain.agreed, log)
  const delivered = await DeliveredMark.open(contractPaths(config.dir).delivered, networkId, disk.aside)
  lifecycle.onStop('mark of the answers', () => delivered.close())

  // Users and peers, neither of which can connect yet
  const { signal } = lifecycle
  const wire = new WireUpgrade(chain, signer.publicKey, log, disk.tip.seq)
  const clock = new NetworkClock(chain, signer.publicKey)
  const users = new UserInputs({ config, clock, networkId, chain, tip: { ...disk.tip, knownFrom }, log })
  const integrations = await IntegrationStore.open(config.dir)
  const gateway = new Gateway({ config, networkId, chain, wire, users, log })
  const nonVotingReasons = new OwnNonVotingReasons()
  const lists = await GuestLists.open({ self: signer.publicKey, ledgers, chain })
  const guests = new Guests({ lists, chain, isClosed: config.network.restrict, signal, log })
  const network = await openNetwork(networkOptions(config, disk, { users, wire, nonVotingReasons, guests }, log))
  wire.connect(network)
  clock.connect(network)
  disk.recoveries.connect(network)
  lifecycle.onStop('network', () => network.stop())
  const files = new FileWatch({ config, disk, delivered, network, integrations, lifecycle, log })
  const peers = new PeerChoice(network, chain, log, signal)
  const base = {
    config,
    networkId,
    signer,
    ledgers,
    chain,
    clock,
    state,
    runner,
    users,
    gateway,
    network,
    peers,
    lifecycle,
    signal,
    log
  }
  const baseFor = (part: string) => ({ ...base, log: log.child({ part }) })

  // Consensus
  const consensus = baseFor('consensus')
  const fetcher = new ProposalFetcher(network, networkId, consensus.log)
  const pool = new ProposalPool({
    ...consensus,
    inputBytes: () => chain.agreed.ledgerInputBytes,
    fetch: fetcher.fetch.bind(fetcher)
  })
  const { tip, journal, abstentionReasons } = disk
  const { maxGossipBytes } = NETWORK_LIMITS
  const evidenceDir = contractPaths(config.dir).evidence
  // The records are moved out of `disk`, which would hold their megabytes for the life of the node.
  const driver = await ConsensusDriver.create(
    { ...consensus, tip, journal, abstentionReasons, pool, approvals, maxGossipBytes, wireOf, evidenceDir },
    disk.journalRecords.splice(0)
  )
  const forks = await ForkWatch.open(baseFor('catch-up'))
  const admitted = () => [...config.network.observers, ...lists.permanent()]
  const restoreGate = await RestoreGate.open({ ...consensus, driver, admitted })
  const catchUp = createCatchUp({ ...base, driver, forks, recoveries: disk.recoveries })
  const closes = new CloseTimes()
  const dedupLog = new DedupLogKeeper({ ...consensus, driver })

  // New programs and new validators
  const programs = await openPrograms({ ...baseFor('deploy'), approvals })
  const trials = await Trials.open({ ...baseFor('deploy'), approvals })
  const invitations = await Invitations.open(base)
  await guests.connect(network, invitations)
  approvals.addSources(invitations, wire)
  const { publicKey } = signer
  approvals.guardWith(
    (approval, carried) =>
      (approval.kind === 'program' ? programs.faults.checkProgram(approval.hash) : null) ??
      checkProposalSafety(
        { ...base, publicKey, closes, driver, nonVotingReasons, approvals, guests },
        approval,
        carried
      )
  )

  // Inputs
  users.batches.connect({ driver, proofs: pool.proofs })
  users.pending.time.limitRequests(() => requestsPerLedger(programs.installedOr(config.contract)))
  const forwarding = new Forwarding({ ...baseFor('forwarding'), forwards: pool.forwardBook, driver, closes, knownFrom })
  const hasSchedule = () => existsSync(join(contractPaths(config.dir).state, SCHEDULE_FOLDER))
  const jobClock = new JobClock({ ...base, driver, hasSchedule, takesBatches: () => knowsLiveBatches(driver.tip) })
  const source = new ProposalSource({ ...base, forwarding, driver, jobClock })

  // Execution
  const proofs = new OutputProofs(baseFor('proofs'))
  const backlog = new Backlog(catchUp, signal)
  const cutOff = new CutOffWatch({
    ...base,
    publicKey,
    catchUp,
    closes,
    driver,
    backlog,
    forks,
    nonVotingReasons,
    approvals,
    guests
  })
  const findCutOff = cutOff.find
  const isBackfilling = (): boolean => backfill.awaited > 0
  const events = await Events.open({ ...baseFor('events'), findCutOff, isBackfilling })
  const signed = createSignedRequests({ ...baseFor('requests'), driver, backlog, wire, jobClock })
  const { requests, results, onInputs } = signed
  const answers = new Answers(
    { users, proofs, events, requests: results, onInputs, chain },
    ledgers.executions,
    delivered
  )
  const fastForward = new FastForward({ ...baseFor('execution'), answers })
  const stateRepair = new StateRepair(baseFor('state'))
  const differences = new Differences(baseFor('differences'))
  const checkpoints = new Checkpoints(baseFor('state'))
  lifecycle.onStop('checkpoints', () => checkpoints.idle())
  const execution = { backlog, stateRepair, fastForward, differences, checkpoints, programs, trials, jobClock }
  const executor = new Executor({ ...baseFor('execution'), ...execution, answers, driver, pending: users.pending })
  const { agreedState } = executor
  const time = new ProposalTime({
    isAdapted: () => adapterOf(programs.installedOr(config.contract)) !== null,
    tip: () => driver.tip,
    lastExecution: () => executor.lastExecution
  })
  const reads = new ContractReads({
    ...baseFor('reads'),
    genesis,
    delivered,
    agreedState,
    source,
    backlog,
    programs,
    findCutOff
  })
  const partyLine = connectPartyLine(base)
  connectContractPeers(base)
  const backfill = new Backfill({ ...baseFor('ledger'), backlog, fastForward })
  const scrub = createScrub({ ...base, ...execution, driver, holes: backfill.holes, knownFrom })
  const eraser = new Eraser({ ...baseFor('ledger'), journal, checkpoints, reads, events, programs, aside: disk.aside })
  const pacemaker = new Pacemaker({ ...base, driver, closes, approvals, executor, backlog, forwarding })
  const stateScrub = new StateScrub({ ...baseFor('state'), stateRepair, executor })

  lifecycle.onStop('execution', () => Promise.all([executor.stop(), fastForward.stop()]))
  lifecycle.onStop('reads', () => reads.stop())
  lifecycle.onStop('consensus', () => driver.stop())
  lifecycle.onStop('forwarding', () => forwarding.stop())
  lifecycle.onStop('taken batches', () => dedupLog.stop())
  lifecycle.onStop('catch-up', () => catchUp.stop())
  lifecycle.onStop('check of the ledgers', () => scrub.stop())
  lifecycle.onStop('backfill', () => backfill.stop())
  lifecycle.onStop('check of the state', () => stateScrub.stop())
  lifecycle.onStop('erasure', () => eraser.idle())
  lifecycle.onStop('party line', () => partyLine.stop())

  const hpPort = await prepareHpPort({ ...baseFor('users'), genesis, driver, executor, catchUp, closes, proofs, reads })
  const subscriptions = events.serve(reads)
  const confirmCalls = new ConfirmCalls({ ...baseFor('reads'), reads, events })
  const { hist } = contractPaths(config.dir)
  const http = createHttpService({
    ...baseFor('users'),
    requests,
    integrations,
    spool: { folder: hist, spareBytes: () => spareBytes(hist, config.dir) },
    reads,
    subscriptions,
    programs,
    agreedState,
    findCutOff
  })

  const webhooks = await Webhooks.open({
    ...baseFor('webhooks'),
    pool,
    dir: config.dir,
    integrations,
    events: subscriptions,
    requests,
    results,
    readsFrames: http.readsFrames,
    // Just after its start, a node may be far behind and not know it yet.
    isCurrent: () => findCutOff() === null && clock.now() - driver.tip.timeMs < chain.agreed.roundtimeMs + 3_600_000,
    freeBytes: () => measureSizedDisk(hist)?.freeBytes ?? Number.POSITIVE_INFINITY
  })
  lifecycle.onStop('webhooks', () => webhooks.stop())

  nonVotingReasons.connect({ network, driver, executor, programs, backlog })

  // The driver and the chain were built before the parts that they call, so they are connected now.
  driver.connect({ source, time, executor, catchUp })
  // For each closed ledger, the listeners run in this order, and each is awaited. The order has these constraints:
  // - `joinedId` and `wire` precede `source` and `executor`. They throw if the chain has unexpected validators or an
  //   unsupported wire version, and such a ledger must not be reported to users or executed.
  // - `source` precedes `executor`, because the input queue reports an input as taken before its execution begins.
  // - `source` precedes `signed`, which may release held batches to the intake. The intake must have seen the ledger.
  // - `pacemaker` precedes `executor`, because it reads the unsettled execution that this ledger settles.
  // - Listeners that may wait for the disk, from `approvals` on, follow `executor` and `signed`, so that they delay
  //   neither the execution nor the receipts.
  chain.addListeners(
    joinedId,
    disk.recoveries,
    forks,
    wire,
    trials,
    closes,
    cutOff,
    time,
    source,
    peers,
    proofs,
    pacemaker,
    executor,
    signed,
    events,
    webhooks,
    http,
    new JobNotices({ ...base, jobClock }),
    new LeftOutListeners(baseFor('users')),
    approvals,
    invitations,
    guests,
    dedupLog,
    eraser,
    createJournalTrust(disk, driver, log),
    ...(hpPort === undefined ? [] : [hpPort.events])
  )

  // Services for peers
  network.onGossip('consensus', driver.onGossip.bind(driver))
  network.on('peer:ready', ({ publicKey }) => lifecycle.watch(driver.greet(publicKey)))
  await forwarding.start()
  await proofs.start()
  await dedupLog.start()
  await signed.serve()
  await confirmCalls.channels.serve()
  await serve(network, pool, ledgers)
  await serveState(network, state, (peer) => chain.isValidator(peer))
  await differences.serve()
  await serveVotedUntil(network, driver)
  await serveHoldings(network, ledgers, backfill.holes)
  await serveJoining(network, config, ledgers, log)

  // Peers are admitted this late because their traffic would slow down every step above.
  const calls = [
    new RequestCalls(requests, () => gateway.requestTerms),
    createSubscribeCalls(subscriptions),
    new TimeCalls(signed.proveTime),
    confirmCalls
  ]
  strayErrors.tolerate({ isFatal: isVitalError, onFlood: (ms) => network.shutOutUntrusted(ms) })
  await joinedId.whenProven(async () => {
    if (signal.aborted || lifecycle.isDraining || forks.isAbandoned) return
    webhooks.start()
    await gateway.listen(source, { reads, hotPocket: hpPort, http, calls })
  })
  lifecycle.onStop('user server', () => gateway.stop())
  lifecycle.onStop('subscriptions', () => events.hub.stop())
  lifecycle.onDrain(() => drainInputs({ ...baseFor('users'), proofs, driver, webhooks }))
  await network.start()
  lifecycle.watch(executor.start())
  driver.start()
  wire.hasten(approvals.own, driver)
  new VotedUntilPoll({ ...consensus, driver }).start()
  pacemaker.start()
  jobClock.start()
  lifecycle.watch(scrub.start())
  lifecycle.watch(backfill.start())
  lifecycle.watch(stateScrub.start())
  runner.trackDisk()

  const view = {
    ...base,
    ...execution,
    publicKey,
    genesis,
    startedAtMs,
    strayErrors,
    files,
    recoveries: disk.recoveries,
    forks,
    restoreGate,
    fastForward,
    approvals,
    wire,
    nonVotingReasons,
    lateness: new Lateness(),
    invitations,
    guests,
    integrations,
    webhooks,
    pool,
    reads,
    driver,
    executor,
    catchUp,
    scrub,
    backfill,
    closes
  }
  return { ...view, forwarding, partyLine, requests, admin: await serveOperator(view, disk.lock, lifecycle) }
}
