/**
 * Implements `hp-p2p replay`, with which an operator audits past ledgers or debugs one. It restores a kept state into a
 * scratch directory, executes the ledgers from there, and compares each result with the one that the network agreed on.
 *
 * The copy's state advances only when a run reproduces the agreed state root. After a difference, the replay can
 * therefore continue only from a ledger whose state is kept, and one fault never causes false differences later.
 *
 * When all validators restart at once, their new web servers agree with each other, and can serve requests before any
 * ledger records the restart. The only trace is the coordinated restart that the nodes ask for a moment later. So if a
 * result differs just before such a request, the replay tries a restart at that ledger and at a few earlier ones. A guess
 * counts only if it reproduces every ledger from there on.
 */

import type { AgreedResult } from '../../../base/model/index.ts'
import { messageOf } from '../../../base/util/thrown.ts'
import type { NodeConfig } from '../../../config/index.ts'
import type { Execution } from '../../../contract/index.ts'
import type { Intercept } from '../../../contract/start/types.ts'
import { executionOf, isConfirmed } from '../../../engine/run/run.ts'
import { findProgram } from '../../../governance/deploy/store.ts'
import { findOtherNodejs } from '../../../governance/programs/other-nodejs.ts'
import { describeAgainstAgreed, escapeText, listChanges } from '../../../storage/compare/index.ts'
import { AuditError } from '../errors.ts'
import type { ScratchNode, ScratchRun } from '../scratch-node.ts'
import { type ConfigComparison, compareConfigs } from './config-change.ts'
import { DirectoryCopy } from './copy.ts'
import { findCause } from './find-cause.ts'
import { KeptStates } from './kept-states.ts'
import { type AgreedLedger, type LedgerSource, readAgreed } from './ledgers.ts'
import { describeRefusedValue, findPartyRecord } from './party-record.ts'
import { rehearseStop } from './rehearse-stop.ts'
import { ServerStarts } from './server-starts.ts'

/** What a replay can say about a ledger, and whether the audit passes with it. */
export const VERDICTS = {
  same: { passes: true, words: 'gave the agreed result' },
  stateOnly: { passes: true, words: 'gave the agreed state; the network dropped the outputs' },
  failed: { passes: true, words: 'failed, as agreed' },
  skipped: { passes: true, words: 'started no contract' },
  void: { passes: true, words: 'had no agreed result to compare: the execution was discarded (void)' },
  repeated: { passes: true, words: 'had no effect, and a later ledger ran its requests again' },
  differs: { passes: false, words: 'gave another result than the agreed one' },
  partyLine: { passes: false, words: 'cannot be confirmed, because it used party line messages that are not recorded' },
  noStart: {
    passes: false,
    words: 'cannot be confirmed, because its server was started before any state that is kept'
  },
  notFailed: { passes: false, words: 'failed on the network but not here, perhaps through a limit' },
  overruled: {
    passes: false,
    words: 'asked for a config that was not put in force, perhaps because operators overruled it'
  },
  noProgram: { passes: false, words: 'could not run, because the program of that time is not kept' },
  noState: { passes: false, words: 'could not run, because the state of that time was not reached' }
} as const

export type ReplayOutcome = keyof typeof VERDICTS

/** The outcome of a run that confirms what was agreed. */
const CONFIRMED = { ok: 'same', failed: 'failed', 'state-only': 'stateOnly' } as const

/** A single ledger with one of these outcomes is examined for the cause. */
const DIFFERING: ReplayOutcome[] = ['void', 'stateOnly', 'differs']

/** Further ledgers are only counted. */
const FINDINGS_MAX = 20
/** The greatest wall time that a runner accepts. */
const DEBUGGER_TIMEOUT_MS = 3_600_000
const START_TRIES = 8
/** A node's request for a coordinated restart enters one of this many ledgers after the node's start. */
const RESTART_WITHIN_LEDGERS = 16
const SIDE = 'the replay'

