/**
 * The entry point of src/contract. The node gives `ContractRunner.execute` a ledger's inputs, or a read, and gets back
 * the outputs or the reason of a failure. The runner chooses the contract's interface, sets up the supervisor that
 * enforces the limits, and routes party line messages between the network and the running contract. Hashing, committing
 * and rolling back the state are left to the caller.
 */

import { findEditionIn } from '../base/compat/edition.ts'
import type { Hash, PublicKey } from '../base/model/index.ts'
import { describeProgramFault } from '../base/model/program-fault.ts'
import type { ServerMemory } from '../base/model/server-memory.ts'
import { WIRE, wireOf } from '../base/model/wire.ts'
import { BoundedMap } from '../base/util/collections/index.ts'
import { locateAdaptedPython } from './adapted-python.ts'
import { ContractError } from './errors.ts'
import { runFdList } from './fdlist/run.ts'
import { HotPocketInterface } from './hotpocket/run.ts'
import { type ContractLimits, checkLimits } from './limits.ts'
import { EarlyPartyMessages } from './party-line/early-messages.ts'
import { PartyLine } from './party-line/party-line.ts'
import { PartyLineWaits } from './party-line/waits.ts'
import { buildEnvironment } from './process/command.ts'
import { DiskUsage } from './process/disk-usage.ts'
import { OrphanReaper } from './process/orphan-reaper.ts'
import { RunMarker } from './process/run-marker.ts'
import { RESIDENT_PARTY_LINE, ResidentInterface } from './resident/run.ts'
import { AgreedWorld, adapterOf, getsRemoteAddresses, type WorldLack } from './run/agreed-world.ts'
import { findBudget, RequestClock } from './run/marks.ts'
import { programVariables } from './run/program-variables.ts'
import { pythonVariables } from './run/python.ts'
import { hasRoom } from './run/read-room.ts'
import { RefusalWatch } from './run/refusals.ts'
import { Supervisor } from './run/supervisor.ts'
import { createRunTools, type RunTools } from './run/tools.ts'
import { trialVariables } from './run/trial.ts'
import type { RunContext, RunResult } from './run/types.ts'
import { DeviceGuard } from './sandbox/devices.ts'
import type { SandboxFact } from './sandbox/types.ts'
import type { StartFacts } from './start/starter.ts'
import type {
  Execution,
  ExecutionOutcome,
  NplMessage,
  PeerChanges,
  ReceivedNplMessage,
  RunnerCapabilities,
  RunnerOptions
} from './types.ts'

/** For this many finished executions, a late node still gets our end message. */
const FINISHED_MAX = 16
/** A fault of the program usually recurs in every ledger, and must not fill the log. */
const FAULTS_PAUSE_MS = 60_000
const EARLY_BYTES_MAX = 64 * 1024 * 1024

const REFUSED_WRITE =
  'a request or job has failed after writing into state/: check before you write, or keep the data in ledger.state'

const keyOf = ({ seq, lcl }: { seq: number; lcl: Hash }): string => `${seq} ${lcl}`

interface Finished {
  /** How many messages we sent. */
  count: number
  /** The late nodes that already got our end message. */
  answered: Set<PublicKey>
}

interface Current {
  execution: Execution
  supervisor: Supervisor
  done: Promise<ExecutionOutcome>
}

