import type { KeyPair } from '../../../src/base/crypto/index.ts'
import type { ConsensusConfig, Ledger } from '../../../src/base/model/index.ts'
import { WIRE, wireOf } from '../../../src/base/model/wire.ts'
import { ByzantineNode } from '../byzantine-node.ts'
import { Clock } from '../clock.ts'
import { ColludingNode, Plot } from '../colluding-node.ts'
import { deriveRandom } from '../own-outputs.ts'
import { Random } from '../random.ts'
import { Trace } from '../trace.ts'
import { Audit } from './audit.ts'
import { drawBadProfile } from './bad-profile.ts'
import { BadRequests } from './bad-requests.ts'
import { drawBatches } from './batch-profile.ts'
import { BatchUsers } from './batch-users.ts'
import { WholeChecks, type WholeViolation } from './checks.ts'
import { Conducts } from './conducts.ts'
import { Crowd } from './crowd.ts'
import { Deploys } from './deploys.ts'
import { Faults, STOP_MAX_MS } from './faults.ts'
import { Healing } from './healing.ts'
import { Hub } from './hub.ts'
import { releaseJoinedSignals } from './joined-signals.ts'
import { Liar } from './liar.ts'
import { findOverflow } from './limits.ts'
import { drawLoad, drawLoadProfile, LOAD_MAX_MS } from './load-profile.ts'
import { LoadScenes } from './load-scenes.ts'
import type { WholeMark } from './marks.ts'
import { Operators } from './operators.ts'
import { drawWholeProfile, fitWhole, type WholeProfile } from './profile.ts'
import { loadProgram, type Program, STATE_CHECK_FIRED } from './program.ts'
import { keyPairOf, SimSigner, useRealSignatures } from './quick-keys.ts'
import { Raises } from './raises.ts'
import { describeGroups } from './retry-checks.ts'
import { drawRollout, rolloutRandom } from './rollout-profile.ts'
import { followPromises } from './running.ts'
import { Machine } from './sim-process.ts'
import type { SimUser } from './sim-users.ts'
import type { Stage } from './stage.ts'
import { takeTurns } from './turns.ts'
import { Updates } from './updates.ts'
import { WholeNode } from './whole-node.ts'
import { WholeScene } from './whole-scene.ts'

export interface WholeOutcome {
  seed: number
  profile: WholeProfile
  violation: WholeViolation | null
  traceHash: string
  lines: string[]
  marks: Set<WholeMark>
  ledgers: number
  simulatedMs: number
  /** From the end of the faults until all that must go on had gone on; null when the run ended before. */
  healingMs: number | null
  events: number
}

export interface WholeOptions {
  keepLines?: boolean
  override?: Partial<WholeProfile>
}

/** Within this after the faults, ms: the longest timeouts of some rounds, copying, and the longest wait between two questions for outputs. */
const HEALING_MAX_MS = 240_000
/** What nodes hold is counted about this often, ms. */
const COUNT_EVERY_MS = 1000

/** One run of whole nodes. All that happens follows from the seed. Runs must not overlap. */
export async function simulateWhole(program: Program, seed: number, options: WholeOptions = {}): Promise<WholeOutcome> {
  const world = new WholeWorld(program, await loadProgram(), seed, options)
  const onRejection = (error: unknown): void => world.uncaught(error)
  process.on('unhandledRejection', onRejection)
  const stopFollowing = followPromises()
  const { stackTraceLimit } = Error
  // Every missing file or key makes an error. Stacks are costly, and only the replay of a failure needs them.
  if (options.keepLines !== true) Error.stackTraceLimit = 0
  try {
    return await world.run()
  } finally {
    Error.stackTraceLimit = stackTraceLimit
    stopFollowing()
    releaseJoinedSignals()
    process.off('unhandledRejection', onRejection)
  }
}

