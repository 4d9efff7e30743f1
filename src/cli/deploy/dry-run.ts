/**
 * `deploy --dry-run` executes the new program on a copy of one node's state, and reports whether it would pass the
 * trial of a real deploy.
 */
import { join } from 'node:path'
import { maySkipMigration } from '../../base/compat/old-libraries.ts'
import type { Hash } from '../../base/model/index.ts'
import { shellWord } from '../../base/util/shell-word.ts'
import { loadConfig, type NodeConfig } from '../../config/index.ts'
import { ORIGINAL_PROGRAM } from '../../consensus/approvals.ts'
import { selectLastWords } from '../../contract/run/hints.ts'
import { findProgram } from '../../governance/deploy/store.ts'
import { adminExportState, adminRequest, type ProgramView } from '../../operator/admin-api/index.ts'
import type { TrialReport } from '../debug/try-program.ts'
import { CliError } from '../errors.ts'
import { printable, printLine, printNote } from '../terminal/output.ts'
import { printDataChanges } from './data-changes.ts'
import { warnOfProgramFaults } from './faults.ts'
import { describeTextChanges } from './text-diff.ts'

export interface DryRunTarget {
  hash: Hash
  program: ProgramView
  /** Puts the files into the store of a directory. It is missing for a program named by its hash, which a node fetches. */
  store?: (dir: string) => Promise<void>
}

const NOT_HERE =
  'the program is not tried, because this node does not have its files: restart the node with this release, which fetches them'

/** Finds a program's files. Those from a folder are stored below `workDir`, because a dry run adds none to the node. */
async function locate(config: NodeConfig, { hash, store }: DryRunTarget, workDir: string) {
  const storeDir = store === undefined ? config.dir : join(workDir, 'store')
  await store?.(storeDir)
  return await findProgram(config, hash === ORIGINAL_PROGRAM ? undefined : hash, storeDir)
}

/** Prints the changed lines, and for a fetched program how to compare all of it. */
export async function showTextChanges(dir: string, inForce: DryRunTarget, target: DryRunTarget, workDir: string) {
  const config = await loadConfig(dir, { checkFiles: false })
  const from = await locate(config, inForce, workDir)
  const to = await locate(config, target, workDir)
  if (from === null || to === null)
    return printNote('no lines are compared, because this node lacks the files of a program')
  const lines = await describeTextChanges({ ...inForce.program, bin: from.bin }, { ...target.program, bin: to.bin })
  if (lines.length === 0) return
  printLine(`${lines.join('\n')}\n`)
  // Without these options, diff skips added files and those with a zero byte, and their text could steer the terminal.
  if (target.store === undefined)
    printLine(printable(`To compare everything: diff -ruNa ${shellWord(from.bin)} ${shellWord(to.bin)} | cat -v`))
}

/** Tries a program on a copy of the state of the node in `dir`. Throws CliError if it lacks the files. */
export async function tryOnCopy(
  dir: string,
  target: DryRunTarget,
  { workDir, isTrusted }: { workDir: string; isTrusted: boolean },
  signal: AbortSignal
): Promise<TrialReport> {
  const config = await loadConfig(dir, { checkFiles: false })
  const program = await locate(config, target, workDir)
  if (program === null) throw new CliError(NOT_HERE)
  const { contractId, seq, lcl, sync } = await adminRequest(dir, '/v1/status')
  if (sync !== 'synced') printNote(`warning: this node is ${sync}, so the program is tried on a state that may be old`)
  const node = {
    config,
    contractId,
    agreed: (await adminRequest(dir, '/v1/config')).agreed,
    tip: { seq, hash: lcl },
    exportState: (aborted: AbortSignal) => adminExportState(dir, aborted)
  }
  const { tryProgram } = await import('../debug/try-program.ts')
  return await tryProgram(program, node, { workDir: join(workDir, 'trial'), isTrusted }, signal)
}

/**
 * The libraries up to release 0.12 skip an edited migration and let the ledger succeed, so the network would not roll the
 * deploy back. Such a program is therefore tried before it is approved. Nobody has asked for that run, and it has the
 * node's private files, so it takes place only in a sandbox without network.
 */
export async function tryForSkippedStep(dir: string, target: DryRunTarget, workDir: string, signal: AbortSignal) {
  // A node whose hp.cfg has become invalid since its start must still be able to approve a program.
  const config = await loadConfig(dir, { checkFiles: false }).catch(() => null)
  const program = config && (await locate(config, target, workDir))
  if (program !== null && !(await maySkipMigration(program.bin))) return
  if (program !== null && config?.contract.sandbox.mode === 'on' && config.contract.sandbox.network === 'none') {
    printNote('the program is first tried on a copy of the state: `hp-p2p init . --libraries` spares that')
    const report = await tryOnCopy(dir, target, { workDir, isTrusted: false }, signal)
    if (report.faults?.some(({ skipsStep }) => skipsStep)) finishDryRun(report, false)
    if (report.verdict === 'passed') return
  }
  printNote('warning: it is not known whether the program skips an edited migration: `--wait` fails if it does')
}

/** Ends a dry run. Throws CliError if the program would not pass its trial. */
export function finishDryRun(report: TrialReport | null, isJson: boolean): void {
  if (report?.unconfined) printNote(`the program ran without a sandbox: ${printable(report.unconfined)}`)
  if (report?.verdict === 'unknown')
    printNote('the program uses the party line, so a run on one node cannot tell whether it works')
  if (report?.verdict === 'failed' || report?.verdict === 'differs') {
    const isFailed = report.verdict === 'failed'
    for (const line of isFailed ? selectLastWords(report.lines) : report.lines) printNote(`  ${printable(line)}`)
    const what = isFailed ? `fails (${report.reason})` : 'gives a different result in each run'
    throw new CliError(`on a copy of this node's state, the program ${what}: nothing is approved`)
  }
  for (const line of selectLastWords(report?.lines ?? [])) printNote(`  ${printable(line)}`)
  warnOfProgramFaults(report?.faults)
  if (isJson) return
  if (report === null) printLine('The program was not run, so nothing but its files and settings is checked.')
  if (report?.verdict === 'unknown') printLine('Not checked: whether the program works, and what it does to the data.')
  if (report?.verdict === 'passed') {
    printLine(`The program ran on a copy of this node's state, in ${Math.round(report.durationMs)} ms.`)
    printLine('That was one ledger without requests, and a second run gave the same result.')
    printDataChanges(report.changes ?? [])
    printLine("Not checked: requests, reads, jobs that are not due yet, and the other validators' machines.")
  }
  printLine('This was a dry run: nothing is approved.')
}
