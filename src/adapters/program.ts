/** Starts the adapted program. It works in the state, so the files that it makes by relative names are replicated. */
import { type ChildProcess, type SpawnOptions, spawn } from 'node:child_process'
import { existsSync, readFileSync, realpathSync } from 'node:fs'
import { basename, isAbsolute, join, resolve } from 'node:path'
import { ADAPTER_FILE } from './options.js'
import { wasiVariables } from './wasi.js'
import { world } from './world.js'

/** The adapter's own share of the memory limit. A program that wants the rest too then fails alone. */
const OWN_KIB = 192 * 1024

export interface Start extends Pick<SpawnOptions, 'stdio' | 'detached'> {
  /** The state, or a copy of it that has a bin/ beside it. */
  stateDir: string
  /** The mirror of bin/, if the program has data beside its code. */
  bin?: string | undefined
  env: Record<string, string>
  /** Set for a run that serves one request, and ends. */
  cpuSeconds?: number
}

function findMemoryKib(): number | null {
  const text = existsSync('/proc/self/limits') ? readFileSync('/proc/self/limits', 'latin1') : ''
  const kib = Number(/^Max data size +(\d+)/m.exec(text)?.[1]) / 1024
  return kib >= 3 * OWN_KIB ? Math.floor(kib - OWN_KIB) : null
}

/** A relative path is the same on all nodes, should the program print it. It fails only where the state is a link. */
export function findBin(stateDir: string): string {
  const beside = `${stateDir}/../bin`
  return existsSync(beside) && realpathSync.native(beside) === realpathSync.native('bin') ? '../bin' : resolve('bin')
}

/** Spells a path of the contract directory as it is seen from the state. The path may follow the `=` of an option or a setting. */
export function relocate(word: string, bin: string): string {
  return word.replace(/^([\w.-]+=)?(?:\.\/)?(bin|state)(?=\/)/, (_, option = '', folder) =>
    folder === 'bin' ? option + bin : `${option}.`
  )
}

export function findCommand([program = '', ...args]: readonly string[], bin: string): string[] {
  const words = [program, ...args].map((word) => relocate(word, bin))
  if (program.endsWith('.wasm'))
    return [process.execPath, '--no-warnings', join(bin, basename(ADAPTER_FILE)), 'wasi', ...words]
  if (program === 'node') return words.with(0, process.execPath)
  // Another machine may have installed the program elsewhere.
  return isAbsolute(program) && !existsSync(program) ? words.with(0, basename(program)) : words
}

/** The shell gives this code for a program that it does not find. */
export const NOT_FOUND = 127

const memoryKib = findMemoryKib()

export function startProgram(
  words: readonly string[],
  { stateDir, bin: mirror, env, cpuSeconds, ...options }: Start
): ChildProcess {
  const bin = mirror ?? findBin(stateDir)
  const limits = [memoryKib && `ulimit -d ${memoryKib}`, cpuSeconds && `ulimit -t ${cpuSeconds} 2>/dev/null`]
  const script = [...limits.filter(Boolean), 'unset PWD OLDPWD', 'exec "$@"'].join('; ')
  // pip installs a project's packages into bin/.
  const paths = { PYTHONPATH: [env.PYTHONPATH ?? [], mirror ?? resolve('bin')].flat().join(':'), HP_BIN: bin }
  const agreed = world.beginStart(cpuSeconds !== undefined)
  const [file = '', ...args] = [...agreed.prefix, '/bin/sh', '-c', script, 'sh', ...findCommand(words, bin)]
  const ofModule = words[0]?.endsWith('.wasm') && wasiVariables()
  return spawn(file, args, {
    ...options,
    cwd: stateDir,
    env: { ...process.env, HOME: '/nonexistent', ...agreed.env, ...env, ...paths, ...ofModule }
  })
}

export function signalQuietly(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal)
  } catch {
    // It has ended by itself.
  }
}

/** Ends the execution without a result, so that the node undoes the whole ledger. */
export function failLedger(reason: string): never {
  console.error(`[adapter] The ledger fails: ${reason}`)
  process.exit(1)
}

const warnings = new Set<string>()

/** The node copies such lines into its own log. It reads only the end of what was printed, so they wait for `flushWarnings`. */
export function warnOperator(text: string): void {
  warnings.add(text)
}

export function flushWarnings(): void {
  for (const text of warnings) console.error(`[adapter] Warning: ${text}`)
  warnings.clear()
}
