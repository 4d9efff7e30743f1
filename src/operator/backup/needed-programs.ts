/** A state is of use only with the program that its ledgers name, so a backup and a restore both look for that. */

import { basename, join, relative } from 'node:path'
import type { Hash } from '../../base/model/index.ts'
import { isReachable, listIfThere } from '../../base/util/files.ts'
import { findOriginalRoot, type NodeConfig } from '../../config/index.ts'
import type { SharedLedgers } from '../../storage/ledger/index.ts'
import { ArchiveError } from './errors.ts'

export interface ProgramCheck {
  /** Compares a deployed program of a node directory with its hash. Without it, programs are not checked. */
  isProgramWhole?: ((dir: string, hash: Hash) => Promise<boolean>) | undefined
}

const describeFault = (hash: Hash): string =>
  `program ${hash} is missing or damaged in the backup: the restored node needs a peer that has it`

/** Names the deployed programs that `dir` lacks for executing ledger `seq`, and for going back if that is a trial. */
async function findProgramFaults(
  dir: string,
  ledgers: SharedLedgers,
  seq: number,
  { isProgramWhole }: ProgramCheck
): Promise<string[]> {
  const config = await ledgers.configAt(seq + 1)
  const faults: string[] = []
  for (const hash of new Set([config?.program, config?.fallback])) {
    if (hash === undefined || (await isProgramWhole?.(dir, hash)) !== false) continue
    faults.push(describeFault(hash))
  }
  return faults
}

/** These run the file that their first argument names. */
const INTERPRETER = /^(node|python|(ba|da)?sh|ruby|perl|php|lua)[\d.]*$/

/** The original program's command, and behind an adapter's `--` the adapted one. */
function listCommands({ dir, contract, consensus }: NodeConfig): string[][] {
  // Such a program lies in the state.
  if (consensus.interface === 'hotpocket') return []
  const words = [relative(dir, contract.binary), ...contract.args]
  const isAdapted = contract.settings?.some((setting) => setting.startsWith('adapter=')) === true
  return isAdapted ? [words, words.slice(words.indexOf('--') + 1)] : [words]
}

const isInBin = (word: string): boolean => /^(\.\/)?bin\/./.test(word)

/** Lists the words of the original program's command that name something in bin/ which is not there. */
export async function listAbsentFiles(config: NodeConfig): Promise<string[]> {
  const root = await findOriginalRoot(config.dir)
  const absent: string[] = []
  for (const word of listCommands(config).flat().filter(isInBin)) if (!(await namesFile(root, word))) absent.push(word)
  return absent
}

/**
 * The original program has no hash, so this looks for the first file that each command needs. Any argument but the
 * executable and its script may name a file that need not exist, so it counts only if the node has started with it.
 */
async function findMissingOriginal(config: NodeConfig, absentAtStart: string[]): Promise<string | undefined> {
  const absent = await listAbsentFiles(config)
  const isNeeded = (word: string, at: number, [binary = '']: string[]) =>
    isInBin(word) && (at === 0 || (at === 1 && INTERPRETER.test(basename(binary))) || !absentAtStart.includes(word))
  return listCommands(config)
    .map((command) => command.find(isNeeded))
    .find((word) => word !== undefined && absent.includes(word))
}

/** An argument need not name a file. But if it names one in a bin/ that is empty or gone, the program is likely lost. */
async function findInEmptyBin(config: NodeConfig): Promise<string | undefined> {
  const word = listCommands(config).flat().find(isInBin)
  if (word === undefined) return undefined
  // The backup reads bin/ next, and then explains why it cannot.
  const names = await listIfThere(join(await findOriginalRoot(config.dir), 'bin')).catch(() => null)
  return names?.length === 0 ? word : undefined
}

/** An argument may only begin with a path, as a class path, a pattern or a shell's command does. */
async function namesFile(root: string, word: string): Promise<boolean> {
  const start = word.replace(/[\s:;,|&<>].*/s, '').replace(/[^/]*[*?[{$].*/s, '')
  return (await isReachable(join(root, word))) || (await isReachable(join(root, start)))
}

/**
 * Refuses a running node's backup that lacks the program in force, because it would pass for a good one, and push those
 * out of a folder. A stopped node's gets a note: it may be the step before a repair, which adds the program.
 *
 * @param absentAtStart what `listAbsentFiles` has found when the node started, if it runs
 * @returns notes on the programs that the backup may lack, and whether it has the one in force
 * @throws ArchiveError 'missing'
 */
export async function requireProgram(
  config: NodeConfig,
  ledgers: SharedLedgers,
  seq: number,
  options: ProgramCheck & { allowMissingProgram?: boolean | undefined },
  absentAtStart?: string[]
): Promise<{ notes: string[]; isWhole: boolean }> {
  if (options.isProgramWhole === undefined) return { notes: [], isWhole: true }
  const program = (await ledgers.configAt(seq + 1))?.program
  const notes = await findProgramFaults(config.dir, ledgers, seq, options)
  const file =
    program === undefined
      ? await findMissingOriginal(config, absentAtStart ?? (await listAbsentFiles(config)))
      : undefined
  const isWhole = program === undefined ? file === undefined : !notes.includes(describeFault(program))
  if (isWhole) {
    // That is only a guess, which may spare older backups, but refuses none.
    const word = program === undefined ? await findInEmptyBin(config) : undefined
    if (word === undefined) return { notes, isWhole }
    const note = `bin/ is empty, although the command names ${word}: put the program back, or any file if it needs none`
    return { notes: [...notes, note], isWhole: false }
  }
  const lack = file === undefined ? `program ${program} is missing or damaged` : `the program's ${file} is missing`
  if (options.allowMissingProgram || absentAtStart === undefined)
    return { notes: file === undefined ? notes : [...notes, `${lack} in the backup`], isWhole }
  const remedy = file === undefined ? 'deploy it again, or let the node fetch it from a peer' : 'put it back'
  throw new ArchiveError(
    'missing',
    `${lack}, so a restored node could not run: ${remedy}; --allow-missing-program saves the key and the data without it`
  )
}
