import { genesisLedger } from '../../src/base/codec/ledger.ts'
import { LIMITS } from '../../src/base/codec/limits.ts'
import type { ConfigApproval, ConsensusConfig, Ledger, ProposalInput, PublicKey } from '../../src/base/model/index.ts'
import type { abstentionAfterLoss } from '../../src/consensus/abstention.ts'
import { type closeLedger, type LedgerTip, tipOf } from '../../src/consensus/close-ledger.ts'
import type { Consensus } from '../../src/consensus/consensus.ts'
import { DEFAULT_TIMEOUTS } from '../../src/consensus/events.ts'
import { timeoutsFor } from '../../src/consensus/round-timeouts.ts'
import { ByzantineNode } from './byzantine-node.ts'
import { Changes } from './changes.ts'
import { Checks, Violation, type ViolationKind } from './checks.ts'
import { Clock } from './clock.ts'
import { ColludingNode, Plot } from './colluding-node.ts'
import { executeTruly } from './execution.ts'
import { HonestNode } from './honest-node.ts'
import { idOf } from './ids.ts'
import type { Mark } from './marks.ts'
import { type ClosedLedger, type Peer, SIGNATURE, Signatures } from './messages.ts'
import { Network } from './network.ts'
import { isLeftToContract, Patches } from './patches.ts'
import { drawProfile, expectedQuorum, keyOf, type Profile, resize } from './profile.ts'
import { Random } from './random.ts'
import { SplittingNode } from './splitting-node.ts'
import { Trace } from './trace.ts'
import { createScene } from './world-scene.ts'

/** The code under test: the real core, or a mutant of it. */
export interface Core {
  Consensus: typeof Consensus
  closeLedger: typeof closeLedger
  tipOf: typeof tipOf
  abstentionAfterLoss: typeof abstentionAfterLoss
}

export interface Outcome {
  seed: number
  traceHash: string
  violation: { kind: ViolationKind; message: string } | null
  profile: Profile
  ledgers: number
  /** Ledgers that found the execution before them void. */
  voids: number
  /** Highest round in which a ledger was closed. */
  roundMax: number
  /** Virtual time from the end of the faults to the last ledger that had to be closed; null when not asked for. */
  healingMs: number | null
  /** Virtual time that passed. */
  simulatedMs: number
  marks: ReadonlySet<Mark>
  lines: string[]
}

export interface RunOptions {
  /** Keeps a readable trace. */
  keepLines?: boolean
  /** Demands progress after the faults; without it only safety is checked. */
  healing?: boolean
  /** Put in the place of what the seed draws: to see which faults a failure needs. */
  override?: Partial<Profile>
}

/** No clock of an honest node is as wrong as this. */
const FAR_OFF_MS = 2 * 86_400_000
/** Ledgers that must be closed after the faults. */
const LEDGERS_AFTER = 4

/** One run: a network of nodes drawn from a seed, its faults, its healing. */
export class World {
  readonly core: Core
  readonly random: Random
  readonly clock = new Clock()
  readonly profile: Profile
  readonly timeouts = DEFAULT_TIMEOUTS
  readonly signatures = new Signatures()
  readonly checks: Checks
  readonly trace: Trace
  readonly network: Network
  readonly peers: Peer[]
  readonly genesis: Ledger
  readonly #seed: number
  readonly #honest: HonestNode[]
  readonly #byzantine = new Set<number>()
  readonly #healing: boolean
  readonly #changes: Changes
  readonly #patches: Patches
  /** Every input that an observer has forwarded or a user has signed, for those who send it again. */
  readonly forwarded: ProposalInput[] = []
  readonly #marks = new Set<Mark>()
  #faults = true
  #roundMax = 0
  #voids = 0

