/**
 * Serves reads: read-only runs of the contract on this node alone, without a ledger. A read waits in the `ReadQueue`,
 * leases a copy of the agreed state from the engine, and runs there in a runner from the `RunnerPool`. Several
 * reads may share one execution. Ledgers never wait for a read.
 * - A read sees only agreed state, and at least as new a state as any answer or read that this node has already sent.
 * - A node that is cut off runs only the reads that accept stale data. An answer that leaves the node once that is over
 *   includes the ledgers that it had missed, however early its read came.
 * - A read cannot change the state. The sandbox prevents writes. Without a sandbox, the replica is checked afterwards
 *   and a read that has written fails.
 * - A newly deployed program serves reads only after it has run a ledger, in which it may migrate the state.
 */

import { setMaxListeners } from 'node:events'
import fs from 'node:fs'
import { join } from 'node:path'
import type { Logger } from 'pino'
import { splitOutput } from '../../../base/codec/index.ts'
import type { ConsensusConfig, Genesis, Hash, PublicKey } from '../../../base/model/index.ts'
import { setActiveTimeout } from '../../../base/util/active-clock.ts'
import type { Signal } from '../../../base/util/light-signal.ts'
import { messageOf } from '../../../base/util/thrown.ts'
import { contractPaths, type NodeConfig } from '../../../config/index.ts'
import { DEFAULT_READS } from '../../../config/user-limits.ts'
import {
  budgetOf,
  type ContractRunner,
  type Execution,
  type ExecutionOutcome,
  type ExecutionUser
} from '../../../contract/index.ts'
import { adapterOf } from '../../../contract/run/agreed-world.ts'
import type { Lease, Position, StateReaders, StateVersion } from '../../../engine/api/data.ts'
import type { AgreedChain, Engine } from '../../../engine/api/engine.ts'
import { contractLimits, type createRunner, type RunnerPlace } from '../../../engine/run/runner.ts'
import type { Programs } from '../../../governance/deploy/programs.ts'
import { orNull, readConfig, type SharedLedgers } from '../../../storage/ledger/index.ts'
import {
  isStateError,
  listChangedBlocks,
  roomOfReader,
  type SharedState,
  StoredUpload
} from '../../../storage/state/index.ts'
import { type ReadAnswer as Answer, ReadError, type Reads } from '../../index.ts'
import { judgeAnswer, RecentCalls } from '../../server/recent-calls.ts'
import type { CutOff, ReadOptions } from '../types.ts'
import { CheckedReader, type Reader } from './checked-reader.ts'
import { CutOffGate } from './cut-off-gate.ts'
import { FirstLedgers } from './first-ledger.ts'
import { GROUP_LIMITS, GroupSize } from './group-size.ts'
import { QUEUE_LIMITS, ReadQueue, type Turn } from './read-queue.ts'
import { RUNNER_LIMITS, RunnerPool } from './runner-pool.ts'
import { describeStaleRead } from './stale-read.ts'

/** Reads alternate between replicas while the state changes, and find their runners again. */
export const RUNNERS_PER_READ = 2
/** Users can repeat a fault at will, and must not fill the log that way. */
const FAULT_LOG_MS = 60_000
/** Fewer failures in a row may be passing. Only a read can show a repair, so old failures are forgotten. */
const FAILURES = { lasting: 3, keptMs: 60_000 }
const NOT_MIGRATED = 'the new program has failed in each of its ledgers, so the state is not ready for its reads'

export interface ContractReadsOptions {
  config: NodeConfig
  genesis: Genesis
  ledgers: SharedLedgers
  chain: Pick<AgreedChain, 'agreed'>
  state: SharedState
  engine: Pick<Engine, 'leaseState' | 'noteAdapterRead' | 'status'>
  programs: Pick<Programs, 'use' | 'refusal'>
  createRunner: typeof createRunner
  findCutOff?: () => CutOff | null
  log: Logger
}

interface Job {
  user: ExecutionUser
  needed: Position
  /** The ledger that the user has named. It may be far ahead, so the read takes no turn until this node has it. */
  after: number
  acceptsStale: boolean
  /** The node was cut off when the read came, so `needed` may lack ledgers that had closed by then. */
  cameWhileCutOff: boolean
  askedMs: number
}

