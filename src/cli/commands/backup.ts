/**
 * `hp-p2p backup` and `hp-p2p restore`. A running node writes its own backup through the admin API. For a stopped node,
 * the command reads the directory itself. src/operator/backup has the file format.
 */

import { constants } from 'node:fs'
import { dirname, resolve } from 'node:path'
import type { Command } from 'commander'
import { hasLeftRoot } from '../../base/system/credentials.ts'
import { acquireNodeLock } from '../../base/system/directory-lock.ts'
import { shellWord } from '../../base/util/shell-word.ts'
import { listPorts, loadConfig, readSetting } from '../../config/index.ts'
import { describeHolds } from '../../operator/admin-api/hold-words.ts'
import type { BackupResult } from '../../operator/admin-api/index.ts'
import type { ArchiveSource, ArchiveTarget } from '../../operator/backup/archive.ts'
import type { RestoreReport } from '../../operator/backup/index.ts'
import { CliError, usageError } from '../errors.ts'
import { checkBinaryStdout, STDIO, withInputFile, withOutputFile } from '../named-file.ts'
import {
  addIdentityOption,
  addRecipientOptions,
  type IdentityOption,
  type RecipientOptions,
  readIdentities,
  readRecipients
} from '../operator/age-options.ts'
import { describeUnrenewed } from '../operator/approvals.ts'
import { noteIfCutOff } from '../operator/data-age.ts'
import { runLongTask, untilSignal } from '../operator/long-task.ts'
import { adviseOnEntry, loadRekey } from '../operator/new-key.ts'
import { loadBackup, readLedger } from '../operator/node-api.ts'
import { orderArchive } from '../operator/order-archive.ts'
import { type JsonOption, onlyOnce, requireContractDir, wholeNumber } from '../options.ts'
import { isServiceBackup, isServiceDir, serviceOf } from '../service/places.ts'
import { mayAccess } from '../sudo/become.ts'
import { isBeyondNode, requireNewFile } from '../sudo/operator-files.ts'
import {
  type Field,
  formatRange,
  formatTime,
  printable,
  printFields,
  printLine,
  printNote,
  printValue
} from '../terminal/output.ts'

const loadPrograms = () => import('../../governance/deploy/store.ts')

/** Says which answered writes a backup holds. */
function describeWrites({
  seq,
  timeMs,
  hasOpenInputs
}: Pick<BackupResult, 'seq' | 'timeMs' | 'hasOpenInputs'>): string {
  if (seq === 0) return 'This is the initial state, with no writes.'
  const held = `The state has every write of the ledgers before ${seq} (${formatTime(timeMs)}).`
  return hasOpenInputs ? `${held} The inputs of ledger ${seq} will run again, and their results may differ.` : held
}

type BackupFlags = JsonOption &
  RecipientOptions & { keys: boolean; keep?: number; copyTo?: string; restic?: boolean; allowMissingProgram?: boolean }
type BackupOptions = BackupFlags & { recipients: string[] | undefined }
type Backup = BackupResult & { copy?: string }

const isCopied = ({ copyTo, restic }: BackupOptions): boolean => copyTo !== undefined || restic === true

function writeTo(dir: string, target: ArchiveTarget, options: BackupOptions, signal?: AbortSignal): Promise<Backup> {
  const { keys, keep, recipients, allowMissingProgram, json } = options
  const body = { keys, keep, recipients, allowMissingProgram, prune: isCopied(options) ? false : undefined }
  const write = orderArchive({ dir, route: '/v1/backup', body, json }, async (to, task) => {
    const { backupDirectory } = await loadBackup()
    const { isProgramWhole } = await loadPrograms()
    return await backupDirectory(dir, to, { ...body, isProgramWhole, ...task })
  })
  return write(target, signal)
}

