import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { type BankName, Books, writeBank } from '../helpers/bank.ts'
import { runCli } from '../helpers/cli.ts'
import { waitUntil } from '../helpers/wait.ts'
import { Random } from '../sim/random.ts'
import { BankLoad, hasCode } from './bank-load.ts'
import { Faults } from './faults.ts'
import { drawManifest } from './manifest.ts'
import { type Trend, trendOf, weighNode } from './memory.ts'
import { ChaosNetwork } from './network.ts'
import { Timeline } from './timeline.ts'
import { Violation } from './violation.ts'
import { HEAL_MS, Watch } from './watch.ts'

/** The rounds take these in turn. */
export const SOAK_EVENTS = ['kill', 'contract-kill', 'void', 'deploy'] as const
type SoakEvent = (typeof SOAK_EVENTS)[number]

/** These nodes have the users and are never hurt, so their memory shows the whole run. */
const SPARED = [0, 1]
const VICTIMS = [2, 3]
const USERS_PER_NODE = 4
const SAMPLE_MS = 500
/**
 * Memory is compared between the thirds of a run, so each third needs every event. A deploy, for one, makes reads wait,
 * and the node may then start one more process for them.
 */
const ROUNDS_MIN = 3 * SOAK_EVENTS.length

export interface SoakOptions {
  bank: BankName
  accounts: number
  /** Each event happens three times, even if that takes longer. */
  minutes: number
  /** The load goes on for so long after each event. */
  calmMs: number
  /** Transfers that each user keeps under way. */
  window: number
  onLine?: (line: string) => void
}

export interface SoakOutcome {
  transfers: number
  reads: number
  events: SoakEvent[]
  memory: Map<string, Trend>
}

/** A resident bank on four nodes, under load and faults. @throws Error that says where the nodes' directories were kept */
export async function runSoak(options: SoakOptions): Promise<SoakOutcome> {
  const timeline = new Timeline(options.onLine)
  const workDir = await mkdtemp(join(tmpdir(), 'hp-soak-'))
  const project = join(workDir, 'bank')
  try {
    await writeBank(project, options.bank)
    const clocks = [...SPARED, ...VICTIMS].map(() => ({ offsetMs: 0, rate: 0 }))
    const manifest = drawManifest(1, {
      ...{ validators: clocks.length, observers: 0, threshold: 67, quorum: 3, roundtimeMs: 1000 },
      ...{ sandbox: 'on', ballastBytes: [], smallDisks: [], clocks }
    })
    const network = await ChaosNetwork.create(manifest, project)
    const soak = new Soak(options, network, project, timeline)
    let isKept = true
    try {
      const outcome = await soak.play()
      isKept = false
      return outcome
    } catch (cause) {
      await writeFile(join(network.dir, 'timeline.txt'), `${timeline.lines.join('\n')}\n`)
      throw new Error(`${(cause as Error).message}\nnodes, logs and timeline: ${network.dir}`, { cause })
    } finally {
      await soak.watch.stop()
      await network.destroy(isKept)
    }
  } finally {
    await rm(workDir, { recursive: true, force: true })
  }
}

class Soak {
  private readonly options: SoakOptions
  private readonly network: ChaosNetwork
  private readonly project: string
  private readonly timeline: Timeline
  readonly watch: Watch
  readonly #faults: Faults
  readonly #random = new Random(1)
  readonly #samples = new Map<string, number[]>()
  #edition = 0

  constructor(options: SoakOptions, network: ChaosNetwork, project: string, timeline: Timeline) {
    this.options = options
    this.network = network
    this.project = project
    this.timeline = timeline
    this.watch = new Watch(network, timeline)
    this.#faults = new Faults(network, this.watch, timeline, () => true)
  }

