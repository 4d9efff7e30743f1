/**
 * Implements `hp-p2p check`, which tests a contract for non-determinism on one machine, before it runs on a network.
 *
 * It executes the same ledgers (scenario.ts) in two simulated environments, called worlds (world.ts), and compares the
 * results. If they differ, something in the environment has leaked into the result, and attribute.ts isolates it. If
 * they agree, it also looks for data that a long-running program keeps only in memory (server-memory.ts and
 * stale-reads.ts), and for a web server's reads that differ from what a ledger would answer (server-reads.ts).
 */

import { encodeLine } from '../../client/frames.js'
import { encodeFrame, isFrame, splitFrames } from '../../codec/frames.js'
import { configHashOf } from '../../codec/index.js'
import type { Comparison, Difference } from '../../compare/compare.js'
import { compareResults } from '../../compare/compare.js'
import { ITEMS } from '../../compare/result.js'
import { describeExit } from '../../contract/process/start.js'
import { explainProgram } from '../../contract/run/hints.js'
import { blake3Hex } from '../../crypto/index.js'
import type { UserOutput } from '../../model/index.js'
import { describeProgramFault } from '../../model/program-fault.js'
import { readsCanRemember } from '../../services/reads/checked-reader.js'
import type { ScratchRun } from '../scratch-node.js'
import { findLeaks, type Leak } from './attribute.js'
import { type Answers, countRefusals, listNames } from './coverage.js'
import { TIMED_OUT } from './guesses.js'
import { type JobsReport, JobTracker } from './jobs.js'
import { adaptedCommandOf, describeLimits, isWebServer, Lab, type Subject, settingsOf } from './lab.js'
import { type Need, proposeLocal } from './needs.js'
import { planScenario, type Step } from './scenario.js'
import { findServerMemory } from './server-memory.js'
import { checkServerReads } from './server-reads.js'
import { findStaleRead } from './stale-reads.js'
import { Visits } from './visits.js'
import { checkServerStatus, describeLostWrite, describeUnchecked, isRead } from './web-notes.js'
import { FIRST_WORLD, SECOND_WORLD } from './world.js'

const ADAPTER_COMPLAINT = /^\[adapter\] (?!Warning: |The start fails: )(.*)$/m
/** A warning's advice to run a check is left out. */
const ADAPTER_WARNING = /^\[adapter\] Warning: (.*?)(?:: run `hp-p2p check`.*)?$/m

export interface CheckReport {
  ok: boolean
  /** The ledgers that were executed in both worlds. A ledger that leaks ends the list. */
  ledgers: CheckedLedger[]
  leaks: Leak[]
  /** An answer to a read that came from memory which a write had outdated. */
  staleRead?: Difference
  /** False if the contract wrote no output and no file. */
  hasEffect: boolean
  /** What this check could not show, and hints at what the contract has printed. */
  notes: string[]
  /** The settings that an adapted program lacks. Absent if there are none. */
  needs?: Need[]
  /** Absent if the contract has scheduled no job. */
  jobs?: JobsReport
}

export interface CheckedLedger {
  seq: number
  about: string
  /** How the contract failed in the first world, and the end of what it printed. */
  failure: { reason: string; printed: string } | null
  /** Absent if the ledger had no requests, or the contract answers without frames. */
  answers?: Answers
}

/**
 * Executes the same ledgers in two worlds that differ in everything that may differ, and says what leaks.
 *
 * @param inputs whole messages, without a line end or a frame
 */
export async function checkContract(
  subject: Subject,
  inputs: readonly Uint8Array[],
  {
    rounds,
    isHotPocket,
    workDir,
    signal
  }: { rounds: number; isHotPocket: boolean; workDir: string; signal: AbortSignal }
): Promise<CheckReport> {
  const isAdapted = adaptedCommandOf(subject) !== null
  const isFramed = isAdapted || (!isHotPocket && (await answersFrames(new Lab(subject, workDir, 0, signal), inputs)))
  // HotPocket's inputs have their own lengths.
  const encoded = isHotPocket ? inputs : inputs.map(isFramed ? toRequest : encodeLine)
  const steps = planScenario(encoded, subject.senders)
  let visited: string[] = []
  for (let round = 0; ; round++) {
    const lab = new Lab(subject, workDir, round, signal)
    let report = await checkOnce(lab, steps, isFramed, isWebServer(subject) ? inputs : null)
    if (!report.ok) return report
    // The visits come early, because a setting that they find makes the check begin again.
    if (round === 0 && isWebServer(subject)) {
      const found = await checkVisits(lab, inputs, report)
      if (!found.ok) return { ...found, notes: [...report.notes, ...found.notes] }
      visited = found.notes
    }
    if (round + 1 < rounds) continue
    report = { ...report, notes: [...report.notes, ...visited] }
    const staleRead = readsCanRemember(settingsOf(subject)) ? await findStaleRead(lab, inputs, encoded) : null
    return staleRead === null ? report : { ...report, ok: false, staleRead }
  }
}