class WholeWorld implements Stage {
  readonly #seed: number
  readonly random: Random
  readonly clock = new Clock()
  readonly profile: WholeProfile
  readonly #program: Program
  readonly #trace: Trace
  readonly marks = new Set<WholeMark>()
  readonly checks: WholeChecks
  readonly hub: Hub
  readonly badRequests: BadRequests
  readonly #consensus: ConsensusConfig
  readonly nodes: WholeNode[]
  readonly #byKey: ReadonlyMap<string, WholeNode>
  readonly #liars = new Map<WholeNode, Liar>()
  /** Nodes that take part after the faults. */
  healed: WholeNode[] | null = null
  #events = 0
  readonly #faults: Faults
  readonly #conducts: Conducts
  readonly #crowd: Crowd
  readonly #batches: BatchUsers
  readonly #load: LoadScenes | undefined
  readonly #audit: Audit
  readonly #operators: Operators
  readonly #updates: Updates
  readonly #deploys: Deploys
  readonly #raises: Raises

  constructor(program: Program, clean: Program, seed: number, { keepLines = false, override = {} }: WholeOptions) {
    this.#seed = seed
    const { n: _, ...others } = override
    const drawn = new Random(seed)
    const profile = drawWholeProfile(drawn)
    const hasSmallLimits = seed % 4 === 0 && !profile.realSignatures
    this.profile = {
      ...fitWhole(profile, override),
      hasSmallLimits,
      isHotPocket: seed % 5 === 0,
      isResident: seed % 3 !== 0,
      ownOutputsRate: deriveRandom(seed, 0).pick([0, 0, 0.3, 1]),
      ...drawRollout(seed),
      ...drawBatches(seed),
      ...drawBadProfile(seed, override),
      ...drawLoadProfile(seed, override),
      ...others
    }
    this.random = this.profile.turn > 0 ? new Random(seed + this.profile.turn * 2 ** 32) : drawn
    const random = this.random
    const { n, quorum, byzantine, observers, threshold, roundtimeMs, minRoundtimeMs, history, inputEveryMs } =
      this.profile
    const load = this.profile.load && drawLoad(seed, this.profile.load)
    this.#program = program
    useRealSignatures(this.profile.realSignatures)
    program.useSmallLimits(this.profile.hasSmallLimits && !this.profile.realSignatures)
    this.#trace = new Trace(keepLines)
    const pairs = Array.from({ length: n + observers }, (_, index) => keyPairOf(index + 1))
    const unl = pairs.slice(0, n).map(({ publicKey }) => publicKey)
    this.#consensus = {
      unl: [...unl].sort(),
      threshold,
      roundtimeMs,
      minRoundtimeMs,
      // Hundreds of inputs that wait, one to a ledger, would take minutes after the faults.
      ledgerInputBytes: inputEveryMs >= 500 ? random.pick([300, 10_000]) : 10_000,
      userOutputBytes: 100_000,
      ledgerOutputBytes: 100_000,
      nplBytes: 1000,
      execTimeoutMs: 10_000,
      // Under load, time must be what limits a ledger, and the limit of an execution is a real network's.
      ...(load && { ledgerInputBytes: 1_000_000, execTimeoutMs: 30_000 }),
      ...(this.profile.firstWire >= WIRE.upgrades && { wireVersion: this.profile.firstWire }),
      // Early answers bear only as many liars as may be down.
      ...(byzantine > n - quorum && this.profile.firstWire >= WIRE.strictAnswers && { strictAnswers: 1 }),
      ...(this.profile.isHotPocket && { interface: 'hotpocket' }),
      // Drawn from what is drawn already: users without input find places, or not.
      listeners: n % 3 === 0 ? 1 : 4096
    }
    this.checks = new WholeChecks(this.#consensus, this.profile, this.marks)
    this.badRequests = new BadRequests(this, rolloutRandom(seed, 'bad requests'), program)
    this.hub = new Hub(this.clock, random, this.profile, {
      onPublished: (from, topic, bytes) => {
        const node = this.#nodeOf(from)
        this.#trace.fold(bytes.length)
        if (topic !== 'consensus') return
        this.checks.published(node, bytes)
        this.#faults.onWord(node)
      },
      onDelivered: (to, from, bytes) => {
        const [node, sender] = [this.#nodeOf(to), this.#nodeOf(from)]
        this.#trace.fold(node.index * 64 + sender.index)
        this.#trace.fold(bytes.length)
        this.#liars.get(node)?.hearVote(bytes, sender)
      },
      onBlamed: (by, who, what) => this.#onBlamed(this.#nodeOf(by), this.#nodeOf(who), what),
      onSent: (...sent) => this.#updates.checkSent(...sent),
      onOutdated: () => this.marks.add('outdated peer refused'),
      onRequest: (from, to, name) => {
        this.note(`${this.#nodeOf(from).name} asks ${this.#nodeOf(to).name} for ${name}`)
        if (name === 'ledgers') this.marks.add('ledgers fetched')
        if (name === 'proposals') this.marks.add('proposals fetched')
        if (name === 'outputs') this.marks.add('outputs fetched')
        if (name === 'program') this.marks.add('program fetched')
        if (name === 'history') this.#raises.onRequest(this.#nodeOf(from))
        if (name === 'taken') this.marks.add('taken batches fetched')
        if (name === 'forward') this.marks.add('input forwarded by an observer')
      }
    })
    this.nodes = pairs.map((keys, index) => this.#createNode(index, keys, history))
    this.#byKey = new Map(this.nodes.map((node) => [node.publicKey, node]))
    this.#createLiars()
    const honest = this.nodes.filter((node) => !this.isLiar(node))
    const homes = honest.filter(({ index }) => index < n).map(({ index }) => index)
    const users: SimUser[] = Array.from({ length: this.profile.users }, (_, index) => {
      const signer = new SimSigner(keyPairOf(100 + index))
      return { name: `u${index}`, signer, home: index === 0 && observers > 0 ? n : random.pick(homes), sent: 0 }
    })
    this.#operators = new Operators(this, honest)
    this.#updates = new Updates(this, rolloutRandom(seed, 'updates'))
    this.#deploys = new Deploys(this, rolloutRandom(seed, 'deploys'), program)
    this.#faults = new Faults(this)
    this.#raises = new Raises(this, this.#faults)
    this.#conducts = new Conducts(this, seed, this.#faults, this.#operators.patches)
    this.#crowd = new Crowd(this, users)
    this.#batches = new BatchUsers(this, rolloutRandom(seed, 'batches'), users)
    this.#load = load && new LoadScenes(this, rolloutRandom(seed, 'load'), load, this.#faults)
    this.#audit = new Audit(this, clean)
    if (n === 1) this.marks.add('one validator')
  }

  /** Some of the validators are Byzantine; all of these know one another. */
  #createLiars(): void {
    const { n, byzantine, colludes } = this.profile
    if (byzantine === 0) return
    this.marks.add(colludes ? 'collusion on a false result' : 'Byzantine validators')
    const chosen = this.random.shuffle(this.nodes.slice(0, n)).slice(0, byzantine)
    const scene = new WholeScene(this, new Set(chosen.map(({ index }) => index)), () => this.#batches.lies())
    const plot = new Plot()
    for (const node of chosen) {
      const { index, publicKey } = node
      const brain = colludes
        ? new ColludingNode(scene, index, publicKey, plot)
        : new ByzantineNode(scene, index, publicKey)
      const liar = new Liar(this, scene, brain)
      node.isWatched = true
      this.#liars.set(node, liar)
      this.hub.manners.set(publicKey, liar)
    }
  }

  get openRollout(): string | null {
    return this.#updates.open ?? this.#deploys.open ?? this.#batches.open ?? this.badRequests.open ?? this.#raises.open
  }

  isLiar(node: WholeNode): boolean {
    return this.#liars.has(node)
  }

  #createNode(index: number, keys: KeyPair, history: number): WholeNode {
    const random = this.random
    const { drift, skewMs, slowDisks, crashOnIoRate } = this.profile
    const machine = new Machine({
      clock: this.clock,
      random,
      diskFactor: index < slowDisks ? 10 : 1,
      rate: 1 + drift * (2 * random.fraction() - 1),
      skewMs: skewMs * (2 * random.fraction() - 1)
    })
    const node: WholeNode = new WholeNode(index, keys, machine, {
      program: this.#program,
      hub: this.hub,
      consensus: this.#consensus,
      history,
      events: {
        onLedger: (of, ledger) => this.#onLedger(of, ledger),
        onUp: (of) => this.#onUp(of),
        onLog: (of, level, message) => this.#onLog(of, level, message),
        onExecution: (of, execution) => this.#deploys.checkExecution(of, execution),
        conductOf: (of, seq) => this.#conducts.of(of, seq),
        users: (of) => ({
          onSent: (user, id) => this.checks.inputSent(id, user.signer.publicKey, `${user.name} ${of.lives}`),
          onOutput: (user, content) => this.#crowd.onOutput(of, user, content),
          onNotice: (user, notice) => this.#crowd.onNotice(of, user, notice),
          onListening: () => this.#crowd.connectAll(of)
        }),
        onProposal: (of, proposal, message) => this.#liars.get(of)?.hearProposal(proposal, message),
        onFailed: (of, error) => this.#faults.onFailed(of, error),
        onUncaught: (of, error) => this.uncaught(error, of)
      }
    })
    machine.onIo = (ms) => {
      if (this.healed !== null || !random.chance(crashOnIoRate)) return
      this.clock.schedule(random.fraction() * ms, () => {
        if (this.healed !== null || !node.isRunning) return
        this.marks.add('crash with calls to the disk under way')
        this.#faults.crash(node)
      })
    }
    return node
  }

  async run(): Promise<WholeOutcome> {
    const { faultMs, faultLedgers } = this.profile
    for (const node of this.nodes) this.clock.schedule(this.random.between(0, 300), () => node.start())
    this.#faults.plan()
    this.#crowd.begin()
    this.#batches.begin()
    this.#load?.begin()
    this.#operators.begin()
    this.#updates.begin()
    this.#deploys.begin()
    this.#raises.begin()
    this.every(COUNT_EVERY_MS, () => this.#countAll())
    await this.#runUntil(faultMs, () => this.checks.newest >= faultLedgers || this.#load?.isOver === true)
    if (this.#load?.isOver === false && this.profile.faultMs >= LOAD_MAX_MS)
      this.checks.fail('no-progress', 'the scene of load has not reached its end')
    const healingMs = this.#mustGoOn ? await this.#heal() : null
    if (this.checks.violation === null && this.#mustGoOn) {
      this.#audit.begin()
      await this.#runUntil(this.clock.nowMs + STOP_MAX_MS, () => this.#audit.open === 0)
      if (this.#audit.open > 0) this.checks.fail('no-progress', 'a node does not stop')
    }
    const { violation, newest } = this.checks
    if (violation !== null) this.note(`violation: ${violation.kind}: ${violation.message}`)
    for (const node of this.nodes) node.crash('kill')
    this.#trace.fold(this.#events)
    return {
      seed: this.#seed,
      profile: this.profile,
      violation,
      traceHash: this.#trace.hash,
      lines: this.#trace.lines,
      marks: this.marks,
      ledgers: newest,
      simulatedMs: this.clock.nowMs,
      healingMs: violation === null ? healingMs : null,
      events: this.#events
    }
  }

  /** Runs what is due, one thing after another; all that follows from one happens before the next. */
  #runUntil(untilMs: number, isDone: () => boolean): Promise<void> {
    return takeTurns(() => {
      if (this.checks.violation !== null || this.clock.nowMs >= untilMs || isDone()) return false
      if (!this.clock.step(untilMs)) return false
      this.#events++
      return true
    })
  }

  uncaught(error: unknown, node?: WholeNode): void {
    const words = error instanceof Error ? (error.stack ?? error.message) : String(error)
    this.checks.fail('fatal', `${node?.name ?? 'a node'} throws what nobody catches: ${words}`)
  }

  #nodeOf(key: string): WholeNode {
    return this.#byKey.get(key) as WholeNode
  }

  note(line: string): void {
    this.#trace.fold(Math.floor(this.clock.nowMs * 1000))
    this.#trace.note(() => `${this.clock.nowMs.toFixed(2).padStart(10)} ${line}`)
  }

  every(ms: number, run: () => void): void {
    if (ms === 0) return
    const again = (): void => {
      this.clock.schedule(ms * (0.2 + 1.6 * this.random.fraction()), () => {
        run()
        again()
      })
    }
    again()
  }

  // What nodes do

  #onBlamed(by: WholeNode, who: WholeNode, what: string): void {
    this.note(`${by.name} blames ${who.name}: ${what}`)
    if (this.isLiar(who)) this.marks.add('liar blamed')
    else if (!this.isLiar(by)) this.checks.fail('blamed', `${by.name} blames ${who.name}, which is honest: ${what}`)
  }

  #countAll(): void {
    for (const of of this.nodes) {
      if (!of.isUp || this.isLiar(of)) continue
      const overflow = findOverflow(of, this.profile, this.nodes.length, this.#load?.keys)
      if (overflow !== null) this.checks.fail('limit', `${of.name} keeps ${overflow}`)
    }
  }

  #onUp(of: WholeNode): void {
    const { node } = of
    if (node === null) return
    const { seq } = node.ledgers.tip()
    this.note(`${of.name} is up at ledger ${seq}`)
    this.#operators.tell(of)
    this.#batches.onUp(of)
    this.#raises.onUp(of)
    if (seq === 0 || this.checks.chain.has(seq)) return
    // It was killed when this ledger was on its disk and before it could say so.
    void node.ledgers.get(seq).then((stored) => {
      if (stored !== null) this.checks.ledgerStored(of, stored.ledger)
    })
  }

