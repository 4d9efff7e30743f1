/**
 * `hp-p2p ledger export` and `import`, and `ledger verify` for an exported file. Such a file holds a range of ledgers
 * with their certificates, so that it can be verified without a node.
 */

import type { Command } from 'commander'
import { formatCount } from '../../base/util/format.ts'
import { describeAwaited } from '../../operator/admin-api/history-words.ts'
import { AdminError, MAX_SEQ } from '../../operator/admin-api/index.ts'
import type { ExportRequest } from '../../operator/admin-api/operations.ts'
import type { Recovery } from '../../storage/ledger/index.ts'
import { CliError } from '../errors.ts'
import { STDIO, withInputFile, withOutputFile } from '../named-file.ts'
import { addIdentityOption, type IdentityOption, readIdentities } from '../operator/age-options.ts'
import { noteIfCutOff } from '../operator/data-age.ts'
import { runLongTask } from '../operator/long-task.ts'
import { readFullNetworkId } from '../operator/network-id.ts'
import { loadBackup } from '../operator/node-api.ts'
import { orderArchive } from '../operator/order-archive.ts'
import type { RecoveryOption } from '../operator/recovery-option.ts'
import { type JsonOption, requireContractDir, wholeNumber } from '../options.ts'
import { formatRange, printable, printFields, printLine, printNote, printValue } from '../terminal/output.ts'

interface ExportCommandOptions extends JsonOption {
  from?: number
  to?: number
}

const loadPrograms = () => import('../../operator/export-programs.ts')

async function runExport(dir: string, file: string, options: ExportCommandOptions): Promise<void> {
  await requireContractDir(dir)
  await noteIfCutOff(dir)
  const range = { from: options.from, to: options.to }
  const { json } = options
  const exportWith = (body: Omit<ExportRequest, 'path'>) => {
    const write = orderArchive({ dir, route: '/v1/export', body, json }, async (target, task) => {
      const attach = (await loadPrograms()).attachPrograms(dir)
      return await (await loadBackup()).exportDirectory(dir, target, { ...range, ...task, attach })
    })
    return withOutputFile(file, { nodeDir: dir, json }, write)
  }
  const result = await exportWith({ ...range, replayable: true }).catch((error: unknown) => {
    if (!(error instanceof AdminError) || !error.message.startsWith('replayable:')) throw error
    printNote('note: the node runs an older release, so the file lacks the programs that an audit needs')
    return exportWith(range)
  })
  for (const note of result.notes ?? []) printNote(`note: ${printable(note)}`)
  if (result.awaitedBefore !== undefined) printNote(`note: the file lacks ${describeAwaited(result.awaitedBefore)}`)
  for (const { first, last } of result.apart ?? [])
    printNote(`note: a gap keeps ledgers ${first} to ${last} out of this file: export them with --from ${first}`)
  if (options.json) return printValue(result)
  if (file === STDIO) return
  printFields([
    ['file', result.path],
    ['bytes', String(result.bytes)],
    ['ledgers', formatRange(result.first, result.last)],
    ['digest of the file', result.digest]
  ])
}

/** Warns of a chain that has nothing but its base, which may be a ledger that never closed. */
export function noteUnconfirmed(first: number, last: number): void {
  if (last === 0 || first <= last) return
  printNote(`note: ledger ${last} is unconfirmed: only the ledger after it can prove that it was closed`)
}

async function runImport(dir: string, file: string, options: JsonOption & IdentityOption): Promise<void> {
  await requireContractDir(dir)
  const identities = await readIdentities(options, { 'the file': file === STDIO })
  const { importDirectory } = await loadBackup()
  const { importPrograms } = await loadPrograms()
  const result = await withInputFile(file, (source) =>
    runLongTask(options, (task) => importDirectory(dir, source, { ...task, identities, importPrograms }))
  )
  noteUnconfirmed(result.first, result.last)
  if (result.note !== undefined) printNote(`warning: ${result.note}`)
  if (options.json) return printValue(result)
  printFields([
    ['network id', await readFullNetworkId(dir, result.networkId)],
    ['ledgers in the file', formatRange(result.first, result.last)],
    ['new here', String(result.added)],
    ['outputs filled in', String(result.filled)],
    ['last ledger here', String(result.tip)]
  ])
}

/**
 * Throws unless the ledgers contain each recovery that `--recovery` names. A branch that a recovery has abandoned also
 * verifies, and must not be mistaken for the recovered chain.
 */
export function requireRecoveries({ recovery = [] }: RecoveryOption, found: Recovery[] = []): void {
  const missing = recovery.find((named) => !found.some(({ hash }) => hash === named))
  if (missing === undefined) return
  throw new CliError(
    `these ledgers do not hold the recovery ${missing}: they end before it, or belong to a branch that it has abandoned`
  )
}

export function printRecoveries(found: Recovery[] = []): void {
  for (const { seq, hash } of found) printLine(`ledger ${seq} is the recovery ${hash}: no quorum has signed it`)
}

/** Verifies a file of exported ledgers. */
export async function verifyFile(file: string, options: JsonOption & RecoveryOption): Promise<void> {
  const { verifyExport } = await loadBackup()
  const recoveries = new Set(options.recovery)
  const report = await withInputFile(file, (source) =>
    runLongTask({ ...options, isLogged: true }, (task) => verifyExport(source, { ...task, recoveries }))
  )
  requireRecoveries(options, report.recoveries)
  noteUnconfirmed(report.first, report.last)
  if (options.json) return printValue({ ok: true, ...report })
  const count = report.last - report.first + 1
  printLine(
    `${count} ledgers are sound: hashes, links and certificates; ${formatCount(report.milestones, 'change')} of the config`
  )
  printFields([
    ['network id', report.fullNetworkId],
    ['ledgers', formatRange(report.first, report.last)],
    ['last hash', report.lastHash]
  ])
  printRecoveries(report.recoveries)
}

export function addLedgerFileCommands(ledger: Command): void {
  ledger
    .command('export <dir> <file>')
    .description('Export ledgers with their proofs and programs to a new file; the node may be running.')
    .option(
      '--from <seq>',
      'first ledger; default: the oldest that is kept, or the first after a gap',
      wholeNumber(1, MAX_SEQ)
    )
    .option(
      '--to <seq>',
      'last ledger, followed by the one that records its result; default: the newest',
      wholeNumber(1, MAX_SEQ)
    )
    .option('--json', 'print JSON')
    .addHelpText('after', '\nExample:\n  hp-p2p ledger export ./node1 ./ledgers.hpl')
    .action(runExport)
  addIdentityOption(ledger.command('import <dir> <file>'))
    .description('Verify and add the ledgers of an export, or the older ledgers of a backup; the node must be stopped.')
    .option('--json', 'print JSON')
    .addHelpText('after', '\nExample:\n  hp-p2p ledger import ./node2 ./ledgers.hpl')
    .action(runImport)
}
