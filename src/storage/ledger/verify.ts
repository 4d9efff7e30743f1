/**
 * Verifies the stored chain from the genesis on, for `ledger verify` and for a node's own search for damage. A
 * milestone is a ledger that changes the config. Pruned ledgers are bridged by their milestones (see trust.ts), and
 * every ledger in the requested range is checked whole.
 */

import { setImmediate as nextTurn } from 'node:timers/promises'
import { CodecError, EMPTY_OUTPUTS_ROOT } from '../../base/codec/index.ts'
import type { Verify } from '../../base/crypto/keys.ts'
import type { VerifyResult } from '../../base/model/history.ts'
import type { Genesis, LedgerHeader } from '../../base/model/index.ts'
import { messageOf } from '../../base/util/thrown.ts'
import { BLOCK_LEDGERS, type Hole, spanOf } from './activity.ts'
import { checkClosedLedger, type LedgerLink } from './check.ts'
import type { KeptLedgers } from './earlier.ts'
import { isDamage } from './errors.ts'
import { InputAudit } from './input-audit.ts'
import { decodeLinkRecord, type LedgerEntry } from './link-record.ts'
import type { KeptRange } from './ranges.ts'
import { FEW_TO_SCAN } from './reader.ts'
import { followVotes, LEDGERS_PER_TURN, userSignaturesOf, verifyAhead } from './runs.ts'
import type { ScannedLedger } from './scan.ts'
import type { SharedLedgers } from './store.ts'
import { TrustChain } from './trust.ts'

export interface VerifyOptions {
  /** Default: the oldest ledger kept. */
  from?: number
  /** Default: the tip. */
  to?: number
  /** Called now and then with the seq just checked. */
  onProgress?: (seq: number, lastSeq: number) => void
  /** An abort rejects with the signal's reason. */
  signal?: AbortSignal
  /** The trust chain of an earlier call that ended below `from`. This call continues it, and skips its milestones. */
  trust?: TrustChain
  /** Skips the users' signatures and nonces. A search for damage needs only the hashes that cover them. */
  trustsInputs?: boolean
}

/** A fault in a ledger, or in the outputs of its execution. */
export interface LedgerProblem {
  seq: number
  part: 'ledger' | 'outputs'
  what: string
}

/** Only `verifyKept` sets `incomplete` and `awaitedBefore`. */
export interface VerifyReport extends VerifyResult {
  /** The end of the range asked for, within what is kept. */
  lastSeq: number
  /** Executions whose agreed outputs are not stored here. That is not damage: the node may have skipped them. */
  outputsMissing: number
  problem: LedgerProblem | null
}

const PROGRESS_EVERY = 256

/**
 * Verifies the stored chain, and stops at the first problem. The milestones are followed from the genesis on. Each
 * ledger's hash, link, time, body and certificate are then checked. Stored outputs must have the agreed root.
 */
export async function verifyChain(store: KeptLedgers, options: VerifyOptions = {}): Promise<VerifyReport> {
  using _pin = await store.pin()
  return await new Verification(store, options).run()
}

/** Verifies all that a store keeps, which includes the ledgers before gaps. */
export async function verifyKept(
  store: SharedLedgers,
  options: Pick<VerifyOptions, 'onProgress'> = {}
): Promise<VerifyReport> {
  using _pin = await store.pin()
  const earlier = store.earlier()
  for (const { first, last } of earlier) {
    const report = await verifyChain(await store.rangeOf(last), options)
    if (!report.ok) return report
    const seq = Math.max(first, report.lastSeq + 1)
    if (seq <= last) return { ...report, ok: false, problem: { seq, part: 'ledger', what: 'it is damaged' } }
  }
  const report = await verifyChain(store, options)
  const newest = report.outputsMissing > 0 ? [{ first: report.firstSeq, last: report.lastSeq }] : []
  const incomplete = report.ok ? await findMissingOutputs(store, [...earlier, ...newest]) : null
  if (store.older.wanted !== null) report.awaitedBefore = store.first()
  return { ...report, ...(earlier.length > 0 && { earlier }), ...(incomplete && { incomplete }) }
}

