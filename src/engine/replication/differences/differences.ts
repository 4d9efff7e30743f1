/**
 * Diagnoses a nondeterministic contract. When this node's execution result is not the agreed one, it asks other
 * validators for their results, compares them with its own, and logs which file or output differs. It also keeps its
 * own recent results, so that peers can make the same comparison.
 *
 * A node that was late for the party line, or has started an adapted server alone, is expected to be outvoted, and does
 * not report that. Nor is it a bug if a call has timed out on either side of the comparison. Every other report lasts,
 * because later results that agree do not disprove an intermittent bug.
 *
 * The comparison only feeds the log and the status report, and never affects consensus or the state. See "Comparing
 * results" in protocols/sync.md.
 */

import type { Logger } from 'pino'
import { EMPTY_OUTPUTS_ROOT } from '../../../base/codec/index.ts'
import type { Agreement, DifferenceStatus } from '../../../base/model/differences.ts'
import type { AgreedResult } from '../../../base/model/index.ts'
import { BoundedMap } from '../../../base/util/collections/index.ts'
import { LOG_EVENT } from '../../../base/util/log-events.ts'
import { pause } from '../../../base/util/pause.ts'
import { TokenBucket } from '../../../base/util/rates/token-bucket.ts'
import { shellWord } from '../../../base/util/shell-word.ts'
import type { NodeConfig } from '../../../config/index.ts'
import { Fetch, optionsOf } from '../../../network/fetch/fetch.ts'
import type { Turn } from '../../../network/fetch/race.ts'
import { type Network, RequestError } from '../../../network/index.ts'
import {
  compareResults,
  describeAgainstAgreed,
  describeComparison,
  ITEMS,
  LocalResult,
  listChanges,
  type Result,
  type ResultParts,
  USUAL_CAUSES
} from '../../../storage/compare/index.ts'
import type { LedgerStore } from '../../../storage/ledger/index.ts'
import type { StateStore } from '../../../storage/state/index.ts'
import { isConfirmed, isSame, type Run } from '../../run/run.ts'
import type { Chain } from '../driver/chain.ts'
import type { PeerChoice } from '../fetch/peer-choice.ts'
import { ANSWER_BYTES, answerRequest, REQUEST_BYTES, remoteResult } from './wire.ts'

const SERVICE = 'result'
/** Peers ask within a few round trips of the ledger, so few results are kept, and not for long. */
const KEPT = { count: 32, bytes: 80 * 1024 * 1024, ms: 20_000 }
/** A broken contract differs in every ledger, and a few reports say as much as all of them. */
const REPORTS = { perSecond: 0.2, burst: 3 }
/** One report takes at most nine requests, so an honest peer stays below this rate. */
const REQUESTS = { perSecond: 4, burst: 40 }
const PEERS_ASKED_MAX = 6
const TIMEOUTS = { firstByteMs: 5000, totalMs: 10_000 }
/** The asking peer may have closed the ledger a moment earlier than this node. */
const SETTLE_WAIT_MS = 2000
const SETTLE_POLL_MS = 50
const OWN_SIDE = 'this node'
const PARTY_LINE_HINT =
  'the execution used the party line, so it may depend on the timing of messages; run `hp-p2p check` on the project'

export interface DifferencesOptions {
  config: NodeConfig
  ledgers: LedgerStore
  chain: Chain
  state: StateStore
  network: Network
  peers: PeerChoice
  log: Logger
  signal: AbortSignal
}

