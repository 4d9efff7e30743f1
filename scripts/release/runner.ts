/**
 * Runs the steps of a release's list, and remembers their results, so that a run of hours can be resumed.
 *
 * - A step's earlier result is deleted before it starts, and a new one is written only after it has ended. So even a
 *   killed run leaves no pass behind that was not earned.
 * - A result counts only for the product, the step's own files and the command that it ran with. These are hashed before
 *   the build and after the step, so an edit meanwhile voids it too.
 * - A step keeps its seed until it passes, also across edits. Otherwise a rerun could hide the bug that the seed has found.
 * - A step of many test files repeats only those that have not passed on these sources. Its result says so.
 */
import { spawn, spawnSync } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import {
  chmodSync,
  closeSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readFileSync,
  rmSync,
  writeFileSync
} from 'node:fs'
import { delimiter, join } from 'node:path'
import { stripVTControlCharacters } from 'node:util'
import * as v from 'valibot'
import { hashSources } from './sources.js'

/** Something that the machine must have. `probe` is a shell command that succeeds if it does. */
export interface Need {
  what: string
  probe: string
}

export interface Step {
  name: string
  /** The planned time on two cores. */
  minutes: number
  /** For bash. `$SCRATCH` is an empty folder that is removed afterwards, `$RESULTS` holds the logs, and `$SEED` is random. */
  command: string
  /** Pathspecs of the files that make the check. A change there voids this step's result. */
  uses?: string[]
  /**
   * Test files that pass or fail on their own, each with the pathspecs that only it uses. `$FILES` names those that are
   * due, and the command writes those that have passed to the file `$PASSED`, one on each line.
   */
  files?: Record<string, string[]>
  /** It needs no build, and `uses` names all of its sources. Other changes of the product leave its result valid. */
  isSelfContained?: boolean
  /** It may run beside another such step. All others run alone. */
  isOneCore?: boolean
  needs?: Need[]
  /** For commands whose exit code can be 0 although they have left something out. */
  mustPrint?: RegExp
  mustNotPrint?: RegExp
}

const Result = v.object({
  key: v.string(),
  status: v.picklist(['passed', 'failed', 'interrupted', 'cannot run']),
  why: v.string(),
  seconds: v.number(),
  seed: v.optional(v.number())
})
export type Result = v.InferOutput<typeof Result>
/** For each test file, the key of the sources on which it has passed. */
const PassedFiles = v.record(v.string(), v.string())
type StepOutcome = Pick<Result, 'status' | 'why'>

export interface RunnerOptions {
  /** A git checkout. */
  root: string
  /** Pathspecs of the sources on which every result depends. */
  product: string[]
  /** Gets a folder for each state of those sources. */
  cache: string
  say(line: string): void
  signal: AbortSignal
}

/** A step that takes this many times its planned time hangs. */
const HANG_FACTOR = 5
/** The time that a step gets for stopping its nodes. */
const STOP_MS = 20_000
/** The tests use lower seeds. Some runs multiply theirs by 4,096, which must fit into 32 bits. */
const SEEDS = { min: 20_000, max: 1_000_000 }

export class Runner {
  /** Holds each step's log and result. */
  readonly dir: string
  readonly #options: RunnerOptions
  readonly #productHash: string

