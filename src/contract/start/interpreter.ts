/**
 * Decides whether a contract's interpreter may be started ahead of its ledger, to hide its start-up time. The launcher
 * then pauses the interpreter when it first touches the script. That is safe only if no code of the contract can run
 * earlier, so only plain commands of Node.js and Python qualify.
 */

import { basename, join } from 'node:path'
import { isWithin } from '../../base/util/is-within.ts'
import { interpreterOf, isInState } from '../sandbox/programs.ts'
import { isInSystem } from '../sandbox/system-paths.ts'
import { environmentOf, type StartSpec } from './types.ts'

export interface InterpreterStart {
  /** The arguments of the first program, after the kernel has applied a shebang line. */
  command: string[]
  script: string
  /** The places in the sandbox whose content may change with a ledger. */
  contractPaths: string[]
}

/** Only options that carry no code and take no further word are listed. */
const INTERPRETERS = [
  {
    name: /^node(js)?$/,
    option:
      /^--(no-warnings|no-deprecation|enable-source-maps|jitless|expose-gc|experimental-(sqlite|strip-types)|(max-(old|semi)-space|stack)-size=\d+)$/
  },
  { name: /^python(3(\.\d+)?)?$/, option: /^-[BEIOPSbqsu]+$/ }
]

/** Variables like these can make an interpreter or its libraries load code. */
const STEERING_VARIABLE = /^_*(NODE|PYTHON|PYVENV|LD_|GCONV_|OPENSSL_|UV_|BASH|ENV$)/
const HARMLESS_VARIABLE =
  /^(NODE_(ENV|NO_WARNINGS)|UV_THREADPOOL_SIZE|PYTHON(HASHSEED|UNBUFFERED|DONTWRITEBYTECODE|UTF8))$/

/** Returns null if the program must not start ahead of its ledger. */
export function findInterpreterStart(spec: StartSpec): InterpreterStart | null {
  const { dir, view } = spec
  const mounted = view?.mounts.map(({ at }) => at) ?? []
  const isHarmless = ([name, value]: [string, string]) =>
    !STEERING_VARIABLE.test(name) ||
    HARMLESS_VARIABLE.test(name) ||
    (name === 'NODE_OPTIONS' && mounted.some((path) => value === `--require "${path}"`))
  const command = Object.entries(environmentOf(spec)).every(isHarmless) ? commandOf(spec) : []
  const [program = '', ...args] = basename(command[0] ?? '') === 'env' ? command.slice(1) : command
  const interpreter = INTERPRETERS.find(({ name }) => name.test(basename(program)))
  if (interpreter === undefined || /^-|=/.test(program) || isWithin(program, dir)) return null
  const script = args.find((word) => !interpreter.option.test(word))
  // `node inspect` is a command, even if a file has that name.
  if (script === undefined || script.startsWith('-') || script === 'inspect') return null
  // After a symlink, `..` means another file to Node.js than to the launcher.
  if (script.split('/').includes('..')) return null
  return { command, script, contractPaths: [view?.dirAt ?? dir, ...mounted] }
}

function commandOf({ binary, args, dir, agreedEnv }: StartSpec): string[] {
  // The node never opens a program that the network has named.
  if (agreedEnv !== undefined) {
    return binary === process.execPath || (binary === join(binary) && isInSystem(binary)) ? [binary, ...args] : []
  }
  // Executing a file forbids writing it for a moment, which could fail a rollback.
  if (isInState(binary, dir)) return []
  const shebang = interpreterOf(binary)
  return shebang.length > 2 ? [] : [...shebang, binary, ...args]
}