/** Leaves out the last ledger of each range, on whose outputs no ledger in the range agrees. */
async function findMissingOutputs({ activity }: SharedLedgers, ranges: KeptRange[]): Promise<Hole | null> {
  const spans: Hole[] = []
  for (const range of ranges) {
    for (let { first } = range; first < range.last; first += BLOCK_LEDGERS) {
      const span = spanOf(await activity.findHoles({ first, last: Math.min(first + BLOCK_LEDGERS, range.last) - 1 }))
      if (span !== null) spans.push(span)
    }
  }
  return spanOf(spans)
}

/** Ends a verification at the ledger that is at fault. */
class Fault extends Error {
  readonly seq: number

  constructor(seq: number, what: string) {
    super(what)
    this.seq = seq
  }
}

class Verification {
  readonly #store: KeptLedgers
  readonly #options: VerifyOptions
  readonly #report: VerifyReport
  /** Numbers of the ledgers that change the config, from the genesis on. */
  readonly #milestones: AsyncGenerator<number>
  #milestone: number | null = null
  readonly #trust: TrustChain
  #inputs = new InputAudit()
  /** The ledger and the part that are being checked. */
  #seq = 0
  #part: LedgerProblem['part'] = 'ledger'

  constructor(store: KeptLedgers, options: VerifyOptions) {
    this.#store = store
    this.#options = options
    const tip = store.tip().seq
    const firstSeq = Math.max(options.from ?? 1, store.first())
    const lastSeq = Math.min(options.to ?? tip, tip)
    this.#report = { ok: true, checked: 0, firstSeq, lastSeq, outputsMissing: 0, milestones: 0, problem: null }
    this.#trust = options.trust ?? new TrustChain(store.getGenesis() as Genesis, store.recoveries)
    this.#milestones = store.milestoneSeqs(this.#trust.seq + 1)
  }

