/**
 * Exchanges reports with the nodes that share an integration with this one. Each node long-polls its partners, so it
 * hears of progress at once, and knows how old each report can be. The connection proves the partner's key.
 */
import * as v from 'valibot'
import type { PublicKey } from '../../../base/model/index.ts'
import { parseJson } from '../../../base/util/json.ts'
import { pause } from '../../../base/util/pause.ts'
import type { Network } from '../../../network/index.ts'
import { HOOK_REPORT } from '../failover.ts'

const SERVICE = 'integrations'
export const REPORT_BYTES = 1024 * 1024

export const FAILOVER = {
  /** The pause between two polls, and the step in which silence is counted. */
  stepMs: 100,
  /** A poll is answered after this time, even if nothing has changed. */
  holdMs: 2000,
  /** A report counts for this long. A node that wakes from a freeze thus waits for a new one before it calls. */
  leaseMs: 12_000,
  /** A partner is lost after this much silence. */
  lostMs: 15_000
}

const REPORT = v.object({
  version: v.number(),
  shared: v.record(v.string(), v.object({ digest: v.string(), hook: v.optional(HOOK_REPORT) }))
})

/** The integrations that a node shares with the asker, by public key. */
export type Shared = v.InferOutput<typeof REPORT>['shared']

export interface PartnersOptions {
  network: Pick<Network, 'publicKey' | 'handle' | 'request'>
  /** False while this node is cut off or catches up. A partner's silence then says nothing about the partner. */
  isCurrent(): boolean
  failover?: typeof FAILOVER
}

interface Link {
  heard?: { shared: Shared; askedMs: number }
  silentMs: number
  ending: AbortController
}

export class Partners {
  private readonly options: PartnersOptions
  private readonly host: { report(partner: PublicKey): Shared; onNews(): void }
  readonly #links = new Map<PublicKey, Link>()
  readonly #times: typeof FAILOVER
  #version = Date.now()
  /** The polls that wait for a change. */
  readonly #held = new Set<AbortController>()

  constructor(options: PartnersOptions, host: { report(partner: PublicKey): Shared; onNews(): void }) {
    this.options = options
    this.host = host
    this.#times = options.failover ?? FAILOVER
  }

  async serve(): Promise<void> {
    const limits = { maxRequestBytes: 64, maxResponseBytes: REPORT_BYTES, rateLimit: { perSecond: 20, burst: 40 } }
    await this.options.network.handle(SERVICE, 1, limits, async (request, from) => {
      if (Buffer.from(request).toString() === String(this.#version)) {
        const waiting = new AbortController()
        if (this.#links.has(from)) this.#held.add(waiting)
        await pause(this.#times.holdMs, waiting.signal)
        this.#held.delete(waiting)
      }
      return Buffer.from(JSON.stringify({ version: this.#version, shared: this.host.report(from) }))
    })
  }

  /** This node's report has changed. */
  announce(): void {
    this.#version++
    for (const waiting of this.#held) waiting.abort()
  }

  /** Polls exactly these nodes from now on. */
  follow(partners: ReadonlySet<PublicKey>): void {
    for (const [key, { ending }] of this.#links) if (!partners.has(key) && this.#links.delete(key)) ending.abort()
    for (const key of partners) {
      if (this.#links.has(key)) continue
      const link = { silentMs: 0, ending: new AbortController() }
      this.#links.set(key, link)
      void this.#poll(key, link)
      void this.#countSilence(link)
    }
  }

  /** Returns the partner's current report, or why there is none. */
  newsOf(partner: PublicKey): NonNullable<Link['heard']> | 'unknown' | 'lost' {
    const { heard, silentMs = 0 } = this.#links.get(partner) ?? {}
    if (heard !== undefined && performance.now() - heard.askedMs < this.#times.leaseMs) return heard
    return silentMs >= this.#times.lostMs ? 'lost' : 'unknown'
  }

  /** Lets the partners fetch the last report, so that they take over at once and repeat nothing. */
  async stop(): Promise<void> {
    this.announce()
    if (this.#links.size > 0) await pause(5 * this.#times.stepMs, new AbortController().signal)
    this.follow(new Set())
  }

  async #poll(partner: PublicKey, link: Link): Promise<void> {
    const { signal } = link.ending
    const { stepMs, leaseMs } = this.#times
    const limits = { signal, maxResponseBytes: REPORT_BYTES, timeouts: { firstByteMs: leaseMs, totalMs: leaseMs } }
    for (let known = ''; !signal.aborted; await pause(known === '' ? 5 * stepMs : stepMs, signal)) {
      const askedMs = performance.now()
      try {
        const answer = await this.options.network.request(partner, SERVICE, Buffer.from(known), limits)
        const parsed = parseJson(Buffer.from(answer).toString(), { structure: REPORT_BYTES, depth: 8 })
        const { version, shared } = v.parse(REPORT, parsed)
        known = String(version)
        Object.assign(link, { heard: { shared, askedMs }, silentMs: 0 })
        this.host.onNews()
      } catch {
        // Whatever the cause, it counts as silence, which the operator sees.
        known = ''
      }
    }
  }

  /** Counts in steps, so that the time in which this node itself was frozen does not count. */
  async #countSilence(link: Link): Promise<void> {
    const { signal } = link.ending
    const tickMs = 5 * this.#times.stepMs
    for (await pause(tickMs, signal); !signal.aborted; await pause(tickMs, signal)) {
      link.silentMs = this.options.isCurrent() ? link.silentMs + tickMs : 0
      this.host.onNews()
    }
  }
}