export interface ReplayOptions {
  config: NodeConfig
  openSource: () => Promise<LedgerSource>
  /** An empty folder for the copy. */
  workDir: string
  from?: number | undefined
  to?: number | undefined
  /** A folder with the state on which the first ledger ran. */
  state?: string | undefined
  /** Starts the ledgers from `from` on in place of the contract. */
  debug?: Intercept | undefined
  /** The programs come from somebody else's files. */
  isAudit?: boolean
  /** Stops an adapted server after the last ledger. */
  rehearsesStop?: Execution['renews']
  onProgress: (seq: number) => void
  signal: AbortSignal
}

export interface ReplayReport {
  ok: boolean
  from: number
  to: number
  counts: Partial<Record<ReplayOutcome, number>>
  /** The first ledgers that did not pass, or the only ledger. A ledger before `from` is among them if it blocked the way. */
  findings: { seq: number; verdict: ReplayOutcome; lines: string[] }[]
  /** The end of what the contract printed, if a single ledger was replayed. */
  printed: string
  notes: string[]
  /** The result of `rehearsesStop`, if all ledgers were confirmed. */
  savesOnStop?: boolean | undefined
}

/** Executes agreed ledgers again in a copy of the node directory, and compares the results. */
export async function replayLedgers(options: ReplayOptions): Promise<ReplayReport> {
  let hasBegun = false
  const onProgress = (seq: number): void => {
    hasBegun = true
    options.onProgress(seq)
  }
  for (let tries = 1; ; tries++) {
    const source = await options.openSource()
    try {
      return await replayFrom(source, { ...options, onProgress })
    } catch (error) {
      if (hasBegun || tries === START_TRIES || options.signal.aborted) throw error
      // A running node may have pruned the chosen ledgers before they were read.
      if ((await options.openSource()).first === source.first) throw error
    }
  }
}

async function replayFrom(source: LedgerSource, options: ReplayOptions): Promise<ReplayReport> {
  const { config, workDir, signal, to = source.tip - 1 } = options
  checkRange(source, options.from ?? to, to)
  const copy = new DirectoryCopy(config, workDir, signal, options.isAudit)
  try {
    await copy.copyPrivateFiles()
    const states = await KeptStates.find(source, copy)
    if (options.state !== undefined) await states.add(options.state, options.from ?? source.first)
    return await replayRange({ ...options, source, to }, { copy, states, restarts: new Set(), searched: new Set() })
  } finally {
    await copy.close()
  }
}

async function replayRange(options: OpenedOptions, workspace: Workspace): Promise<ReplayReport> {
  const { source, config, from, to, signal } = options
  const { states } = workspace
  for (let start = await states.start(from, to); ;) {
    const replay = new Replay(options, workspace, { from: from ?? start, to })
    if (from === undefined && start > 1) replay.note(`ledgers before ${start} or their states are not kept here`)
    for await (const entry of readAgreed(source, { dir: config.dir, from: start, to, signal })) await replay.take(entry)
    // A server's random generators can only be reproduced from its last restart, so try again from an earlier state.
    const earlier = replay.lacksStart && from !== undefined ? await states.startBefore(start) : null
    if (earlier === null) return replay.finish()
    start = earlier
  }
}

function checkRange({ first, tip }: LedgerSource, from: number, to: number): void {
  if (tip <= first) throw new AuditError('no ledger here has an agreed result yet: let the node run a little longer')
  const kept = `ledgers ${first} to ${tip - 1} are here with their agreed results`
  if (from < first) throw new AuditError(`ledger ${from} is no longer kept, see \`history\` in hp.cfg: ${kept}`)
  const last = Math.max(from, to)
  if (last > tip) throw new AuditError(`ledger ${last} is not here yet: ${kept}`)
  if (last === tip) {
    throw new AuditError(
      `ledger ${last} is the newest, and only the next ledger records its result: run the network until that one has closed`
    )
  }
}

type OpenedOptions = ReplayOptions & { source: LedgerSource; to: number; isRepeat?: boolean }

/** What all passes of one command share. */
interface Workspace {
  copy: DirectoryCopy
  states: KeptStates
  /** Ledgers before which the server is restarted, although none records that. */
  restarts: Set<number>
  /** Ledgers whose difference has had its search for such a restart. */
  searched: Set<number>
}

interface Attempt {
  node: ScratchNode
  run: ScratchRun
}

/** Executes one ledger again. */
type Executor = (node: ScratchNode, more: Partial<Execution>) => Promise<Attempt>