  constructor(options: RunnerOptions) {
    this.#options = options
    this.#productHash = hashSources(options.root, options.product)
    this.dir = join(options.cache, this.#productHash)
  }

  /** Returns null if the step has not run on today's sources. */
  resultOf(step: Step): Result | null {
    try {
      const result = v.parse(Result, JSON.parse(readFileSync(this.#pathOf(step, 'json'), 'utf8')))
      return result.key === this.#keyOf(step) ? result : null
    } catch {
      return null
    }
  }

  /** Returns what this machine lacks for a step. */
  lacksOf({ needs = [] }: Step): string[] {
    const isMet = ({ probe }: Need) => spawnSync('bash', ['-c', probe], { cwd: this.#options.root }).status === 0
    return needs.filter((need) => !isMet(need)).map(({ what }) => what)
  }

  /** Makes the step's next run repeat the files that have passed, too. */
  forgetFiles(step: Step): void {
    rmSync(this.#pathOf(step, 'files'), { force: true })
  }

  /** Starts the steps in their order. A failure does not stop the others. */
  async run(steps: readonly Step[]): Promise<void> {
    mkdirSync(this.dir, { recursive: true })
    const running = new Set<Promise<unknown>>()
    for (const step of steps) {
      while (running.size >= (step.isOneCore ? 2 : 1)) await Promise.race(running)
      if (this.#options.signal.aborted) break
      const done: Promise<unknown> = this.#record(step).finally(() => running.delete(done))
      running.add(done)
      if (!step.isOneCore) await done
    }
    await Promise.all(running)
  }

  #pathOf({ name, isSelfContained }: Step, extension: string): string {
    const outlastsEdits = extension === 'seed' || (isSelfContained && extension === 'json')
    return join(outlastsEdits ? this.#options.cache : this.dir, `${name}.${extension}`)
  }

  #seedOf(step: Step): number | undefined {
    if (!/\$SEED\b/.test(step.command)) return undefined
    const path = this.#pathOf(step, 'seed')
    if (!existsSync(path)) writeFileSync(path, `${randomInt(SEEDS.min, SEEDS.max)}\n`)
    return Number(readFileSync(path, 'utf8'))
  }

  #keyOf({ command, uses = [], files = {}, isSelfContained }: Step, productHash = this.#hashProduct()): string {
    const hash = (paths: string[]) => paths.length > 0 && hashSources(this.#options.root, paths)
    return [isSelfContained || productHash, hash(uses), hash(Object.values(files).flat()), command].join()
  }

  #keysOfFiles(step: Step): Map<string, string> {
    const shared = this.#keyOf({ ...step, files: {} }, this.#productHash)
    const files = Object.entries(step.files ?? {})
    return new Map(files.map(([file, own]) => [file, `${shared},${hashSources(this.#options.root, own)}`]))
  }

  /** Leaves only the files that have passed with today's keys. */
  #readPassedFiles(step: Step, keys: Map<string, string>): Map<string, string> {
    try {
      const stored = v.parse(PassedFiles, JSON.parse(readFileSync(this.#pathOf(step, 'files'), 'utf8')))
      return new Map([...keys].filter(([file, key]) => stored[file] === key))
    } catch {
      return new Map()
    }
  }

  /** Runs the files that are due, or all if none is. Only the command's report counts as a file's pass. */
  async #judgeFiles(step: Step, stepKey: string): Promise<StepOutcome> {
    const keys = this.#keysOfFiles(step)
    const passed = this.#readPassedFiles(step, keys)
    if (passed.size === keys.size) passed.clear()
    const store = () => writeFileSync(this.#pathOf(step, 'files'), JSON.stringify(Object.fromEntries(passed)))
    store()

    const due = [...keys].filter(([file]) => !passed.has(file))
    const report = this.#pathOf(step, 'report')
    writeFileSync(report, '')
    const outcome = await this.#judge(step, { FILES: due.map(([file]) => file).join(' '), PASSED: report })
    if (outcome.status === 'interrupted' || stepKey !== this.#keyOf(step)) return outcome
    const reported = readFileSync(report, 'utf8').split('\n')
    const left = due.filter(([file]) => !reported.includes(file))
    // A failure that no file accounts for could belong to any of them.
    if (outcome.status !== 'passed' && left.length === 0) return outcome
    for (const [file, key] of due) if (reported.includes(file)) passed.set(file, key)
    store()

    if (outcome.status === 'cannot run') return outcome
    if (left.length > 0) return { status: 'failed', why: `${left.length} of ${keys.size} files have not passed` }
    return {
      status: 'passed',
      why: due.length < keys.size ? `after a repeat of ${due.length} of ${keys.size} files` : ''
    }
  }

  #hashProduct(): string {
    return hashSources(this.#options.root, this.#options.product)
  }

  async #record(step: Step): Promise<void> {
    const { say } = this.#options
    for (const extension of ['json', 'log']) rmSync(this.#pathOf(step, extension), { force: true })
    const [key, startMs] = [this.#keyOf(step, this.#productHash), performance.now()]
    const seed = this.#seedOf(step)
    say(`${step.name}: begins, for about ${step.minutes} min${seed === undefined ? '' : `, with SEED=${seed}`}`)
    let verdict = await (step.files ? this.#judgeFiles(step, key) : this.#judge(step, { SEED: seed?.toString() }))
    if (key !== this.#keyOf(step)) verdict = { status: 'interrupted', why: 'the sources have changed' }
    const result: Result = { key, seed, ...verdict, seconds: Math.round((performance.now() - startMs) / 1000) }
    writeFileSync(this.#pathOf(step, 'json'), JSON.stringify(result))
    if (result.status === 'passed') rmSync(this.#pathOf(step, 'seed'), { force: true })
    say(`${step.name}: ${result.status}${result.why && ` (${result.why})`}`)
  }

  async #judge(step: Step, variables: NodeJS.ProcessEnv): Promise<StepOutcome> {
    const lacks = this.lacksOf(step)
    if (lacks.length > 0) return { status: 'cannot run', why: `needs ${lacks.join(', ')}` }
    if (this.#hashProduct() !== this.#productHash) return { status: 'interrupted', why: 'the sources have changed' }

    const hang = AbortSignal.timeout(Math.round(HANG_FACTOR * step.minutes * 60_000))
    const end = await this.#execute(step, [this.#options.signal, hang], variables)
    // Some commands exit with 0 after a signal.
    if (this.#options.signal.aborted) return { status: 'interrupted', why: '' }
    if (hang.aborted) return { status: 'failed', why: `stopped after ${HANG_FACTOR} times its planned time` }
    if (end !== 0) return { status: 'failed', why: typeof end === 'number' ? `exit code ${end}` : end }

    const log = stripVTControlCharacters(readFileSync(this.#pathOf(step, 'log'), 'utf8'))
    const omission = step.mustNotPrint?.exec(log)?.[0]
    if (omission !== undefined) return { status: 'cannot run', why: omission }
    if (step.mustPrint?.test(log) === false) return { status: 'failed', why: 'it has left something out' }
    return { status: 'passed', why: '' }
  }

  /** Returns the command's exit code, or the signal that has ended it. */
  async #execute(step: Step, stops: AbortSignal[], variables: NodeJS.ProcessEnv): Promise<number | string> {
    if (stops.some(({ aborted }) => aborted)) return 'not started'
    const { root } = this.#options
    // Root's own TMPDIR may be closed to other users.
    const scratch = mkdtempSync('/tmp/hp-release-')
    chmodSync(scratch, 0o755)
    const log = openSync(this.#pathOf(step, 'log'), 'w')
    const PATH = [join(root, 'node_modules/.bin'), process.env.PATH].join(delimiter)
    const env = { ...process.env, PATH, SCRATCH: scratch, RESULTS: this.dir, ...variables }
    // The trap makes bash wait for its command after a signal. The process group lets that signal reach all nodes.
    const script = `trap 'exit 143' TERM\n${step.command}`
    const child = spawn('bash', ['-eo', 'pipefail', '-c', script], {
      cwd: root,
      env,
      stdio: ['ignore', log, log],
      detached: true
    })
    let deadline: NodeJS.Timeout | undefined
    const stop = () => {
      signalGroup(child.pid, 'SIGTERM')
      deadline ??= setTimeout(() => signalGroup(child.pid, 'SIGKILL'), STOP_MS)
    }
    for (const signal of stops) signal.addEventListener('abort', stop)
    try {
      const [code, signal] = (await once(child, 'exit')) as [number | null, string]
      return code ?? signal
    } finally {
      for (const signal of stops) signal.removeEventListener('abort', stop)
      clearTimeout(deadline)
      // What a step has left running would disturb the next.
      signalGroup(child.pid, 'SIGKILL')
      closeSync(log)
      rmSync(scratch, { recursive: true, force: true, maxRetries: 3 })
    }
  }
}

function signalGroup(pid: number | undefined, signal: NodeJS.Signals): void {
  try {
    if (pid !== undefined) process.kill(-pid, signal)
  } catch {
    // The group has no process left.
  }
}