/** If the ledger `target` does not come within `holdMs`, the read runs on the newest state. */
interface Hold {
  target: number
  holdMs: number
}

/** A turn, or a read that only warms a further runner. */
type Run = Turn & { isWarmUp?: boolean; isLate?: boolean; queuedMs?: number }

export class ContractReads implements Reads {
  /** Monitoring sets this to count and time the reads. */
  observer: ((answer: Promise<unknown>) => void) | null = null
  readonly recent = new RecentCalls(() => this.#options.chain.agreed.program)
  /** What the engine must know of the programs that run on its replicas. */
  readonly readers: StateReaders
  readonly #options: ContractReadsOptions
  /** Why this node serves no reads, or null. */
  readonly #whyOff: string | null
  readonly #isConfined: boolean
  readonly #queue: ReadQueue<Job, Answer>
  readonly #gate = new CutOffGate(
    () => this.cutOff,
    () => this.#queue.wake()
  )
  readonly #groupSize = new GroupSize()
  readonly #runners: RunnerPool<Reader>
  readonly #firstLedgers: FirstLedgers
  readonly #stopping = new AbortController()
  /** The calls of `withState` and the warm-ups that have not ended. */
  readonly #borrowers = new Set<Promise<unknown>>()
  /** A recent read that was quick. No interface starts a program without work, so a further runner repeats this one. */
  #sample: ExecutionUser | null = null
  #wasServer = false
  #agreed: { hash: Hash; config: ConsensusConfig } | null = null
  /** For each runner of an adapted server, the state that its own copy holds, and when it last served. */
  readonly #copies = new WeakMap<Reader, { version: StateVersion; usedMs: number }>()
  #staleCheckMs = 0
  #nextFaultLogMs = 0
  #failures = { count: 0, reason: '', atMs: 0, isOwn: false }

