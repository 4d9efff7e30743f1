/**
 * The variant `twins`: one of four validators is Byzantine, towards its peers and towards users.
 *
 * Towards peers, two unmodified nodes run with its key, and partitions decide which of them each honest validator hears.
 * They equivocate and forget their locks without any code for that (the Twins method). Towards users, each twin stands
 * behind a lying gateway that holds the same key.
 *
 * Even users trust an honest node, which is often down for them. Odd users trust nobody.
 */

import { execFile } from 'node:child_process'
import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { promisify } from 'node:util'
import { Signer } from '../../../../src/base/crypto/index.ts'
import { bareIdOf } from '../../../../src/base/model/network-id.ts'
import { contractPaths } from '../../../../src/config/index.ts'
import { waitUntil } from '../../../helpers/wait.ts'
import { warningsOf } from '../../../helpers/warnings.ts'
import { Random } from '../../../sim/random.ts'
import type { Build } from '../../build.ts'
import type { Manifest } from '../../manifest.ts'
import type { ChaosNetwork } from '../../network.ts'
import { Timeline } from '../../timeline.ts'
import { Watch } from '../../watch.ts'
import { fullIdAt, HttpCaller, LibraryCaller, post } from '../callers.ts'
import { PLAIN } from '../dialects.ts'
import { askFinals } from '../finals.ts'
import type { History } from '../history.ts'
import { checkHistory, type Finding } from '../model.ts'
import type { HistoryOptions, Run } from '../run.ts'
import { Workload } from '../workload.ts'
import { Follower } from './follower.ts'
import { Forger } from './forger.ts'
import { Gateway } from './gateway.ts'
import { checkStreams } from './stream-model.ts'

export const FOR_TWINS: Partial<Manifest> = {
  ...{ validators: 4, observers: 1, hasTwin: true, ballastBytes: [], clocks: [] },
  histories: Array(5).fill('full')
}

const HONEST = [0, 1, 2]
const TWINS = [3, 4] as const
const PAIRS = [...HONEST, ...TWINS].flatMap((b) => Array.from({ length: b }, (_, a) => [a, b] as const))
const PATIENCE_MS = 300_000
const ROUND_MS = { least: 4000, most: 10_000 }
/** However slow the machine is, rounds go on until the gateways have told so many lies. */
const LIES_MIN = 150
const LOOK = 'look probe 0 1'

export class TwinsRun implements Run {
  private readonly options: HistoryOptions
  private readonly network: ChaosNetwork
  private readonly build: Build
  readonly timeline: Timeline
  readonly histories: History[] = []
  readonly findings: Finding[] = []
  readonly counts = new Map<string, number>()
  moves = 0
  readonly #watch: Watch
  readonly #random: Random
  /** An honest gateway before each honest node, and then those of the twins. */
  readonly #gateways: Gateway[] = []
  readonly #followers: Follower[] = []
  readonly #end = new AbortController()
  readonly #startMs = performance.now()
  readonly #now = (): number => performance.now() - this.#startMs
  readonly #onUncaught = ({ stack }: Error): void =>
    void this.findings.push({ rule: 'stuck client', words: `an application would have crashed: ${stack}` })
  #networkId = ''
  #lies = 0

  constructor(options: HistoryOptions, network: ChaosNetwork, build: Build) {
    this.options = options
    this.network = network
    this.build = build
    this.timeline = new Timeline(options.onLine)
    this.#watch = new Watch(network, this.timeline)
    this.#watch.excused.set(network.node(TWINS[0]).publicKey, Infinity)
    this.#random = new Random(options.seed)
  }