  async play(): Promise<SoakOutcome> {
    const { network, watch, options } = this
    await Promise.all(network.nodes.map((node) => node.start()))
    watch.start()
    await watch.untilInStep(1)
    const books = new Books(options.accounts)
    const urls = SPARED.flatMap((index) => Array<string>(USERS_PER_NODE).fill(network.node(index).userUrl))
    const load = await BankLoad.connect(urls, books)
    const events: SoakEvent[] = []
    try {
      await books.open(load.teller)
      const endMs = performance.now() + options.minutes * 60_000
      while (events.length < ROUNDS_MIN || performance.now() < endMs) {
        const event = SOAK_EVENTS[events.length % SOAK_EVENTS.length] as SoakEvent
        events.push(event)
        await load.during(options.window, () => this.#round(event, load))
        await books.audit(load.teller)
        await this.#untilOneState()
        const memory = [...this.#samples].map(([name, mibs]) => `${name} ${mibs.at(-1)?.toFixed(0)}`).join(', ')
        this.timeline.tell(
          `the sums are right after ${books.transfers} transfers, ${load.undone} undone, ${load.reads} reads; MiB: ${memory}`
        )
      }
    } finally {
      await load.close()
    }
    await watch.stopNodes()
    return { transfers: books.transfers, reads: load.reads, events, memory: this.#judgeMemory() }
  }

  async #round(event: SoakEvent, load: BankLoad): Promise<void> {
    const { watch } = this
    if (event === 'void') await this.#voidLedger(load)
    else if (event === 'deploy') await this.#deploy(load)
    else {
      const [node, holdMs] = [this.#random.pick(VICTIMS), this.#random.between(500, 3000)]
      await this.#faults.run({ kind: event, node, afterMs: 0, holdMs, seed: 0 })
    }
    const [seq, endMs] = [watch.newest, performance.now() + this.options.calmMs]
    do {
      await delay(SAMPLE_MS)
      watch.check()
      await this.#sample()
    } while (performance.now() < endMs)
    await watch.untilInStep(seq + 3)
  }

  async #voidLedger({ teller }: BankLoad): Promise<void> {
    try {
      await teller.request('differ')
    } catch (error) {
      if (!hasCode(error, 'no_effect') || !(error as Error).message.includes('did not agree')) throw error
      return this.timeline.tell((error as Error).message)
    }
    throw new Violation('a ledger counted although every node had another result')
  }

  /** The command stays the same, so only a process that has started anew knows the new edition. */
  async #deploy({ teller }: BankLoad): Promise<void> {
    const edition = ++this.#edition
    await writeBank(this.project, this.options.bank, edition)
    const dirs = this.network.nodes.map(({ dir }) => dir)
    const args = ['deploy', ...dirs, this.project, '--wait', String(HEAL_MS / 1000)]
    const { code, stdout, stderr } = await runCli(args, 2 * HEAL_MS)
    if (code !== 0) throw new Violation(`the deploy of edition ${edition} failed: ${stdout}${stderr}`)
    const running = await teller.request('edition')
    if (running !== edition) throw new Violation(`edition ${running} runs after the deploy of edition ${edition}`)
    const isRead = async () => (await teller.read('edition').catch(() => null)) === edition
    await waitUntil(`reads of edition ${edition}`, isRead, { timeoutMs: HEAL_MS })
    this.timeline.tell(`edition ${edition} is deployed`)
  }

  async #untilOneState(): Promise<void> {
    const isOne = async (): Promise<boolean> => {
      this.watch.check()
      return new Set(await Promise.all(this.network.nodes.map(async (node) => (await node.state()).root))).size === 1
    }
    await waitUntil('one state on all nodes', isOne, { timeoutMs: HEAL_MS, describe: () => this.watch.describe() })
  }

  async #sample(): Promise<void> {
    for (const index of SPARED) {
      for (const [part, mib] of Object.entries(await weighNode(this.network.node(index).pid))) {
        const mibs = this.#samples.get(`${part} ${index}`) ?? []
        mibs.push(mib)
        this.#samples.set(`${part} ${index}`, mibs)
      }
    }
  }

  #judgeMemory(): Map<string, Trend> {
    const trends = new Map([...this.#samples].map(([name, mibs]) => [name, trendOf(mibs)]))
    for (const [name, { thirds, isFlat }] of trends) {
      const line = `${name}: ${thirds.map((mib) => mib.toFixed(0)).join(', ')} MiB in the thirds of the run`
      this.timeline.tell(line)
      if (!isFlat) this.watch.fail(`the memory grows in ${line}`)
    }
    this.watch.check()
    return trends
  }
}
