/**
 * Runs the steps of a release's list, and remembers their results, so that a run of hours can be resumed.
 *
 * - A step's earlier result is deleted before it starts, and a new one is written only after it has ended. So even a
 *   killed run leaves no pass behind that was not earned.
 * - A result counts only for the command, the seed, Node.js and the files that the step depends on. These are hashed before the
 *   build and after the step, so an edit meanwhile voids it too. Any other change leaves it valid.
 * - A step of many test files repeats only those that have not passed on the files that they depend on.
 * - An exploring step keeps its seed until it passes. Otherwise a rerun could hide the bug that the seed has found.
 */
import { spawn, spawnSync } from 'node:child_process'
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
import { drawSeed } from './seeds.ts'
import { Sources } from './sources.ts'

/** Something that the machine must have. `probe` is a shell command that succeeds if it does. */
export interface Need {
  what: string
  probe: string
}

/** Whether a change of this file voids a result. */
export type DependsOn = (file: string) => boolean

export interface Step {
  name: string
  /** The planned time on two cores. */
  minutes: number
  /** For bash. `$SCRATCH` is an empty folder that is removed afterwards, `$RESULTS` holds the logs, and `$SEED` is the run's seed. */
  command: string
  /** Variables that cannot change the outcome, such as the ports. They void no result. */
  env?: Record<string, string>
  dependsOn: DependsOn
  /**
   * Test files that pass or fail on their own, each with what it depends on besides. `$FILES` names those that are
   * due, and the command writes those that have passed to the file `$PASSED`, one on each line.
   */
  files?: Record<string, DependsOn>
  /** It may run beside other such steps. All others run alone. */
  isConcurrent?: boolean
  /** How many test files it runs at once. The default is 1. */
  workers?: number
  needs?: Need[]
  /** For commands whose exit code can be 0 although they have left something out. */
  mustPrint?: RegExp
  mustNotPrint?: RegExp
}

const takesSeed = ({ command }: Step): boolean => /\$SEED\b/.test(command)

const concurrentMinutes = ({ isConcurrent, minutes }: Step): number => (isConcurrent ? minutes : 0)
/** Puts the longest concurrent steps first, so that no core idles while a last long one runs. The others follow in their order. */
export const inRunningOrder = (steps: readonly Step[]): Step[] =>
  steps.toSorted((a, b) => concurrentMinutes(b) - concurrentMinutes(a))

const Result = v.object({
  key: v.string(),
  commit: v.string(),
  status: v.picklist(['passed', 'failed', 'interrupted', 'cannot run']),
  why: v.string(),
  seconds: v.number(),
  seed: v.optional(v.number())
})
export type Result = v.InferOutput<typeof Result>
/** A test file's pass is stored apart from its step, because a new file moves others to another step. */
const Pass = v.pick(Result, ['key', 'commit'])
type StepOutcome = Pick<Result, 'status' | 'why'>

export interface RunnerOptions {
  /** A git checkout. */
  root: string
  /** Gets each step's log and result. */
  cache: string
  /** The seed of all steps. Without one, they explore: each draws its own. */
  seed?: number
  /** How many workers the concurrent steps have together. With more, their networks starve and time out. */
  concurrency: number
  say(line: string): void
  signal: AbortSignal
}

/** A step that takes this many times its planned time hangs. */
const HANG_FACTOR = 5
/** The time that a step gets for stopping its nodes. */
const STOP_MS = 20_000

/** What cannot be read has not passed. */
function readRecord<T>(schema: v.GenericSchema<T>, path: string): T | null {
  try {
    return v.parse(schema, JSON.parse(readFileSync(path, 'utf8')))
  } catch {
    return null
  }
}

export class Runner {
  readonly dir: string
  readonly #options: RunnerOptions
  /** What the build is made from. */
  readonly #built: Sources

  constructor(options: RunnerOptions) {
    this.#options = options
    this.#built = new Sources(options.root)
    this.dir = options.cache
  }