/** Runs the contract, one execution at a time, and joins it to the party line. */
export class ContractRunner {
  /** The node sets this to broadcast our contract's messages, or to send an end message only to the node `to`. */
  onNpl: (message: NplMessage, to?: PublicKey) => void = () => {}
  /** The node sets this to hear which peers a `hotpocket` contract asks for. */
  onPeerChanges: (changes: PeerChanges) => void = () => {}
  /** The node sets this to its newest ledger. The results of all earlier ones are agreed. */
  tipSeq: () => number = () => 0
  readonly #options: RunnerOptions
  readonly #tools: RunTools
  readonly #marker: RunMarker
  readonly #hotpocket: HotPocketInterface
  readonly #resident = new ResidentInterface()
  readonly #world: AgreedWorld
  readonly #disk: DiskUsage
  readonly #reaper: OrphanReaper
  readonly #devices: DeviceGuard
  readonly #refusals: RefusalWatch
  readonly #env: Record<string, string>
  readonly #earlyMessages: EarlyPartyMessages
  readonly #finished = new BoundedMap<string, Finished>(FINISHED_MAX)
  readonly #waits = new PartyLineWaits({ tipSeq: () => this.tipSeq(), hasTraffic: () => this.#earlyMessages.bytes > 0 })
  #limits: ContractLimits
  #connected: () => PublicKey[] = () => []
  #current: Current | null = null
  /** The line of the current execution, once its contract has started. */
  #line: PartyLine | null = null
  #hasUsedPartyLine = false
  #isStopped = false
  #faultsLoggedMs = Number.NEGATIVE_INFINITY

