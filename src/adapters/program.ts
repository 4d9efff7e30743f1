/**
 * Spawns the adapted program for both adapters, with its resource limits and environment. Its working directory is the
 * state, so the files that it creates under relative names are replicated. This file also has the adapters' two ways
 * to report trouble: failing the ledger, and warning the operator.
 */
import { type ChildProcess, type SpawnOptions, spawn } from 'node:child_process'
import { existsSync, readFileSync, realpathSync } from 'node:fs'
import { basename, join, resolve } from 'node:path'
import { marks } from '../sdk/node/marks.ts'
import { orElse } from './machine.ts'
import { ADAPTER_FILE } from './options.ts'
import { PROGRAM_VARIABLES, wasiVariables } from './wasi.ts'
import { world } from './world.ts'

/**
 * The part of the memory limit that is reserved for the adapter, so that a greedy program fails without taking the
 * adapter with it.
 */
const OWN_KIB = 192 * 1024

export interface Start extends Pick<SpawnOptions, 'stdio' | 'detached'> {
  /** The state, or a copy of it that has a bin/ beside it. */
  stateDir: string
  /** The private copy of bin/ from which the program runs (mirror.ts), if the program has data beside its code. */
  bin?: string | undefined
  env: Record<string, string>
  /** The option `home`. */
  home?: boolean | undefined
  /** A folder outside the state that lasts as long as this run of a server. */
  scratch?: string | undefined
  /** The same for one run of a command (stdio/run-folders.ts). */
  runFolder?: string | undefined
  /** A user's arguments, which follow the program's own, and are not rewritten. */
  args?: string[]
  /** The start of a command line of src/contract/native/write-guard, which takes the shell's place. */
  guard?: string[]
  /** Returns the path of a further library to preload in the agreed world. */
  preload?: (() => string) | undefined
  /** A limit on CPU time. It is set only for a run that serves one request and exits. */
  cpuSeconds?: number
}

function findMemoryKib(): number | null {
  const text = existsSync('/proc/self/limits') ? readFileSync('/proc/self/limits', 'latin1') : ''
  const kib = Number(/^Max data size +(\d+)/m.exec(text)?.[1]) / 1024
  return kib >= 3 * OWN_KIB ? Math.floor(kib - OWN_KIB) : null
}

/**
 * Returns the path of bin/ as seen from the state. A relative path is preferred, because it is the same on all nodes if
 * the program prints it. It does not work where the state is a symbolic link.
 */
export function findBin(stateDir: string): string {
  const beside = `${stateDir}/../bin`
  return existsSync(beside) && realpathSync.native(beside) === realpathSync.native('bin') ? '../bin' : resolve('bin')
}

/**
 * Rewrites an argument that begins with `bin/` or `state/` so that it works from within the state. The path may follow
 * the `=` of an option or a setting.
 */
export function relocate(word: string, bin: string): string {
  return word.replace(/^([\w.-]+=)?(?:\.\/)?(bin|state)(?=\/)/, (_, option = '', folder) =>
    folder === 'bin' ? option + bin : `${option}.`
  )
}

export function findCommand([program = '', ...args]: readonly string[], bin: string): string[] {
  const words = [program, ...args].map((word) => relocate(word, bin))
  if (program.endsWith('.wasm'))
    return [process.execPath, '--no-warnings', join(bin, basename(ADAPTER_FILE)), 'wasi', ...words]
  return program === 'node' ? words.with(0, process.execPath) : words
}

/** The shell gives this code for a program that it does not find. */
export const NOT_FOUND = 127

const memoryKib = findMemoryKib()

const NOWHERE = '/nonexistent'

/**
 * The state is the program's home, so that what it keeps there is replicated. Caches and sockets must stay out of the
 * state. They get a place that lasts for one run of the server or the command.
 */
