/** The central experiment of `hp-p2p check`: executes ledgers in several worlds, and stops at the first that differs. */

import { isFrame, splitFrames } from '../../../base/codec/frames.ts'
import { configHashOf } from '../../../base/codec/index.ts'
import { blake3Hex } from '../../../base/crypto/index.ts'
import type { UserOutput } from '../../../base/model/index.ts'
import { describeProgramFault } from '../../../base/model/program-fault.ts'
import { HABITS_FILE, TIMES_FILE } from '../../../base/model/times-file.ts'
import { describeExit } from '../../../contract/process/start.ts'
import { explainProgram } from '../../../contract/run/hints.ts'
import { type Comparison, compareResults, ITEMS } from '../../../storage/compare/index.ts'
import type { ScratchRun } from '../scratch-node.ts'
import {
  checkServerStatus,
  describeUnchecked,
  describeWritten,
  proposeDisposable,
  proposeLocal,
  TIMED_OUT
} from './adapters/index.ts'
import { findLeaks } from './attribute.ts'
import { countRefusals, listNames } from './coverage.ts'
import { JobTracker } from './jobs.ts'
import { adaptedCommandOf, describeLimits, type Lab } from './lab.ts'
import type { CheckedLedger, CheckReport } from './report.ts'
import { idOf, type Step } from './scenario.ts'
import type { World } from './world.ts'

/** An adapter's line without one of these labels reports a failed request. */
const ADAPTER_COMPLAINT = /^\[adapter\] (?!Note: |Warning: |The start fails: )(.*)$/m
/** A warning's advice to run a check is left out. */
const ADAPTER_WARNING = /^\[adapter\] Warning: (.*?)(?:: run `hp-p2p check`.*)?$/m
/** The supervisor names each limit of the node with these words. */
const LIMIT = /\blimit of \d/

export interface Experiment {
  worlds: World[]
  /** Yields the ledgers. It may look at those that have been checked so far. */
  plan(checked: readonly CheckedLedger[]): Iterable<Step>
  isFramed: boolean
  /** The results of an earlier run of the same ledgers, by number. They must be the same too. */
  earlier?: ReadonlyMap<number, ScratchRun>
  /** Present for a web server. */
  web?: {
    inputs: readonly Uint8Array[]
    /** The inputs that a node gives to its server for reads, and those of them that have asked for a ledger. */
    reads: ReadonlySet<number>
    asking: ReadonlySet<number>
    /** The reads that get an error if their ledger is void, with what they have written. */
    written: ReadonlyMap<number, string[]>
    /** All paths that the visit's ledgers have written. */
    stored: string[]
  }
}

export interface Compared {
  report: CheckReport
  /** The first world's results, by the ledger's number. */
  runs: Map<number, ScratchRun>
  /** A read that gave different results, at which the experiment has ended. That is no leak: no node keeps its result. */
  unsteadyRead?: number
  /** How often made-up inputs have restarted the server. */
  madeUpStarts?: number
}