  constructor(options: ContractReadsOptions) {
    const { config, genesis, engine, log } = options
    const { concurrency } = config.reads ?? DEFAULT_READS
    const { active } = engine.status.contract.sandbox
    // A read must never fall back to running without the sandbox, because its replica would not be checked.
    const sandbox = { ...config.contract.sandbox, mode: active ? ('on' as const) : ('off' as const) }
    const forReads = { ...config, contractId: genesis.contractId, contract: { ...config.contract, sandbox } }
    this.#options = options
    setMaxListeners(0, this.#stopping.signal)
    this.#isConfined = isConfined(options)
    this.#whyOff = checkReadsAllowed(options)
    this.#firstLedgers = new FirstLedgers({
      headerOf: (seq) => orNull(options.ledgers.header(seq)),
      configOf: (hash) => this.#configOf(hash)
    })
    this.#queue = new ReadQueue({
      concurrency,
      isLedgerUnderWay: () => engine.status.hasInputs || engine.status.backlog > 0,
      checkReady: ({ after, acceptsStale }) => (acceptsStale ? null : this.#gate.check()) ?? this.#checkReady(after),
      groupSize: () => this.#groupSize.current,
      serve: (jobs, turn) => this.#serveGroup(jobs, turn)
    })
    const { readLogs } = contractPaths(config.dir)
    // The runner of the ledgers has logged all that there is to say about this machine.
    const create = (place: RunnerPlace) => options.createRunner(forReads, log.child({}, { level: 'silent' }), place)
    this.#runners = new RunnerPool(RUNNERS_PER_READ * concurrency, (slot, stateDir) => {
      const reader = (name: string) =>
        create({
          logDir: join(readLogs, name),
          readOnly: { stateDir, room: roomOfReader(options.state, name) },
          onAdapterRead: engine.noteAdapterRead
        })
      if (config.contract.checksReads !== true) return reader(`${slot}`)
      return new CheckedReader([reader(`${slot}`), reader(`${slot}-new`)], config.contract.settings, (found, { seq }) =>
        log.warn(
          { seq, isStaleRead: true },
          describeStaleRead(found)
            .map((line) => line.trim())
            .join('; ')
        )
      )
    })
    this.readers = {
      replicasMax: concurrency,
      isWritable: !active,
      orphansEnded: active ? undefined : killOrphans(readLogs, create),
      beforeRemoval: (stateDir) => this.#runners.close(stateDir),
      startMs: () => this.#runners.startMs,
      isStarting: () => this.#runners.isStarting,
      onSweep: () => this.#runners.closeSpare(),
      onAdvance: () => this.#queue.wake(),
      closeStale: () => this.#closeStale(),
      stop: () => this.stop()
    }
  }

  get isEnabled(): boolean {
    return this.#whyOff === null
  }

  /** Set if the last read has failed, a short while ago. A user can make the contract fail, so `recent` judges that. */
  get failure(): { reason: string; isLasting: boolean } | null {
    const { count, reason, atMs, isOwn } = this.#failures
    if (count === 0 || performance.now() - atMs > FAILURES.keptMs) return null
    return { reason, isLasting: isOwn && count >= FAILURES.lasting }
  }

  get cutOff(): CutOff | null {
    return this.#options.findCutOff?.() ?? null
  }

  get toldSeq(): number {
    const { ledgers, engine } = this.#options
    const tip = ledgers.tipLink().header
    return engine.status.answeredUntilMs >= tip.timeMs ? tip.seq : this.#findNeeded().seq
  }

  arrived(user: PublicKey, address: string): void {
    this.#queue.arrived(user, address)
  }

  /** @param hold makes the read wait for a coming ledger, so that several nodes read the same state */
  readWithSeq(
    user: PublicKey,
    content: Uint8Array,
    signal: AbortSignal,
    { after = 0, payer = user, acceptsStale = false, download }: ReadOptions = {},
    hold?: Hold
  ): Promise<Answer> {
    if (this.#whyOff !== null) return Promise.reject(new ReadError('off', this.#whyOff))
    const { seq, timeMs } = this.#findNeeded()
    const needed = { seq: after > 0 ? Math.max(seq, after) : seq, timeMs }
    // A view would keep the socket's whole buffer alive while the read waits.
    const job = {
      user: { key: user, inputs: [new Uint8Array(content)], download },
      needed,
      after,
      acceptsStale,
      cameWhileCutOff: this.cutOff !== null,
      askedMs: performance.now()
    }
    if (hold !== undefined && hold.target > Math.max(0, needed.seq)) this.#hold(job, hold)
    const refusal = acceptsStale ? null : this.#gate.checkLasting()
    const answer =
      refusal === null
        ? this.#queue.run(payer, content.length, signal, job)
        : Promise.reject(new ReadError('unavailable', refusal))
    this.observer?.(answer)
    const origin = this.#queue.originOf(payer)
    answer.then(
      ({ outputs }) => this.recent.note(origin, judgeAnswer(outputs[0])),
      ({ code, message }: ReadError) => this.recent.note(origin, code === 'failed' ? { error: message } : 'refused')
    )
    return answer
  }

  #hold(job: Job, { target, holdMs }: Hold): void {
    const { after, needed } = job
    Object.assign(job, { after: target, needed: { ...needed, seq: target } })
    const release = (): void => {
      if (this.#checkReady(target) === null) return
      const { seq, timeMs } = this.#findNeeded()
      Object.assign(job, { after, needed: { seq: Math.max(seq, needed.seq), timeMs } })
      this.#queue.wake()
    }
    setTimeout(release, holdMs).unref()
  }

  #closeStale(): void {
    const isStale = (runner: Reader): boolean => {
      const copy = this.#copies.get(runner)
      return (
        !!copy &&
        copy.usedMs < this.#staleCheckMs &&
        copy.version.root !== this.#options.engine.status.agreedState?.root
      )
    }
    this.#runners.closeIdle(isStale).catch((error: unknown) => this.#options.log.warn(messageOf(error)))
    this.#staleCheckMs = performance.now()
  }

  /**
   * Lends the state that a read would see to an operator's query, also if this node serves no reads. `work` must not
   * write to it, and must end soon after its signal is aborted.
   */
  async withState(
    cancelled: AbortSignal,
    work: (state: Pick<Lease, 'stateDir' | 'version'>, signal: AbortSignal) => Promise<void>
  ): Promise<void> {
    const signal = AbortSignal.any([cancelled, this.#stopping.signal])
    const borrowing = this.#lease(this.#findNeeded(), signal, true).then((lease) =>
      work(lease, signal).finally(() => lease.release())
    )
    this.#borrowers.add(borrowing)
    await borrowing.finally(() => this.#borrowers.delete(borrowing))
  }

  async stop(): Promise<void> {
    this.#stopping.abort(new ReadError('unavailable', 'the node is stopping'))
    await this.#queue.stop()
    await Promise.allSettled(this.#borrowers)
  }

  #lease(needed: Position, signal: Signal, isLong = false): Promise<Lease> {
    return this.#options.engine.leaseState(needed, signal, isLong).catch((error: unknown) => {
      throw isStateError(error, 'unavailable') ? new ReadError('unavailable', error.message) : error
    })
  }

  /**
   * Returns the oldest state that a read may see. It includes what the newest ledger agrees on, what earlier reads have
   * seen, and every answer that was sent. The delivered mark covers early answers from before a restart, whose
   * attestations are gone.
   */
  #findNeeded(): Position {
    const { ledgers, engine } = this.#options
    return {
      seq: Math.max(ledgers.tip().seq - 1, engine.status.agreedState?.seq ?? -1),
      timeMs: engine.status.answeredUntilMs
    }
  }

  #checkReady(after: number): string | null {
    const reached = Math.max(0, this.#options.engine.status.agreedState?.seq ?? 0)
    if (after <= reached) return null
    return `the read must include ledger ${after}, and this node has only reached ledger ${reached}: try again, or ask another node`
  }

  /** A failure does not tell whose read caused it, so the reads of a failed group are repeated one by one. */
  async #serveGroup(jobs: Job[], turn: Turn): Promise<Answer[] | null> {
    const users = jobs.map(({ user }) => user)
    const mayLackLedgers = jobs.some(({ cameWhileCutOff }) => cameWhileCutOff)
    const serve = (run: Run): Promise<Answer[]> => {
      const positions = jobs.map(({ needed }) => needed)
      if (mayLackLedgers) positions.push(this.#findNeeded())
      const latest = (key: keyof Position) => Math.max(...positions.map((position) => position[key]))
      return this.#serve(users, { seq: latest('seq'), timeMs: latest('timeMs') }, run)
    }
    // A server's reads form no groups, so a crowd waits in the queue, while each turn waits only briefly for a runner.
    const isLate = this.#wasServer && jobs.some(({ askedMs }) => performance.now() - askedMs > RUNNER_LIMITS.patienceMs)
    const queuedMs = performance.now() - Math.max(...jobs.map(({ askedMs }) => askedMs))
    const run = Object.assign(turn, { isLate, queuedMs })
    try {
      const isStale = mayLackLedgers && this.cutOff !== null
      let answers = await serve(run)
      // An answer is marked as stale only if the node is still cut off when it is sent.
      if (isStale && this.cutOff === null) answers = await serve(run)
      this.#failures.count = 0
      return answers.length === jobs.length ? answers : null
    } catch (error) {
      const reason = messageOf((error instanceof ReadError && error.cause) || error)
      const isOwn = !(error instanceof ReadError) || error.code !== 'failed'
      if (!turn.signal.aborted)
        this.#failures = { count: this.#failures.count + 1, reason, atMs: performance.now(), isOwn }
      if (isOwn) throw error
      if (!turn.isApart) this.#groupSize.reset()
      if (jobs.length === 1) throw error
      return null
    }
  }

  async #serve(users: ExecutionUser[], needed: Position, turn: Run): Promise<Answer[]> {
    const lease = await this.#lease(needed, turn.signal)
    const result = await this.#run(users, lease, turn).catch((error: unknown) => this.#toReadError(error))
    // The answer of a contract that believes in its own writes would mislead the user.
    if (!(await lease.release())) {
      // The program may also remember what it has written, in its caches or in an open database.
      await this.#runners.close(lease.stateDir)
      throw new ReadError('failed', 'the contract wrote to the state, which a read may not do')
    }
    if (lease.isOvertaken === true) return await this.#serve(users, needed, turn)
    if (result instanceof ReadError) throw result
    return result ?? (await this.#serve(users, { ...needed, seq: lease.version.seq + 1 }, turn))
  }

  /** @returns null if the program in bin/ has had no ledger on this state yet */
  async #run(users: ExecutionUser[], lease: Lease, turn: Run): Promise<Answer[] | null> {
    const { stateDir, version } = lease
    const { signal, isApart, isLate = false } = turn
    const config = await this.#configOf(version.configHash)
    const firstLedger = await this.#firstLedgers.find(version.seq, config.program)
    if (firstLedger === 'due') return null
    if (firstLedger === 'failed') throw new ReadError('unavailable', NOT_MIGRATED)
    const reads = { users: users.slice(0, 1), following: users.slice(1), continues: true }
    const execution = Object.assign(reads, version.ledger, { unl: config.unl, config, stateRoot: version.root })
    const mayWait = !isApart && !turn.isWarmUp && this.#sample !== null
    const outcome = await this.#runners.use({
      purpose: { stateDir, isApart },
      waiting: mayWait ? { signal, isLate, warmAnother: () => this.#warmAnother(version) } : undefined,
      work: (runner, startMs) =>
        this.#options.programs.use(config.program, async (installed) => {
          if (installed.program?.hash !== config.program) return 'switched'
          const { refusal } = this.#options.programs
          if (refusal) throw new ReadError('unavailable', refusal)
          const whole = Object.assign(execution, installed)
          if (adapterOf(whole.program ?? this.#options.config.contract) !== null)
            Object.assign(whole, { changed: await this.#advanceCopy(runner, lease) })
          turn.started()
          return await this.#execute(runner, whole, signal, startMs)
        }),
      leavesWarm: (result) => result !== 'switched' && result?.following !== undefined
    })
    if (outcome === 'switched') return null
    if (outcome === null || signal.aborted) throw signal.reason
    if (outcome.status === 'failed')
      throw new ReadError('failed', `the contract failed in a read-only run: ${outcome.reason}`)
    const { outputs, following, durationMs } = outcome
    this.#wasServer = this.#isServer(execution)
    if (following === undefined || this.#wasServer) this.#groupSize.reset()
    else if (!isApart && !turn.isWarmUp) this.#groupSize.succeeded(users.length, durationMs, turn.queuedMs)
    if (following !== undefined && !isApart && durationMs < GROUP_LIMITS.timeoutMs) this.#keepSample(users)
    const findUpload = (id: string, size: number) => StoredUpload.find(this.#options.state, version.tree, id, size)
    return [outputs, ...(following ?? [])].map((own, index) => ({
      outputs: own[0] === undefined ? [] : splitOutput(own[0].content, config),
      seq: version.seq,
      ...(users[index]?.download !== undefined && { findUpload })
    }))
  }

  #keepSample([user]: ExecutionUser[]): void {
    // A read that is not confined may act on the world, as by calling a paid service, so none is repeated for warmth.
    if (!this.#isConfined) return
    if (user?.inputs.every(({ length }) => length <= QUEUE_LIMITS.groupBytes)) this.#sample = user
  }

  /** Starts a further program with a read whose answer nobody gets. A failure counts against no user. */
  async #warmAnother(needed: Position): Promise<void> {
    const sample = this.#sample
    if (sample === null) return
    const run = { signal: this.#stopping.signal, isApart: false, isWarmUp: true, started: () => {} }
    const warming = this.#serve([sample], needed, run).catch(() => {
      if (this.#sample === sample) this.#sample = null
    })
    this.#borrowers.add(warming)
    await warming
    this.#borrowers.delete(warming)
  }

  /** Tells an adapter what has changed, so that it need not compare a large database with its copy. */
  async #advanceCopy(runner: Reader, { version, oldCopiesRemoved }: Lease): Promise<Execution['changed']> {
    // The copy's room lies among them.
    await oldCopiesRemoved
    const last = this.#copies.get(runner)?.version ?? version
    this.#copies.set(runner, { version, usedMs: performance.now() })
    if (last.root === version.root) return undefined
    return { since: last.root, blocks: await listChangedBlocks(last.tree, version.tree) }
  }

  /** @returns null if the read was cancelled before its start */
  async #execute(
    runner: Reader,
    execution: Execution & { config: ConsensusConfig },
    signal: Signal,
    startMs: number
  ): Promise<ExecutionOutcome | null> {
    if (signal.aborted) return null
    const { config } = this.#options
    const { timeoutMs } = config.reads ?? DEFAULT_READS
    const limits = contractLimits(config, execution.config)
    runner.setLimits({ ...limits, execTimeoutMs: Math.min(limits.execTimeoutMs, timeoutMs) })
    const kill = (): void => runner.kill('the read was cancelled')
    const budget = budgetOf(execution.config, (execution.program ?? config.contract).settings)
    const groupMs = Math.min(GROUP_LIMITS.timeoutMs + startMs, budget?.ms ?? Number.POSITIVE_INFINITY)
    const endLimit = execution.following?.length ? setActiveTimeout(() => runner.kill('slow'), groupMs) : undefined
    const ending = this.#isServer(execution) ? this.#stopping.signal : signal
    ending.addEventListener('abort', kill)
    try {
      return await runner.execute(execution)
    } finally {
      endLimit?.()
      ending.removeEventListener('abort', kill)
    }
  }

  /**
   * An adapted web server takes seconds to start, so it must not be killed for ordinary traffic. Its reads therefore
   * form no groups, which one slow page would end, and run on when their caller leaves, as browsers often do.
   */
  #isServer({ program }: Execution): boolean {
    return adapterOf(program ?? this.#options.config.contract) === 'http'
  }

  async #configOf(hash: Hash): Promise<ConsensusConfig> {
    if (this.#agreed?.hash !== hash) this.#agreed = { hash, config: await readConfig(this.#options.ledgers, hash) }
    return this.#agreed.config
  }

  /** Only the operator learns the details of a fault, because they may name local paths. */
  #toReadError(error: unknown): ReadError {
    if (error instanceof ReadError) return error
    if (performance.now() >= this.#nextFaultLogMs) {
      this.#nextFaultLogMs = performance.now() + FAULT_LOG_MS
      this.#options.log.warn(`the contract could not be run for a read: ${messageOf(error)}`)
    }
    const refusal = new ReadError('unavailable', 'this node could not start the contract: ask another node')
    return Object.assign(refusal, { cause: error })
  }
}

