/**
 * `hp-p2p check` for an adapted program: finds the settings that its contract.json lacks, and checks it with them.
 *
 * One missing setting hides the next. For example, a
 * lost session shows only once the server starts at all. So each proposal is applied to a copy of the program, and the check goes
 * on from there:
 *
 * 1. A profiling run finds where the program writes (profile.ts). If the program fails, likely
 *    settings are tried (guesses.ts). Profiling runs are repeated until one asks for no further setting.
 * 2. The check proper runs (check-server.ts, or ../check.ts for a command). If it finds a setting, it runs again.
 * 3. If it loses data, the proposals that throw writes away are tried without (take-back.ts).
 *
 * Invariant: the report describes the program with exactly the settings that it needs.
 */
import { type AdaptedCommand, BUSY_START_FACTOR, budgetMsOf, DEFAULT_OPTIONS } from '../../../../adapters/options.ts'
import { CONFIG_RANGES } from '../../../../base/codec/limits.ts'
import { type CheckRun, checkContract, countSteps } from '../check.ts'
import { isAllRefused } from '../coverage.ts'
import { adaptedCommandOf, isWebServer, Lab, type Subject } from '../lab.ts'
import type { CheckReport } from '../report.ts'
import { ROUNDS } from '../scenario.ts'
import { checkServer } from './check-server.ts'
import { tryAsReads } from './command-reads.ts'
import {
  describeInaction,
  isIdle,
  mayIgnoreInput,
  NEEDS_ARGUMENTS,
  savesArguments,
  takesArguments
} from './commands.ts'
import { isCrashing, listGuesses, proposeTimeout } from './guesses.ts'
import { type Need, type Settings, settingsFor, TIMED_OUT } from './needs.ts'
import { type Profiled, profileProgram, proposePlaces } from './profile.ts'
import { isWhole, listRetreats, showsLoss, withoutKept } from './take-back.ts'

export { describeEmptyFolders, listEmptyFolders } from './empty-folders.ts'
export { nameEntropy } from './entropy.ts'

/** Bounds the search for a program that asks for something new in every run. */
const CHANGES_MAX = 16
/** A run that takes this share of its time limit would exceed it on a machine that is a little slower. */
const NEAR_LIMIT = 2 / 3
/** The check puts many requests into one ledger, which a node would spread over several. */
const EXEC_TIMEOUT_MS = 900_000

export interface AdaptedProject {
  subject: Subject
  /** Its contract.json. */
  given: Settings
  /** Prepares the program with these keys replaced. Returns the reason if they are not valid. */
  amend(changes: Settings): Promise<Subject | string>
  /** Lists the empty folders of bin/ that these paths do not cover. */
  listEmptyFolders(covered: string[]): Promise<string[]>
  /** The hidden entries of bin/ that it could include. */
  hidden?: string[]
}

export interface SettingsReport extends CheckReport {
  /** The keys to put into contract.json, each with its whole value. Empty if the project needs none. */
  settings: Settings
  /** True if the program has passed with `settings`. `ok` says whether it passes as it is. */
  okWithSettings: boolean
  /** The limit that a network for this program needs, if the default is too short. It is no key of contract.json. */
  exectimeout?: number
  /** How often the check has started a web server. */
  starts?: number
}

interface Run extends CheckRun {
  /** Hears of each setting that is tried, because the search can take minutes. */
  onTry(need: Need): void
}

/** The program with some settings applied. */
interface Candidate {
  needs: Need[]
  subject: Subject
  command: AdaptedCommand
}

function candidateOf(needs: Need[], subject: Subject): Candidate {
  const command = adaptedCommandOf(subject)
  if (command === null) throw new Error('the program has no adapter')
  return { needs, command, subject: { ...subject, extra: { ...subject.extra, exectimeout: EXEC_TIMEOUT_MS } } }
}

export class SettingsSearch {
  private readonly project: AdaptedProject
  private readonly inputs: readonly Uint8Array[]
  private readonly run: Run
  #current: Candidate
  #changes = 0
  readonly #tried = new Set<string>()
  readonly #notes = new Set<string>()
  /** Needs that were found, but could not be applied. */
  #unmet: Need[] = []
  /** The entries of `local` and `disposable` that have lost data. */
  readonly #kept: string[] = []
  /** The logs of databases, which are never proposed for either. */
  #databaseLogs: string[] = []

  /** @param inputs whole messages */
  constructor(project: AdaptedProject, inputs: readonly Uint8Array[], run: Run) {
    this.project = project
    this.inputs = inputs
    this.run = run
    this.#current = candidateOf([], project.subject)
  }

