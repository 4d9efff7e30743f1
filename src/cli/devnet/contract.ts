/**
 * Resolves what `--contract` names (an example, a project or a file) into a program that can be installed on the nodes
 * of a local network. `devnet`, `dev` and `check` use it.
 */

import { basename, join, resolve } from 'node:path'
import { findInPath } from '../../base/util/executable.ts'
import { exists, statOrNull } from '../../base/util/files.ts'
import { isNeed } from '../../config/index.ts'
import { CliError, usageError } from '../errors.ts'
import { checkProgram } from '../operator/own-program.ts'
import { type AdapterFlags, isAdapter } from '../project/adapters/index.ts'
import { EXAMPLES, listExamples } from '../project/build.ts'
import { CONTRACT_JSON, nameOfFile, readContractJson } from '../project/contract-json.ts'
import { grantAll } from '../project/grants.ts'
import {
  type PrepareOptions,
  type Program,
  prepareProgram,
  writeBin,
  writeProgram,
  writeState
} from '../project/prepare.ts'
import { printable } from '../terminal/output.ts'

/** A contract ready to be put into node directories. */
export interface Contract {
  name: string
  description: string
  binary: string
  binargs: string | string[]
  /** Further keys of hp.cfg. */
  keys?: Record<string, unknown>
  /** Sample inputs that demonstrate the contract. */
  sample: string[]
  /** Replaces the program in a node directory. */
  installProgram(dir: string): Promise<void>
  /** The files of its bin/. */
  files: Program['manifest']['files']
  /** Copies only the initial state into a new node directory. */
  installState(dir: string): Promise<void>
  /** Copies the program and the initial state into a new node directory. */
  install(dir: string): Promise<void>
  /** For a project: the folder that holds its contract.json and the result of its build. */
  root?: string | undefined
  /** Something that the user should know. */
  note: string | null
}

/** Wraps a prepared program. The author's own nodes grant every permission that it asks for. */
export function contractOf(program: Program): Contract {
  const { name, description, sample, notes, manifest } = program
  const needs = manifest.settings?.filter(isNeed) ?? []
  const granted = `granted here, as the program asks: ${needs.join(', ')}; in a real network, each operator decides`
  return {
    name,
    description,
    sample,
    root: program.root,
    binary: manifest.binary,
    binargs: manifest.args,
    keys: grantAll(manifest.settings),
    installProgram: (dir) => writeBin(program, dir),
    files: manifest.files,
    installState: (dir) => writeState(program, dir),
    install: (dir) => writeProgram(program, dir),
    note: [...notes, ...(needs.length > 0 ? [granted] : [])].map(printable).join('\n') || null
  }
}

/** Resolves `--contract`, which names an example, a folder with a contract.json, or an executable file. */
async function findContract(named: string, { adapter }: AdapterFlags): Promise<{ path: string; isFolder: boolean }> {
  // An adapter also takes an installed program, and a file that needs an interpreter.
  const isLone = isAdapter(adapter) && (await statOrNull(named))?.isDirectory() !== true
  if (isLone && findInPath(named) !== null) return { path: named, isFolder: false }
  if (/^[a-z0-9-]{1,64}$/.test(named)) {
    const path = join(EXAMPLES, named)
    if (await exists(join(path, CONTRACT_JSON))) return { path, isFolder: true }
  }
  if (isLone) return { path: named, isFolder: false }
  const path = resolve(named)
  const found = await statOrNull(path)
  if (found === null) {
    const examples = (await listExamples()).join(', ')
    throw new CliError(`--contract ${named}: neither an example (${examples}) nor a file or folder`)
  }
  if (found.isDirectory()) return { path, isFolder: true }
  await checkProgram(`--contract ${named}`, path)
  return { path, isFolder: false }
}

/** Returns the names under which a network may have recorded this contract: its own name and its fallback's. */
export async function namesOfContract(named: string, flags: AdapterFlags = {}): Promise<string[]> {
  const { path, isFolder } = await findContract(named, flags)
  if (!isFolder) return [nameOfFile(path)]
  const { name, fallback } = await readContractJson(path)
  return fallback === undefined ? [name] : [name, basename(fallback)]
}

/** Prepares the contract that `--contract` names. `workDir` must last until it is installed. */
export async function prepareContract(
  named: string,
  workDir: string,
  signal?: AbortSignal,
  flags: AdapterFlags = {},
  more: Pick<PrepareOptions, 'isBuilt' | 'changes'> = {}
): Promise<Contract> {
  const { path, isFolder } = await findContract(named, flags)
  const { adapter, binargs, adapterOption } = flags
  const changes = { ...more.changes }
  if (adapterOption !== undefined) {
    const json = isFolder && (await exists(join(path, CONTRACT_JSON))) ? await readContractJson(path) : null
    if (!isAdapter(adapter ?? json?.adapter))
      throw usageError('--adapter-option needs --adapter stdio or --adapter http')
    changes.adapteroptions = { ...json?.adapteroptions, ...adapterOption, ...changes.adapteroptions }
  }
  const given = { ...(adapter && { adapter }), ...(binargs !== undefined && { binargs }) }
  return contractOf(await prepareProgram(path, { ...given, ...more, changes, workDir, signal, mayFallBack: true }))
}
