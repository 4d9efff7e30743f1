/**
 * `hp-p2p check` tests whether a contract is deterministic, without a network. This file prepares the program and its
 * inputs, and prints the report. src/cli/debug/check runs the program in two different environments and compares the
 * results. For an adapted program, it also finds the settings that contract.json lacks.
 */

import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { type Command, Option } from 'commander'
import { formatCount } from '../../base/util/format.ts'
import { splitSavedLines } from '../../base/util/saved-text.ts'
import { ConfigError } from '../../config/index.ts'
import { describeStaleRead } from '../../users/reads/service/stale-read.ts'
import type { SettingsReport } from '../debug/check/adapters/find-settings.ts'
import type { Need, Settings } from '../debug/check/adapters/index.ts'
import { describeCoverage, describeFailedInputs, isAllRefused } from '../debug/check/coverage.ts'
import { describeLeak } from '../debug/check/describe-leak.ts'
import {
  describeHiddenErrors,
  describeMissingHomeFile,
  hasNeverStarted,
  withoutLogAdvice
} from '../debug/check/failures.ts'
import type { Subject } from '../debug/check/lab.ts'
import type { CheckReport } from '../debug/check/report.ts'
import { SpareCopies } from '../debug/check/spare-copies.ts'
import { type Contract, prepareContract } from '../devnet/contract.ts'
import { isDevkitFolder, readDevkitFolder, type Seed } from '../devnet/devkit.ts'
import { CliError, usageError } from '../errors.ts'
import { readNamedText } from '../named-file.ts'
import { untilSignal } from '../operator/long-task.ts'
import { collect, interfaceOption, type JsonOption, wholeNumber } from '../options.ts'
import {
  ADAPTER_HINT,
  type AdapterFlags,
  adapterOf,
  adapterOption,
  adapterOptionsOption,
  binargsOption,
  describeHiddenSettings,
  mayNeedAdapter,
  remedyUnder
} from '../project/adapters/index.ts'
import { CONTRACT_JSON, parseContractJson, readContractJson } from '../project/contract-json.ts'
import { listIncludable } from '../project/include.ts'
import { writeSettings } from '../project/write-settings.ts'
import { CheckProgress } from '../terminal/check-progress.ts'
import { printable, printableLines, printLine, printNote, printValue } from '../terminal/output.ts'
import { resolveUser } from '../user/named-user.ts'
import { inWorkFolder } from '../work-folder.ts'

/** `user` is the last `--user` before the input. */
interface Input {
  text: string
  user?: string | undefined
}

interface CheckOptions extends JsonOption, AdapterFlags {
  input?: Input[]
  user?: string[]
  inputs?: string
  interface?: 'fdlist' | 'hotpocket'
  rounds?: number
  write?: boolean
}

type Prepared = Seed | Contract
/** `written` is the file that `--write` has changed. */
type Report = CheckReport & Partial<SettingsReport> & { written?: string }

const PRINTED_LINE_MAX = 400

async function readInputFile(path: string): Promise<string[]> {
  const lines = splitSavedLines(await readNamedText(path)).filter((line) => line !== '')
  if (lines.length === 0) throw new CliError(`--inputs ${path} is empty: write one input on each line`)
  return lines
}

/** The author's own project wins over an example of the same name. */
const ownFirst = (named: string): string => (existsSync(named) ? resolve(named) : named)

