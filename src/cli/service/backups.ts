/**
 * Sets up how a service's nightly backups are encrypted and where they are copied, and makes the first one.
 *
 * The unit's command line is the only record of both, and everybody can read it. So it holds public keys and the name
 * of a remote. The credentials stay in a file of root's, which systemd hands to the backup's unit alone, while it runs.
 */
import { readFile, rm, stat } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { asUser, type User } from '../../base/system/credentials.ts'
import { ifThere } from '../../base/util/files.ts'
import { contractPaths } from '../../config/index.ts'
import { adminRequest, type BackupStatus } from '../../operator/admin-api/index.ts'
import { parseDestination } from '../../operator/backup/rclone.ts'
import { readBackupStatus } from '../../operator/backup/record.ts'
import { CliError, usageError } from '../errors.ts'
import { type RecipientOptions, readRecipients } from '../operator/age-options.ts'
import { printable, printNote } from '../terminal/output.ts'
import { examineFile } from './own-files.ts'
import { type Service, UNITS } from './places.ts'
import type { Step } from './plan.ts'
import { type OwnedFolder, runTool, ToolError } from './tools.ts'

const RCLONE_CONFIG = '/etc/hp-p2p/rclone.conf'
const RESTIC_ENV = '/etc/hp-p2p/restic.env'
/** Other characters have a meaning in a unit, and a comma begins parameters, which are often credentials. */
const DESTINATION = /^\w[\w.+@-]*:[\w./+@=-]*$/

export interface BackupFlags extends RecipientOptions {
  copyTo?: string
  restic?: boolean
  resetBackups?: boolean
}

export interface BackupSettings {
  recipients: string[]
  copyTo: string | null
  restic: boolean
}

const nameDestination = ({ copyTo, restic }: BackupSettings): string | null =>
  restic ? 'the restic repository' : copyTo

/** Returns what the options change. The rest stays as an earlier installation has it. */
export async function readBackupFlags(flags: BackupFlags): Promise<Partial<BackupSettings>> {
  const { copyTo, restic, resetBackups } = flags
  const recipients = await readRecipients(flags)
  if (copyTo !== undefined && parseDestination(copyTo) && !DESTINATION.test(copyTo))
    throw usageError(
      `a service's --copy-to is a remote's name and a path, of A-Z, a-z, 0-9 and "./_-+@=": put all else into ${RCLONE_CONFIG}`
    )
  return {
    ...(resetBackups && { recipients: [], copyTo: null, restic: false }),
    ...(restic && { restic }),
    ...(recipients && { recipients }),
    ...(copyTo && { copyTo })
  }
}

export function parseBackupUnit(text: string): BackupSettings {
  const line = /^ExecStart=.*$/m.exec(text)?.[0] ?? ''
  const recipients = Array.from(line.matchAll(/ --recipient (\S+)/g), ([, key]) => key as string)
  return { recipients, copyTo: / --copy-to (\S+)/.exec(line)?.[1] ?? null, restic: / --restic\b/.test(line) }
}

export async function findBackupSettings({ backupUnit }: Service): Promise<BackupSettings> {
  const file = await examineFile(join(UNITS, backupUnit))
  return parseBackupUnit(file.kind === 'own' ? file.text : '')
}

/** The options of `backup` and of `service install` alike, each after a space. */
export const formatBackupFlags = ({ recipients, copyTo, restic }: BackupSettings): string =>
  recipients.map((key) => ` --recipient ${key}`).join('') +
  (copyTo === null ? '' : ` --copy-to ${copyTo}`) +
  (restic ? ' --restic' : '')

export function fitBackupUnit(shipped: string, settings: BackupSettings): string {
  const text = shipped.replace(/^ExecStart=.*$/m, (line) => line + formatBackupFlags(settings))
  if (nameDestination(settings) === null) return text
  const lines = [
    // restic may reach its repository through rclone, and so gets the lines below too.
    ...(settings.restic ? [`EnvironmentFile=-${RESTIC_ENV}`] : []),
    `LoadCredential=rclone.conf:${RCLONE_CONFIG}`,
    '# Without its credentials, the copy fails, and the backup is made all the same.',
    'SetCredential=rclone.conf:#',
    'Environment=RCLONE_CACHE_DIR=/tmp/rclone',
    'EnvironmentFile=-/etc/hp-p2p/proxy.env',
    // The specifier %d needs a later systemd than credentials do.
    `ExecStart=/usr/bin/env RCLONE_CONFIG=\${CREDENTIALS_DIRECTORY}/rclone.conf `
  ]
  return text.replace('ExecStart=/usr/bin/env ', () => lines.join('\n'))
}

function warnIfOpen(path: string, mode: number): void {
  if ((mode & 0o044) !== 0) printNote(`warning: other users can read the credentials: run \`sudo chmod 600 ${path}\``)
}

/** Says why systemd would not find restic's settings in this text, or returns null. */
export function findResticLack(text: string): string | null {
  if (/^\ufeff|\0/.test(text)) return 'must be saved as UTF-8 without a byte order mark'
  if (/^\s*export\s/m.test(text)) return 'must not have "export" before a name'
  const isSet = (name: string) => new RegExp(`^\\s*${name}(_FILE|_COMMAND)? *= *\\S`, 'm').test(text)
  const missing = ['RESTIC_REPOSITORY', 'RESTIC_PASSWORD'].filter((name) => !isSet(name))
  return missing.length === 0 ? null : `must set ${missing.join(' and ')}`
}

