/**
 * `deploy --dry-run` executes the new program on a copy of one node's state, and reports whether it would pass the
 * trial of a real deploy.
 */
import { join } from 'node:path'
import { adminPost, adminRequest } from '../../admin/index.js'
import { loadConfig } from '../../config/index.js'
import { ORIGINAL_PROGRAM } from '../../consensus/approvals.js'
import type { TrialReport } from '../../debug/try-program.js'
import { findProgram } from '../../governance/deploy/store.js'
import type { Hash } from '../../model/index.js'
import { CliError } from '../errors.js'
import { LONG_TASK_TIMEOUT_MS } from '../operator/long-task.js'
import { printable, printLine, printNote } from '../terminal/output.js'
import { warnOfProgramFaults } from './faults.js'
import { selectLastWords } from './undone.js'

export interface DryRunTarget {
  hash: Hash
  /** Puts the files into the store of a directory. It is missing for a program that is named by its hash. */
  store?: (dir: string) => Promise<void>
}

const NOT_HERE =
  'the program is not tried, because this node does not have its files: name its folder instead of its hash, or restart the node with this release, which fetches them'

/** Tries a program on a copy of the state of the node in `dir`. Throws CliError if it lacks the files. */
export async function tryOnCopy(
  dir: string,
  { hash, store }: DryRunTarget,
  workDir: string,
  signal: AbortSignal
): Promise<TrialReport> {
  const config = await loadConfig(dir, { checkFiles: false })
  const storeDir = store === undefined ? config.dir : join(workDir, 'store')
  await store?.(storeDir)
  const program = await findProgram(config, hash === ORIGINAL_PROGRAM ? undefined : hash, storeDir)
  if (program === null) throw new CliError(NOT_HERE)
  const { contractId, seq, lcl } = await adminRequest(dir, '/v1/status')
  const node = {
    config,
    contractId,
    agreed: (await adminRequest(dir, '/v1/config')).agreed,
    tip: { seq, hash: lcl },
    committedRoot: async () => (await adminRequest(dir, '/v1/state')).root,
    backUp: (path: string) =>
      adminPost(dir, '/v1/backup', { path, keys: false }, { timeoutMs: LONG_TASK_TIMEOUT_MS, signal })
  }
  const { tryProgram } = await import('../../debug/try-program.js')
  return await tryProgram(program, node, join(workDir, 'trial'), signal)
}

/** Ends a dry run. Throws CliError if the program would not pass its trial. */
export function finishDryRun(report: TrialReport | null, isJson: boolean): void {
  if (report?.unconfined) printNote(`the program ran without a sandbox: ${printable(report.unconfined)}`)
  if (report?.verdict === 'unknown')
    printNote('the program uses the party line, so a run on one node cannot tell whether it works')
  if (report?.verdict === 'failed' || report?.verdict === 'differs') {
    const isFailed = report.verdict === 'failed'
    for (const line of isFailed ? selectLastWords(report.lines) : report.lines) printNote(`  ${printable(line)}`)
    const what = isFailed ? `fails (${report.reason})` : 'gives another result in each run'
    throw new CliError(`on a copy of this node's state, the program ${what}: nothing is approved`)
  }
  for (const line of selectLastWords(report?.lines ?? [])) printNote(`  ${printable(line)}`)
  warnOfProgramFaults(report?.faults)
  if (isJson) return
  if (report?.verdict === 'passed')
    printLine(`The program ran on a copy of this node's state, in ${Math.round(report.durationMs)} ms.`)
  printLine('This was a dry run: nothing is approved.')
}
