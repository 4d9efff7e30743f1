/**
 * Runs a step and remembers its result, so that an interrupted check goes on where it was.
 *
 * - A step is recorded as interrupted before it starts. So even a killed run leaves no pass behind that was not earned.
 * - A result counts only for the command, the seed, Node.js and the files that the step depends on. These are hashed
 *   before the build and after the step, so an edit meanwhile voids it too. Any other change leaves it valid.
 * - An exploring step keeps its seed until it passes. Otherwise a rerun could hide the bug that the seed has found.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import fs from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import * as v from 'valibot'
import { startCpuMeter } from './cpu-meter.ts'
import { findLacks } from './needs.ts'
import { drawSeed } from './seeds.ts'
import { Sources } from './sources.ts'
import type { Step } from './step.ts'

const Result = v.object({
  key: v.string(),
  commit: v.string(),
  seed: v.number(),
  status: v.picklist(['passed', 'failed', 'interrupted', 'cannot run']),
  why: v.string(),
  cpu: v.number(),
  duration: v.number()
})
export type Result = v.InferOutput<typeof Result>
type Outcome = Pick<Result, 'status' | 'why'> & Partial<Result>

export interface RunnerOptions {
  /** A git checkout. */
  root: string
  /** Gets each step's log and result. */
  cache: string
  /** The seed of all steps. Without one, they explore: each draws its own. */
  seed?: number
  /** A step that takes longer hangs. */
  hangMs: number
  signal: AbortSignal
}

/** The time that a step gets for stopping its nodes. */
const STOP_MS = 20_000

export class Runner {
  readonly #options: RunnerOptions
  /** What the build is made from. */
  readonly #built: Sources

  constructor(options: RunnerOptions) {
    this.#options = options
    this.#built = new Sources(options.root)
  }

  pathOf({ name }: Step, extension: 'json' | 'log'): string {
    return join(this.#options.cache, `${name}.${extension}`)
  }

  /** Returns null if the step has not run since the last change that can affect it. */
  resultOf(step: Step): Result | null {
    const result = this.#lastResultOf(step)
    return result !== null && result.key === this.#keyOf(step, this.#built) ? result : null
  }

  async run(step: Step, lane: number): Promise<Result> {
    const last = this.#lastResultOf(step)
    const seed = this.#options.seed ?? (last === null || last.status === 'passed' ? drawSeed() : last.seed)
    const key = this.#keyOf(step, this.#built)
    const record = (outcome: Outcome): Result => {
      const result = { key, commit: this.#built.commit, seed, cpu: 0, duration: 0, ...outcome }
      fs.writeFileSync(this.pathOf(step, 'json'), JSON.stringify(result))
      return result
    }
    const isEdited = () => key !== this.#keyOf(step, new Sources(this.#options.root))
    const edited: Outcome = { status: 'interrupted', why: 'the sources have changed' }

    fs.mkdirSync(dirname(this.pathOf(step, 'log')), { recursive: true })
    fs.rmSync(this.pathOf(step, 'log'), { force: true })
    record({ status: 'interrupted', why: '' })
    const lacks = findLacks(step.needs ?? [])
    if (lacks.length > 0) return record({ status: 'cannot run', why: `needs ${lacks.join(', ')}` })
    if (isEdited()) return record(edited)
    const outcome = await this.#execute(step, { SEED: `${seed}`, HP_FIRST_PORT_SHARE: `${lane}` })
    return record(isEdited() ? edited : outcome)
  }

  /** What cannot be read has not passed. */
  #lastResultOf(step: Step): Result | null {
    try {
      return v.parse(Result, JSON.parse(fs.readFileSync(this.pathOf(step, 'json'), 'utf8')))
    } catch {
      return null
    }
  }

  #keyOf({ command, dependsOn }: Step, sources: Sources): string {
    return [sources.hash(dependsOn), process.version, this.#options.seed, command].join()
  }

  async #execute(step: Step, variables: NodeJS.ProcessEnv): Promise<Outcome> {
    const { root, signal, hangMs } = this.#options
    // Root's own TMPDIR may be closed to other users.
    using scratch = fs.mkdtempDisposableSync('/tmp/hp-release-')
    fs.chmodSync(scratch.path, 0o755)
    const PATH = [join(root, 'node_modules/.bin'), process.env.PATH].join(delimiter)
    // A variable such as HP_P2P_MAIN, left in the shell, would make the step check something else.
    const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith('HP_'))
    const env = { ...Object.fromEntries(inherited), PATH, SCRATCH: scratch.path, ...variables }
    // The trap makes bash wait for its command after a signal. The process group lets that signal reach all nodes.
    const script = `trap 'exit 143' TERM\ntrap 'times > "$SCRATCH/.times"' EXIT\n${step.command}`
    const log = fs.openSync(this.pathOf(step, 'log'), 'w')
    const startMs = performance.now()
    const child = spawn('bash', ['-eo', 'pipefail', '-c', script], {
      cwd: root,
      env,
      stdio: ['ignore', log, log],
      detached: true
    })
    fs.closeSync(log)
    const stopCpuMeter = startCpuMeter(child.pid as number, join(scratch.path, '.times'))

    let deadline: NodeJS.Timeout | undefined
    const stop = () => {
      signalGroup(child.pid, 'SIGTERM')
      deadline ??= setTimeout(() => signalGroup(child.pid, 'SIGKILL'), STOP_MS)
    }
    const hang = setTimeout(stop, hangMs)
    signal.addEventListener('abort', stop)
    const [code, endedBy] = (await once(child, 'exit')) as [number | null, string | null]
    signal.removeEventListener('abort', stop)
    clearTimeout(hang)
    clearTimeout(deadline)
    // What a step has left running would disturb the next.
    signalGroup(child.pid, 'SIGKILL')

    const cost = { cpu: stopCpuMeter(), duration: (performance.now() - startMs) / 1000 }
    // Some commands exit with 0 after a signal.
    if (signal.aborted) return { status: 'interrupted', why: '', ...cost }
    if (deadline !== undefined) return { status: 'failed', why: 'it hangs', ...cost }
    return code === 0
      ? { status: 'passed', why: '', ...cost }
      : { status: 'failed', why: endedBy ?? `exit code ${code}`, ...cost }
  }
}

function signalGroup(pid: number | undefined, signal: NodeJS.Signals): void {
  try {
    if (pid !== undefined) process.kill(-pid, signal)
  } catch {
    // The group has no process left.
  }
}