/** Tests what restarts and reads do to a web server that has passed in ledgers. The result has only the new notes. */
async function checkVisits(lab: Lab, inputs: readonly Uint8Array[], passed: CheckReport): Promise<CheckReport> {
  const visits = new Visits(lab, inputs)
  const { loss, notes } = await findServerMemory(visits)
  if (loss !== null)
    return { ...passed, ok: false, notes, ledgers: passed.ledgers.slice(0, loss.index + 1), leaks: [loss.leak] }
  const { needs, failed, notes: more } = await checkServerReads(visits)
  const ledgers = passed.ledgers.map((ledger, index) =>
    index === failed?.index ? { ...ledger, failure: failed.failure } : ledger
  )
  const ok = needs.length === 0 && failed === null
  return { ...passed, ok, ledgers, notes: [...notes, ...more], ...(needs.length > 0 && { needs }) }
}

const idOf = (index: number): string => `check-${index}`
const toRequest = (payload: Uint8Array, index: number) => encodeFrame({ id: idOf(index), kind: 'request', payload })

/** Clients frame their requests. Only a contract that does not answer a frame has users who send it plain lines. */
async function answersFrames(lab: Lab, inputs: readonly Uint8Array[]): Promise<boolean> {
  const first = planScenario(inputs.map(toRequest), lab.subject.senders).slice(0, 1)
  // Both worlds run, because a contract that waits for a peer on the party line would hang in one alone.
  for await (const { runs } of lab.run([FIRST_WORLD, SECOND_WORLD], first)) {
    const parts = runs.flatMap(({ outcome }) => outcome.outputs).flatMap(({ content }) => splitFrames(content))
    if (parts.filter(isFrame).some(({ id, kind }) => id === idOf(0) && kind !== 'request')) return true
  }
  return false
}

