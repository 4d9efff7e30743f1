/**
 * `hp-p2p replay` executes agreed ledgers again on a copy of the state, and compares the results with the agreed ones,
 * optionally under a debugger. It reads a node's directory, or for an audit the files that an operator has handed over.
 * This file supplies the ledgers and prints the report; src/cli/debug/replay does the rest.
 */

import { mkdir, realpath } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { type Command, Option } from 'commander'
import { RESTART_KINDS, type RestartKind } from '../../base/model/server-memory.ts'
import { isFile, makeDirs } from '../../base/util/files.ts'
import { formatCount } from '../../base/util/format.ts'
import { isWithin } from '../../base/util/is-within.ts'
import { errorCodeOf } from '../../base/util/thrown.ts'
import { loadConfig, newScratchPath, removeAbandonedScratch } from '../../config/index.ts'
import { adminPost, adminRequest, MAX_SEQ } from '../../operator/admin-api/index.ts'
import type { AuditPeriod } from '../../operator/audit-files.ts'
import type { LedgerSource } from '../debug/replay/ledgers.ts'
import type { ReplayOptions, ReplayOutcome, ReplayReport, VERDICTS } from '../debug/replay/replay.ts'
import { CliError, usageError } from '../errors.ts'
import { addIdentityOption, type IdentityOption, readIdentities } from '../operator/age-options.ts'
import { LONG_TASK_TIMEOUT_MS, runLongTask } from '../operator/long-task.ts'
import { loadBackup, orOffline, readLedger, readLedgers } from '../operator/node-api.ts'
import { type RecoveryOption, recoveryOption } from '../operator/recovery-option.ts'
import { type JsonOption, readNetworkId, requireContractDir, wholeNumber } from '../options.ts'
import { requireOpenToOwner } from '../sudo/operator-files.ts'
import { printable, printableLines, printLine, printNote, printValue } from '../terminal/output.ts'
import { inWorkFolder, useAndRemove } from '../work-folder.ts'
import { printRecoveries, requireRecoveries } from './ledger-file.ts'

interface ReplayCommandOptions extends JsonOption, RecoveryOption, IdentityOption {
  network?: string
  seq?: number
  from?: number
  to?: number
  state?: string
  keep?: string
  shell?: boolean
  exec?: string
  rehearseStop?: RestartKind
}

const SHELL_HELP =
  '`run-contract` executes the ledger once, and `run-contract <debugger and program>` does so in a debugger.\n' +
  '$HP_INPUT holds its standard input. `exit` compares the result.'

async function openLedgers(dir: string, signal: AbortSignal): Promise<LedgerSource> {
  const show = async (ref: number | 'latest') => {
    const ledger = await readLedger(dir, ref)
    if (ledger === null) throw new CliError(`there is no ledger ${ref} in ${dir}`)
    return ledger
  }
  const [oldest] = await readLedgers(
    dir,
    () => adminRequest(dir, '/v1/ledgers?count=1&from=1'),
    (ledgers) => ledgers.ledgers(1, 1)
  )
  const tip = oldest === undefined ? 0 : (await show('latest')).seq
  return {
    first: oldest?.seq ?? 1,
    tip,
    rootAt: async (seq) => (await show(seq)).result.stateRoot,
    export: (path, range) =>
      orOffline(
        () => adminPost(dir, '/v1/export', { path, ...range }, { timeoutMs: LONG_TASK_TIMEOUT_MS, signal }),
        async () => (await loadBackup()).exportDirectory(dir, path, { ...range, signal })
      )
  }
}

async function makeKeptFolder(named: string, dir?: string): Promise<string> {
  const folder = resolve(named)
  if (dir !== undefined && isWithin(folder, resolve(dir)))
    throw usageError(`--keep ${named}: name a folder outside the node directory`)
  await makeDirs(dirname(folder))
  await mkdir(folder, { mode: 0o700 }).catch((error: unknown) => {
    throw errorCodeOf(error) === 'EEXIST' ? new CliError(`--keep ${named} already exists: name a new folder`) : error
  })
  return await realpath(folder)
}

function printReport({ from, to, counts, findings, printed, notes }: ReplayReport, verdicts: typeof VERDICTS): void {
  if (printed !== '') printLine(printableLines(printed))
  for (const { seq, verdict, lines } of findings) {
    printLine([`ledger ${seq} ${verdicts[verdict].words}`, ...lines].join('\n  '))
  }
  if (from < to) printLine(`ledgers ${from} to ${to}:`)
  for (const [verdict, { words }] of Object.entries(verdicts)) {
    const count = counts[verdict as ReplayOutcome]
    if (count === undefined) continue
    if (from < to) printLine(`  ${formatCount(count, 'ledger')} ${words}`)
    else if (findings.at(-1)?.seq !== from) printLine(`ledger ${from} ${words}`)
  }
  for (const note of notes) printNote(`note: ${printable(note)}`)
}