async function writeAndCopy(dir: string, folder: string, options: BackupOptions): Promise<Backup> {
  const { copyTo, keep } = options
  const write = () => writeTo(dir, folder, options)
  if (!isCopied(options) || keep === undefined) return await write()
  const steps = { write, findLedger: (seq: number) => readLedger(dir, seq), untilSignal }
  if (copyTo === undefined) {
    const { backUpToRepository } = await import('../../operator/backup/snapshots.ts')
    const { openRepository } = await import('../../operator/backup/restic.ts')
    return await backUpToRepository(dir, { folder, keep, open: openRepository }, steps)
  }
  const { backUpAndCopy } = await import('../../operator/backup/copies.ts')
  const { openDestination } = await import('../../operator/backup/rclone.ts')
  return await backUpAndCopy(
    dir,
    { folder, keep, open: (signal, note) => openDestination(copyTo, signal, note) },
    steps
  )
}

async function checkCopyOptions({ copyTo, keep, recipients, restic }: BackupOptions): Promise<void> {
  if (restic && (recipients !== undefined || copyTo !== undefined))
    throw usageError('--restic encrypts and copies by itself: leave out the recipients and --copy-to')
  if (restic && keep === undefined) throw usageError('--restic needs a folder of backups: add --keep')
  if (copyTo === undefined) return
  if (recipients === undefined) throw usageError('--copy-to sends only encrypted backups: add --recipient')
  if (keep === undefined) throw usageError('--copy-to needs a folder of backups: add --keep')
  ;(await import('../../operator/backup/rclone.ts')).parseDestination(copyTo)
}

async function keepBeyondNode(dir: string, folder: string, options: BackupOptions & { keep: number }): Promise<Backup> {
  if (isCopied(options)) throw usageError(`a copy needs a folder that the owner of ${dir} can write to`)
  const { keep, ...single } = options
  const { rotateAsRoot } = await import('../sudo/backup-folder.ts')
  return await rotateAsRoot(dir, {
    folder,
    keep,
    holdsKeys: options.keys,
    write: (send, signal) => writeTo(dir, send, single, signal)
  })
}

async function writeBackup(dir: string, file: string, options: BackupOptions): Promise<Backup> {
  const { keep } = options
  const isRotated = keep !== undefined
  // The command records a backup that it passes on, because the node cannot know whether it has arrived.
  const record = async (work: () => Promise<Backup>) =>
    options.keys ? (await loadBackup()).recordBackup(dir, work) : work()
  if (file === STDIO) {
    if (isRotated) throw usageError('--keep needs a folder, and not the standard output')
    checkBinaryStdout(options.json)
  } else {
    const path = resolve(file)
    if (!(await isBeyondNode(isRotated ? path : dirname(path), dir))) return await writeAndCopy(dir, path, options)
    if (isRotated && isServiceDir(dir))
      throw usageError(`--keep needs a folder that the service can write to: ${serviceOf(dir).backups}`)
    if (isRotated) return await record(() => keepBeyondNode(dir, path, { ...options, keep }))
    await requireNewFile(path)
  }
  return await record(() => withOutputFile(file, { nodeDir: dir }, (to, signal) => writeTo(dir, to, options, signal)))
}

async function runBackup(dir: string, file: string, flags: BackupFlags): Promise<void> {
  const options = { ...flags, recipients: await readRecipients(flags) }
  await checkCopyOptions(options)
  if (options.allowMissingProgram && options.keep !== undefined)
    throw usageError('--allow-missing-program takes no --keep, because whole backups would give way: name a file')
  await requireContractDir(dir)
  await noteIfCutOff(dir)
  const result = await writeBackup(dir, file, options)
  for (const note of result.notes ?? []) printNote(`note: ${note}`)
  if (options.json) return printValue(result)
  if (file !== STDIO)
    printFields([
      ['file', result.path],
      ...(result.copy === undefined ? [] : [['copy', result.copy] satisfies Field]),
      ['bytes', String(result.bytes)],
      ['ledger', String(result.seq)],
      ['state root', result.stateRoot]
    ])
  printNote(describeWrites(result))
  if (options.recipients !== undefined)
    printNote(
      'The backup is encrypted. Not checked: that you have its identity. `hp-p2p restore --identity` into a spare directory shows that.'
    )
  else if (options.keep === undefined)
    printNote('Not checked: that the file reads back. `hp-p2p restore` into a spare directory shows that.')
  if (!options.keys)
    printNote('Without its keys, it cannot bring this node back, so `hp-p2p status` does not count it.')
  if (result.lacksFiles)
    printNote(
      'warning: it lacks files, so `hp-p2p status` does not count it, and --keep spares the last complete one. Remove the cause, or move what the node does not need out of its directory.'
    )
  if (options.keys && options.recipients === undefined)
    printNote('The backup contains the secret key: whoever reads the file can vote as this node.')
}