export async function compareWorlds(lab: Lab, { worlds, plan, isFramed, earlier, web }: Experiment): Promise<Compared> {
  const steps: Step[] = []
  const firstRuns = new Map<number, ScratchRun>()
  const tracker = new JobTracker()
  const hints = new Set<string>()
  const answers: (UserOutput | undefined)[] = []
  const options = adaptedCommandOf(lab.subject)?.options
  const unagreed = [...(web?.reads ?? [])].flatMap((input) => (web?.asking.has(input) ? [] : idOf(input)))
  const ledgers: CheckedLedger[] = []
  let found: Comparison | null = null
  let warning: string | undefined
  let slow: string | undefined
  let unfinished: string | undefined
  let startsBeforeMadeUp = lab.progress.starts
  let usesPartyLine = false
  let hasEffect = false
  const cutShort = (): CheckReport => ({ ok: false, ledgers, leaks: [], hasEffect, notes: [] })
  function* withJobs(): Generator<Step> {
    yield* plan(ledgers)
    while (ledgers.every(({ failure }) => failure === null)) {
      const next = tracker.planAfter(steps.at(-1) as Step)
      if (next === null) return
      yield next
    }
  }
  const results = lab.run(worlds, withJobs(), ({ state }) => tracker.begin(state.stateDir))
  for await (const { step, node, runs, printed } of results) {
    if (!step.isMadeUp) startsBeforeMadeUp = lab.progress.starts
    // The check has chosen this load, so a limit that it reaches is no fault. The worlds may now have different states.
    const limit = step.isMadeUp && runs.map(findLimit).find(Boolean)
    if (limit) {
      unfinished = `the comparison ended early, at a limit in ledger ${step.seq} (${step.about}): ${limit}`
      break
    }
    const first = runs[0] as ScratchRun
    const all = [...runs, earlier?.get(step.seq) ?? []].flat()
    const index = steps.push(step) - 1
    firstRuns.set(step.seq, first)
    const { outputs } = first.outcome
    // An adapter outlives its program, but a program that never ran has not been checked.
    const reason =
      failureOf(first) ??
      (step.isMadeUp ? null : ADAPTER_COMPLAINT.exec(printed)?.[1]) ??
      (web && !step.isRepeat ? checkServerStatus(outputs) : null)
    const sent = step.users.reduce((sum, { inputs }) => sum + inputs.length, 0)
    const due = tracker.dueAt(step)
    tracker.observe(step, node.state.stateDir)
    const counted = isFramed && sent > 0 && !step.isRepeat && countRefusals(sent, outputs, web !== undefined)
    ledgers.push({
      seq: step.seq,
      about: due.length === 0 ? step.about : `${sent > 0 ? `${step.about}, and ` : ''}job ${listNames(due)}`,
      failure: reason === null ? null : { reason, printed },
      ...(counted && { answers: { ...counted, ...(options && !web && counted.refused > 0 && { printed }) } })
    })
    // The tracer slows a program down, and another machine may be faster, so this is no failure.
    if (all.every(({ outcome }) => outcome.overrun !== undefined))
      slow ??= `in ledger ${step.seq} (${ledgers.at(-1)?.about}), ${first.outcome.overrun}: a node would stop it, so split the work or raise "budget" in contract.json`
    if (step.input !== undefined && !step.isRepeat) answers.push(first.result.parts.outputs[0])
    for (const fault of first.outcome.faults ?? []) hints.add(describeProgramFault(fault))
    const hint = explainProgram(printed)
    if (hint !== null) hints.add(hint)
    warning ??= ADAPTER_WARNING.exec(printed)?.[1]
    usesPartyLine ||= runs.some(({ outcome }) => outcome.nplMessages > 0)
    hasEffect ||= [...(await first.result.summary()).changes.keys()].some(
      (name) => ![TIMES_FILE, HABITS_FILE].some((file) => name === ITEMS.state + file)
    )
    const second = all.find((run) => fingerprintOf(run, unagreed) !== fingerprintOf(first, unagreed))
    if (second === undefined) continue
    // A request that times out in one world only needs more time. No trial would find a cause.
    const timedOut = options && all.map(({ outcome }) => findTimeout(outcome.outputs)).find(Boolean)
    if (timedOut) {
      ledgers[index] = { seq: step.seq, about: step.about, failure: { reason: timedOut, printed } }
      break
    }
    if (web !== undefined) {
      const files = await listDifferingFiles(first, second)
      const { kept } = lab.subject
      const needs = proposeLocal(files, options ?? {}, kept)
      const { input = -1 } = step
      // The first ledger also has the writes of the start, and a log must not make a read's ledger void.
      const isOwn = (index > 0 || files.length === 0) && !(web.asking.has(input) && needs.length > 0)
      const written = web.written.get(input)
      if (written !== undefined && needs.length === 0) {
        const trouble = `input ${input + 1} differs between nodes`
        needs.push(...proposeDisposable(written, options ?? {}, trouble, web.stored, kept))
        if (written.length > 0) warning ??= describeWritten(input, written, kept)
      }
      if (sent > 0 && web.reads.has(input) && isOwn && written === undefined)
        return { report: cutShort(), runs: firstRuns, unsteadyRead: input }
      if (needs.length > 0) return { report: { ...cutShort(), needs }, runs: firstRuns }
    }
    found = await compareResults(first.result, second.result)
    break
  }
  const leaks = found === null ? [] : await findLeaks(lab, steps, found, usesPartyLine)
  const ok = leaks.length === 0 && ledgers.every(({ failure }) => failure === null)
  const notes = describeLimits(lab)
  if (ok && !hasEffect) notes.push('the contract wrote no output and no file: give it inputs that it understands')
  // A failure shows what the contract has printed, and the hints with it.
  if (ok) notes.push(...hints)
  if (warning !== undefined) notes.push(warning)
  if (ok && slow !== undefined) notes.push(slow)
  if (unfinished !== undefined) notes.push(unfinished)
  if (ok && web !== undefined) notes.push(...describeUnchecked(web.inputs, answers))
  const jobs = tracker.report(!ok)
  const report = { ok, ledgers, leaks, hasEffect, notes, ...(jobs.ran.length + jobs.unchecked.length > 0 && { jobs }) }
  return { report, runs: firstRuns, madeUpStarts: lab.progress.starts - startsBeforeMadeUp }
}

const findTimeout = (outputs: readonly UserOutput[]): string | undefined =>
  outputs.map(({ content }) => TIMED_OUT.exec(Buffer.from(content).toString('latin1'))?.[0]).find(Boolean)

/** Returns the limit of the node or of the adapter that a run has reached. */
const findLimit = ({ outcome: { reason, outputs } }: ScratchRun): string | undefined =>
  reason !== null && LIMIT.test(reason) ? reason : findTimeout(outputs)

/** Lists the paths of the state that two runs have left differently. */
async function listDifferingFiles(first: ScratchRun, second: ScratchRun): Promise<string[]> {
  const one = (await first.result.summary()).changes
  const other = (await second.result.summary()).changes
  const names = [...new Set([...one.keys(), ...other.keys()])].filter((name) => name !== ITEMS.state + TIMES_FILE)
  return names.filter((name) => name.startsWith(ITEMS.state) && one.get(name) !== other.get(name))
}

/** @param reads the ids of the requests whose answers may differ */
function fingerprintOf({ status, stateRoot, outputsRoot, outcome, result }: ScratchRun, reads: string[]): string {
  const agreedIn = ({ content }: UserOutput) =>
    splitFrames(content)
      .filter(isFrame)
      .flatMap(({ id, payload }) => (reads.includes(id) ? [] : blake3Hex(payload)))
  const answers = reads.length === 0 ? outputsRoot : outcome.outputs.flatMap(agreedIn).join()
  return [status, stateRoot, answers, result.parts.config && configHashOf(result.parts.config)].join()
}

/** A `hotpocket` contract that crashes still has a result. Its library stops a healthy contract with SIGINT. */
function failureOf({ result, outcome }: ScratchRun): string | null {
  const isHealthy = outcome.exitCode === 0 || outcome.signal === 'SIGINT'
  // A network survives an error of `onLedger`, but nothing that the hook does has been checked.
  const thrown = outcome.faults?.find(({ kind }) => kind === 'error')?.found ?? null
  return result.parts.failure ?? (isHealthy ? thrown : describeExit(outcome))
}
