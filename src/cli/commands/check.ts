/**
 * `hp-p2p check` tests whether a contract is deterministic, without a network. This file prepares the program and its
 * inputs, and prints the report. src/debug/check runs the program in two different environments and compares the
 * results.
 */
import { existsSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import type { Command } from 'commander'
import { formatCount } from '../../base/format.js'
import { messageOf } from '../../base/thrown.js'
import { CAUSES, USUAL_CAUSES } from '../../compare/causes.js'
import { describeComparison } from '../../compare/compare.js'
import { describeStaleRead } from '../../compare/stale-read.js'
import type { CheckReport } from '../../debug/check/check.js'
import type { Need } from '../../debug/check/survey.js'
import { prepareContract } from '../devnet/contract.js'
import { isDevkitFolder, readDevkitFolder, type Seed } from '../devnet/devkit.js'
import { CliError } from '../errors.js'
import { untilSignal } from '../operator/long-task.js'
import { collect, interfaceOption, wholeNumber } from '../options.js'
import { ADAPTER_HINT, describeHiddenSettings, mayNeedAdapter, remedyUnder } from '../project/adapters/advice.js'
import { type AdapterFlags, adapterOption, binargsOption } from '../project/adapters/choice.js'
import { describeEmptyFolders } from '../project/adapters/empty-folders.js'
import { printableLines, printLine, printNote, printValue } from '../terminal/output.js'
import { inWorkFolder } from '../work-folder.js'

interface CheckOptions extends AdapterFlags {
  input?: string[]
  inputs?: string
  interface?: 'fdlist' | 'hotpocket'
  rounds: number
  json?: boolean
}

/** A Go map of two entries has the same order in three of four comparisons, so one round could miss it. */
const ROUNDS = 4
const PRINTED_LINE_MAX = 400

async function readInputFile(path: string): Promise<string[]> {
  let text: string
  try {
    // The decoder drops a byte order mark.
    text = new TextDecoder('utf-8', { fatal: true }).decode(await readFile(path))
  } catch (error) {
    throw new CliError(`--inputs ${path} cannot be read as UTF-8 text: ${messageOf(error)}`)
  }
  const lines = text.split(/\r?\n/).filter((line) => line !== '')
  if (lines.length === 0) throw new CliError(`--inputs ${path} is empty: write one input on each line`)
  return lines
}

async function prepare(
  named: string,
  isHotPocket: boolean,
  workDir: string,
  signal: AbortSignal,
  flags: AdapterFlags
): Promise<Seed> {
  try {
    if (isHotPocket) return await readDevkitFolder(named, workDir)
    // The author's own project wins over an example of the same name.
    return await prepareContract(existsSync(named) ? resolve(named) : named, join(workDir, 'build'), signal, flags)
  } catch (error) {
    // The errors name the devnet's option `--contract`, but here the program is a positional argument.
    throw error instanceof CliError ? new CliError(error.message.replace(/^--contract /, '')) : error
  }
}

/** Node.js prints the line that has thrown, which in a minified package fills screens. */
function shorten(line: string): string {
  const text = line.trimEnd()
  return text.length > PRINTED_LINE_MAX ? `${text.slice(0, PRINTED_LINE_MAX)}…` : text
}

function formatReport(report: CheckReport & { needs?: Need[] }, settings: unknown): string[] {
  const needs = (report.needs ?? []).flatMap(({ problem, remedy }) => [problem, `  remedy: ${remedy}`])
  return [...formatRuns(report, settings), ...needs]
}

function formatRuns({ ok, ledgers, leaks, staleRead }: CheckReport, settings: unknown): string[] {
  if (staleRead !== undefined) return describeStaleRead(staleRead)
  if (ok)
    return [`no difference found: ${formatCount(ledgers.length, 'ledger')} gave the same results in both environments`]
  const indent = (lines: string[]) => lines.map((line) => `  ${line}`)
  const failed = ledgers.flatMap(({ seq, about, failure }) => (failure === null ? [] : [{ seq, about, ...failure }]))
  const lines = failed.flatMap(({ seq, about, reason, printed }, index) => [
    `ledger ${seq} (${about}) failed: ${reason}`,
    ...(index === 0 && printed !== '' ? indent(printed.split('\n').map(shorten)) : [])
  ])
  const last = ledgers.at(-1)
  if (leaks.length > 0) lines.push(`ledger ${last?.seq} (${last?.about}) gave different results`)
  for (const leak of leaks) {
    const [name, usual] = leak.cause === null ? ['an unknown cause', `look for ${USUAL_CAUSES}`] : CAUSES[leak.cause]
    const remedy = (leak.cause && remedyUnder(settings, leak.cause)) ?? usual
    lines.push(`depends on: ${name}`, ...indent([...describeComparison(leak, ['one', 'other']), `remedy: ${remedy}`]))
  }
  return lines
}

async function runCheck(named: string, options: CheckOptions): Promise<void> {
  const given = [...(options.input ?? []), ...(options.inputs === undefined ? [] : await readInputFile(options.inputs))]
  const isHotPocket = options.interface === undefined ? isDevkitFolder(named) : options.interface === 'hotpocket'
  const { checkContract } = await import('../../debug/check/check.js')
  const { surveyProgram } = await import('../../debug/check/survey.js')
  const { adaptedCommandOf, settingsOf } = await import('../../debug/check/lab.js')
  let settings: unknown
  const report = await untilSignal((signal) =>
    inWorkFolder('check', async (workDir) => {
      const {
        binary,
        binargs,
        keys = {},
        install,
        sample,
        note
      } = await prepare(named, isHotPocket, workDir, signal, options)
      settings = keys.binsettings
      if (note !== null) printNote(note)
      const inputs = (given.length > 0 ? given : sample).map((text) => Buffer.from(text))
      const subject = { binary, binargs, extra: keys, install }
      const { needs, notes } = await surveyProgram(subject, inputs, workDir, signal)
      // Further rounds would show nothing new of a program that cannot keep its data.
      const rounds = needs.length > 0 ? 1 : options.rounds
      const runs = await checkContract(subject, inputs, { rounds, isHotPocket, workDir, signal })
      const adapted = adaptedCommandOf(subject)
      notes.push(...describeHiddenSettings(adapted?.words[0] ?? '', settingsOf(subject)))
      if (adapted !== null && existsSync(join(named, 'contract.json')))
        notes.push(...(await describeEmptyFolders(named, adapted.options.data ?? [])))
      return { ...runs, notes: [...runs.notes, ...notes], ...(needs.length > 0 && { ok: false, needs }) }
    })
  )
  if (options.json) printValue(report)
  else printLine(printableLines(formatReport(report, settings).join('\n')))
  for (const note of report.notes) printNote(`note: ${note}`)
  if (!report.hasEffect && !isHotPocket && mayNeedAdapter(settings)) printNote(ADAPTER_HINT)
  if (report.needs !== undefined)
    throw new CliError('the program would lose data: change its contract.json, and check again')
  if (report.leaks.length > 0) throw new CliError('the contract is not deterministic')
  if (report.staleRead !== undefined) throw new CliError('the contract answers reads with outdated values')
  if (!report.ok) throw new CliError('the contract failed, so the check is incomplete: --input sends other inputs')
}

export function addCheckCommand(program: Command): void {
  program
    .command('check')
    .argument('<program>', 'an executable, a project folder, a folder as for hpdevkit, or an example')
    .description(
      'Check that a contract is deterministic: run it in two different environments, and name what makes its results differ.'
    )
    .option('--input <text>', "an input; may be repeated (default: the project's sample, or hello)", collect)
    .option('--inputs <file>', 'a file with one input on each line')
    .addOption(interfaceOption("the contract's interface; default: hotpocket for a folder with hp.cfg.override"))
    .addOption(adapterOption())
    .addOption(binargsOption())
    .option(
      '--rounds <n>',
      'how often to run the check, each time with other random bytes',
      wholeNumber(1, 100),
      ROUNDS
    )
    .option('--json', 'print JSON')
    .addHelpText(
      'after',
      "\nInputs are sent as framed requests, as clients send them. A contract that does not answer a frame gets plain lines.\n\nExample:\n  hp-p2p check ./count.py --input 'add 2' --input get"
    )
    .action(runCheck)
}