  async play(): Promise<undefined> {
    const { network, options } = this
    process.on('uncaughtException', this.#onUncaught)
    await this.#start()
    const forger = this.#corruptGateways()
    const honest = HONEST.map((node) => network.node(node))
    const office = new HttpCaller('http', honest, this.#random, true)
    const callers = [office, ...this.#followers.map(({ caller }) => caller)]
    const workload = new Workload(callers, options.seed, options.pauseMs, this.#now)
    workload.isLight = true
    const history: History = { calls: workload.calls, finals: [], order: [] }
    this.histories.push(history)
    await workload.during(() => this.#rounds())
    this.moves = workload.moves
    Object.assign(history, await askFinals(honest, this.#watch, PATIENCE_MS, PLAIN))
    // A client that has believed a lie may never recover, and waiting for it would add nothing.
    if (this.#check(history).length === 0) {
      await this.#awaitRecovery(history.order.length)
      // A request that its user has given up on may have run meanwhile.
      Object.assign(history, await askFinals(honest, this.#watch, PATIENCE_MS, PLAIN))
    }
    this.findings.push(...this.#check(history))
    const isThorough = this.#isThorough()
    this.#end.abort()
    await this.#watch.stopNodes()
    await this.#verifyEvidence()
    if (!isThorough) throw new Error(`the run shows too little: ${this.#lies} lies, or no equivocation`)
    if (forger.forged > 3 && forger.understood === 0) throw new Error('the forger signs other bytes than validators do')
  }

  async close(): Promise<void> {
    this.#end.abort()
    await Promise.all(this.#followers.map(({ caller }) => caller.close()))
    await Promise.all(this.#gateways.map((gateway) => gateway.close()))
    await this.#watch.stop()
    process.off('uncaughtException', this.#onUncaught)
  }

  #count(what: string): void {
    this.counts.set(what, (this.counts.get(what) ?? 0) + 1)
  }

  #homeOf(user: number): Gateway {
    return this.#gateways[user % HONEST.length] as Gateway
  }

  async #start(): Promise<void> {
    const { network, build } = this
    // The twins begin in step, so they equivocate at once.
    this.#partition([0, 1], false)
    for (const node of network.nodes) {
      node.stopTimeoutMs = PATIENCE_MS
      await node.start()
      this.#gateways.push(await Gateway.start(node.userUrl))
    }
    this.#watch.start()
    await this.#untilHealed()
    this.#partition(HONEST, false)
    this.#networkId = await fullIdAt(network.node(0))
    for (let user = 0; user < this.options.users; user++) {
      const home = this.#homeOf(user).url
      const urls = [home, ...this.#gateways.slice(HONEST.length).map(({ url }) => url)]
      const [name, trust] = user % 2 === 0 ? [`trusting${user}`, [home]] : [`verifying${user}`, []]
      const caller = await LibraryCaller.connect(name, build, urls, this.#random, this.#networkId, trust)
      this.#followers.push(new Follower(caller, this.#now))
    }
    const callers = this.#followers.map(({ caller }) => caller)
    await Promise.all(callers.map(({ name, client }) => client.request(`listen ${name}`, { timeoutMs: PATIENCE_MS })))
    for (const follower of this.#followers) void follower.follow(this.#end.signal, PATIENCE_MS)
  }

  #corruptGateways(): Forger {
    const { keys, manifest } = this.network
    const unl = [...new Set(keys.map(({ publicKey }) => publicKey))].sort()
    const forger = new Forger(new Signer(keys[TWINS[0]]!), bareIdOf(this.#networkId), {
      unl,
      threshold: manifest.threshold
    })
    const count = (lie: string): void => {
      this.#lies++
      this.#count(lie)
    }
    for (const twin of TWINS)
      this.#gateways[twin]!.liar = { random: new Random(this.options.seed * 8 + twin), forger, count }
    return forger
  }

  /** The honest nodes in `side` hear the first twin, and the others the second. With `isSplit`, only their own side. */
  #partition(side: number[], isSplit: boolean): void {
    const { network } = this
    const isFirst = (node: number): boolean => node === TWINS[0] || side.includes(node)
    for (const [a, b] of PAIRS) {
      // A node must lose one twin's connection before it takes the other's.
      const across = HONEST.includes(b) ? (isSplit ? 'held' : 'open') : 'refused'
      const state = isFirst(a) === isFirst(b) ? 'open' : across
      network.isolate(a, [b], state, state)
      if (state === 'open') void network.dial(b, a)
    }
    const sides = `nodes [${side}] hear the first twin${isSplit ? ', apart from the rest' : ''}`
    this.timeline.tell(`${sides}, at ledger ${this.#watch.newest}, after ${this.#lies} lies`)
  }

  async #rounds(): Promise<void> {
    const random = this.#random
    const endMs = performance.now() + this.options.seconds * 1000
    let side = HONEST
    try {
      for (let round = 0; performance.now() < endMs || !this.#isThorough(); round++) {
        if (performance.now() > endMs + PATIENCE_MS) break
        for (const node of HONEST) this.#gateways[node]?.setUp(random.chance(0.3))
        const visit = new AbortController()
        for (const follower of this.#followers) void follower.follow(visit.signal, PATIENCE_MS)
        // Equivocation makes ledgers slow, so every third round cuts one twin off. Its gateway then has only stale data.
        const kind = ['isolated', 'bridged', random.pick(['split', 'stalled'])][round % 3]
        this.#count(`${kind} twins`)
        if (kind === 'stalled') await this.#stall()
        else if (kind === 'isolated') side = side.length > 1 ? HONEST : []
        else side = random.shuffle(HONEST).slice(0, random.between(1, 2))
        this.#partition(side, kind === 'split')
        await this.#awaitProgress(kind)
        visit.abort()
      }
    } finally {
      this.#partition(side.length > 1 ? HONEST : [], false)
      for (const gateway of this.#gateways) gateway.setUp(true)
    }
    await this.#untilHealed()
  }

  /** Only the honest validators together promise progress. The wait for a split side or a twin may end without it. */
  async #awaitProgress(kind: string | undefined): Promise<void> {
    const watch = this.#watch
    const seq = watch.newest + (kind === 'isolated' ? 12 : 2)
    const giveUpMs = performance.now() + 3 * ROUND_MS.most
    await delay(this.#random.between(ROUND_MS.least, ROUND_MS.most))
    const isInStep = (twin: number): boolean => (watch.status(twin)?.lastExecution?.seq ?? 0) >= watch.newest - 1
    const isDone = (): boolean => watch.newest >= seq && (kind !== 'bridged' || TWINS.every(isInStep))
    await watch.until('the round to end', () => isDone() || performance.now() > giveUpMs, PATIENCE_MS)
    if (kind !== 'split') await watch.until(`ledger ${seq}`, () => watch.newest >= seq, PATIENCE_MS)
  }

  /** Nothing passes while each twin proposes a request of its own. */
  async #stall(): Promise<void> {
    for (const [a, b] of PAIRS) this.network.isolate(a, [b], 'held', 'held')
    await Promise.all(TWINS.map((twin) => post(this.network.node(twin), 'request', LOOK, ROUND_MS.least)))
  }

  #isThorough(): boolean {
    if (this.#lies < LIES_MIN) return false
    return HONEST.some((node) => warningsOf(this.#watch.status(node)).some((words) => words.includes('signed two')))
  }

  #untilHealed(): Promise<void> {
    const seq = this.#watch.newest + 1
    const isHealed = (): boolean => HONEST.every((node) => this.#watch.tip(node) >= seq)
    return this.#watch.until(`ledger ${seq} on the honest nodes`, isHealed, PATIENCE_MS)
  }

  #check(history: History): Finding[] {
    const followers = this.#followers
    const streams = followers.flatMap(({ streams }) => streams)
    this.counts.set('checked events', streams.flatMap(({ events }) => events).length)
    return [
      ...checkHistory({ ...history, calls: [...history.calls, ...followers.flatMap(({ snapshots }) => snapshots)] }),
      ...history.calls
        .filter(({ outcome }) => outcome.text === 'wrong_clock')
        .map(
          ({ command }): Finding => ({ rule: 'forged message', words: `${command.id} blames a clock that is right` })
        ),
      ...checkStreams(streams, history.order),
      ...followers.flatMap(({ findings }) => findings)
    ]
  }

  /** No lie may have a lasting effect. The gateways go on lying, but every client can reach an honest node now. */
  async #awaitRecovery(position: number): Promise<void> {
    this.timeline.tell(`the clients must reach position ${position}`)
    const recover = async (follower: Follower, user: number): Promise<void> => {
      const { name, client } = follower.caller
      const until = (what: string, holds: () => unknown) =>
        waitUntil(`${name} to ${what}`, async () => Boolean(await holds()), { timeoutMs: PATIENCE_MS })
      try {
        if (user % 2 === 0) await until('return to its own node', () => client.url?.startsWith(this.#homeOf(user).url))
        await until('get all events', () => follower.hasReached(position))
        await until('read', () => client.read(LOOK).catch(() => null))
        await until('be answered', () => client.request(LOOK).catch(() => null))
      } catch (error) {
        this.findings.push({ rule: 'stuck client', words: (error as Error).message })
      }
    }
    await Promise.all(this.#followers.map(recover))
  }

  /** What a node has reported must outlast it, and convince another operator. */
  async #verifyEvidence(): Promise<void> {
    for (const node of HONEST.map((index) => this.network.node(index))) {
      const dir = contractPaths(node.dir).evidence
      const names = await readdir(dir).catch(() => [])
      if (names.length === 0 && node.log().some(({ msg }) => String(msg).includes('signed two')))
        this.findings.push({ rule: 'lost evidence', words: `the node has logged an equivocation, but ${dir} is empty` })
      for (const name of names.filter((each) => each.endsWith('.json'))) {
        const verify = ['verify', '--evidence', join(dir, name), '--network', this.#networkId, '--json']
        const { stdout } = await promisify(execFile)(process.execPath, [node.main, ...verify])
        this.#count(`proven double ${JSON.parse(stdout).equivocation.kind}`)
      }
    }
  }
}