  /** Throws ContractError 'invalid-options' when a limit is out of range. */
  constructor(options: RunnerOptions) {
    this.#options = options
    this.#limits = checkLimits(options.limits)
    const { logDir, limits } = options
    this.#tools = createRunTools(options)
    this.#world = new AgreedWorld(options, this.#tools)
    this.#devices = new DeviceGuard(this.#tools.libc)
    this.#marker = new RunMarker(logDir)
    this.#reaper = new OrphanReaper(this.#tools.libc)
    this.#hotpocket = new HotPocketInterface(options, {
      connected: () => this.#connected(),
      change: (changes) => this.onPeerChanges(changes)
    })
    this.#disk = new DiskUsage(options.readOnly?.room?.dir ?? options.dir)
    this.#refusals = new RefusalWatch(`${options.dir}/state`, options.log)
    this.#env = buildEnvironment(options.dir, options.env)
    this.#earlyMessages = new EarlyPartyMessages({
      senderMessages: limits.nplMessages + 1,
      senderBytes: limits.nplBytes,
      totalBytes: EARLY_BYTES_MAX
    })
  }

  get capabilities(): RunnerCapabilities {
    const { sandbox, group, portable } = this.#tools
    return {
      sandbox: sandbox.fact.active ? 'bubblewrap' : 'none',
      processBound: group !== null ? 'cgroup' : sandbox.limitsTasks ? 'rlimit' : 'watch',
      portable: portable?.lack ?? null
    }
  }

  /** The status of the sandbox, which is complete once the runner has started. */
  get sandbox(): SandboxFact {
    return this.#tools.sandbox.fact
  }

  /** Says why an adapter's program lacks the agreed clock and random bytes here. Null if it has them, or none has run. */
  get worldLack(): WorldLack | null {
    return this.#world.lack
  }

  /** True if an adapted program would lack them, as far as that is known without one. */
  get lacksWorld(): boolean {
    return !this.sandbox.active || this.worldLack !== null
  }

  /** Describes a save of the adapted server that came later than its settings allow. Null if none has since its deploy. */
  get lateWrite(): string | null {
    return this.#tools.lateWriteWarning.found
  }

  /** The same for a save that came after a read, and was thrown away. */
  get lostWrite(): string | null {
    return this.#tools.lostWrites.found
  }

  /** Says when and why the adapted server was last restarted after it had served requests, or is null. */
  get lostMemory(): string | null {
    return this.#tools.lostMemory.found
  }

  /** What the memory of the adapted server holds. */
  get serverMemory(): ServerMemory {
    return this.#resident.serverMemory
  }

  /** The writes that the adapted server may hold back until it is stopped. */
  get untriedWrites() {
    return this.#resident.untriedWrites
  }

  /** Takes what the adapter of a reader has printed. Readers come and go, so the runner of the ledgers keeps their note. */
  noteAdapterRead(printed: string, { seq, program }: Execution): void {
    this.#tools.lostWrites.take(printed, seq, program?.hash)
  }

  /**
   * True if the last ledger ran a server whose random generators match other nodes' only after a coordinated restart.
   */
  get needsCoordinatedRestart(): boolean {
    return this.#world.needsCoordinatedRestart
  }

  /** Whether the tracer works here. No execution may be under way. */
  canTrace(): Promise<boolean> {
    return this.#tools.starter.canTrace()
  }

  /** How contracts are started here. */
  get starts(): Readonly<StartFacts> {
    return this.#tools.starter.facts
  }

  /** How many executions got an interpreter that was started ahead. */
  get startsAhead(): number {
    return this.#tools.starter.ahead.hits
  }

  /**
   * Kills a contract that an earlier run of this node left running, and probes the sandbox. Call it before the state is
   * read. Throws ContractError 'sandbox-missing' if a sandbox is required and does not work.
   */
  async start(): Promise<void> {
    const isLeft = (await this.#tools.group?.clear()) ?? false
    if ((await this.#marker.clearLeftovers(this.#env)) || isLeft) {
      this.#options.log.warn('Killed the contract that an earlier run of this node left behind.')
    }
    await this.#tools.portable?.probe()
    const { portable } = this.capabilities
    if (portable !== null) this.#options.log.warn(portable)
    await this.#probe()
  }

  /** Brings `sandbox.failure` up to date. */
  probeSandbox(): Promise<void> {
    return this.#tools.sandbox.probeAgain()
  }

  /** Keeps `diskBytes` up to date in the background until `stop`, which spares executions most counts of the files. */
  trackDisk(): void {
    this.#disk.start(this.#limits.stateBytes)
  }

  /** What counts against the limit `stateBytes`, or null before the first count. */
  get diskBytes(): number | null {
    return this.#disk.bytes
  }

  /** Limits that the network agreed on; they hold from the next execution. Throws like the constructor. */
  setLimits(limits: Partial<ContractLimits>): void {
    const names = Object.keys(limits) as (keyof ContractLimits)[]
    // Unchanged limits keep their object, which makes the launcher's comparison cheap.
    if (names.every((name) => limits[name] === this.#limits[name])) return
    this.#limits = checkLimits({ ...this.#limits, ...limits })
  }

  /** Sets the source of the connected UNL members. The party line waits only for them. */
  setNplPeers(connected: () => PublicKey[]): void {
    this.#connected = connected
  }

  /**
   * Runs the contract for one ledger. Throws ContractError when it could not be run or was stopped: that is no result,
   * unlike an outcome with status 'failed'.
   */
  async execute(execution: Execution): Promise<ExecutionOutcome> {
    if (this.#isStopped) throw new ContractError('stopped', 'the contract runner is stopped')
    if (this.#current !== null) throw new ContractError('busy', 'the contract runs already: one execution at a time')
    if (this.#options.readOnly === undefined)
      for (const times of this.#tools.times) times.ledger = { seq: execution.seq, lcl: execution.lcl }
    const line = this.#openLine(execution)
    const supervisor = this.#supervise(execution)
    const done = this.#run(execution, supervisor, line)
    this.#current = { execution, supervisor, done }
    try {
      const outcome = await done
      if (this.#isStopped) throw new ContractError('stopped', 'the contract was stopped')
      if (outcome.status === 'failed' && outcome.undo === undefined && !outcome.party?.isAbandoned)
        this.#logFailure(execution, outcome)
      this.#logFaults(execution, outcome)
      if (this.#options.readOnly === undefined)
        for (const note of [this.#tools.lateWriteWarning, this.#tools.lostWrites]) note.follow(execution)
      return outcome
    } catch (error) {
      // A start that `stop` interrupted also counts as stopped.
      throw this.#isStopped ? new ContractError('stopped', 'the contract was stopped') : error
    } finally {
      line.finish()
      this.#line = null
      this.#hasUsedPartyLine ||= line.sentMessages > 0
      this.#finished.set(keyOf(execution), { count: line.sentMessages, answered: new Set() })
      this.#current = null
      if (!this.#isStopped && supervisor.firstSpec !== null) this.#tools.starter.prepareNext(supervisor.firstSpec)
    }
  }

  async #probe(): Promise<void> {
    await this.#tools.starter.probe()
    if (!this.#isStopped) this.#reaper.start()
  }

  /** Probes the machine first if `start` was never called. */
  async #run(execution: Execution, supervisor: Supervisor, partyLine: PartyLine): Promise<ExecutionOutcome> {
    await this.#probe()
    const budget = await findBudget(execution.config, (execution.program ?? this.#options).settings, () =>
      findEditionIn(`${this.#options.dir}/bin`, execution.program?.hash)
    )
    const traced = await this.#world.prepare(execution, () => this.#resident.stop())
    if (this.#isStopped) throw new ContractError('stopped', 'the contract was stopped')
    const startMs = performance.now()
    const options = this.#options
    const { program } = execution
    const { binary, args } = program ?? options
    const env = { ...pythonVariables(execution.config), ...trialVariables(execution, options), ...this.#env }
    const addresses = getsRemoteAddresses(execution, options) && { hasRemoteAddresses: true }
    const added = { ...locateAdaptedPython(args), ...traced, ...addresses, ...programVariables(program ?? options) }
    const spec = { binary, programHash: program?.hash, dir: options.dir, env, limits: this.#limits, ...added }
    const onStarted = () => {
      this.#line = partyLine
      for (const message of this.#earlyMessages.begin(execution.seq, execution.lcl)) partyLine.receive(message)
    }
    const hasUsedPartyLine = this.#hasUsedPartyLine
    const hasLine = options.readOnly === undefined && adapterOf(program ?? options) === null
    const undoesWrites = hasLine && execution.config !== undefined && wireOf(execution.config) >= WIRE.refusedWrites
    const clock = budget && new RequestClock(execution, budget, partyLine, undoesWrites ? this.#refusals : null)
    const tools = this.#tools
    const context = { options, tools, spec, execution, supervisor, partyLine, clock, hasUsedPartyLine, onStarted }
    const watched = hasLine ? this.#waits.watch(execution, partyLine, clock) : null
    if (watched !== null) supervisor.checkIdle = watched.poll
    const ended = await this.#runInterface(context)
    const party = watched?.finish(ended.reason)
    const result = (await this.#withdrawForWriters(ended, context)) ?? ended
    let failure: 'crash' | 'limit' | null = null
    if (result.reason !== null) failure = supervisor.failure === null && result.undo === undefined ? 'crash' : 'limit'
    const report = clock?.report(failure)
    return {
      ...result,
      ...(report && { report, costs: clock?.costs }),
      ...(clock?.jobs && { jobs: clock.jobs }),
      ...(clock?.overrun && { overrun: clock.overrun }),
      ...(party && { party: { ...party, ...clock?.party } }),
      ...(clock?.mayBeInherited(failure) && !party?.isAbandoned && { mayBeInherited: true }),
      ...(supervisor.faults.length > 0 && { faults: supervisor.faults }),
      status: result.reason === null ? 'ok' : 'failed',
      durationMs: performance.now() - startMs,
      nplMessages: partyLine.sentMessages,
      nplBytesSent: partyLine.sentBytes
    }
  }

  /** Fails a run in which a refused request has written files. Whatever came after that request may have seen them. */
  async #withdrawForWriters(
    { exitCode, signal }: RunResult,
    { clock, execution }: RunContext
  ): Promise<RunResult | null> {
    const [first, ...others] = clock?.writers ?? []
    if (clock === null || first === undefined) return null
    await this.#resident.stop()
    if (this.#mayLogFault())
      this.#options.log.warn({ seq: execution.seq }, `The ledger runs again, because ${REFUSED_WRITE}.`)
    const undo = { note: first.note, others, limitMs: clock.undoMs }
    return { exitCode, signal, reason: REFUSED_WRITE, outputs: [], undo }
  }

  async #runInterface(context: RunContext): Promise<RunResult> {
    const { config } = context.execution
    if (config?.interface === 'hotpocket') return await this.#hotpocket.run(context, config)
    if (this.#isResident(context.execution)) return await this.#resident.run(context)
    await this.#resident.stop()
    return await runFdList(context)
  }

  #isResident({ program }: Execution): boolean {
    return (program ?? this.#options).settings?.includes('resident=true') ?? false
  }

  /** Fails the current execution, if there is one. The runner stays usable. */
  kill(reason: string): void {
    this.#current?.supervisor.kill(reason)
  }

  /** Delivers a party line message of another node, whose signature and membership were checked. Never throws. */
  deliverNpl(message: ReceivedNplMessage): void {
    if (this.#isStopped || message.sender === this.#options.publicKey) return
    const current = this.#current
    const isCurrent = message.seq === current?.execution.seq && message.lcl === current.execution.lcl
    this.#earlyMessages.add(message)
    const finished = this.#finished.get(keyOf(message))
    if (isCurrent) this.#line?.receive(message)
    else if (finished !== undefined) this.#answerEnd(finished, message)
  }

  /** Kills the running contract with all its processes, and waits until they have exited. Idempotent. */
  async stop(): Promise<void> {
    this.#isStopped = true
    const current = this.#current
    if (current !== null) {
      this.kill('stopped')
      await current.done.catch(() => {})
    }
    await this.#resident.stop()
    await this.#refusals.close()
    await this.#tools.starter.stop()
    await this.#tools.portable?.close()
    this.#reaper.stop()
    this.#disk.stop()
    this.#tools.stdout.close()
    this.#tools.stderr.close()
    for (const times of this.#tools.times) times.close()
    this.#marker.close()
    this.#devices.close()
    this.#tools.outputs.close()
    this.#tools.group?.remove()
    const room = this.#options.readOnly?.room
    // What cannot be removed now goes with the replicas, at the node's next start.
    await room?.remove(room.dir).catch(() => {})
  }

  #openLine(execution: Execution): PartyLine {
    return new PartyLine({
      seq: execution.seq,
      lcl: execution.lcl,
      self: this.#options.publicKey,
      members: execution.unl,
      limits: this.#limits,
      connected: () => this.#connected(),
      send: (message) => this.onNpl(message),
      onLimit: (reason) => this.kill(reason),
      ...(execution.config?.interface === 'hotpocket'
        ? this.#hotpocket.partyLineRules(execution)
        : this.#isResident(execution) && RESIDENT_PARTY_LINE)
    })
  }

  #supervise(execution: Execution): Supervisor {
    const { dir, intercept, log } = this.#options
    const isRead = this.#options.readOnly !== undefined
    return new Supervisor({
      lcl: execution.lcl,
      dir,
      intercept,
      tools: this.#tools,
      isRead,
      disk: !isRead || (this.sandbox.active && hasRoom(execution, this.#options)) ? this.#disk : null,
      devices: this.#devices,
      record: (pid) => this.#marker.set(pid),
      onLogCut: () => log.warn({ seq: execution.seq }, 'The contract writes its log too fast: a part was dropped.')
    })
  }

  /**
   * Repeats our end message once to each late node, which would otherwise wait for us. A broadcast would be answered by
   * all finished nodes, and each answer again.
   */
  #answerEnd(finished: Finished, { seq, lcl, sender }: ReceivedNplMessage): void {
    if (finished.answered.has(sender) || finished.answered.size >= FINISHED_MAX * 16) return
    finished.answered.add(sender)
    this.onNpl({ seq, lcl, ordinal: finished.count, end: true }, sender)
  }

  #logFaults({ seq }: Execution, { faults }: ExecutionOutcome): void {
    if (faults === undefined || this.#options.readOnly !== undefined || !this.#mayLogFault()) return
    for (const fault of faults) this.#options.log.warn({ seq }, describeProgramFault(fault))
  }

  #mayLogFault(): boolean {
    if (performance.now() - this.#faultsLoggedMs < FAULTS_PAUSE_MS) return false
    this.#faultsLoggedMs = performance.now()
    return true
  }

  #logFailure(execution: Execution, outcome: ExecutionOutcome): void {
    const { reason, durationMs } = outcome
    // Any user can make reads fail, and must not fill the log that way.
    const level = this.#options.readOnly === undefined ? 'warn' : 'debug'
    this.#options.log[level]({ seq: execution.seq, reason, durationMs }, 'The contract failed.')
  }
}