/** Names the variables that end in what looks like a comment. A service may already depend on such a value. */
export const findCommented = (text: string): string[] =>
  Array.from(
    text.matchAll(/^[ \t]*(\w+) *= *(?:'[^']*'|"(?:[^"\\]|\\.)*"|[^'"\s].*?)[ \t]+#/gm),
    ([, name]) => name as string
  )

async function requireRepository({ recipients, copyTo }: BackupSettings): Promise<void> {
  if (recipients.length > 0 || copyTo !== null)
    throw usageError(
      '--restic takes the place of the recipients and --copy-to: give only one kind, with --reset-backups if the service has had the other'
    )
  const text = (await ifThere(readFile(RESTIC_ENV, 'utf8'))) ?? ''
  const lack = findResticLack(text)
  if (lack !== null) throw new CliError(`${RESTIC_ENV} ${lack}: see "Backups in restic" in docs/recovery.md`)
  for (const name of findCommented(text))
    printNote(`warning: in ${RESTIC_ENV}, the # and the rest of its line are part of ${name}, and not a comment`)
  warnIfOpen(RESTIC_ENV, (await stat(RESTIC_ENV)).mode)
}

/** Throws if no copy can succeed, before anything is changed. */
export async function requireRemote(settings: BackupSettings): Promise<void> {
  const { recipients, copyTo, restic } = settings
  if (restic) return await requireRepository(settings)
  if (copyTo === null) return
  if (recipients.length === 0) throw usageError('--copy-to sends only encrypted backups: add --recipient')
  const { remote } = parseDestination(copyTo)
  const found = await ifThere(stat(RCLONE_CONFIG))
  const listRemotes = ['rclone', 'listremotes', '--ask-password=false', '--config', RCLONE_CONFIG]
  const listed = found && (await runTool('env', `PATH=${process.env.PATH}`, ...listRemotes))
  if (found === null || !listed?.split('\n').includes(`${remote}:`))
    throw new CliError(
      `${RCLONE_CONFIG} has no remote "${remote}": set it up with \`sudo rclone config --config ${RCLONE_CONFIG}\`, and repeat this command`
    )
  warnIfOpen(RCLONE_CONFIG, found.mode)
}

/** Says why the record does not show a backup with these settings, or returns null. */
function findLack(
  { last, failure, copy }: BackupStatus,
  { recipients, copyTo, restic }: BackupSettings
): string | null {
  if (failure !== null) return failure.reason
  if (last === null) return 'none is recorded'
  const overridden = (what: string) => `the unit lacks ${what}: take ExecStart= out of its drop-in`
  if (recipients.length > 0 && !last.path.endsWith('.age')) return overridden('encrypted it')
  if (copyTo === null && !restic) return null
  const isCopied = restic ? copy?.destination.startsWith('restic:') : copy?.destination === copyTo
  return isCopied ? (copy?.failure?.reason ?? null) : overridden('copied it')
}

async function backUpNow(service: Service, settings: BackupSettings, account: User): Promise<void> {
  const { dir, backupUnit } = service
  const isAsked = settings.recipients.length > 0 || settings.restic
  const status = await asUser(account, () => adminRequest(dir, '/v1/status').catch(() => null))
  // A node that has only just joined may have nothing to save, and its failure would raise an alert.
  if (!isAsked && status?.sync !== 'synced')
    return printNote('note: the node is not in sync yet, so that waits for tonight')
  const ofUnit = await runTool('systemctl', 'start', backupUnit).then(
    () => null,
    (error: unknown) =>
      error instanceof ToolError ? `\`sudo journalctl -u ${backupUnit}\` says why` : Promise.reject(error)
  )
  const lack = findLack(await asUser(account, async () => readBackupStatus(dir)), settings) ?? ofUnit
  if (lack === null) return
  if (!isAsked) return printNote(printable(`warning: the backup has failed: ${lack}`))
  throw new CliError(
    printable(
      `the node runs, but its backup has failed: ${lack}. Fix that, and run \`sudo systemctl start ${backupUnit}\``
    )
  )
}

/** A repeated installation makes no backup without need, because each one pushes an older one out. */
export async function planFirstBackup(
  service: Service,
  node: OwnedFolder,
  settings: BackupSettings,
  getAccount: () => Promise<User>
): Promise<Step[]> {
  const before = await findBackupSettings(service)
  const status = await asUser(node.owner, async () => readBackupStatus(node.path))
  const steps: Step[] = []
  const [former, destination] = [nameDestination(before), nameDestination(settings)]
  if (former !== null && destination === null) {
    const forget = () => rm(contractPaths(service.dir).lastCopy, { force: true })
    steps.push({ says: `stop copying to ${former}`, run: async () => asUser(await getAccount(), forget) })
  }
  const isCurrent =
    formatBackupFlags(before) === formatBackupFlags(settings) &&
    findLack(status, settings) === null &&
    dirname(status.last?.path ?? '') === service.backups
  if (isCurrent) return steps
  const kind = settings.recipients.length > 0 ? 'an encrypted backup' : 'a backup'
  const says = `make ${kind} now${destination === null ? '' : `, and copy it to ${destination}`}`
  return [...steps, { says, run: async () => backUpNow(service, settings, await getAccount()) }]
}