/** What an operator must know before the restored node runs. */
async function adviceOf(report: RestoreReport): Promise<string[]> {
  if (report.isNewKey) {
    const { restrict } = (await loadConfig(report.dir, { checkFiles: false })).network
    return [
      `It has a new key and follows as an observer. To make it a validator, a quorum of operators runs this, where <dir> is the directory of another, running validator: hp-p2p unl add <dir> ${report.publicKey}`,
      'A backup without keys holds no private files. If the contract keeps any beside state/, such as a key, copy them from the old directory before the first start.',
      ...adviseOnEntry(restrict, report.publicKey)
    ]
  }
  const lines = [
    'Never run this node and the original at the same time: two nodes with one key can cast conflicting votes.',
    `If you restore the whole network, start all nodes, the one with the highest ledger first, and then run \`forget-votes\` on each validator. This one has ledger ${report.tip}. See "Restore the whole network" in docs/recovery.md.`
  ]
  if (report.isValidator && report.validators > 1)
    lines.push(
      'A backup holds no votes, so this validator abstains from the ledgers that it may have voted on, unless the quorum needs all validators.'
    )
  return lines
}

/** True if the node has a port or a certificate that it gets only through sudo. */
async function needsSudo(dir: string): Promise<boolean> {
  if (!hasLeftRoot()) return false
  const config = await loadConfig(dir, { checkFiles: false })
  const isClosed = Object.values(config.users.tls ?? {}).some((path) => !mayAccess(path, constants.R_OK))
  return isClosed || listPorts(config).some(({ port }) => port > 0 && port < 1024)
}

async function printNextStep(file: string, dir: string, report: RestoreReport): Promise<void> {
  const install = `sudo hp-p2p service install ${shellWord(dir)}`
  const run = `${(await needsSudo(report.dir)) ? 'sudo ' : ''}hp-p2p run ${shellWord(dir)}`
  if (process.getuid?.() === 0)
    printNote(
      'warning: the directory belongs to root, so `run` would start its contract as root. `service install` gives it an account of its own.'
    )
  if (isServiceBackup(file) || isServiceDir(dir))
    printLine(
      `Next: \`${install}\`, with the options that it had, such as --domain and --copy-to. If this was only a trial, delete the directory.`
    )
  else printLine(`Next: \`${run}\`${hasLeftRoot() ? `, or as a service \`${install}\`` : ''}.`)
  const when = report.hasObservers
    ? 'Its observers may have later ledgers, so once all nodes have started,'
    : 'If no node and no other backup has later ledgers, first'
  if (!report.isNewKey && report.isValidator && report.validators === 1)
    printLine(
      `But it was the only validator, so it closes no ledger, and requests wait, until you let it continue from ledger ${report.tip}. ${when} run: hp-p2p forget-votes ${shellWord(report.dir)}`
    )
}

async function noteAnnounced(dir: string): Promise<void> {
  const announce = await readSetting(dir, 'announce')
  if (!Array.isArray(announce) || announce.length === 0) return
  const named = printable(announce.join(', '))
  printNote(`hp.cfg tells other nodes to dial ${named}. If that does not lead here, change \`announce\` in it.`)
}