async function prepare(
  named: string,
  isHotPocket: boolean,
  workDir: string,
  signal: AbortSignal,
  flags: AdapterFlags
): Promise<Prepared> {
  try {
    if (isHotPocket) return await readDevkitFolder(named, workDir)
    return await prepareContract(ownFirst(named), join(workDir, 'build'), signal, flags)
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

const formatPairs = (keys: object): string[] =>
  Object.entries(keys).map(([key, value]) => `  "${key}": ${JSON.stringify(value)}`)

function formatReport(report: Report, binsettings: unknown): string[] {
  const { needs = [], settings = {}, okWithSettings = report.ok, exectimeout, written } = report
  const runs = formatRuns({ ...report, ok: okWithSettings }, binsettings)
  const lines = needs.flatMap(({ problem, remedy }) => [problem, `  remedy: ${remedy}`])
  const pairs = formatPairs(settings)
  lines.push(
    ...(pairs.length > 0 && runs.length > 0 ? ['with these settings:', ...runs.map((line) => `  ${line}`)] : runs)
  )
  if (exectimeout !== undefined)
    lines.push(
      `its network needs more time for an execution: give \`dev\` and \`new\` the option --exectimeout ${exectimeout}`
    )
  if (written !== undefined) return [...lines, `wrote these settings into ${written}`]
  if (okWithSettings && pairs.length > 0)
    lines.push('in a project, `hp-p2p check . --write` puts all these settings into its contract.json')
  if (pairs.length > 0)
    lines.push('it needs these keys in contract.json, in place of those that it has:', '{', pairs.join(',\n'), '}')
  return lines
}

/** A command's error looks like a refusal. If most of its inputs get one, it lacks something, and little was checked. */
const listFailedInputs = (report: CheckReport, settings: unknown): string[] =>
  adapterOf(settings) === 'stdio' ? describeFailedInputs(report) : []

function formatRuns(report: CheckReport, settings: unknown): string[] {
  const { ok, ledgers, leaks, staleRead } = report
  const indent = (lines: string[]) => lines.map((line) => `  ${line}`)
  if (staleRead !== undefined) return describeStaleRead(staleRead)
  if (ok) {
    const same = `no difference found: ${formatCount(ledgers.length, 'ledger')} gave the same results in both environments`
    const failed = listFailedInputs(report, settings)
    const summary = failed.length > 0 ? 'the program failed on most inputs' : same
    const details = [...failed.map(shorten), ...describeCoverage(report)]
    return [isAllRefused(report) ? 'the contract refused every input' : summary, ...indent(details)]
  }
  const failed = ledgers.flatMap(({ seq, about, failure }) => (failure === null ? [] : [{ seq, about, ...failure }]))
  const lines = failed.flatMap(({ seq, about, reason, printed }, index) => [
    `ledger ${seq} (${about}) failed: ${withoutLogAdvice(reason)}`,
    ...(index === 0 && printed !== '' ? indent(withoutLogAdvice(printed).split('\n').map(shorten)) : [])
  ])
  const last = ledgers.at(-1)
  if (leaks.length > 0) lines.push(`ledger ${last?.seq} (${last?.about}) gave different results`)
  return [...lines, ...leaks.flatMap((leak) => describeLeak(leak, (cause) => remedyUnder(settings, cause)))]
}

/** Returns the key of each input's user, or none if no user is named. An input before all `--user`s has the first. */
async function findSenders(inputs: Input[], users: string[] = []): Promise<string[]> {
  const keys = new Map<string | undefined, string>()
  for (const user of new Set(users)) keys.set(user, await resolveUser(user))
  return inputs.flatMap(({ user = users[0] }) => keys.get(user) ?? [])
}

function subjectOf(seed: Prepared, senders: string[], copies: SpareCopies): Subject {
  const { binary, binargs, keys = {}, install } = seed
  return { senders, binary, binargs, extra: keys, ...('files' in seed ? copies.lendTo(seed) : { install }) }
}

interface AdaptedRun {
  senders: string[]
  copies: SpareCopies
  workDir: string
  signal: AbortSignal
  options: CheckOptions
  shown: CheckProgress
}

/** Checks an adapted program, and finds the settings that it lacks. */
async function checkAdapted(
  named: string,
  seed: Prepared,
  inputs: Uint8Array[],
  { senders, copies, workDir, signal, options, shown }: AdaptedRun
): Promise<SettingsReport> {
  const { SettingsSearch, describeEmptyFolders, listEmptyFolders, nameEntropy } = await import(
    '../debug/check/adapters/find-settings.ts'
  )
  const { adaptedCommandOf, settingsOf } = await import('../debug/check/lab.ts')
  const { root } = seed
  const amend = async (changes: Settings): Promise<Subject | string> => {
    try {
      // The proposals pass through the reader of contract.json, so that only valid ones are printed.
      const valid = parseContractJson(JSON.stringify({ binary: 'program', ...changes }), CONTRACT_JSON)
      const more = { isBuilt: true, changes: Object.fromEntries(Object.keys(changes).map((key) => [key, valid[key]])) }
      return subjectOf(
        await prepareContract(root ?? ownFirst(named), join(workDir, 'build'), signal, options, more),
        senders,
        copies
      )
    } catch (error) {
      if (error instanceof CliError || error instanceof ConfigError) return error.message
      throw error
    }
  }
  const json: Settings = root === undefined ? {} : await readContractJson(root)
  const project = {
    subject: subjectOf(seed, senders, copies),
    given: { ...json, adapteroptions: { ...json.adapteroptions, ...options.adapterOption } },
    amend,
    hidden: root === undefined ? [] : await listIncludable(root),
    listEmptyFolders: async (covered: string[]) => (root === undefined ? [] : await listEmptyFolders(root, covered))
  }
  const onTry = ({ key, value }: Need) => shown.note(printable(`trying "${key}": ${JSON.stringify(value)}`))
  const search = new SettingsSearch(project, inputs, {
    rounds: options.rounds,
    workDir,
    signal,
    progress: shown.progress,
    onTry
  })
  const report = await search.find()
  const command = adaptedCommandOf(search.subject)
  if (command !== null) await nameEntropy(report, command, settingsOf(search.subject), root, named)
  const { words: [program = '', ...args] = [], options: { data = [], local = [] } = {} } = command ?? {}
  // With -n, PHP reads no settings of the machine.
  if (!args.includes('-n')) report.notes.push(...describeHiddenSettings(program, settingsOf(search.subject)))
  if (root !== undefined) report.notes.push(...(await describeEmptyFolders(root, [...data, ...local])))
  report.notes.push(...describeMissingHomeFile(report.ledgers))
  if (command !== null) report.notes.push(...describeHiddenErrors(command, report.ledgers))
  return report
}

async function runCheck(named: string, options: CheckOptions): Promise<void> {
  const file = join(named, CONTRACT_JSON)
  if (options.write && !existsSync(file)) throw usageError(`--write needs a project, and there is no ${file}`)
  const ofLastUser = (texts: string[]): Input[] => texts.map((text) => ({ text, user: options.user?.at(-1) }))
  const filed = options.inputs === undefined ? [] : await readInputFile(options.inputs)
  const given = [...(options.input ?? []), ...ofLastUser(filed)]
  const isHotPocket = options.interface === undefined ? isDevkitFolder(named) : options.interface === 'hotpocket'
  const { checkContract } = await import('../debug/check/check.ts')
  const { adaptedCommandOf } = await import('../debug/check/lab.ts')
  let settings: unknown
  const shown = new CheckProgress()
  const report = await untilSignal((signal) =>
    inWorkFolder('check', async (workDir): Promise<Report> => {
      const seed = await prepare(named, isHotPocket, workDir, signal, options)
      const sent = given.length > 0 ? given : ofLastUser(seed.sample)
      const senders = await findSenders(sent, options.user)
      const copies = new SpareCopies(workDir)
      const subject = subjectOf(seed, senders, copies)
      settings = seed.keys?.binsettings
      if (seed.note !== null) printNote(seed.note)
      // A command gets them as it gets the lines that are typed into `dev`.
      const lineEnd = adapterOf(settings) === 'stdio' ? '\n' : ''
      const inputs = sent.map(({ text }) => Buffer.from(text + lineEnd))
      if (!isHotPocket && adaptedCommandOf(subject) !== null)
        return await checkAdapted(named, seed, inputs, { senders, copies, workDir, signal, options, shown })
      const { progress } = shown
      return await checkContract(subject, inputs, { rounds: options.rounds, isHotPocket, workDir, signal, progress })
    })
  ).finally(() => shown.end())
  const isEmpty = report.ok && isAllRefused(report)
  const isMostlyFailed = listFailedInputs(report, settings).length > 0
  const { settings: needed = {} } = report
  const isProven = report.okWithSettings && !isAllRefused(report) && !isMostlyFailed
  if (options.write && isProven && (await writeSettings(file, needed)))
    Object.assign(report, { ok: true, written: file })
  const failing = { ok: false, ...(isMostlyFailed && { okWithSettings: false }) }
  if (options.json) printValue(isEmpty || isMostlyFailed ? { ...report, ...failing } : report)
  else printLine(printableLines(formatReport(report, settings).join('\n')))
  for (const note of report.notes) printNote(`note: ${note}`)
  if (!report.hasEffect && !isHotPocket && mayNeedAdapter(settings)) printNote(ADAPTER_HINT)
  const lacksSettings = report.needs !== undefined && !report.ok
  if (lacksSettings && report.okWithSettings && !isMostlyFailed)
    throw new CliError('the program passes only with the proposed settings: change its contract.json, or add --write')
  if (lacksSettings) throw new CliError('the program fails even with the proposed settings')
  if (report.leaks.length > 0) throw new CliError('the contract is not deterministic')
  if (report.staleRead !== undefined) throw new CliError('the contract answers reads with outdated values')
  if (hasNeverStarted(report.ledgers)) throw new CliError('the server does not start, so nothing was checked')
  if (!report.ok) throw new CliError('the contract failed, so the check is incomplete: --input sends other inputs')
  if (isEmpty)
    throw new CliError(
      'no input was accepted, so the check is incomplete: --user names a user who may send them, and --input sends others'
    )
  if (isMostlyFailed)
    throw new CliError('most inputs failed, so the check is incomplete: fix what the program reports, or send others')
}

export function addCheckCommand(program: Command): void {
  const command = program.command('check')
  const collectInput = (text: string, previous: Input[] = []): Input[] => [
    ...previous,
    { text, user: command.opts<CheckOptions>().user?.at(-1) }
  ]
  command
    .argument('<program>', 'an executable, a project folder, a folder as for hpdevkit, or an example')
    .description(
      'Check that a contract is deterministic: run it in two different environments, and report why its results differ. For an adapted program, also find the settings that it needs.'
    )
    .option('--input <text>', "an input; may be repeated (default: the project's sample, or hello)", collectInput)
    .option('--inputs <file>', 'a file with one input on each line')
    .option(
      '--user <user>',
      'who sends the inputs that follow: a public key, a key file, or a name as in tests; may be repeated (default: a made-up user)',
      collect
    )
    .addOption(interfaceOption("the contract's interface; default: hotpocket for a folder with hp.cfg.override"))
    .addOption(adapterOption())
    .addOption(adapterOptionsOption())
    .addOption(binargsOption())
    .option(
      '--rounds <n>',
      'how many times to run the check, each with new processes and different random bytes (default: 4, for which a web server keeps running)',
      wholeNumber(1, 100)
    )
    .addOption(
      new Option(
        '--write',
        "put the proposed settings into the project's contract.json, if the check passes with them"
      ).conflicts(['adapter', 'adapterOption', 'binargs'])
    )
    .option('--json', 'print JSON')
    .addHelpText(
      'after',
      "\nInputs are sent as framed requests, as clients send them. A contract that does not answer a frame gets plain lines.\nThe jobs that the contract schedules run too. Exits with code 1 if results differ, or if the contract fails or refuses every input.\n\nExample:\n  hp-p2p check ./count.py --input 'add 2' --input get\n  hp-p2p check . --user admin.key --input 'open' --user alice --input 'order 7'"
    )
    .action(runCheck)
}