/**
 * Kills reads left over from an earlier process. Without a sandbox they outlive a killed node, and starting a runner in
 * the same slot kills them.
 */
async function killOrphans(readLogs: string, create: (place: RunnerPlace) => ContractRunner): Promise<void> {
  if (fs.lstatSync(readLogs, { throwIfNoEntry: false }) === undefined) return
  for (const slot of fs.readdirSync(readLogs).filter((name) => /^\d\d?(-new)?$/.test(name))) {
    const runner = create({ logDir: join(readLogs, slot) })
    await runner.start().finally(() => runner.stop())
  }
}

function isConfined({ config, engine }: ContractReadsOptions): boolean {
  return engine.status.contract.sandbox.active && config.contract.sandbox.network === 'none'
}

function checkReadsAllowed(options: ContractReadsOptions): string | null {
  const { config, chain } = options
  const { mode } = config.reads ?? DEFAULT_READS
  if (mode === 'off') return 'this node serves no reads, because its hp.cfg has "reads": "off"'
  // An `fdlist` contract may know nothing of reads, and act on each as on an agreed input.
  if (mode === 'on' || isConfined(options) || chain.agreed.interface === 'hotpocket') return null
  return 'this node serves no reads, because its contract is not confined: if the contract obeys "readonly", set "reads": "on" in hp.cfg'
}