  /** The program with the settings that were found. */
  get subject(): Subject {
    return { ...this.#current.subject, kept: [...this.#kept, ...this.#databaseLogs] }
  }

  async find(): Promise<SettingsReport> {
    let profiled = await this.#settle()
    for (;;) {
      // Further rounds would show nothing new of a program that cannot keep its data.
      const rounds = this.#unmet.length > 0 ? 1 : this.run.rounds
      const report = await this.#check(this.subject, rounds)
      if (showsLoss(report) && (await this.#takeBack())) {
        profiled = await this.#settle()
        continue
      }
      const needs = report.needs ?? this.#explain(report)
      if (!(await this.#adopt(needs))) return await this.#conclude(report, profiled)
      // A temporary file can pass for a request's data.
      if (needs.some(({ key }) => key === 'local')) profiled = await this.#settle()
    }
  }

  async #check(subject: Subject, rounds: number | undefined): Promise<CheckReport> {
    const { workDir, signal, progress } = this.run
    const labOf = (round: number) => new Lab(subject, workDir, round, signal, progress)
    if (isWebServer(subject)) return await checkServer(labOf, this.inputs, rounds)
    const report = await checkContract(subject, this.inputs, { ...this.run, rounds })
    if (!report.ok || isAllRefused(report)) return report
    return { ...report, notes: [...report.notes, ...(await tryAsReads(labOf((rounds ?? ROUNDS) - 1), this.inputs))] }
  }

  /** Takes back the first proposed entry without which nothing is lost. Returns false if there is none. */
  async #takeBack(): Promise<boolean> {
    const { given } = this.project
    for (const { entry, needs } of listRetreats(this.#current.needs, given)) {
      const subject = await this.project.amend(settingsFor(needs, given))
      if (typeof subject === 'string') continue
      const candidate = candidateOf(needs, subject)
      const tried = { ...candidate.subject, kept: [...this.#kept, ...this.#databaseLogs, entry] }
      if (!isWhole(await this.#check(tried, 1))) continue
      this.#kept.push(entry)
      this.#notes.add(`${entry} is named like a log or a cache, but later answers depend on it, so it must be kept`)
      this.#accept(candidate)
      return true
    }
    return false
  }

  /** Profiles the program until no profiling run asks for more, and returns the last. */
  async #settle(): Promise<Profiled> {
    for (let profiled = await this.#survey(this.#current); ;) {
      this.#databaseLogs = profiled.survey?.databaseLogs ?? []
      const improved = (await this.#tryArguments(profiled)) ?? (await this.#tryGuesses(profiled))
      if (improved === null && !(await this.#adopt(this.#judge(profiled)))) return profiled
      profiled = improved ?? (await this.#survey(this.#current))
    }
  }

  #survey({ subject }: Candidate, inputs = this.inputs): Promise<Profiled> {
    const { progress, rounds } = this.run
    progress.enter(1, countSteps(subject, rounds))
    progress.begin('watching where the program writes')
    return profileProgram(subject, inputs, this.run)
  }

  /** Adopts `"input": "arguments"` if the program reacts to its inputs only that way, and returns that run. */
  async #tryArguments(before: Profiled): Promise<Profiled | null> {
    if (!mayIgnoreInput(this.#current.command, before)) return null
    // A filter that rejects these inputs says something else to empty ones.
    const empty = this.inputs.map(() => new Uint8Array())
    const ignoresInput = (await this.#survey(this.#current, empty)).said === before.said
    if (!ignoresInput && !isIdle(before)) return null
    const candidate = await this.#apply([NEEDS_ARGUMENTS])
    if (typeof candidate === 'string') return null
    const after = await this.#survey(candidate)
    if (!(ignoresInput && takesArguments(before, after)) && !savesArguments(before, after)) return null
    this.#accept(candidate)
    return after
  }

  /** Adopts the first guess that helps, and returns its survey. */
  async #tryGuesses(before: Profiled): Promise<Profiled | null> {
    const { command, needs } = this.#current
    const { data = [], local = [] } = command.options
    const settings = { ...this.project.given, ...settingsFor(needs, this.project.given) }
    const emptyFolders = await this.project.listEmptyFolders([...data, ...local])
    const situation = { command, settings, emptyFolders, hidden: this.project.hidden ?? [], before }
    for (const guess of this.#changes < CHANGES_MAX ? listGuesses(situation) : []) {
      // A guess gets another try once a failure that may have masked its effect is gone.
      const name = JSON.stringify([before.failed, guess.needs.map(({ key, value }) => [key, value])])
      if (this.#tried.has(name)) continue
      this.#tried.add(name)
      const candidate = await this.#apply(guess.needs)
      if (typeof candidate === 'string') continue
      const after = await this.#survey(candidate)
      if (!guess.helps(after)) continue
      this.#accept(candidate)
      return after
    }
    return null
  }

  #judge({ survey }: Profiled): Need[] {
    if (survey === null) return []
    const { command } = this.#current
    const places = proposePlaces(survey.beside, command.options, command.name === 'http', survey.databaseLogs)
    const needs = withoutKept(places, this.#kept)
    const slowestMs = Math.max(survey.requestMs ?? 0, (survey.startMs ?? 0) / BUSY_START_FACTOR)
    if (slowestMs < NEAR_LIMIT * 1000 * (command.options.timeout ?? DEFAULT_OPTIONS.timeout)) return needs
    const problem = 'a request or the start took nearly all of its time limit, so it would fail on a slower node'
    return [...needs, ...proposeTimeout(command, problem)]
  }

  /** Looks for a setting behind a failure of the check proper. */
  #explain({ ledgers }: CheckReport): Need[] {
    const { command } = this.#current
    const timedOut = ledgers.map(({ failure }) => TIMED_OUT.exec(failure?.reason ?? '')?.[0]).find(Boolean)
    // The surveys have tried longer timeouts for a request that always fails.
    const wasTried = [...this.#tried].some((name) => name.includes('"timeout"'))
    const crashes = ledgers.some(
      ({ failure }) => failure !== null && isCrashing(`${failure.reason}\n${failure.printed}`)
    )
    return timedOut === undefined || wasTried || crashes ? [] : proposeTimeout(command, timedOut)
  }

  /** Returns false if there is nothing to apply, or if it cannot be applied. */
  async #adopt(needs: Need[]): Promise<boolean> {
    if (needs.length === 0) return false
    const isApplied = ({ remedy }: Need) => this.#current.needs.some((need) => need.remedy === remedy)
    const isStuck = this.#changes >= CHANGES_MAX || needs.every(isApplied)
    const candidate = isStuck ? 'the program keeps asking for more' : await this.#apply(needs)
    if (typeof candidate === 'string') {
      this.#notes.add(`not all settings could be tried: ${candidate}`)
      this.#unmet = needs
      return false
    }
    this.#accept(candidate)
    return true
  }

  async #apply(more: Need[]): Promise<Candidate | string> {
    for (const need of more) this.run.onTry(need)
    const needs = [...this.#current.needs, ...more]
    const subject = await this.project.amend(settingsFor(needs, this.project.given))
    return typeof subject === 'string' ? subject : candidateOf(needs, subject)
  }

  #accept(candidate: Candidate): void {
    this.#current = candidate
    this.#changes++
  }

  async #conclude({ needs: _, ...report }: CheckReport, profiled: Profiled): Promise<SettingsReport> {
    const { survey } = profiled
    const { command, needs: applied } = this.#current
    const needs = mergeNeeds([...applied, ...this.#unmet])
    const okWithSettings = report.ok && this.#unmet.length === 0
    const notes = [...report.notes, ...this.#notes, ...(report.ok ? describeInaction(command, profiled) : [])]
    if (survey === null) notes.push('writes beside the code were not checked, because that run has failed')
    const exectimeout = findExecTimeout(command, survey)
    return {
      ...report,
      ok: okWithSettings && applied.length === 0,
      notes,
      ...(needs.length > 0 && { needs }),
      settings: settingsFor(applied, this.project.given),
      okWithSettings,
      ...(exectimeout !== null && { exectimeout }),
      ...(command.name === 'http' && { starts: this.run.progress.starts })
    }
  }
}

/** Leaves one need for each key, with the last value and all reasons. */
function mergeNeeds(needs: Need[]): Need[] {
  return [...new Map(needs.map((need) => [need.key, need])).values()].map((last) => {
    const problems = needs.flatMap(({ key, problem }) => (key === last.key ? problem : []))
    return { ...last, problem: [...new Set(problems)].join('; ') }
  })
}

/** One execution must hold a request's budget, and also a start, a request and the wait for late writes together. */
function findExecTimeout({ options }: AdaptedCommand, survey: Profiled['survey']): number | null {
  const longestMs = ((survey?.startMs ?? 0) + (survey?.requestMs ?? 0)) / NEAR_LIMIT + (options.linger ?? 0)
  const neededMs = Math.max(budgetMsOf(options.timeout ?? DEFAULT_OPTIONS.timeout), longestMs)
  const usualMs = CONFIG_RANGES.execTimeoutMs.default
  return neededMs < usualMs
    ? null
    : Math.min(CONFIG_RANGES.execTimeoutMs.max, usualMs * (Math.floor(neededMs / usualMs) + 1))
}
