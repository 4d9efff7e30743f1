/**
 * Works out which executables a contract needs in its sandbox, by following shebang lines and `env`. Whatever is found
 * here gets mounted, so nothing that the contract itself can write may name a path.
 */

import { openSync, readSync, realpathSync } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import { findInPath, isExecutable } from '../../base/util/executable.ts'
import { withFd } from '../../base/util/files.ts'
import { isWithin } from '../../base/util/is-within.ts'
import { orElse } from '../../base/util/thrown.ts'

const SHEBANG_BYTES = 256
/** A script's interpreter may be a script. */
const SCRIPTS_DEEP = 4
/** `name/..` leads elsewhere than it seems to if `name` is a symlink. */
export const STEPS_BACK = /^(\.{0,2}\/)*(?!\.{0,2}\/).*?\/\.\.(\/|$)/s

/** The programs that a contract runs with: its own, its interpreter (`#!` or `env`), and the node's Node.js. */
export function findPrograms(binary: string, dir: string, searchPath: string, args: string[] = []): string[] {
  return [process.execPath, ...chainOf([binary, ...args], dir, searchPath)]
}

/** Names the interpreter that a command asks for, by `env` or by a script's first line, and that this machine lacks. */
export function findMissingProgram(command: string[], dir: string, searchPath: string): string | null {
  const lines = [command, ...chainOf(command, dir, searchPath).map(interpreterOf)]
  for (const [first, ...args] of lines) {
    if (first === undefined) continue
    if (!isExecutable(first)) return first
    // With a PATH of its own, `env` looks elsewhere.
    const named = isEnv(first, dir) && !args.some((word) => word.startsWith('PATH=')) ? startedByEnv(args) : undefined
    // Only a plain name is certain: a path depends on the working directory, and `env -S` removes quotes.
    if (named !== undefined && /^[\w.+-]+$/.test(named) && lookUp(named, dir, searchPath) === undefined) return named
  }
  return null
}

function realPathOf(path: string): string {
  return orElse(() => realpathSync(path), path)
}

/**
 * Whether the path lies in the state. The contract can write such a file, and could name any host file in it to have
 * that mounted.
 */
export function isInState(path: string, dir: string): boolean {
  return isWithin(path, join(dir, 'state')) || isWithin(realPathOf(path), join(realPathOf(dir), 'state'))
}

/** Lists the program, its interpreter, that interpreter's interpreter, and so on. */
function chainOf(command: string[], dir: string, searchPath: string): string[] {
  const chain: string[] = []
  for (let words = command, depth = 0; depth <= SCRIPTS_DEEP; depth++) {
    const [first, ...args] = words
    if (first === undefined || (depth > 0 && !isExecutable(first))) break
    chain.push(first)
    const named = isEnv(first, dir) ? startedByEnv(args) : undefined
    const program = named === undefined ? undefined : lookUp(named, dir, searchPath)
    if (program !== undefined && isExecutable(program)) chain.push(program)
    const script = chain.at(-1) as string
    words = isInState(script, dir) ? [] : interpreterOf(script)
  }
  return chain
}

/** A program's own file of that name could ignore its arguments, and read the file that they name. */
function isEnv(path: string, dir: string): boolean {
  const isOwn = isWithin(path, dir) || isWithin(realPathOf(dirname(path)), realPathOf(dir))
  return basename(path) === 'env' && !isOwn
}

/** After an unknown option, a word may be its value or the argument of another program, and so names nothing to show. */
function startedByEnv(args: string[]): string | undefined {
  for (let index = 0; index < args.length; index++) {
    const word = args[index] as string
    // `env` splits the word after -S into a command of its own.
    if (args[index - 1] === '-S' && /[\s\\$]/.test(word)) return undefined
    if (/^(-u|--unset)$/.test(word)) index++
    else if (!/^(-[iS-]?|--ignore-environment|--unset=.*|[^-].*=.*)$/s.test(word))
      return word.startsWith('-') ? undefined : word
  }
  return undefined
}

/** Returns the words of a script's shebang line. */
export function interpreterOf(file: string): string[] {
  const head = Buffer.alloc(SHEBANG_BYTES)
  const size = orElse(() => withFd(openSync(file, 'r'), (fd) => readSync(fd, head, 0, head.length, 0)), 0)
  const line = /^#![ \t]*(\/[^\n]*)/.exec(head.toString('utf8', 0, size))?.[1]
  return line === undefined ? [] : line.trim().split(/[ \t]+/)
}

function lookUp(name: string, dir: string, searchPath: string): string | undefined {
  if (name.includes('/')) return STEPS_BACK.test(name) ? undefined : resolve(dir, name)
  return findInPath(name, searchPath) ?? undefined
}