  #onLedger(node: WholeNode, ledger: Ledger): void {
    const { seq, result } = ledger.header
    this.#trace.foldHash(ledger.hash)
    this.note(
      `${node.name} has ledger ${seq} ${ledger.hash.slice(0, 8)}, ${ledger.inputs.length} inputs${describeGroups(ledger)}, ${result.status} state ${result.stateRoot.slice(0, 8)}`
    )
    this.checks.ledgerStored(node, ledger)
    if (result.status === 'void') this.marks.add('void result')
    if (result.status === 'failed') this.marks.add('failed result')
    if (result.status === 'state-only') this.marks.add('state agreed without outputs')
    if (ledger.config !== null) this.#onConfig(this.checks.configAt(seq), ledger.config)
    if ((node.node?.ledgers.first() ?? 1) > 1) this.marks.add('ledgers pruned')
  }

  #onConfig(before: ConsensusConfig, after: ConsensusConfig): void {
    if (wireOf(after) > wireOf(before)) this.#updates.checkRise(wireOf(after), before.unl)
    if (after.unl.length > before.unl.length) this.marks.add('UNL grown')
    else if (after.unl.length < before.unl.length) this.marks.add('UNL shrunk')
    else this.marks.add('config changed')
  }

  #onLog(node: WholeNode, level: string, message: string): void {
    this.note(`${node.name} ${level}: ${message}`)
    if (message.includes('is not the agreed one (')) this.marks.add('result of an own execution not agreed')
    if (message.startsWith('the state of ledger') && message.includes('in place')) this.marks.add('state copied')
    // Here only a stopped node loses files, which its start repairs. So this check would hide a fault of the node itself.
    if (message === STATE_CHECK_FIRED) this.checks.fail('state', `${node.name}: ${message}`)
    if (message.includes('signed two proposals')) this.marks.add('evidence')
    if (message.includes('this validator does not vote')) this.marks.add('validator silent')
    if (message.includes('ledger files were damaged')) this.marks.add('ledger dropped at start')
    if (message.includes('damaged on this disk and repaired')) this.marks.add('old ledger mended')
    if (message.includes('the state is not the agreed one: restoring')) this.marks.add('state restored at start')
    const [, seq] = /^execution of ledger (\d+) failed: this node ended in each/.exec(message) ?? []
    if (seq === undefined) return
    this.checks.givenUp(Number(seq))
    this.checks.retries.failedUnrun(Number(seq))
  }

  // After the faults

  /** With more Byzantine validators the others are not a quorum. */
  get #mustGoOn(): boolean {
    const { n, quorum, byzantine } = this.profile
    return byzantine <= n - quorum
  }

  /** @returns ms until all that must go on had gone on */
  async #heal(): Promise<number | null> {
    if (this.checks.violation !== null) return null
    const { healed, isQuorumAlone } = Healing.choose(this, this.#faults)
    this.healed = healed
    if (isQuorumAlone) this.marks.add('healed with a quorum alone')
    this.note(`the faults end for ${healed.map(({ name }) => name).join(' ')}`)
    const healing = Healing.begin(this, this.#crowd, this.#faults)
    const fromMs = this.clock.nowMs
    await this.#runUntil(fromMs + HEALING_MAX_MS, () => healing.isDone())
    if (this.checks.violation === null && !healing.isDone()) {
      const { isOutputs, words } = healing.describe()
      this.checks.fail(isOutputs ? 'outputs' : 'no-progress', words)
    }
    return this.clock.nowMs - fromMs
  }
}