  /** Returns null if the step has not run since the last change that can affect it. */
  resultOf(step: Step): Result | null {
    const result = readRecord(Result, this.#pathOf(step, 'json'))
    return result?.key === this.#keyOf(step, this.#built) ? result : null
  }

  /** Returns what this machine lacks for a step. */
  lacksOf({ needs = [] }: Step): string[] {
    // With a socket as its input, bash reads ~/.bashrc, which is slow, and may find programs that a step does not.
    const options = { cwd: this.#options.root, stdio: 'ignore' } as const
    const isMet = ({ probe }: Need) => spawnSync('bash', ['-c', probe], options).status === 0
    return needs.filter((need) => !isMet(need)).map(({ what }) => what)
  }

  /** Makes the step's next run repeat the files that have passed, too. */
  forgetFiles(step: Step): void {
    for (const file of Object.keys(step.files ?? {})) rmSync(this.#pathOfPass(file), { force: true })
  }

  /**
   * Starts the steps in their order. If too few workers are free for the next one, a later step that needs fewer goes
   * first. A failure does not stop the others.
   */
  async run(steps: readonly Step[]): Promise<void> {
    mkdirSync(join(this.dir, 'passes'), { recursive: true })
    const { concurrency, signal } = this.#options
    const workersOf = ({ isConcurrent, workers = 1 }: Step) => (isConcurrent ? workers : concurrency)
    const waiting = [...steps]
    const running = new Map<Promise<unknown>, number>()
    while (waiting.length > 0 && !signal.aborted) {
      const free = [...running.values()].reduce((left, workers) => left - workers, concurrency)
      // No step overtakes one that runs alone.
      const step = waiting.find((each) => running.size === 0 || !each.isConcurrent || workersOf(each) <= free)
      if (step === undefined || (running.size > 0 && !step.isConcurrent)) {
        await Promise.race(running.keys())
        continue
      }
      waiting.splice(waiting.indexOf(step), 1)
      const done: Promise<unknown> = this.#record(step).finally(() => running.delete(done))
      running.set(done, workersOf(step))
    }
    await Promise.all(running.keys())
  }

  #pathOf({ name }: Step, extension: string): string {
    return join(this.dir, `${name}.${extension}`)
  }

  #pathOfPass(file: string): string {
    return join(this.dir, 'passes', encodeURIComponent(file))
  }

  #seedOf(step: Step): number | undefined {
    if (!takesSeed(step)) return undefined
    if (this.#options.seed !== undefined) return this.#options.seed
    const path = this.#pathOf(step, 'seed')
    if (!existsSync(path)) writeFileSync(path, `${drawSeed()}\n`)
    return Number(readFileSync(path, 'utf8'))
  }

  #keyOf({ command, dependsOn, files = {} }: Step, sources: Sources): string {
    const all = [dependsOn, ...Object.values(files)]
    const hash = sources.hash((path) => all.some((isUsed) => isUsed(path)))
    return [hash, process.version, this.#options.seed, command, ...Object.keys(files)].join()
  }

  #isEdited(step: Step): boolean {
    return this.#keyOf(step, this.#built) !== this.#keyOf(step, new Sources(this.#options.root))
  }

  /** Runs the files that are due. Only the command's report counts as a file's pass. */
  async #judgeFiles(step: Step, SEED: string | undefined): Promise<StepOutcome> {
    const files = Object.entries(step.files ?? {}).map(([file, isUsed]) => {
      const hash = this.#built.hash((path) => step.dependsOn(path) || isUsed(path))
      const key = [hash, process.version, SEED, step.command].join()
      const pass = readRecord(Pass, this.#pathOfPass(file))
      return { file, key, passedOn: pass?.key === key ? pass.commit : undefined }
    })
    const due = files.filter(({ passedOn }) => passedOn === undefined)
    const earlier = [...new Set(files.flatMap(({ passedOn }) => passedOn ?? []))].join(', ')
    const why = earlier && `${files.length - due.length} of ${files.length} files passed earlier, on ${earlier}`
    if (due.length === 0) return { status: 'passed', why }

    const report = this.#pathOf(step, 'report')
    writeFileSync(report, '')
    const outcome = await this.#judge(step, { SEED, FILES: due.map(({ file }) => file).join(' '), PASSED: report })
    if (outcome.status === 'interrupted' || outcome.status === 'cannot run' || this.#isEdited(step)) return outcome
    const reported = readFileSync(report, 'utf8').split('\n')
    const passed = due.filter(({ file }) => reported.includes(file))
    const left = due.length - passed.length
    // A failure that no file accounts for could belong to any of them.
    if (outcome.status !== 'passed' && left === 0) return outcome
    for (const { file, key } of passed)
      writeFileSync(this.#pathOfPass(file), JSON.stringify({ key, commit: this.#built.commit }))
    if (left > 0) return { status: 'failed', why: `${left} of ${files.length} files have not passed` }
    return { status: 'passed', why }
  }

  async #record(step: Step): Promise<void> {
    const { say } = this.#options
    for (const extension of ['json', 'log']) rmSync(this.#pathOf(step, extension), { force: true })
    const [seed, startMs] = [this.#seedOf(step), performance.now()]
    const SEED = seed?.toString()
    say(`${step.name}: begins, for about ${step.minutes} min${SEED === undefined ? '' : `, with SEED=${SEED}`}`)
    let verdict = await (step.files ? this.#judgeFiles(step, SEED) : this.#judge(step, { SEED }))
    if (this.#isEdited(step)) verdict = { status: 'interrupted', why: 'the sources have changed' }
    const seconds = Math.round((performance.now() - startMs) / 1000)
    const result: Result = {
      key: this.#keyOf(step, this.#built),
      commit: this.#built.commit,
      seed,
      ...verdict,
      seconds
    }
    writeFileSync(this.#pathOf(step, 'json'), JSON.stringify(result))
    if (result.status === 'passed') rmSync(this.#pathOf(step, 'seed'), { force: true })
    say(`${step.name}: ${result.status}${result.why && ` (${result.why})`}`)
  }

  async #judge(step: Step, variables: NodeJS.ProcessEnv): Promise<StepOutcome> {
    const lacks = this.lacksOf(step)
    if (lacks.length > 0) return { status: 'cannot run', why: `needs ${lacks.join(', ')}` }
    if (this.#isEdited(step)) return { status: 'interrupted', why: 'the sources have changed' }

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
    // A variable such as HP_P2P_MAIN, left in the shell, would make the step check something else.
    const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith('HP_'))
    const env = {
      ...Object.fromEntries(inherited),
      ...step.env,
      PATH,
      SCRATCH: scratch,
      RESULTS: this.dir,
      ...variables
    }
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