async function checkOnce(
  lab: Lab,
  planned: Step[],
  isFramed: boolean,
  webRequests: readonly Uint8Array[] | null
): Promise<CheckReport> {
  const steps = [...planned]
  const tracker = new JobTracker()
  const hints = new Set<string>()
  const answers: (UserOutput | undefined)[] = []
  const lostWrites: string[] = []
  const options = adaptedCommandOf(lab.subject)?.options
  const writes = options?.writes
  const reads = (webRequests ?? []).flatMap((input, index) => (isRead(input, writes) ? idOf(index) : []))
  const ledgers: CheckedLedger[] = []
  let found: Comparison | null = null
  let warning: string | undefined
  let slow: string | undefined
  let unsteadyRead: Uint8Array | undefined
  let usesPartyLine = false
  let hasEffect = false
  // Nodes restart a web server together, so its restarts need not give equal results. `findServerMemory` tests them
  // separately.
  const otherWorld = { ...SECOND_WORLD, isCold: !isWebServer(lab.subject) }
  const results = lab.run([FIRST_WORLD, otherWorld], steps, ({ state }) => tracker.begin(state.stateDir))
  for await (const { step, node, runs, printed } of results) {
    const [first, second] = runs as [ScratchRun, ScratchRun]
    const index = ledgers.length
    const { outputs } = first.outcome
    const webRequest = webRequests?.[index]
    const changed = [...(await first.result.summary()).changes.keys()]
    if (webRequest) lostWrites.push(...describeLostWrite({ index, input: webRequest, outputs, changed }, writes))
    // An adapter outlives its program, but a program that never ran has not been checked.
    const reason =
      failureOf(first) ?? ADAPTER_COMPLAINT.exec(printed)?.[1] ?? (webRequest ? checkServerStatus(outputs) : null)
    const sent = step.users.reduce((sum, { inputs }) => sum + inputs.length, 0)
    const due = tracker.dueAt(step)
    tracker.observe(step, node.state.stateDir)
    ledgers.push({
      seq: step.seq,
      about: due.length === 0 ? step.about : `${sent > 0 ? `${step.about}, and ` : ''}job ${listNames(due)}`,
      failure: reason === null ? null : { reason, printed },
      ...(isFramed && sent > 0 && { answers: countRefusals(sent, outputs, webRequests !== null) })
    })
    // The tracer slows a program down, and another machine may be faster, so this is no failure.
    if (first.outcome.overrun !== undefined && second.outcome.overrun !== undefined)
      slow ??= `in ledger ${step.seq} (${ledgers.at(-1)?.about}), ${first.outcome.overrun}: a node would stop it, so split the work or raise "budget" in contract.json`
    const isLast = step === steps.at(-1) && ledgers.every(({ failure }) => failure === null)
    const next = isLast ? tracker.planAfter(step) : null
    if (next !== null) steps.push(next)
    if (webRequests !== null) answers.push(first.result.parts.outputs[0])
    for (const fault of first.outcome.faults ?? []) hints.add(describeProgramFault(fault))
    const hint = explainProgram(printed)
    if (hint !== null) hints.add(hint)
    warning ??= ADAPTER_WARNING.exec(printed)?.[1]
    usesPartyLine ||= runs.some(({ outcome }) => outcome.nplMessages > 0)
    hasEffect ||= changed.length > 0
    if (fingerprintOf(first, reads) === fingerprintOf(second, reads)) continue
    // A request that times out in one world only needs more time. No trial would find a cause.
    const timedOut = options && runs.map(({ outcome }) => findTimeout(outcome.outputs)).find(Boolean)
    if (timedOut) {
      ledgers[index] = { seq: step.seq, about: step.about, failure: { reason: timedOut, printed } }
      break
    }
    if (webRequests !== null) {
      const [input] = step.users.flatMap((user) => user.inputs)
      // A node throws away what a read writes, so that may differ too. The first ledger also has the writes of the start.
      if (index > 0 && reads.includes(idOf(index))) unsteadyRead = input
      if (unsteadyRead !== undefined) break
      const needs = proposeLocal(await listDifferingFiles(first, second), options ?? {}, 'differ between nodes')
      if (needs.length > 0) return { ok: false, ledgers, leaks: [], hasEffect, notes: [], needs }
    }
    found = await compareResults(first.result, second.result)
    break
  }
  if (unsteadyRead !== undefined)
    return await checkOnce(lab, withoutInput(planned, unsteadyRead), isFramed, webRequests)
  const leaks = found === null ? [] : await findLeaks(lab, steps.slice(0, ledgers.length), found, usesPartyLine)
  const ok = leaks.length === 0 && ledgers.every(({ failure }) => failure === null)
  const notes = describeLimits(lab)
  if (ok && !hasEffect) notes.push('the contract wrote no output and no file: give it inputs that it understands')
  // A failure shows what the contract has printed, and the hints with it.
  if (ok) notes.push(...hints)
  if (warning !== undefined) notes.push(warning)
  if (ok && slow !== undefined) notes.push(slow)
  if (ok && webRequests !== null) notes.push(...describeUnchecked(webRequests, answers))
  notes.push(...lostWrites)
  const jobs = tracker.report(!ok)
  return { ok, ledgers, leaks, hasEffect, notes, ...(jobs.ran.length + jobs.unchecked.length > 0 && { jobs }) }
}

const findTimeout = (outputs: readonly UserOutput[]): string | undefined =>
  outputs.map(({ content }) => TIMED_OUT.exec(Buffer.from(content).toString('latin1'))?.[0]).find(Boolean)

/** The input's own ledger stays, so that the others keep their numbers. */
function withoutInput(steps: Step[], input: Uint8Array): Step[] {
  return steps.map((step) => ({
    ...step,
    users: step.users.map((user) => ({ ...user, inputs: user.inputs.filter((each) => each !== input) }))
  }))
}

/** Lists the paths of the state that two runs have left differently. */
async function listDifferingFiles(first: ScratchRun, second: ScratchRun): Promise<string[]> {
  const one = (await first.result.summary()).changes
  const other = (await second.result.summary()).changes
  const names = [...new Set([...one.keys(), ...other.keys()])]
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
