/**
 * Checks that a command and its script interpreter are installed, without running it. The stdio adapter uses this in
 * the trial ledger of a deploy, because running the command without a request could have any effect.
 */
import * as fs from 'node:fs'
import { basename, resolve } from 'node:path'
import { withFile } from './file-blocks.ts'
import { mayAccess } from './files.ts'
import { findBin, findCommand } from './program.ts'

const SHEBANG_BYTES = 256

const isExecutable = (path: string): boolean => mayAccess(path, fs.constants.X_OK) && fs.statSync(path).isFile()

function findInterpreters(path: string): string[] {
  const head = Buffer.alloc(SHEBANG_BYTES)
  withFile(path, 'r', (fd) => fs.readSync(fd, head))
  const [, first, second] = /^#![ \t]*(\S+)(?:[ \t]+([^-\s=][^\s=]*)\s)?/.exec(head.toString()) ?? []
  if (first === undefined) return []
  return basename(first) === 'env' && second !== undefined ? [first, second] : [first]
}

/** Returns the name of the program, or of its script's interpreter, if that is missing. */
export function findMissing(words: readonly string[], stateDir: string): string | null {
  // The program starts in the state, so a relative entry of PATH counts from there. `which` has no such option.
  const find = (name: string): string | undefined => {
    const folders = name.includes('/') ? [''] : (process.env.PATH ?? '').split(':')
    return folders.map((folder) => resolve(stateDir, folder, name)).find(isExecutable)
  }
  const [program = ''] = findCommand(words, findBin(stateDir))
  const path = find(program)
  if (path === undefined) return words[0] ?? ''
  return findInterpreters(path).find((name) => find(name) === undefined) ?? null
}