async function runRestore(
  file: string,
  dir: string,
  options: JsonOption & IdentityOption & { replay?: boolean; quick?: boolean }
): Promise<void> {
  if (isServiceBackup(file) && !hasLeftRoot() && process.getuid?.() !== 0 && !mayAccess(file, constants.R_OK))
    throw new CliError(`${file} belongs to a service: put \`sudo\` before the command`)
  const { restoreBackup } = await loadBackup()
  const { isProgramWhole } = await loadPrograms()
  const { replay, quick } = options
  const identities = await readIdentities(options, { 'the backup': file === STDIO })
  const restore = (source: ArchiveSource) =>
    runLongTask({ ...options, isLogged: true }, (task) =>
      restoreBackup(source, dir, { replay, quick, identities, isProgramWhole, ...task })
    )
  const report = await withInputFile(file, restore)
  if (report.isNewKey) {
    await using _lock = await acquireNodeLock(dir, 'command')
    await (await loadRekey()).adoptNewKey(dir, report.publicKey)
  }
  for (const note of report.notes) printNote(`note: ${note}`)
  if (options.json) return printValue(report)
  printFields([
    ['directory', report.dir],
    ['public key', report.publicKey],
    ['network id', report.fullNetworkId],
    ['ledgers', formatRange(report.first, report.tip)],
    ['state of ledger', String(report.seq)],
    ['state root', report.stateRoot]
  ])
  printNote(describeWrites(report))
  printNote(
    'The ledgers and the state are verified. Not checked: that the program runs on this machine, and whether other nodes have later ledgers.'
  )
  for (const line of await adviceOf(report)) printNote(line)
  await noteAnnounced(report.dir)
  for (const line of describeUnrenewed(report.approvals, dir)) printNote(line)
  for (const { cause, remedy } of describeHolds(dir, report.holds)) printNote(`note: ${cause}. Later, ${remedy}`)
  if (!(await loadConfig(report.dir, { checkFiles: false })).network.restrict)
    printNote(
      'This node admits everybody. If the network was closed since the backup, set "restrict": true in hp.cfg before you start it.'
    )
  await printNextStep(file, dir, report)
}

export function addBackupCommands(program: Command): void {
  const backup = program
    .command('backup <dir> <file>')
    .description(
      'Back up a running or stopped node into one new file: hp.cfg, contract, private files, ledgers and state.'
    )
    .option(
      '--keep <count>',
      'treat <file> as a folder, and keep this many backups in it; fewer if disk space is low',
      wholeNumber(1, 100_000)
    )
    .option('--no-keys', 'leave out the key pair and the private files: the restored node gets a new key')
    .option('--allow-missing-program', 'write the backup even if the program is missing or damaged')
  addRecipientOptions(backup)
    .option(
      '--copy-to <remote:path>',
      'with --keep and a recipient: keep the backups at this rclone destination too',
      onlyOnce('--copy-to')
    )
    .option('--restic', 'with --keep: keep the backups in RESTIC_REPOSITORY, and only the newest in the folder')
    .option('--json', 'print JSON')
    .addHelpText(
      'after',
      '\nExamples:\n  hp-p2p backup ./node1 ./node1.hpb\n  hp-p2p backup ./node1 ./backups --keep 14\n  hp-p2p backup ./node1 ./backups --keep 14 --restic\n  hp-p2p backup ./node1 ./backups --keep 14 --recipients-file recipients.txt --copy-to offsite:bucket/backups'
    )
    .action(runBackup)
  const restore = program
    .command('restore <file> <dir>')
    .description('Verify a backup, and create a node directory from it.')
    .option('--quick', 'restore only the newest ledgers; the others come from peers, or by `ledger import`')
    .option('--replay', 'also restore ledgers beyond the saved state; the program must repeat their results')
  addIdentityOption(restore)
    .option('--json', 'print JSON')
    .addHelpText(
      'after',
      '\nExamples:\n  hp-p2p restore ./node1.hpb ./node1\n  hp-p2p restore ./node1.hpb.age ./node1 --identity key.txt'
    )
    .action(runRestore)
}