class Replay {
  readonly report: ReplayReport
  /** True if a result has differed on a server that the nodes had started before this replay begins. */
  lacksStart = false
  /** True once a run has confirmed a change of the state, or an output. */
  #hasConfirmedWork = false
  #lastCommand: object | null = null
  readonly #starts: ServerStarts
  readonly #options: OpenedOptions
  readonly #copy: DirectoryCopy
  readonly #states: KeptStates
  readonly #workspace: Workspace

  constructor(options: OpenedOptions, workspace: Workspace, range: { from: number; to: number }) {
    this.#options = options
    this.#copy = workspace.copy
    this.#states = workspace.states
    this.#workspace = workspace
    this.#starts = new ServerStarts(options.config, workspace.restarts)
    this.report = { ok: true, ...range, counts: {}, findings: [], printed: '', notes: [] }
  }

  note(text: string): void {
    if (!this.report.notes.includes(text)) this.report.notes.push(text)
  }

  /** Idle ledgers agree under almost any program and interpreter, so their success must not pass for a test. */
  finish(): ReplayReport {
    const { ok, from, to } = this.report
    if (ok && from < to && !this.#hasConfirmedWork)
      this.note('none of these ledgers changed the state or had outputs, so they say little about the program')
    return this.report
  }

  async take(entry: AgreedLedger): Promise<void> {
    const { report } = this
    const { seq, result: before } = entry.ledger.header
    this.#options.onProgress(seq)
    const isServed = await this.#starts.begin(entry)
    // On the way to the first wanted ledger, only changes of the state or of a server's memory matter.
    const isNeeded = seq >= report.from || isServed || entry.agreed.stateRoot !== before.stateRoot
    const verdict = isNeeded ? await this.#judge(entry) : 'skipped'
    this.#starts.end(entry, verdict !== 'noState' && verdict !== 'noProgram')
    if (seq < report.from) return
    report.counts[verdict] = (report.counts[verdict] ?? 0) + 1
    report.ok &&= VERDICTS[verdict].passes
  }

  async #judge(entry: AgreedLedger): Promise<ReplayOutcome> {
    const { ledger, config, nextConfig, agreed, contractId } = entry
    const { seq, result: before } = ledger.header
    const { from, to } = this.report
    const isSingle = from === to && seq === from && !this.#options.isRepeat
    const isIdle =
      agreed.stateRoot === before.stateRoot && entry.outputs?.length === 0 && nextConfig.patch === config.patch
    if ((entry.isSkipped || entry.isRepeated || agreed.status === 'void') && !isIdle) {
      return await this.#addFinding(seq, 'differs', async () => [
        'it had no valid run, yet outputs or changes were agreed'
      ])
    }
    // A checkpoint may belong to a ledger that runs nothing, and the ledgers after it need its state.
    const isReached = await this.#states.reach(seq, before.stateRoot)
    if (entry.isSkipped) return 'skipped'
    // Whether a request ends within its budget depends on the machine, and the ledger that ran it again is checked.
    if (entry.isRepeated && !isSingle) return 'repeated'
    if (agreed.status === 'void' && !isSingle) return 'void'
    if (!isReached) return 'noState'

    const debug = seq >= from ? this.#options.debug : undefined
    let node = await this.#copy.nodeFor(config.program, contractId, debug)
    if (node === null) return 'noProgram'
    if (debug === undefined) await this.#noteInterpreter(node)
    if (isSingle) await node.takePrinted()
    const limits = debug === undefined ? {} : { execTimeoutMs: DEBUGGER_TIMEOUT_MS }
    const isUntimed = debug !== undefined || agreed.status === 'ok'
    const partyRecord = findPartyRecord(entry.outputs)
    const execution = { ...executionOf(ledger, config), ...this.#starts.run(node), isUntimed, partyRecord, ledger }
    let run = await node.execute(execution, this.#options.signal, limits)
    /** What the first run gave, if a later one has overwritten its files without confirming the ledger. */
    let firstLines: string[] | undefined
    if (debug === undefined && (await this.#mayHaveRestarted(node, run, entry))) {
      const lines = await this.#describe(run, 'differs', entry)
      const attempt = await this.#tryRestarts(node, entry, async (on, more) => {
        if (isSingle) await on.takePrinted()
        return { node: on, run: await on.execute({ ...execution, ...more }, this.#options.signal) }
      })
      if (attempt === null) return await this.#addFinding(seq, 'differs', async () => lines)
      ;({ node, run } = attempt)
      if (!isConfirmed(run, agreed)) firstLines = lines
    }
    if (isSingle) this.report.printed = await node.takePrinted()
    const asked = agreed.status === 'ok' || agreed.status === 'state-only' ? run.result.parts.config : undefined
    const configs = compareConfigs(config, asked ?? config, nextConfig)
    if (configs.hasOtherChanges && seq >= from) {
      this.note(
        "validators or limits changed without the contract's request, so the replay assumes that the operators approved the change"
      )
    }
    let verdict = outcomeOf(run, agreed, configs)
    const lacksStart =
      node.runner.needsCoordinatedRestart && !this.#starts.isInStep && this.#options.debug === undefined
    if (verdict === 'differs' && lacksStart) {
      verdict = 'noStart'
      this.lacksStart = true
    }
    this.#hasConfirmedWork ||= seq >= from && !isIdle && VERDICTS[verdict].passes
    const isReported = seq >= from ? isSingle || !VERDICTS[verdict].passes : run.stateRoot !== agreed.stateRoot
    const isExamined = isSingle && debug === undefined && DIFFERING.includes(verdict)
    if (isReported)
      await this.#addFinding(seq, verdict, async () => [
        ...(firstLines ?? (await this.#describe(run, verdict, entry))),
        ...configs.lines,
        ...(isExamined ? await this.#findCause(node, run, entry) : [])
      ])
    if (run.status === 'ok' && run.stateRoot === agreed.stateRoot) {
      await node.state.commit(run.stateRoot)
      this.#copy.root = run.stateRoot
    }
    if (this.#options.rehearsesStop && seq === to && this.report.ok && VERDICTS[verdict].passes)
      this.report.savesOnStop = await rehearseStop(
        node,
        { ...execution, renews: this.#options.rehearsesStop },
        this.#options.signal
      )
    return verdict
  }

  /**
   * Returns the first run that confirms the ledger, or else one after a restart at the ledger itself. Returns null if
   * the ledger's state is lost.
   */
  async #tryRestarts(node: ScratchNode, entry: AgreedLedger, execute: Executor): Promise<Attempt | null> {
    const { ledger, agreed, config, contractId } = entry
    const { seq, result: before } = ledger.header
    const { restarts, searched } = this.#workspace
    const confirms = (attempt: Attempt | null): boolean => attempt !== null && isConfirmed(attempt.run, agreed)
    const executeAnew = async (more: Partial<Execution>): Promise<Attempt | null> => {
      const next = this.#copy.root === before.stateRoot ? await this.#copy.nodeFor(config.program, contractId) : null
      if (next === null) return null
      this.#starts.continueOn(next)
      return await execute(next, more)
    }

    await node.state.rollback()
    const atOnce = await execute(node, { continues: false })
    const guesses = this.#starts.listPossibleRestarts()
    const isTestingGuess = this.#options.isRepeat === true && seq >= this.report.from
    if (confirms(atOnce) || guesses.length === 0 || isTestingGuess || searched.has(seq)) return atOnce
    searched.add(seq)
    for (const guess of guesses) {
      restarts.add(guess)
      const attempt = (await this.#repeat(guess, seq - 1)) ? await executeAnew({}) : null
      if (confirms(attempt)) return attempt
      restarts.delete(guess)
    }
    // If only the outputs differ, the later ledgers need this one's state.
    await this.#repeat(seq - 1, seq - 1)
    return await executeAnew({ continues: false })
  }

  /** Takes the copy through ledgers that were judged before. Returns true if they all pass. */
  async #repeat(from: number, to: number): Promise<boolean> {
    const options = {
      ...this.#options,
      from,
      to,
      debug: undefined,
      rehearsesStop: undefined,
      isRepeat: true,
      onProgress() {}
    }
    // The copy's server has already run later ledgers, even if its state is the wanted one.
    this.#copy.root = null
    try {
      return (await replayRange(options, this.#workspace)).ok
    } catch (error) {
      // A running node may have pruned the earlier ledgers or states meanwhile.
      options.signal.throwIfAborted()
      this.note(`a difference may come from a restart of all validators, which could not be tried: ${messageOf(error)}`)
      return false
    }
  }

  async #mayHaveRestarted(node: ScratchNode, run: ScratchRun, { ledger, agreed }: AgreedLedger): Promise<boolean> {
    if (!node.runner.needsCoordinatedRestart || agreed.status !== 'ok' || isConfirmed(run, agreed)) return false
    const { source, config, signal } = this.#options
    const from = ledger.header.seq + 1
    const to = Math.min(from + RESTART_WITHIN_LEDGERS, source.tip) - 1
    return from <= to && (await this.#starts.isAskedIn(readAgreed(source, { dir: config.dir, from, to, signal })))
  }

  /** An operator who tries a new Node.js must learn that the program has not run on it. */
  async #noteInterpreter(node: ScratchNode): Promise<void> {
    const command = node.program ?? node.config.contract
    if (command === this.#lastCommand) return
    this.#lastCommand = command
    const other = await findOtherNodejs(command, node.dir)
    if (other !== null) this.note(`the program ran on ${other}, and not on this command's Node.js ${process.version}`)
  }

  async #findCause(node: ScratchNode, run: ScratchRun, entry: AgreedLedger): Promise<string[]> {
    if (run.outcome.nplMessages > 0) return ['the cause is not checked: its party line messages are not recorded']
    const program = await findProgram(this.#options.config, entry.config.program)
    if (program === null) return []
    return await findCause(this.#copy, node.state, program, entry)
  }

  async #addFinding(seq: number, verdict: ReplayOutcome, describe: () => Promise<string[]>): Promise<ReplayOutcome> {
    const { findings } = this.report
    if (findings.length < FINDINGS_MAX) findings.push({ seq, verdict, lines: await describe() })
    else this.note(`only the first ${FINDINGS_MAX} findings are shown: --from shows later ones`)
    return verdict
  }

  async #describe(
    { result, stateRoot, outcome }: ScratchRun,
    verdict: ReplayOutcome,
    entry: AgreedLedger
  ): Promise<string[]> {
    const { ledger, config, agreed, outputs } = entry
    const { failure } = result.parts
    if (VERDICTS[verdict].passes) {
      return [
        failure === null ? `${SIDE} wrote ${await listChanges(result)}` : `${SIDE} failed: ${escapeText(failure)}`
      ]
    }
    if (verdict === 'partyLine') return [whyUnrecorded(entry)]
    const refused = describeRefusedValue(outcome.outputs, outputs)
    if (refused.length > 0) return refused
    const isReplaceable = config.program === undefined && config.interface !== 'hotpocket'
    if (isReplaceable && this.#options.debug === undefined) {
      this.note('a program that was replaced without `hp-p2p deploy` is not kept, and the later one ran in its place')
    }
    const state =
      stateRoot === agreed.stateRoot ? null : await this.#states.read(ledger.header.seq + 1, agreed.stateRoot)
    return await describeAgainstAgreed(result, SIDE, agreed, { outputs, state })
  }
}

function whyUnrecorded({ agreed, outputs }: AgreedLedger): string {
  if (agreed.status !== 'ok') return 'the network has kept no outputs of it, and the record is among those'
  if (outputs === null)
    return 'this node lacks its outputs, and the record is among those: import an export that has them'
  return 'only `collect` and `median` of the current libraries for Node.js and Python are recorded, as long as they fit among the events'
}

function outcomeOf(
  { status, stateRoot, outputsRoot, outcome }: ScratchRun,
  agreed: AgreedResult,
  configs: ConfigComparison
): ReplayOutcome {
  if (agreed.status === 'void') return 'void'
  const isSame = isConfirmed({ status, stateRoot, outputsRoot }, agreed)
  if (isSame && configs.verdict === 'same') return CONFIRMED[agreed.status]
  if (outcome.nplMessages > 0) return 'partyLine'
  if (isSame) return configs.verdict
  return agreed.status === 'failed' && status === 'ok' ? 'notFailed' : 'differs'
}
