/**
 * Imports a contract into the test's process. The contract's `serve` finds a global hook (../node/harness-hook.ts), and
 * hands its handler to the harness instead of waiting for a node.
 */
import { existsSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import type { Execute, HarnessGlobals, Parts } from '../node/harness-hook.ts'
import { type Files, inFolders, type Place, readVariables } from './folders.ts'

export interface Program extends Place {
  execute: Execute
  parts: Parts
}

/** Remembers each contract, because one that calls `serve` from an imported module does so only once in a process. */
const served = new Map<string, Program>()
let imports = 0

export const pathOf = (named: string | URL): string =>
  named instanceof URL || named.startsWith('file:') ? fileURLToPath(named) : resolve(named)

export function placeOf(contract: string | URL): Place {
  const path = pathOf(contract)
  if (!existsSync(path)) throw new Error(`there is no contract at ${path}: correct the path, or build it first`)
  const bin = /^.*\/bin(?=\/)/.exec(path)?.[0] ?? dirname(path)
  return { path, bin, env: readVariables(bin) }
}

/** Imports the contract again, and captures what it gives to `serve`. */
export async function loadProgram(place: Place, state: Files): Promise<Program> {
  const globals = globalThis as HarnessGlobals
  globals.hpTestHarness = (execute, parts) => served.set(place.path, { ...place, execute, parts })
  try {
    await inFolders(place, state, 1, () => import(`${pathToFileURL(place.path)}?${++imports}`))
  } finally {
    delete globals.hpTestHarness
  }
  const program = served.get(place.path)
  if (program === undefined) throw new Error(`${place.path} does not call serve when it is imported`)
  return program
}