/** Both sides of the comparison: `settling` records and reports this node's results, and `serve` answers peers. */
export class Differences {
  readonly #options: DifferencesOptions
  readonly #kept = new BoundedMap<number, { result: LocalResult; isSaved: boolean; atMs: number }>(KEPT.count, {
    max: KEPT.bytes,
    of: ({ result }) => result.bytes
  })
  readonly #reports = new TokenBucket(REPORTS.perSecond, REPORTS.burst)
  #settledSeq = 0
  #judged: { seq: number; agreement: Agreement } | null = null
  #isReporting = false
  #last: DifferenceStatus | null = null
  #excusedSeq: number | null = null

  constructor(options: DifferencesOptions) {
    this.#options = options
  }

  get last(): DifferenceStatus | null {
    return this.#last
  }

  /** Withdraws the report on a ledger for whose party line this node has turned out to be late. */
  excuse(seq: number): void {
    this.#excusedSeq = seq
    if (this.#last?.seq === seq) this.#last = null
  }

  /** Returns undefined unless `seq` is the last ledger that this node has executed and seen settled. */
  agreementOn(seq: number): Agreement | undefined {
    return this.#judged?.seq === seq ? this.#judged.agreement : undefined
  }

  async serve(): Promise<void> {
    const { network, chain, config } = this.#options
    const sizes = { maxRequestBytes: REQUEST_BYTES, maxResponseBytes: ANSWER_BYTES }
    const limits = { ...sizes, rateLimit: REQUESTS, parallel: { perPeer: 1, observers: 2 } }
    await network.handle(SERVICE, 1, limits, async (request, from, signal) => {
      if (config.sharesResults === false) throw new RequestError('refused', 'this node does not share its results')
      if (!chain.isValidator(from) && !config.network.observers.includes(from)) {
        throw new RequestError('refused', 'only validators and listed observers may read results')
      }
      return await answerRequest(request, (seq) => this.#find(seq, signal))
    })
  }

  /** The executor calls this before it commits or rolls back `run`. The report follows in the background. */
  async settling(run: Run, agreed: AgreedResult): Promise<void> {
    if (run.isSkipped) return
    const { state, log } = this.#options
    const { seq } = run.ledger.header
    const agreement = agreementOf(run, agreed)
    this.#judged = run.hasOwnServer && agreement === 'outvoted' ? null : { seq, agreement }
    if (run.lacksOutputs || run.party?.isAbandoned) return
    const isAgreed = isSame(run.result, agreed)
    const before = state.committedTree
    const result = this.#createResult({
      failure: run.reason,
      // Agreed outputs are in the ledger store, and need no memory here.
      outputs: isAgreed ? [] : run.outputs,
      config: run.result.config,
      sqliteVersion: run.sqliteVersion,
      hasTimedOut: run.party?.hasTimedOut,
      before,
      after: state.scannedTree ?? before,
      dir: state.snapshotDir
    })
    const logFailure = (error: unknown) =>
      log.debug({ err: error }, `the result of ledger ${seq} could not be compared`)
    if (!isAgreed) await result.save(state.stateDir).catch(logFailure)
    this.#keep(seq, result, !isAgreed)
    const isExpected = (run.party?.isLate || run.hasOwnServer) && agreement === 'outvoted'
    if (isAgreed || run.party?.hasTimedOut || isExpected) return
    if (this.#isReporting || !this.#reports.take()) return
    this.#isReporting = true
    void this.#report(seq, result, agreed, isConfirmed(run.result, agreed), run.party !== undefined)
      .catch(logFailure)
      .finally(() => {
        this.#isReporting = false
      })
  }

  /** A contract that gets the node's secret key may leak it into its result. No peer or log may learn the key. */
  #createResult(parts: ResultParts): LocalResult {
    return new LocalResult({ ...parts, secret: this.#options.config.keys.secretKey })
  }

  #keep(seq: number, result: LocalResult, isSaved: boolean): void {
    const nowMs = performance.now()
    for (const [old, { atMs }] of this.#kept) {
      if (nowMs - atMs < KEPT.ms) break
      this.#kept.delete(old)
    }
    this.#kept.set(seq, { result, isSaved, atMs: nowMs })
    this.#settledSeq = seq
  }

  async #find(seq: number, signal: AbortSignal): Promise<Result> {
    const { ledgers, state } = this.#options
    for (let waitedMs = 0; seq > this.#settledSeq && waitedMs < SETTLE_WAIT_MS; waitedMs += SETTLE_POLL_MS) {
      await pause(SETTLE_POLL_MS, signal)
    }
    const kept = this.#kept.get(seq)
    if (kept === undefined) throw new RequestError('refused', `the result of ledger ${seq} is not here`)
    if (kept.isSaved) return kept.result
    const result = this.#createResult({ ...kept.result.parts, outputs: (await ledgers.getOutputs(seq)) ?? [] })
    // The commit of this result may still be under way, and the next commit would overwrite its files.
    await state.holdStill(async () => {})
    await result.save(state.snapshotDir)
    if (this.#kept.has(seq)) this.#kept.set(seq, { ...kept, result, isSaved: true })
    return result
  }

  /** @param isDropped the validators agreed on the state of `own`, but on no outputs */
  async #report(
    seq: number,
    own: LocalResult,
    agreed: AgreedResult,
    isDropped: boolean,
    usedPartyLine: boolean
  ): Promise<void> {
    const { config, log, signal } = this.#options
    const isVoid = agreed.status === 'void'
    const compared = await this.#compareWithPeers(seq, own, usedPartyLine)
    if (compared === 'timeout') {
      log.info({ seq }, `the results of ledger ${seq} differ, because a validator ran out of time on the party line`)
      return
    }
    const found =
      compared ?? (isVoid || isDropped ? await describeOwn(own) : await this.#describeOutvoted(seq, own, agreed))
    if (signal.aborted || seq === this.#excusedSeq) return
    let headline = `${OWN_SIDE} was outvoted on ledger ${seq}`
    if (isVoid) headline = `the results of ledger ${seq} differ, so it is void: its changes and outputs are discarded`
    if (isDropped) headline = `the outputs of ledger ${seq} differ, so they are dropped; its state is kept`
    const lines = [headline, ...found, `usual causes: ${USUAL_CAUSES}, another program`]
    if (usedPartyLine) {
      this.#last = { seq, isVoid, usedPartyLine, lines: [...lines, PARTY_LINE_HINT] }
      for (const line of this.#last.lines) log.warn({ seq }, line)
      return
    }
    const hint = `to find the cause: hp-p2p replay ${shellWord(config.dir)} --seq ${seq}`
    this.#last = { seq, isVoid, lines: [...lines, hint] }
    for (const line of lines) log.warn({ seq }, line)
    log.warn({ seq, event: LOG_EVENT.replayHint }, hint)
  }

  /** Returns null if no validator shows another result, and 'timeout' if that explains the other result. */
  #compareWithPeers(seq: number, own: LocalResult, usedPartyLine: boolean): Promise<string[] | 'timeout' | null> {
    const { network, peers, log, signal } = this.#options
    const validators = peers.validators()
    // The first peer rotates, so that a validator that lies cannot spoil every report.
    validators.push(...validators.splice(0, seq % validators.length))
    const fetch = new Fetch({
      sources: () => validators.slice(0, PEERS_ASKED_MAX),
      log,
      onWrongAnswer: (peer, { message }) => network.report(peer, 'wrong-answer', message)
    })
    const compare = async (turn: Turn): Promise<string[] | 'timeout' | null> => {
      const options = optionsOf(turn, ANSWER_BYTES, TIMEOUTS)
      const other = remoteResult(seq, (request) => network.request(turn.source, SERVICE, request, options))
      const comparison = await compareResults(own, other)
      if (comparison.differences.length === 0) return null
      if (usedPartyLine && (await other.item(ITEMS.timeout)).kind !== 'nothing') return 'timeout'
      return describeComparison(comparison, [OWN_SIDE, `node ${turn.source.slice(0, 8)}`])
    }
    return fetch.get(`another result of ledger ${seq}`, compare, signal)
  }

  async #describeOutvoted(seq: number, own: LocalResult, agreed: AgreedResult): Promise<string[]> {
    const { peers, signal } = this.#options
    const { outputsRoot } = agreed
    const outputs = outputsRoot === EMPTY_OUTPUTS_ROOT ? [] : await peers.fetchOutputs(seq, outputsRoot, signal)
    return await describeAgainstAgreed(own, OWN_SIDE, agreed, { outputs, state: null })
  }
}

function agreementOf({ result }: Run, agreed: AgreedResult): Agreement {
  if (agreed.status === 'void') return 'void'
  if (!isConfirmed(result, agreed)) return 'outvoted'
  return agreed.status === 'state-only' ? 'state-only' : 'agreed'
}

async function describeOwn(own: LocalResult): Promise<string[]> {
  return [`no validator showed another result; ${OWN_SIDE} wrote ${await listChanges(own)}`]
}
