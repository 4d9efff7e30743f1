/** Implements the engine's interface. Look a verb or a field of the status up here, to find the part that is behind it. */

import { type Engine, forPart, type Rehearsals } from '../api/engine.ts'
import type { EngineFacts, EngineQueries } from '../api/status.ts'
import { holdingsOf } from '../peers/holdings.ts'
import type { Parts } from './assemble.ts'
import { learnSettlement } from './execution/fast-forward.ts'
import { diffWithPeer } from './fetch/state-copy.ts'
import { drainInputs, saveServer } from './inputs/drain.ts'
import { findNonVotingReasons } from './own-non-voting-reasons.ts'
import { isHeldByLostVotes } from './recovery/forget-votes.ts'

export function createEngine(parts: Parts): Engine {
  const { users, source, driver, executor, leases } = parts
  const settlements = forPart(parts, 'requests')
  let rehearsals: Rehearsals | undefined
  return {
    submitBatch: (batch) => users.batches.offer(batch),
    onBatch: (name, listener) => users.batches.events.on(name, listener),
    submitInput(sender, content) {
      const added = users.pending.add(sender, content)
      if (added.taken) source.offer()
      return added
    },
    submitHotPocketInput: ({ sender, container, signature, limits }, onStatus) =>
      users.signed.submit(sender, container, signature, limits, onStatus),
    saveServer: (kind) => saveServer({ ...parts, rehearsals }, kind),
    attachRehearsals(attached) {
      rehearsals = attached
    },
    requestLedger: () => driver.inputsWaiting(),

    leaseState: (needed, signal, isLong) => leases.lease(needed, signal, isLong),
    noteAdapterRead: (printed, execution) => parts.runner.noteAdapterRead(printed, execution),

    findBatch: (id, expiryMs) => users.batches.statusOf(id, expiryMs),
    findSettlement: (seq, signal, onBytes) => learnSettlement(settlements, seq, signal, onBytes),
    async fetchOutputs(seq, root, signal) {
      const outputs = await parts.peers.fetchOutputs(seq, root, signal)
      if (outputs !== null) await parts.ledgers.putOutputs(seq, outputs)
      return outputs
    },

    status: Object.assign(createFacts(parts), createQueries(parts)),
    observe(observer) {
      driver.observer = observer
      executor.observer = observer
    },
    diffState: (peer, local, options) => diffWithPeer(parts.network, peer, local, options),
    forgetVotes: () => parts.restartWithoutVotes(() => isHeldByLostVotes(parts)),

    attachUsers(layer) {
      users.layer = layer
      leases.attach(layer.readers)
    },
    openIntake: () => users.connect(source),
    usersChanged: () => source.usersChanged(),
    drain: (work) => drainInputs({ ...forPart(parts, 'users'), ...work, rehearsals }),
    closeIntake: () => users.stop()
  }
}

function createFacts(parts: Parts): EngineFacts {
  const { driver, closes, peers, users, source, jobClock, backlog, executor, differences, runner } = parts
  const { delivered, stateRepair, catchUp, forks, restoreGate, ledgers, backfill, scrub, files } = parts
  const facts: EngineFacts = withGetters<EngineFacts>({
    tip: () => driver.tip,
    round: () => driver.round,
    isValidator: () => driver.isValidator,
    mayVote: () => driver.mayVote,
    quorum: () => driver.quorum,
    abstention: () => driver.abstention,
    abstentionCauses: () => driver.abstentionCauses,
    nonVotingReasons: () => findNonVotingReasons(facts, parts.programs.problem === null, parts.config.history),
    abstentionEndedBy: () => driver.abstentionEndedBy,
    decidingMs: () => driver.decidingMs,
    silenceMs: () => closes.silenceMs,
    awaitsFirstLedger: () => closes.isEmpty,
    lastLedgerMs: () => closes.lastTookMs,
    ledgersPerMinute: () => closes.within(60_000),

    connectedValidators: () => peers.validators(),
    slowValidators: () => driver.slowValidators,
    evidence: () => driver.evidence,
    oldestSyncedSeq: () => closes.oldestSynced(driver.tip.seq),

    pendingInputs: () => users.pending.size,
    pendingBytes: () => users.pending.bytes,
    hasInputs: () => source.hasInputs,
    isBusy: () => users.isBusy,
    owesAnswers: () => users.owesAnswers,
    isDraining: () => users.pending.isClosed,
    hasJobBacklog: () => jobClock.hasBacklog,
    inputBytes: () => users.inputBytes,
    nextLedgerTimeMs: () => users.batches.nowMs,

    nextToExecute: () => backlog.next,
    backlog: () => backlog.size,
    lag: () => backlog.describeLag(stateRepair.copy?.running ? { leftMs: stateRepair.copyLeftMs } : null),
    pausedMs: () => parts.flowControl.pausedMs,
    isExecuting: () => backlog.isExecuting,
    lastExecution: () => executor.lastExecution,
    hasOwnServer: () => executor.hasOwnServer,
    isInAgreement: () => executor.isInAgreement,
    lastDifference: () => differences.last,
    failureStreak: () => executor.failures.streak,
    recentFailures: () => executor.failures.recent,
    failsOnInputsSince: () => executor.failures.onInputsSince,
    partyLine: () => executor.partyLine,
    contract: () => runner,

    agreedState: () => executor.agreedState.current,
    answeredUntilMs: () => delivered.timeMs,
    diverged: () => executor.diverged,
    stateRepair: () => stateRepair,

    isCatchingUp: () => catchUp.active,
    targetSeq: () => catchUp.target,
    isAbandoned: () => forks.isAbandoned,
    awaitedObservers: () => restoreGate.awaited,
    isHeldByLostVotes: () => isHeldByLostVotes(parts),
    holdings: () => holdingsOf(ledgers, backfill.holes),
    history: () => backfill.status,
    outputsAwaited: () => backfill.awaited,
    lostSeq: () => scrub.lost,
    files: () => files
  })
  return facts
}

function createQueries({ users: { pending }, ...parts }: Parts): EngineQueries {
  return {
    isCrowded: (user) => pending.isCrowded(user),
    isEarly: (user) => parts.source.hasProposed && pending.hasSeveral(user),
    batchSizeFor: (user) => pending.time.fits(user),
    heardWithin: (ms) => parts.driver.heardWithin(ms),
    claimsMore: (peer) => parts.catchUp.claimsMore(peer),
    hasSpentPauses: (peer) => parts.flowControl.isExhausted(peer),
    isForeign: (peer) => parts.forks.isForeign(peer),
    proposerOf: (proposal) => parts.pool.whole(proposal)?.signed.key,
    agreementOn: (seq) => parts.differences.agreementOn(seq),
    recoveryWarnings: (hasQuorum) => parts.recoveries.warnings(hasQuorum)
  }
}

function withGetters<Values>(getters: { [Name in keyof Values]: () => Values[Name] }): Values {
  const values = {} as Values
  for (const name in getters) Object.defineProperty(values, name, { get: getters[name] })
  return values
}
