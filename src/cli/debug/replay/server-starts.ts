/**
 * An adapted web server keeps the state of its random generators in memory, so its results depend on when it was last
 * restarted. Nodes restart it at agreed ledgers (a coordinated restart). `hp-p2p replay` uses this class to restart it
 * at the same ledgers, and to know when it has missed a restart and so cannot expect the agreed result.
 */

import type { Hash, LedgerHeader } from '../../../base/model/index.ts'
import type { NodeConfig } from '../../../config/index.ts'
import type { Execution } from '../../../contract/index.ts'
import { lifetimeOf, periodOf } from '../../../contract/resident/lifetime.ts'
import { adapterOf } from '../../../contract/run/agreed-world.ts'
import { ASK_LIFE_MS, StartRequests } from '../../../engine/run/coordinated-restart.ts'
import { findProgram } from '../../../governance/deploy/store.ts'
import type { ScratchNode } from '../scratch-node.ts'
import type { AgreedLedger } from './ledgers.ts'

/** A node asks for a restart after its first new ledger, so only a few pass before one runs that request. */
const UNRECORDED_LEDGERS_MAX = 4

export class ServerStarts {
  private readonly config: NodeConfig
  private readonly unrecorded: ReadonlySet<number>
  /** True if the last run's server was started for the same ledger as on the nodes, and has had the same requests. */
  isInStep = false
  readonly #headers = new Map<number, LedgerHeader>()
  readonly #requests = new StartRequests(async (seq) => this.#headers.get(seq) ?? null)
  readonly #isServer = new Map<Hash | undefined, boolean>()
  /** The nodes restart the server for their next execution. */
  #isFresh = false
  /** The nodes have killed the server, because its last execution was discarded. */
  #isDiscarded = false
  #renews: Execution['renews']
  /** The period of the server's lifetime in which the last ledger lay. */
  #period: number | null = null
  #node: ScratchNode | null = null
  #seq = 0
  /** The latest ledgers that the server has run after the one that started it, newest first. */
  #served: number[] = []

  /** @param unrecorded the ledgers before which the server is restarted, although none records that */
  constructor(config: NodeConfig, unrecorded: ReadonlySet<number>) {
    this.config = config
    this.unrecorded = unrecorded
  }

  /** Called for each ledger before it is judged. Returns true if a server runs it, whose memory it can change. */
  async begin({ ledger, previous, config, isSkipped }: AgreedLedger): Promise<boolean> {
    const { seq: present, timeMs } = ledger.header
    this.#seq = present
    this.#isDiscarded ||= this.unrecorded.has(present)
    this.#headers.set(previous.seq, previous)
    for (const [seq, header] of this.#headers) {
      if (header.timeMs >= timeMs - 2 * ASK_LIFE_MS) break
      this.#headers.delete(seq)
    }
    const isServer = await this.#findIsServer(config.program)
    this.#renews = isServer && !isSkipped ? await this.#requests.findDue(ledger) : undefined
    const lifetimeMs = lifetimeOf(config, 'http')
    const before = this.#period ?? periodOf(previous.timeMs, lifetimeMs)
    this.#period = periodOf(timeMs, lifetimeMs)
    this.#isFresh ||= this.#isDiscarded || this.#renews !== undefined || !previous.isSalted || before !== this.#period
    return isServer && ledger.header.isSalted === true
  }

  /** Returns what the ledger's execution on this node needs in addition. */
  run(node: ScratchNode): Pick<Execution, 'renews' | 'continues'> {
    const more = { renews: this.#renews, ...(this.#isDiscarded && { continues: false }) }
    this.isInStep = this.#isFresh || (this.isInStep && node === this.#node)
    this.#served = this.#isFresh ? [] : [this.#seq, ...this.#served.slice(0, UNRECORDED_LEDGERS_MAX)]
    this.#isFresh = false
    this.#isDiscarded = false
    this.#node = node
    return more
  }

  /** The earlier ledgers before which an unrecorded restart could have changed the present run, newest first. */
  listPossibleRestarts(): number[] {
    if (!this.isInStep) return []
    const earlier = this.#served.slice(1)
    const found = earlier.findIndex((seq) => this.unrecorded.has(seq))
    return found === -1 ? earlier : earlier.slice(0, found)
  }

  /** Called when another node has run the same ledgers, and takes over. */
  continueOn(node: ScratchNode): void {
    this.#node = node
  }

  /** Whether a node asks for a restart in one of the ledgers that follow the present one. */
  async isAskedIn(following: AsyncIterable<AgreedLedger>): Promise<boolean> {
    const headers = new Map(this.#headers)
    const requests = new StartRequests(async (seq) => headers.get(seq) ?? null)
    for await (const { ledger, previous } of following) {
      headers.set(previous.seq, previous)
      if ((await requests.findRequests(ledger)).length > 0) return true
    }
    return false
  }

  /** Called for each ledger after it was judged. */
  end({ agreed, isRepeated, isSkipped, config, nextConfig }: AgreedLedger, wasRun: boolean): void {
    if (!isSkipped && !wasRun) {
      this.#isFresh = false
      this.isInStep = false
    }
    if (!isSkipped) this.#isDiscarded = isRepeated || agreed.status === 'void' || agreed.status === 'failed'
    this.#isFresh ||= this.#isDiscarded || config.program !== nextConfig.program
  }

  async #findIsServer(program: Hash | undefined): Promise<boolean> {
    const isServer =
      this.#isServer.get(program) ?? adapterOf((await findProgram(this.config, program)) ?? {}) === 'http'
    this.#isServer.set(program, isServer)
    return isServer
  }
}
