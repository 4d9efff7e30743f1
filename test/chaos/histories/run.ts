import { cp, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { waitUntil } from '../../helpers/wait.js'
import { Random } from '../../sim/random.js'
import { type Build, OWN_BUILD } from '../build.js'
import { Faults } from '../faults.js'
import { drawManifest, drawRound, FAULT_KINDS, type FaultKind, type Manifest, SILENCING } from '../manifest.js'
import { ChaosNetwork } from '../network.js'
import { Timeline } from '../timeline.js'
import { Watch } from '../watch.js'
import { type Caller, HttpCaller, httpUrlOf, LibraryCaller } from './callers.js'
import { type Dialect, PLAIN, speaking, WEB } from './dialects.js'
import { askFinals } from './finals.js'
import type { History } from './history.js'
import { checkHistory, type Finding } from './model.js'
import { type Variant, writeRegister } from './variants.js'
import { OVERLOAD, Workload } from './workload.js'

/** The small disks have no room for large requests, and a node of another version serves no users of this network. */
export const HISTORY_FAULTS = FAULT_KINDS.filter((kind) => kind !== 'disk-full' && kind !== 'version')

/** `npm run chaos` judges how fast a network heals. Here only a network that stands still for good may fail. */
const PATIENCE_MS = 600_000
/** Before and after each round of faults, so many requests and so many reads are answered for each user. */
const CALM_ANSWERS = 2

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
  override?: Partial<Manifest>
  build?: Build
  /** A folder node_modules with better-sqlite3. */
  packages?: string | undefined
  onLine?: ((line: string) => void) | undefined
}

export interface HistoryOutcome {
  history: History
  findings: Finding[]
  /** Why the run has not reached its end: a node has crashed, the chain has forked, or the network has not healed. */
  error: Error | null
  faults: Map<string, number>
  moves: number
  /** Where the evidence of a failure is: the history, findings, timeline, project, and the nodes' directories. */
  keptIn: string | null
}

/** One network, whose users do random work during faults. What goes wrong with it is in the outcome. */
export async function runHistory(options: HistoryOptions): Promise<HistoryOutcome> {
  const { seed, variant, build = OWN_BUILD } = options
  const workDir = await mkdtemp(join(tmpdir(), 'hp-register-'))
  try {
    const project = join(workDir, 'register')
    await writeRegister(project, variant, build, options.packages)
    const manifest = drawManifest(seed, {
      ...{ validators: 4, threshold: 67, hasWildClocks: false, smallDisks: [], kinds: HISTORY_FAULTS },
      // A program gets the agreed clock and bytes only in a sandbox.
      ...(variant.store === 'server' && { sandbox: 'auto' as const }),
      ...(options.hasOverload && { execTimeoutMs: OVERLOAD.execTimeoutMs }),
      ...{ freezeMaxMs: 15_000, ...options.override }
    })
    const network = await ChaosNetwork.create(manifest, project, build)
    const run = new HistoryRun(options, network, build)
    let isKept = true
    try {
      const error = await run.play().catch((caught: Error) => caught)
      const { history, faults, moves, isWhole } = run
      const findings = isWhole ? checkHistory(history) : []
      isKept = error !== undefined || findings.length > 0
      if (isKept) {
        const keep = (name: string, text: string) => writeFile(join(network.dir, name), `${text}\n`)
        await keep('history.json', JSON.stringify(history).replaceAll('{"user"', '\n{"user"'))
        await keep('findings.txt', findings.map(({ rule, words }) => `${rule}: ${words}`).join('\n'))
        await keep('timeline.txt', [...run.timeline.lines, error?.stack ?? ''].join('\n'))
        await cp(project, join(network.dir, 'project'), { recursive: true })
      }
      return {
        history,
        findings,
        error: error ?? null,
        faults: faults.counts,
        moves,
        keptIn: isKept ? network.dir : null
      }
    } finally {
      await run.watch.stop()
      await network.destroy(isKept)
    }
  } finally {
    await rm(workDir, { recursive: true, force: true })
  }
}

class HistoryRun {
  readonly timeline: Timeline
  readonly watch: Watch
  readonly faults: Faults
  history: History = { calls: [], finals: [], order: [] }
  /** The history has its final states, so the model can judge it. */
  isWhole = false
  moves = 0
  /** Calls are timed like the lines of the timeline. */
  readonly #startMs = performance.now()

  constructor(
    private readonly options: HistoryOptions,
    private readonly network: ChaosNetwork,
    private readonly build: Build
  ) {
    this.timeline = new Timeline(options.onLine)
    this.watch = new Watch(network, this.timeline)
    this.faults = new Faults(network, this.watch, this.timeline, () => false)
  }

  async play(): Promise<undefined> {
    const { network, watch, options } = this
    const { validators, observers, roundtimeMs, sandbox } = network.manifest
    this.timeline.tell(
      `${options.variant.name}, ${validators} validators, ${observers} observers, roundtime ${roundtimeMs} ms, sandbox ${sandbox}`
    )
    for (const node of network.nodes) node.stopTimeoutMs = PATIENCE_MS
    await Promise.all(network.nodes.map((node) => node.start()))
    watch.start()
    await watch.untilInStep(1, PATIENCE_MS)
    const dialect: Dialect = options.variant.store === 'server' ? WEB : PLAIN
    const callers: Caller[] = []
    const now = (): number => performance.now() - this.#startMs
    const workload = new Workload(callers, options.seed, options.pauseMs, now, options.hasOverload)
    this.history.calls = workload.calls
    try {
      for (let index = 0; index < options.users; index++) callers.push(speaking(dialect, await this.#connect(index)))
      await workload.during(() => this.#rounds())
    } finally {
      this.moves = workload.moves
      await Promise.all(callers.map((caller) => caller.close()))
    }
    await watch.untilInStep(watch.newest + 1, PATIENCE_MS)
    Object.assign(this.history, await askFinals(network.nodes, watch, PATIENCE_MS, dialect))
    this.isWhole = true
    await watch.stopNodes()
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
        const info = await fetch(`${httpUrlOf(this.network.node(0))}/v1/info`)
        const { network } = (await info.json()) as { network: string }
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
    const endMs = performance.now() + seconds * 1000
    for (let round = 0; script === undefined ? performance.now() < endMs : round < script.length; round++) {
      const { faults } = drawRound(network.manifest, round, script?.[round])
      // Two silent validators of four would wait for their operators. The round is left out, since silence lasts a minute.
      const isAnySilent = network.nodes.some((_, index) => watch.isSilent(index))
      if (isAnySilent && faults.some(({ kind }) => SILENCING.includes(kind))) {
        await this.#untilServed()
        continue
      }
      for (const result of await Promise.allSettled(faults.map((fault) => this.faults.run(fault)))) {
        if (result.status === 'rejected') throw result.reason
      }
      await this.#untilHealed(watch.newest + 1)
      this.timeline.tell(`healed at ledger ${watch.newest}, after ${this.history.calls.length} calls`)
      await this.#untilServed()
    }
  }

  /** A history without answers fits any model. So the users get some between the faults, however slow the machine is. */
  #untilServed(): Promise<void> {
    const { calls } = this.history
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
    const isBusy = () => this.history.calls.some(({ isRead, outcome }) => !isRead && outcome.text === 'busy')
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