/** Replays the period that an operator's files cover. */
async function audit(files: string[], network: string, options: ReplayCommandOptions): Promise<void> {
  const { seq, from = seq, to = seq, keep, recovery: recoveries = [] } = options
  const identities = await readIdentities(options, {})
  const { openAudit } = await import('../../operator/audit-files.ts')
  const { replayLedgers, VERDICTS } = await import('../debug/replay/replay.ts')
  const { findSandboxLack } = await import('../../contract/index.ts')
  const run = async (folder: string, task: Pick<ReplayOptions, 'onProgress' | 'signal'>) => {
    const lack = await findSandboxLack()
    if (lack !== null) throw new CliError(`an audit runs the operator's programs only in a sandbox, and ${lack}`)
    const order = { ...task, files, network, recoveries, identities, from, to }
    const { config, period } = await openAudit(order, join(folder, 'files'))
    requireRecoveries(options, period.recoveries)
    const workDir = join(folder, 'copy')
    await makeDirs(workDir)
    const openSource = () => openLedgers(config.dir, task.signal)
    const range = { from: period.from, to: period.to }
    return { ...period, ...(await replayLedgers({ ...task, ...range, config, openSource, workDir, isAudit: true })) }
  }
  const report = await runLongTask({ ...options, isLogged: true }, async (task) =>
    keep === undefined ? inWorkFolder('replay', (folder) => run(folder, task)) : run(await makeKeptFolder(keep), task)
  )
  const period = `ledgers ${report.from} to ${report.to}, from ${report.fromTime} to ${report.toTime}`
  if (options.json) printValue(report)
  else {
    printPrograms(report.programs)
    printRecoveries(report.recoveries)
    printReport(report, VERDICTS)
    // Validators who have altered a result can also hand over an original program that gives it.
    const original = report.programs.find(({ isOriginal }) => isOriginal)
    const condition = original === undefined ? '' : `, provided that the original program is ${original.hash}`
    if (report.ok) printLine(`The audit has passed for ${period}${condition}.`)
  }
  if (!report.ok) throw new CliError(`the audit has failed for ${period}: not every agreed result is confirmed`)
}

function printPrograms(programs: AuditPeriod['programs']): void {
  for (const { first, last, hash, isOriginal } of programs) {
    const origin = isOriginal
      ? 'the original, whose hash no ledger names: compare it yourself'
      : 'as the validators approved'
    printLine(`ledgers ${first} to ${last} ran program ${hash}, ${origin}`)
  }
}

async function runReplay(paths: [string, ...string[]], options: ReplayCommandOptions): Promise<void> {
  const { seq, from = seq, to = seq, state, keep, shell, exec, network } = options
  if (from !== undefined && to !== undefined && from > to) throw usageError(`--from ${from} is after --to ${to}`)
  if (shell && seq === undefined) throw usageError('--shell needs one ledger: name it with --seq')
  if (keep !== undefined) await requireOpenToOwner(dirname(resolve(keep)), 'write to')
  if (network !== undefined) return await audit(paths, network, options)
  const [dir] = paths
  if (paths.length > 1 || options.recovery || options.identity || (await isFile(dir)))
    throw usageError("an audit of files needs --network, with the network's id from a source that you trust")
  await requireContractDir(dir)
  if (state !== undefined) await requireOpenToOwner(resolve(state), 'read')
  const { replayLedgers, VERDICTS } = await import('../debug/replay/replay.ts')
  const { startDebugger } = await import('../debug/replay/debugger.ts')
  const onStart = (folder: string): void => {
    if (shell)
      printNote(`This shell has the state from before ledger ${seq}, in ${folder}, without a sandbox.\n${SHELL_HELP}`)
  }
  const debug = shell || exec !== undefined ? startDebugger({ command: exec ?? null, onStart }) : undefined
  // The progress line is hidden for a debugger, just as for JSON.
  const report = await runLongTask({ json: options.json === true || debug !== undefined }, async (task) => {
    const openSource = () => openLedgers(dir, task.signal)
    const config = await loadConfig(dir, { checkFiles: false })
    const wanted = { from, to, state, debug, rehearsesStop: options.rehearseStop }
    const replay = (workDir: string) => replayLedgers({ ...task, ...wanted, config, openSource, workDir })
    if (options.rehearseStop) {
      // Nobody would know of a copy that a kill has left under TMPDIR, which may also lie in memory.
      await removeAbandonedScratch(dir)
      return await useAndRemove(await makeKeptFolder(newScratchPath(dir, 'replay')), replay)
    }
    return await (keep === undefined ? inWorkFolder('replay', replay) : replay(await makeKeptFolder(keep, dir)))
  })
  if (options.json) printValue(report)
  else printReport(report, VERDICTS)
  if (!report.ok) throw new CliError('not every agreed result is confirmed')
}

export function addReplayCommand(program: Command): void {
  const seq = wholeNumber(1, MAX_SEQ)
  const command = program
    .command('replay')
    .argument('<dir...>', "the node directory, or with --network an operator's exports and backups")
    .description('Re-execute agreed ledgers on a copy, and compare state and outputs; the node may be running.')
    .addOption(
      new Option('--network <id>', 'audit files, which must belong to the network with this full id')
        .argParser(readNetworkId)
        .conflicts(['shell', 'exec', 'state'])
    )
    .addOption(
      new Option('--seq <n>', 'replay only this ledger, and show what the contract prints')
        .argParser(seq)
        .conflicts(['from', 'to'])
    )
    .option('--from <seq>', 'first ledger; default: the oldest whose state is kept', seq)
    .option('--to <seq>', 'last ledger; default: the newest with an agreed result', seq)
    .option('--state <folder>', 'the state on which the first ledger ran, if the node has not kept it')
    .option('--keep <folder>', 'make the copy in this new folder, and leave it there')
    .addOption(
      new Option('--shell', 'open a shell in place of the contract, without a sandbox').conflicts(['exec', 'json'])
    )
    .option('--exec <command>', 'run this shell command in place of the contract, without a sandbox')
    .addOption(
      new Option('--rehearse-stop <kind>', 'for the node: stop an adapted server at the end')
        .choices(RESTART_KINDS)
        .hideHelp()
    )
    .addOption(recoveryOption())
  addIdentityOption(command)
    .option('--json', 'print JSON')
    .addHelpText(
      'after',
      "\nExample:\n  hp-p2p replay ./ledgers.hpl --network $ID\n  hp-p2p replay ./node1 --seq 12 --exec 'python3 -m pdb bin/contract.py'"
    )
    .action(runReplay)
}