  constructor(core: Core, seed: number, { keepLines = false, healing = true, override = {} }: RunOptions) {
    this.#healing = healing
    this.core = core
    this.#seed = seed
    this.random = new Random(seed)
    const { n: size, ...others } = override
    const profile = drawProfile(this.random)
    this.profile = { ...(size === undefined ? profile : resize(profile, size)), ...others }
    if (this.profile.turn > 0) this.random = new Random(seed + this.profile.turn * 2 ** 32)
    this.trace = new Trace(keepLines)
    const { config, n, byzantine, observers, strangers, slowNodes, forkHunt, pledgeHunt, lucky, lone, colludes } =
      this.profile
    this.genesis = genesisLedger({ contractId: 'sim', config, stateRoot: idOf('state') })
    const drawn = this.random.shuffle(Array.from({ length: n }, (_, index) => index))
    const order = forkHunt ? [lone, ...drawn.filter((index) => index !== lone)] : drawn
    for (const index of order.slice(0, byzantine)) this.#byzantine.add(index)
    for (let stranger = 0; stranger < strangers; stranger++) this.#byzantine.add(n + observers + stranger)
    const slow = new Set(order.slice(byzantine, byzantine + slowNodes))
    const plot = new Plot()
    const scene = createScene(this)
    this.peers = Array.from({ length: n + observers + strangers }, (_, index) => {
      const key = keyOf(`node ${index}`)
      if (!this.#byzantine.has(index)) return new HonestNode(this, index, key, this.genesis, slow.has(index))
      if (pledgeHunt && index < n) return new SplittingNode(scene, index, key, plot, lucky)
      return colludes && index < n ? new ColludingNode(scene, index, key, plot) : new ByzantineNode(scene, index, key)
    })
    this.#honest = this.peers.filter((peer) => peer instanceof HonestNode)
    const byzantineKeys = this.peers.filter(({ index }) => this.#byzantine.has(index)).map(({ key }) => key)
    const spares = this.#honest.filter(({ index }) => index >= n).map(({ key }) => key)
    const { quorum } = this.profile
    const createChanges = () => new Changes(this.random, new Set(byzantineKeys), spares, byzantine <= n - quorum)
    this.#changes = createChanges()
    this.#patches = new Patches(this.random, this.profile.changeEveryMs > 0 ? createChanges() : null)
    const lyingUsers = new Set<PublicKey>()
    for (const index of this.#byzantine) lyingUsers.add(idOf(`user 0 of ${index}`))
    this.checks = new Checks(this.profile, this.signatures, lyingUsers, new Set(byzantineKeys))
    this.network = new Network(this.clock, this.random, this.profile, this.peers, (to, message, from) => {
      this.trace.fold(Math.floor(this.clock.nowMs * 1000))
      this.trace.fold(to.index * 1000 + from)
      to.receive(message, from)
    })
  }

  /** Notes that a branch worth reaching was reached. */
  mark(mark: Mark): void {
    this.#marks.add(mark)
  }

  /** The config that the contract asks for in ledger `seq`. */
  requestOf(seq: number): ConsensusConfig | undefined {
    return this.#patches.requestOf(seq, this.checks.configAt(seq + 1), this.#faults)
  }

  isByzantine(index: number): boolean {
    return this.#byzantine.has(index)
  }

  /** True when all other honest validators have a ledger, so that one node may lose it. */
  isHeldByOthers(seq: number, index: number): boolean {
    const others = this.#honest.filter((node) => node.index !== index && this.#isValidatorAt(seq, node.key))
    return this.#faults && others.length > 0 && others.every((node) => node.tip.seq >= seq)
  }

  /** True for who votes on the ledger `seq` or on the next one. */
  #isValidatorAt(seq: number, key: PublicKey): boolean {
    const known = [seq, seq + 1].filter((at) => at >= 1 && at <= this.checks.ledgers + 1)
    return known.some((at) => this.checks.configAt(at).unl.includes(key))
  }

  /** The tip of who has closed all ledgers up to `seq`. */
  tipAt(seq: number): LedgerTip {
    const ledgerAt = (at: number): Ledger => this.checks.closedAt(at)?.ledger ?? this.genesis
    const before: Ledger[] = []
    for (let at = Math.max(1, seq - LIMITS.forwardLedgers); at < seq; at++) before.push(ledgerAt(at))
    return tipOf(ledgerAt(seq), before)
  }

  /** True when the journal of a node may be lost: no other one's is. */
  maySpareJournal(index: number): boolean {
    return this.#faults && this.#honest.every((node) => node.index === index || !node.abstains)
  }

  /** How far all clocks run ahead: they are corrected together. */
  get aheadMs(): number {
    const { aheadMs, faultLedgers } = this.profile
    return this.#faults && this.checks.ledgers < faultLedgers / 4 ? aheadMs : 0
  }

  ledgerClosed(node: number, closed: ClosedLedger): void {
    const { ledger, certificate } = closed
    if (this.checks.closedAt(ledger.header.seq) === undefined) this.#markLedger(closed)
    const isFirst = this.checks.ledgerClosed(node, closed)
    if (!isFirst) return
    this.#roundMax = Math.max(this.#roundMax, certificate.round)
    if (ledger.header.result.status === 'void') this.#voids++
    this.checks.expectResult(ledger.header.seq, executeTruly(this, ledger))
    if (this.#faults && this.profile.forkHunt) this.#huntFork(node)
  }

  #markLedger({ ledger, certificate }: ClosedLedger): void {
    const { seq, result, timeMs, proposals } = ledger.header
    const before = this.checks.config
    const after = ledger.config ?? before
    const made = proposals.flatMap((hash) => this.signatures.proposalOf(hash) ?? [])
    const taken = new Set(ledger.inputs.map(({ id }) => id))
    const reached: [Mark, boolean][] = [
      ['closed in a later round', certificate.round > 0],
      ['closed unanimously', certificate.isUnanimous === true],
      ['void result', result.status === 'void'],
      ['failed result', result.status === 'failed'],
      ['state agreed without outputs', result.status === 'state-only'],
      ['config agreed without outputs', result.status === 'state-only' && after.patch !== before.patch],
      ['UNL grown', after.unl.length > before.unl.length],
      ['UNL shrunk', after.unl.length < before.unl.length],
      ['quorum changed', after.threshold !== before.threshold],
      ['time held up by the ledger before', timeMs === (this.checks.closedAt(seq - 1)?.ledger.header.timeMs ?? 0) + 1],
      ['forwarded input taken', ledger.inputs.some(({ untilSeq }) => untilSeq > 0)],
      ['signed input taken', ledger.inputs.some(({ kind }) => kind === 'signed')],
      ['UNL changed by the contract', after.patch !== before.patch && after.unl.length !== before.unl.length],
      ['more than ten validators', before.unl.length > 10],
      ['one validator', before.unl.length === 1]
    ]
    for (const { validator, inputs, result: proposed, timeMs: proposedMs } of made) {
      const executed = inputs.filter(({ id }) => this.checks.isExecuted(id))
      const late = inputs.filter(({ id, untilSeq }) => untilSeq === 0 && !taken.has(id) && !this.checks.isExecuted(id))
      reached.push(['forwarded input proposed again after it was taken', executed.some(({ untilSeq }) => untilSeq > 0)])
      reached.push(['inputs left for the next ledger', late.length > 0])
      if (!this.#isLiar(validator)) continue
      reached.push(['false time proposed in a ledger', Math.abs(proposedMs - timeMs) > FAR_OFF_MS])
      reached.push(['false result proposed in a ledger', proposed.stateRoot !== result.stateRoot])
    }
    for (const [mark, isReached] of reached) if (isReached) this.mark(mark)
  }

  #isLiar(key: PublicKey): boolean {
    return this.peers.some((peer) => peer.key === key && this.#byzantine.has(peer.index))
  }

  /** What the first to close a ledger knows is kept from the others, who may crash with what they know of it. */
  #huntFork(closer: number): void {
    const { random } = this
    if (random.chance(0.8)) this.network.cutOff(closer, random.between(3000, 12_000))
    if (!random.chance(0.4)) return
    for (const node of this.#honest) {
      if (node.index === closer || !random.chance(0.6)) continue
      this.clock.schedule(random.fraction() * 100, () => {
        if (this.#faults) node.crash('with the others')
      })
    }
  }

  run(): Outcome {
    let violation: Outcome['violation'] = null
    let healingMs: number | null = null
    try {
      this.checks.expectResult(0, executeTruly(this, this.genesis))
      for (const peer of this.peers) this.clock.schedule(this.random.fraction() * 50, () => peer.start())
      this.#scheduleInputs()
      this.#schedulePartitions()
      this.#scheduleClockSteps()
      this.#scheduleForwards()
      this.#scheduleChanges()
      const { faultMs, faultLedgers } = this.profile
      this.#runUntil(faultMs, () => this.checks.ledgers >= faultLedgers)
      if (this.#healing) healingMs = this.#heal()
    } catch (error) {
      violation = violationOf(error)
    }
    return {
      seed: this.#seed,
      traceHash: this.trace.hash,
      violation,
      profile: this.profile,
      ledgers: this.checks.ledgers,
      voids: this.#voids,
      roundMax: this.#roundMax,
      healingMs,
      simulatedMs: this.clock.nowMs,
      marks: this.#marks,
      lines: this.trace.lines
    }
  }

  #runUntil(untilMs: number, isDone: () => boolean): void {
    while (!isDone() && this.clock.step(untilMs));
  }

  #scheduleInputs(): void {
    this.clock.schedule(this.random.fraction() * this.profile.inputEveryMs, () => {
      if (this.profile.config.interface === 'hotpocket' && this.random.chance(0.7)) this.#sendSigned()
      else this.random.pick(this.#honest).addInput()
      this.#scheduleInputs()
    })
  }

  /** A user sends one signed input to several nodes. Nonces rise on the whole, and now and then fall or repeat. */
  #sendSigned(): void {
    const { random, forwarded } = this
    const nonce = BigInt(forwarded.length + random.between(1, 4))
    const input: ProposalInput = {
      kind: 'signed',
      user: keyOf(`signing user ${random.between(0, 1)}`),
      id: idOf(`signed ${forwarded.length}`),
      content: new Uint8Array(random.between(1, 15)),
      untilSeq: 0,
      signed: { signature: SIGNATURE, nonce, maxSeq: this.checks.ledgers + random.between(1, 6) }
    }
    forwarded.push(input)
    for (const node of this.#honest) if (random.chance(0.5)) node.takeForwarded(input)
  }

  /** An observer's user sends an input, and the observer hands it to some validators. */
  #scheduleForwards(): void {
    const { forwardEveryMs } = this.profile
    if (forwardEveryMs === 0) return
    this.clock.schedule(this.random.fraction() * 2 * forwardEveryMs, () => {
      const { random } = this
      const input: ProposalInput = {
        kind: 'unsigned',
        user: idOf(`user ${random.between(0, 1)} of an observer`),
        id: idOf(`forwarded ${this.forwarded.length}`),
        content: new Uint8Array(random.between(1, 15)),
        untilSeq: this.checks.ledgers + random.between(1, 6)
      }
      this.forwarded.push(input)
      for (const node of this.#honest) if (random.chance(0.5)) node.takeForwarded(input)
      this.#scheduleForwards()
    })
  }

  /** Operators agree on a change, each in its own time; some change their minds before it is made. */
  #scheduleChanges(): void {
    const { changeEveryMs } = this.profile
    if (changeEveryMs === 0) return
    this.clock.schedule(this.random.fraction() * 2 * changeEveryMs, () => {
      if (!this.#faults) return
      const { random } = this
      const approval = this.#changes.draw(this.checks.config, this.checks.ledgers)
      for (const node of approval === null || isLeftToContract(approval, this.checks.config) ? [] : this.#honest) {
        const approvals: ConfigApproval[] = random.chance(0.9) && approval !== null ? [approval] : []
        this.clock.schedule(random.fraction() * changeEveryMs, () => {
          if (this.#faults) node.approve(approvals)
        })
      }
      this.#scheduleChanges()
    })
  }

  #scheduleClockSteps(): void {
    const { clockStepEveryMs, clockSkewMs } = this.profile
    if (clockStepEveryMs === 0 || clockSkewMs === 0) return
    this.clock.schedule(this.random.fraction() * 2 * clockStepEveryMs, () => {
      if (!this.#faults) return
      this.random.pick(this.#honest).setClock()
      this.mark('clock stepped')
      this.#scheduleClockSteps()
    })
  }

  #schedulePartitions(): void {
    const { partitionEveryMs } = this.profile
    if (partitionEveryMs === 0) return
    this.clock.schedule(this.random.fraction() * 2 * partitionEveryMs, () => {
      if (!this.#faults) return
      this.network.partition()
      this.#schedulePartitions()
    })
  }

  /** Ends the faults for a quorum of the validators, which must then close ledgers. @returns ms that it took */
  #heal(): number | null {
    this.#faults = false
    const { byzantine, changeEveryMs, ...first } = this.profile
    if (byzantine > first.n - first.quorum) return null
    const { config } = this.checks
    const quorum = expectedQuorum(config.unl.length, config.threshold)
    for (const node of this.#honest) node.approve([])
    const validators = this.random.shuffle(this.#honest.filter(({ key }) => config.unl.includes(key)))
    if (validators.length < quorum) return null
    // A change may still be on its way: then all that may become validators are needed.
    const few = this.random.chance(0.5) && changeEveryMs === 0 && !this.#honest.some((node) => node.abstains)
    const healed = changeEveryMs > 0 ? this.#honest : validators.slice(0, few ? quorum : validators.length)
    const others = this.#honest.filter((node) => !healed.includes(node))
    const othersStop = this.random.chance(0.7)
    const startMs = this.clock.nowMs
    const round = Math.max(...this.#honest.map((node) => node.round))
    this.network.heal(healed.map(({ index }) => index))
    this.trace.note(() => `healed: ${healed.map(({ index }) => index).join()}, others ${othersStop ? 'stop' : 'stay'}`)
    for (const node of othersStop ? others : []) {
      node.stopped = true
      node.crash('for good')
    }
    for (const node of healed) {
      node.faulty = false
      if (!node.up) node.start()
    }
    const forgetful = healed.filter((node) => node.abstains)
    this.#expectLedgers(healed, round, config)
    if (few) this.mark('healed with a quorum alone')
    if (forgetful.length > 0) {
      // Who had forgotten its votes must be one to rely on again.
      const needed = [...forgetful, ...healed.filter((node) => !forgetful.includes(node))].slice(0, quorum)
      for (const node of healed.filter((other) => !needed.includes(other))) {
        node.stopped = true
        node.crash('for good')
      }
      this.trace.note(() => `left: ${needed.map(({ index }) => index).join()}`)
      this.#expectLedgers(needed, Math.max(...needed.map((node) => node.round)), config)
    }
    return this.clock.nowMs - startMs
  }

  /** These nodes close some more ledgers, and all of them speak. */
  #expectLedgers(nodes: readonly HonestNode[], round: number, config: ConsensusConfig): void {
    const goal = this.checks.ledgers + LEDGERS_AFTER
    const isDone = () => nodes.every((node) => node.tip.seq >= goal && !node.abstains)
    const boundMs = this.#healingBoundMs(round, config)
    this.#runUntil(this.clock.nowMs + boundMs, isDone)
    if (isDone()) return
    const places = nodes.map(
      (node) => `${node.index}: ${node.tip.seq}, round ${node.round}${node.abstains ? ', silent' : ''}`
    )
    throw new Violation(
      'no-progress',
      `${boundMs} ms after healing ledger ${goal} is not closed (${places.join('; ')})`
    )
  }

  /**
   * A lock may bind one validator alone, whose turn to coordinate comes in n rounds at the latest; each round takes
   * its three timers at most. The ledgers after the first may each meet every Byzantine coordinator in turn.
   */
  #healingBoundMs(round: number, config: ConsensusConfig): number {
    const { slowExecutionMs, changeEveryMs } = this.profile
    // Some more may become validators by what is on its way.
    const n = config.unl.length + (changeEveryMs > 0 ? 3 : 0)
    const quorum = changeEveryMs > 0 ? 1 : expectedQuorum(n, config.threshold)
    const { proposeMs, stepMs, maxMs, resendMs } = timeoutsFor(n, this.timeouts)
    const roundMs = (at: number) => 3.5 * Math.min(proposeMs + at * stepMs, maxMs)
    const firstMs = (n + 4) * roundMs(round + n + 2)
    const nextMs = (n - quorum + 4) * roundMs(n - quorum + 4) + config.roundtimeMs + slowExecutionMs + 2 * resendMs
    return firstMs + LEDGERS_AFTER * nextMs + 10_000
  }
}

/** Runs one seed. */
export function simulate(core: Core, seed: number, options: RunOptions = {}): Outcome {
  return new World(core, seed, options).run()
}

function violationOf(error: unknown): NonNullable<Outcome['violation']> {
  if (error instanceof Violation) return { kind: error.kind, message: error.message }
  if (!(error instanceof Error)) return { kind: 'crash', message: String(error) }
  // A mutant has its own copy of the class, so only the name tells.
  return { kind: error.name === 'InvariantError' ? 'invariant' : 'crash', message: error.stack ?? error.message }
}