  async run(): Promise<VerifyReport> {
    const report = this.#report
    try {
      const base = await this.#checkBase()
      // The scrub verifies a few ledgers at a time, and would read hundreds of these records for each batch.
      if (this.#options.trustsInputs !== true)
        this.#inputs = new InputAudit(await this.#store.taken.readLog(base.header))
      await this.#checkLedgers(base)
      const { recoveries } = this.#trust
      return recoveries.length === 0 ? report : { ...report, recoveries }
    } catch (error) {
      const isFault = error instanceof Fault || error instanceof CodecError
      if (!isFault && !isDamage(error)) throw error
      const seq = error instanceof Fault ? error.seq : this.#seq
      return { ...report, ok: false, problem: { seq, part: this.#part, what: messageOf(error) } }
    } finally {
      await this.#milestones.return(undefined)
    }
  }

  /** Follows the milestones up to the ledger before the range, and checks that ledger's certificate. */
  async #checkBase(): Promise<LedgerLink> {
    const { firstSeq } = this.#report
    await this.#nextMilestone()
    while (this.#milestone !== null && this.#milestone < firstSeq) {
      this.#options.signal?.throwIfAborted()
      this.#seq = this.#milestone
      await this.#acceptMilestone(await this.#readLink(this.#seq))
      await nextTurn()
    }
    this.#seq = firstSeq - 1
    if (this.#seq === 0) return (await this.#store.link(0)) as LedgerLink
    const base = await this.#readLink(this.#seq)
    this.#refuse(this.#trust.checkEntry(base))
    return base
  }

  async #checkLedgers(base: LedgerLink): Promise<void> {
    const { onProgress, signal } = this.#options
    const report = this.#report
    const { firstSeq, lastSeq } = report
    let previous = base
    this.#seq = firstSeq
    for await (const { run, verifying } of this.#readRuns()) {
      const verify = await verifying
      for (const scanned of run) {
        signal?.throwIfAborted()
        await this.#checkLedger(scanned, previous, verify)
        previous = scanned.ledger
        report.checked++
        const seq = this.#seq++
        if (seq % PROGRESS_EVERY === 0 || seq === lastSeq) onProgress?.(seq, lastSeq)
        if (seq % LEDGERS_PER_TURN === 0 || seq === lastSeq) await nextTurn()
      }
    }
    if (this.#seq <= lastSeq) throw new Fault(this.#seq, 'it is missing')
    const tip = this.#store.tip()
    if (lastSeq === tip.seq && previous.hash !== tip.hash) throw new Fault(lastSeq, `it is not the tip ${tip.hash}`)
  }

  #readRuns() {
    const { firstSeq, lastSeq } = this.#report
    const runs = this.#store.scan(firstSeq, lastSeq, { withOutputs: true })
    // The scrub's small batches must stay within their share of one core.
    if (lastSeq - firstSeq < FEW_TO_SCAN) return verifyAhead(runs, null)
    const votesOf = followVotes(this.#trust.config.unl)
    if (this.#options.trustsInputs === true) return verifyAhead<ScannedLedger>(runs, votesOf)
    return verifyAhead(runs, (scanned) => [...votesOf(scanned), ...userSignaturesOf(scanned.ledger)])
  }

  async #checkLedger(scanned: ScannedLedger, previous: LedgerLink, verify: Verify): Promise<void> {
    const { ledger } = scanned
    const { header, hash } = ledger
    const { config } = this.#trust
    // The store keeps its own copy of each config, and this read fails if that is damaged.
    if (header.seq === this.#report.firstSeq || header.seq === this.#trust.seq + 1)
      await this.#store.certificate(header.seq)
    const certificate = scanned.certificate(config.unl)
    this.#refuse(checkClosedLedger(ledger, certificate, previous, config, this.#store.recoveries, verify))
    if (this.#options.trustsInputs !== true) this.#refuse(await this.#inputs.check(ledger, config, verify))
    if (scanned.outputsBefore === 'unread') await this.#checkOutputs(header)
    await this.#checkMilestone({ header, hash, config: ledger.config, certificate: () => certificate })
  }

  /** Checks the previous ledger's outputs, on which `header` agrees. */
  async #checkOutputs(header: LedgerHeader): Promise<void> {
    const seq = header.seq - 1
    if (seq < this.#store.first() || header.result.status !== 'ok') return
    this.#seq = seq
    this.#part = 'outputs'
    const outputs = await this.#store.getOutputs(seq)
    if (outputs === null && header.result.outputsRoot !== EMPTY_OUTPUTS_ROOT) this.#report.outputsMissing++
    this.#seq = header.seq
    this.#part = 'ledger'
  }

  /** Other nodes start from the list of milestones, so it must name exactly the ledgers that changed the config. */
  async #checkMilestone(entry: LedgerEntry): Promise<void> {
    const { seq } = entry.header
    const isListed = this.#milestone === seq
    if (isListed !== (entry.config !== null)) {
      throw new Fault(seq, `the list of ledgers that changed the config ${isListed ? 'has' : 'lacks'} it`)
    }
    if (isListed) await this.#acceptMilestone(entry)
  }

  async #acceptMilestone(entry: LedgerEntry): Promise<void> {
    const { seq, result } = entry.header
    if ((await this.#store.milestoneConfig(seq)) !== result.configHash) {
      throw new Fault(seq, 'the list of ledgers that changed the config has another config for it')
    }
    this.#refuse(this.#trust.advance(entry))
    this.#report.milestones += 1
    await this.#nextMilestone()
  }

  async #nextMilestone(): Promise<void> {
    const { value, done } = await this.#milestones.next()
    this.#milestone = done === true ? null : value
  }

  async #readLink(seq: number): Promise<LedgerEntry> {
    const bytes = await this.#store.linkRecord(seq)
    if (bytes === null) throw new Fault(seq, 'it is missing')
    const entry = decodeLinkRecord(bytes)
    if (entry.header.seq !== seq) throw new Fault(seq, `it says that it is ledger ${entry.header.seq}`)
    return entry
  }

  #refuse(problem: string | null): void {
    if (problem !== null) throw new Fault(this.#seq, problem)
  }
}
