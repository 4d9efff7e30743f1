import { cp, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { AdminError, adminRequest } from '../../../src/operator/admin-api/index.ts'
import { KEPT_MIN } from '../../../src/storage/ledger/index.ts'
import { waitUntil } from '../../helpers/wait.ts'
import { Random } from '../../sim/random.ts'
import { type Build, OWN_BUILD } from '../build.ts'
import { Faults } from '../faults.ts'
import { drawRound, type FaultKind, type FaultPlan, type Manifest, SILENCING } from '../manifest.ts'
import { ChaosNetwork } from '../network.ts'
import { Timeline } from '../timeline.ts'
import { Watch } from '../watch.ts'
import { type Caller, fullIdAt, HttpCaller, httpUrlOf, LibraryCaller } from './callers.ts'
import { type Dialect, PLAIN, speaking, WEB } from './dialects.ts'
import { askFinals, createAsker } from './finals.ts'
import type { Call, History } from './history.ts'
import { checkHistory, type Finding, survivingCalls } from './model.ts'
import { OpenPage } from './open-page.ts'
import { Operators } from './operators.ts'
import {
  drawNetwork,
  drawOperations,
  FOR_SERVERS,
  OPERATIONS,
  type Operation,
  type RoundOperations
} from './scenario.ts'
import { runSuccession } from './succession.ts'
import { FOR_TWINS, TwinsRun } from './twins/run.ts'
import { type Variant, writeRegister, writeSite } from './variants.ts'
import { checkVisits, fetchOutcome, type Visit, Visitors, WRITING_PAGES } from './visitors.ts'
import { checkWebhooks, type WebhookHistory } from './webhook-model.ts'
import { Webhooks } from './webhooks.ts'
import { OVERLOAD, Workload } from './workload.ts'

/** `npm run chaos` judges how fast a network heals. Here only a network that stands still for good may fail. */
const PATIENCE_MS = 600_000
/** Before and after each round of faults, so many requests and so many reads are answered for each user. */
const CALM_ANSWERS = 2
/** If all nodes lack the agreed state for so long, none has it to give. */
const DIVERGED_MS = 60_000
/** Restored validators that did not wait for the observers would close ledgers within this time. */
const OBSERVERS_LATE_MS = 4000

export interface HistoryOptions {
  seed: number
  variant: Variant
  /** Rounds of faults begin for so long. */
  seconds: number
  users: number
  /** The mean pause between a user's steps. */
  pauseMs: number
  /** The users offer more slow requests than the network can run. */
  hasOverload?: boolean
  /** The first fault of each round. With a script, `seconds` does not count. */
  script?: FaultKind[]
  /** What the operators do, where the seed asks for it. The default is everything. */
  operations?: readonly Operation[]
  /** The length of the past in the variant `succession`. */
  ledgers?: number | undefined
  override?: Partial<Manifest>
  build?: Build
  /** A folder node_modules with better-sqlite3. */
  packages?: string | undefined
  onLine?: ((line: string) => void) | undefined
}

export interface HistoryOutcome {
  /** The history up to the restore, and the one of the restored network. */
  histories: History[]
  /** The variant `web-site` has these instead. */
  visits: Visit[]
  /** One for each history, if the nodes have webhooks. */
  webhooks: WebhookHistory[]
  findings: Finding[]
  /** Why the run has not reached its end: a node has crashed, the chain has forked, or the network has not healed. */
  error: Error | null
  /** Counts the faults and the operations. */
  faults: Map<string, number>
  moves: number
  /** Where the evidence of a failure is: the history, findings, timeline, project, and the nodes' directories. */
  keptIn: string | null
}

/** What happens on one network, and what it has found. */
export interface Run extends Pick<HistoryOutcome, 'histories' | 'findings' | 'moves'> {
  timeline: Timeline
  counts: HistoryOutcome['faults']
  visits?: Visit[]
  webhooks?: Webhooks | undefined
  play(): Promise<undefined>
  close(): Promise<void>
}

/** One network, whose users do random work during faults. What goes wrong with it is in the outcome. */
export async function runHistory(options: HistoryOptions): Promise<HistoryOutcome> {
  const { seed, variant, build = OWN_BUILD } = options
  if (variant.name === 'succession') return await runSuccession(options)
  const workDir = await mkdtemp(join(tmpdir(), 'hp-register-'))
  try {
    const project = join(workDir, 'register')
    if (variant.store === 'site') await writeSite(project, seed)
    else await writeRegister(project, variant, build, options.packages)
    const manifest = drawNetwork(seed, {
      ...(['server', 'site'].includes(variant.store) && FOR_SERVERS),
      ...(options.hasOverload && { execTimeoutMs: OVERLOAD.execTimeoutMs }),
      ...options.override,
      ...(variant.name === 'twins' && FOR_TWINS)
    })
    const network = await ChaosNetwork.create(manifest, project, build)
    const run: Run = manifest.hasTwin
      ? new TwinsRun(options, network, build)
      : new HistoryRun(options, network, build, project)
    let isKept = true
    try {
      const error = await run.play().catch((caught: Error) => caught)
      const { histories, visits = [], findings, counts, moves } = run
      const webhooks = run.webhooks?.histories ?? []
      isKept = error !== undefined || findings.length > 0
      if (isKept) {
        const keep = (name: string, text: string) => writeFile(join(network.dir, name), `${text}\n`)
        await keep('history.json', JSON.stringify(histories).replaceAll('{"user"', '\n{"user"'))
        await keep('visits.jsonl', visits.map((visit) => JSON.stringify(visit)).join('\n'))
        await keep('webhooks.json', JSON.stringify(webhooks, null, 1))
        await keep('findings.txt', findings.map(({ rule, words }) => `${rule}: ${words}`).join('\n'))
        await keep('timeline.txt', [...run.timeline.lines, error?.stack ?? ''].join('\n'))
        await cp(project, join(network.dir, 'project'), { recursive: true })
      }
      return {
        histories,
        visits,
        webhooks,
        findings,
        error: error ?? null,
        faults: counts,
        moves,
        keptIn: isKept ? network.dir : null
      }
    } finally {
      await run.close()
      await network.destroy(isKept)
    }
  } finally {
    await rm(workDir, { recursive: true, force: true })
  }
}

class HistoryRun implements Run {
  private readonly options: HistoryOptions
  private readonly network: ChaosNetwork
  private readonly build: Build
  readonly timeline: Timeline
  readonly faults: Faults
  readonly histories: History[] = []
  readonly findings: Finding[] = []
  visits: Visit[] = []
  /** These clients stay open across the restore, and then work beside the new users. */
  readonly pages: OpenPage[] = []
  webhooks: Webhooks | undefined
  watch: Watch
  moves = 0
  readonly #operators: Operators
  readonly #indexes: number[]
  /** The calls of the users who work now. */
  #calls: Pick<Call, 'isRead' | 'outcome'>[] = []
  /** Calls are timed like the lines of the timeline. */
  readonly #startMs = performance.now()
  readonly #now = (): number => performance.now() - this.#startMs

  constructor(options: HistoryOptions, network: ChaosNetwork, build: Build, project: string) {
    this.options = options
    this.network = network
    this.build = build
    this.timeline = new Timeline(options.onLine)
    this.watch = new Watch(network, this.timeline)
    this.faults = new Faults(network, this.watch, this.timeline, () => false)
    this.#operators = new Operators(network, project, this.timeline, this.#now, PATIENCE_MS)
    this.#indexes = network.nodes.map((_, index) => index)
  }

  async play(): Promise<undefined> {
    const { network, options } = this
    const { validators, observers, roundtimeMs, sandbox, histories } = network.manifest
    this.timeline.tell(
      `${options.variant.name}, ${validators} validators, ${observers} observers, roundtime ${roundtimeMs} ms, sandbox ${sandbox}, history ${histories}`
    )
    for (const node of network.nodes) node.stopTimeoutMs = PATIENCE_MS
    await this.#startNodes()
    await this.watch.untilInStep(1, PATIENCE_MS)
    if (options.variant.store === 'site') return void (await this.#serveVisitors())
    if (this.#does('webhooks') && this.#dialect === PLAIN) {
      this.webhooks = new Webhooks(network, this.#operators, this.timeline, options.seed, PATIENCE_MS)
      await this.webhooks.add()
      this.#count('webhooks')
    }
    await this.#serve([], async () => {
      await this.#rounds()
      if (!this.#does('restore')) return
      await this.#backUpAll()
      await this.#openPages()
    })
    if (!this.#does('restore')) return
    // A node that was behind has said so, and its backup promises nothing about its answers.
    const backups = [...this.#operators.backups.values()].filter(({ seq, tip }) => seq === tip)
    const held = survivingCalls(this.histories[0]?.calls ?? [], backups)
    await this.#restore()
    await this.#serve(held, () => this.#untilServed())
  }

  async close(): Promise<void> {
    await Promise.all(this.pages.map(({ caller }) => caller.close()))
    await this.webhooks?.close()
    await this.watch.stop()
  }

  get counts(): Map<string, number> {
    return this.faults.counts
  }

  get #dialect(): Dialect {
    return this.options.variant.store === 'server' ? WEB : PLAIN
  }

  async #openPages(): Promise<void> {
    const urls = this.network.nodes.map(({ userUrl }) => userUrl)
    for (const [index, own] of [urls, urls.slice(-1)].entries()) {
      const caller = await LibraryCaller.connect(`page${index}`, this.build, own, new Random(this.options.seed))
      const page = new OpenPage(caller, this.#dialect)
      this.pages.push(page)
      await page.load(PATIENCE_MS)
    }
  }

  #does(operation: Operation): boolean {
    return (this.options.operations ?? OPERATIONS).includes(operation)
  }

  #count(operation: Operation): void {
    this.faults.counts.set(operation, (this.faults.counts.get(operation) ?? 0) + 1)
  }

  async #startNodes(nodes = this.network.nodes): Promise<void> {
    await Promise.all(nodes.map((node) => node.start()))
    this.watch.start()
  }

  /**
   * New users work until `work` has ended. Then their history is checked, and the nodes are stopped.
   *
   * @param before the calls of earlier users
   */
  async #serve(before: Call[], work: () => Promise<void>): Promise<void> {
    const { network, watch, options } = this
    const dialect = this.#dialect
    const callers = this.pages.map(({ caller }) => caller)
    const first = this.histories.length * options.users
    const isLone = network.manifest.validators === 1
    const workload = new Workload(
      callers,
      options.seed + first,
      options.pauseMs,
      this.#now,
      options.hasOverload,
      isLone
    )
    const history: History = { calls: workload.calls, finals: [], order: [] }
    this.histories.push(history)
    this.#calls = workload.calls
    try {
      for (let index = first; index < first + options.users; index++) {
        callers.push(speaking(dialect, await this.#connect(index)))
      }
      const { nodes, token } = this.webhooks?.shared ?? {}
      if (nodes) callers.push(new HttpCaller(`office${first}`, nodes, new Random(options.seed), true, token))
      await workload.during(work)
    } finally {
      this.moves += workload.moves
      await Promise.all(callers.map((caller) => caller.close()))
    }
    await watch.untilInStep(watch.newest, PATIENCE_MS)
    Object.assign(history, await askFinals(network.nodes, watch, PATIENCE_MS, dialect))
    this.findings.push(...checkHistory({ ...history, calls: [...before, ...history.calls] }))
    const delivered = await this.webhooks?.finish(watch, history.order.length, createAsker(watch, PATIENCE_MS, dialect))
    if (delivered !== undefined) this.findings.push(...checkWebhooks(delivered))
    await watch.stopNodes()
    this.findings.push(...(await this.#operators.checkArchive()))
  }

  /** Each rush on a page ends with a kill, and so does the mixed work during the faults. */
  async #serveVisitors(): Promise<void> {
    const urls = this.network.nodes.map(httpUrlOf)
    const visitors = new Visitors(urls, this.options)
    this.#calls = this.visits = visitors.visits
    for (const page of new Random(this.options.seed).shuffle([...WRITING_PAGES])) {
      await visitors.rush(page)
      await this.#killAll()
    }
    await visitors.during(() => this.#rounds())
    await this.#killAll()
    const askStored = async (): Promise<string[] | null> => {
      this.watch.check()
      const { kind, text } = await fetchOutcome(`${urls[0]}/api/stored`, 'POST')
      return kind === 'answered' ? text.split(' ').filter(Boolean) : null
    }
    const stored = await waitUntil('the list of stored ids', askStored, { timeoutMs: PATIENCE_MS })
    this.findings.push(...checkVisits(this.visits, stored))
    await this.watch.stopNodes()
  }

  /** Whatever only the servers' memory holds is gone afterwards. */
  async #killAll(): Promise<void> {
    const { network, watch } = this
    this.timeline.tell(`all nodes: kill -9, after ${this.#calls.length} calls`)
    for (const index of this.#indexes) watch.expectDown(index)
    await Promise.all(network.nodes.map((node) => node.kill()))
    await Promise.all(network.nodes.map((node) => node.start()))
    for (const index of this.#indexes) watch.expectBack(index, null)
    await watch.untilInStep(watch.newest, PATIENCE_MS)
  }

  /** Some nodes keep an older backup, since operators do not all make theirs at once. Mostly an observer has the newest. */
  async #backUpAll(): Promise<void> {
    const random = new Random(this.options.seed)
    for (const node of random.shuffle(this.#indexes)) {
      if (this.#operators.backups.has(node) && random.chance(0.5)) continue
      await waitUntil(`a backup of node ${node}`, () => this.#backUp(node), { timeoutMs: PATIENCE_MS })
    }
    await this.#untilServed()
    const observer = this.#indexes.find((node) => !this.network.isValidator(node))
    if (observer === undefined || this.options.seed % 4 === 0) return
    await waitUntil("the observer's backup", () => this.#backUp(observer), { timeoutMs: PATIENCE_MS })
    await this.#untilServed()
  }

  async #backUp(node: number): Promise<boolean> {
    const isMade = await this.#operators.backUp(node)
    if (isMade) this.#count('backup')
    return isMade
  }

  /** Restores the whole network, with `forget-votes` on stopped nodes. Each start gets a new watch, as the chain has gone back. */
  async #restore(): Promise<void> {
    const newest = await this.#operators.restoreAll()
    this.#count('restore')
    this.webhooks?.restoredTo(newest)
    this.watch = new Watch(this.network, this.timeline)
    const { nodes, manifest } = this.network
    await Promise.all(nodes.slice(0, manifest.validators).map((node) => node.start()))
    if (manifest.observers > 0) await delay(OBSERVERS_LATE_MS)
    await this.#startNodes(nodes.slice(manifest.validators))
    await this.#untilHealed(newest)
    await this.watch.stopNodes()
    await this.#operators.forgetVotes()
    this.watch = new Watch(this.network, this.timeline)
    await this.#startNodes()
    let hopeMs = performance.now()
    const goesOn = (): boolean => {
      if (this.#indexes.some((node) => this.watch.status(node)?.sync !== 'diverged')) hopeMs = performance.now()
      if (performance.now() > hopeMs + DIVERGED_MS) this.watch.fail('no restored node has the agreed state')
      return this.watch.newest > newest
    }
    await this.watch.until('a ledger of the restored network', goesOn, PATIENCE_MS)
    this.timeline.tell(`the restored network goes on from ledger ${newest}`)
    for (const page of this.pages) this.findings.push(...(await page.check(newest)))
  }

  /** The users take turns: the client, HTTP, and the client that verifies receipts. Every other HTTP user keeps a session. */
  #connect(index: number): Promise<Caller> {
    const { nodes } = this.network
    const random = new Random(this.options.seed * 4096 - index - 1)
    if (index % 3 === 1) return Promise.resolve(new HttpCaller(`http${index}`, nodes, random, index % 2 === 1))
    const urls = nodes.map(({ userUrl }) => userUrl)
    let failure: unknown
    const connect = async (): Promise<Caller | null> => {
      try {
        if (index % 3 === 0) return await LibraryCaller.connect(`js${index}`, this.build, urls, random)
        const network = await fullIdAt(this.network.node(0))
        return await LibraryCaller.connect(`proven${index}`, this.build, urls, random, network)
      } catch (error) {
        failure = error
        return null
      }
    }
    return waitUntil(`user ${index} to connect`, connect, { timeoutMs: PATIENCE_MS, describe: () => String(failure) })
  }

  async #rounds(): Promise<void> {
    const { network, watch } = this
    const { script, seconds } = this.options
    await this.#untilServed()
    if (this.options.hasOverload) await this.#untilBusy()
    let endMs = performance.now() + seconds * 1000
    for (let round = 0; script === undefined ? performance.now() < endMs : round < script.length; round++) {
      const { faults } = drawRound(network.manifest, round, script?.[round])
      const operations = drawOperations(network.manifest, round)
      const isAnySilent = (): boolean => this.#indexes.some((index) => watch.isSilent(index))
      if (this.#does('absence') && operations.absent !== null && !isAnySilent()) {
        const startMs = performance.now()
        await this.#stayAway(operations.absent)
        endMs += performance.now() - startMs
      }
      // Two silent validators of four would wait for their operators. The round is left out, since silence lasts a minute.
      if (isAnySilent() && faults.some(({ kind }) => SILENCING.includes(kind))) {
        await this.#untilServed()
        continue
      }
      await this.#runRound(faults, operations)
      await this.#untilHealed(watch.newest + 1)
      this.timeline.tell(`healed at ledger ${watch.newest}, after ${this.#calls.length} calls`)
      await this.webhooks?.resumeStopped()
      await this.#untilServed()
    }
  }

  /** An operation waits for the faults only if they hurt the nodes that it needs. */
  async #runRound(faults: FaultPlan[], { backups, deploys }: RoundOperations): Promise<void> {
    const { network } = this
    for (const { node, kind } of faults) if (kind === 'ledgers-damaged') this.#operators.forgetArchive(node)
    const running = faults.map((fault) => this.faults.run(fault))
    const healed = Promise.allSettled(running).then(() => this.#untilHealed(this.watch.newest + 1))
    const isSound = (node: number): boolean => faults.every((fault) => fault.node !== node)
    const backUp = async (node: number): Promise<void> => {
      if (!isSound(node)) await healed
      await this.#backUp(node)
    }
    const deploy = async (): Promise<void> => {
      const validators = this.#indexes.filter((node) => network.isValidator(node))
      const sound = validators.filter((node) => isSound(node) && !this.watch.isSilent(node))
      const hasQuorum = sound.length >= network.manifest.quorum
      if (!hasQuorum) await healed
      await this.#operators.deploy(hasQuorum ? sound : validators)
      this.#count('deploy')
    }
    const operations = [
      ...(this.#does('backup') ? backups.map(backUp) : []),
      ...(this.#does('deploy') && deploys ? [deploy()] : [])
    ]
    for (const result of await Promise.allSettled([...running, healed, ...operations])) {
      if (result.status === 'rejected') throw result.reason
    }
  }

  /** Stops a node until all others with a limited history have pruned far beyond its last ledger. */
  async #stayAway(index: number): Promise<void> {
    const { network, watch } = this
    const node = network.node(index)
    this.timeline.tell(`node ${index}: stays away for longer than the history`)
    await this.#operators.noteArchive(index, watch.tip(index))
    watch.expectDown(index)
    await node.stop()
    // A shorter gap is still fetched.
    const seq = watch.newest + 2 * KEPT_MIN
    await watch.until(`ledger ${seq}`, () => watch.newest > seq, PATIENCE_MS)
    for (const [other, { dir }] of network.nodes.entries()) {
      if (other === index || network.manifest.histories?.[other] === 'full') continue
      const isPruned = async (): Promise<boolean> => {
        watch.check()
        const found = await adminRequest(dir, `/v1/ledgers/${seq}`).catch((error: unknown) => error)
        return watch.tip(other) > seq && found instanceof AdminError && found.code === 'not-found'
      }
      await waitUntil(`node ${other} to prune ledger ${seq}`, isPruned, { timeoutMs: PATIENCE_MS, everyMs: 1000 })
    }
    await node.start()
    watch.expectBack(index, null)
    this.timeline.tell(`node ${index}: returns at ledger ${watch.newest}`)
    await this.#untilHealed(watch.newest + 1)
    this.findings.push(...(await this.#operators.checkArchive()))
    this.#count('absence')
  }

  /** A history without answers fits any model. So the users get some between the faults, however slow the machine is. */
  #untilServed(): Promise<void> {
    const calls = this.#calls
    const [from, wanted] = [calls.length, CALM_ANSWERS * this.options.users]
    const isServed = (): boolean => {
      const answered = calls.slice(from).filter(({ outcome }) => outcome.kind === 'answered')
      const reads = answered.filter(({ isRead }) => isRead).length
      return Math.min(reads, answered.length - reads) >= wanted
    }
    return this.watch.until(`answers to ${wanted} requests and reads`, isServed, PATIENCE_MS)
  }

  /** A run in which no node has refused a request would say nothing about overload. */
  #untilBusy(): Promise<void> {
    const isBusy = () => this.#calls.some(({ isRead, outcome }) => !isRead && outcome.text === 'busy')
    return this.watch.until('a request that is refused as busy', isBusy, PATIENCE_MS)
  }

  /** Under load, a starved node may stay a little behind for good. That suits the users' reads, so it counts as healed. */
  #untilHealed(seq: number): Promise<void> {
    const { network, watch } = this
    network.links.openAll()
    const isHealed = () => network.nodes.every((_, index) => (watch.status(index)?.seq ?? 0) >= seq)
    return watch.until(`ledger ${seq} on all nodes`, isHealed, PATIENCE_MS)
  }
}