function homeVariables({ stateDir, home, scratch, runFolder }: Start) {
  if (home === false && runFolder === undefined) return { HOME: NOWHERE }
  const HOME = home === false ? NOWHERE : resolve(stateDir)
  const cache = `${scratch ?? runFolder ?? NOWHERE}/cache`
  // npm has a variable of its own, and Java asks /etc/passwd. A JVM prints its variable, which may reach a command's answer.
  const ofServer = scratch !== undefined && { XDG_RUNTIME_DIR: scratch, JAVA_TOOL_OPTIONS: `-Duser.home="${HOME}"` }
  return { HOME, XDG_CACHE_HOME: cache, npm_config_cache: `${cache}/npm`, ...ofServer }
}

export function startProgram(words: readonly string[], start: Start): ChildProcess {
  const { stateDir, bin: mirror, env, runFolder, args = [], guard, preload, cpuSeconds } = start
  const bin = mirror ?? findBin(stateDir)
  const limits = [memoryKib && `ulimit -d ${memoryKib}`, cpuSeconds && `ulimit -t ${cpuSeconds} 2>/dev/null`]
  // pip installs a project's packages into bin/.
  const paths = { PYTHONPATH: [env.PYTHONPATH ?? [], mirror ?? resolve('bin')].flat().join(':'), HP_BIN: bin }
  const agreed = world.beginStart(cpuSeconds !== undefined)
  if (preload && agreed.env.LD_PRELOAD) agreed.env.LD_PRELOAD += `:${preload()}`
  const shell = ['/bin/sh', '-c', [...limits.filter(Boolean), 'unset PWD OLDPWD', 'exec "$@"'].join('; '), 'sh']
  const starter = guard ? [...guard, String(memoryKib ?? 0), String(Math.ceil(cpuSeconds ?? 0))] : shell
  const [file = '', ...rest] = [...agreed.prefix, ...starter, ...findCommand(words, bin), ...args]
  const ofModule = words[0]?.endsWith('.wasm') && wasiVariables()
  const { HP_ENV: _, HP_CLOSE_WATCH: _any, HP_MEMORY_WATCH: _memory, ...inherited } = process.env
  // A module's variables must not steer the Node.js that runs it.
  const base = ofModule ? process.env : { ...PROGRAM_VARIABLES, ...inherited }
  // A project's `env` may replace these.
  const folders = runFolder && { TMPDIR: `${runFolder}/tmp`, XDG_RUNTIME_DIR: `${runFolder}/runtime` }
  return spawn(file, rest, {
    stdio: start.stdio,
    detached: start.detached,
    cwd: stateDir,
    env: {
      ...folders,
      ...base,
      ...(guard && { PWD: undefined }),
      ...homeVariables(start),
      ...agreed.env,
      ...env,
      ...paths,
      ...ofModule
    }
  })
}

/** Does work that belongs to the program's start, and so not to the budget of the request that happens to come first. */
export const asStart = <Result>(work: () => Result | Promise<Result>): Promise<Result> =>
  // The work must not begin before the mark is written.
  marks.uncounted(Promise.resolve().then(work))

export function signalQuietly(pid: number, signal: NodeJS.Signals): void {
  orElse(() => process.kill(pid, signal), false)
}

/** Exits without a result, so that the node undoes the whole ledger. */
export function failLedger(reason: string): never {
  console.error(`[adapter] The ledger fails: ${reason}`)
  process.exit(1)
}

/**
 * Prints a line right after the last words of a server that did not start. The node copies those into its own log. Users
 * do not get them, because they differ between nodes and may hold secrets.
 */
export function markFailedStart(reason: string): void {
  console.error(`[adapter] The start fails: ${reason}`)
}

const warnings = new Set<string>()

/**
 * Queues a warning, which the node copies into its own log. The node reads only the tail of standard error, so warnings
 * are printed last, by `flushWarnings`.
 */
export function warnOperator(text: string): void {
  warnings.add(text)
}

export function flushWarnings(): void {
  for (const text of warnings) console.error(`[adapter] Warning: ${text}`)
  warnings.clear()
}
