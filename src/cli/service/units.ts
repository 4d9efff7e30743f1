/**
 * Writes and starts a node's systemd units. Each node gets its own copies of the templates in cfg/, so that installing
 * or removing one never changes another. An operator's changes go into drop-ins, which stay untouched.
 */
import { lstat, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { asUser, type User } from '../../base/system/credentials.ts'
import { ifThere } from '../../base/util/files.ts'
import { PROXIED_VARIABLE } from '../../base/util/own-service.ts'
import { PACKAGE_DIR } from '../../base/util/package.ts'
import { adminRequest } from '../../operator/admin-api/index.ts'
import { CliError } from '../errors.ts'
import { printableLines, printNote } from '../terminal/output.ts'
import { type BackupSettings, fitBackupUnit } from './backups.ts'
import { examineFile, readOwnFile, writeOwnFile } from './own-files.ts'
import { type Service, UNITS } from './places.ts'
import type { Step } from './plan.ts'
import { runTool } from './tools.ts'

/** A node whose first execution is slow calls itself synced for half a second, and only then behind. */
const POLL_MS = 600
const START_MS = 300_000
/** After this time, `doctor` says what the node still waits for. */
const SYNC_MS = 30_000

export const unitsOf = ({ unit, backupUnit, timer }: Service): string[] => [unit, backupUnit, timer]

export const showUnit = (unit: string, property: string): Promise<string> =>
  runTool('systemctl', 'show', '--value', `--property=${property}`, unit)

/** Returns the PATH that an earlier installation has given the service. */
export async function readSearchPath({ unit }: Service): Promise<string | null> {
  const file = await examineFile(join(UNITS, unit))
  return file.kind === 'own' ? (/^Environment=PATH=(.*)$/m.exec(file.text)?.[1] ?? null) : null
}

export interface UnitSettings {
  searchPath: string
  backups: BackupSettings
  /** Caddy serves the node's users. */
  isProxied: boolean
}

export async function planUnits(service: Service, { searchPath, backups, isProxied }: UnitSettings): Promise<Step[]> {
  const steps: Step[] = []
  for (const unit of unitsOf(service)) {
    const [path, template] = [join(UNITS, unit), unit.replace(`@${service.name}`, '@')]
    const remedy = `put any changes of yours into \`sudo systemctl edit ${unit}\`, delete the file, and repeat this command`
    const before = await readOwnFile(path, remedy)
    // The new unit would take precedence, and so silently drop whatever the operator has changed there.
    if (before === null && (await ifThere(lstat(join(UNITS, template)))) !== null)
      throw new CliError(`${join(UNITS, template)} was installed by hand: ${remedy} for each node`)
    const shipped = await readFile(join(PACKAGE_DIR, 'cfg', template), 'utf8')
    const fitted = unit === service.backupUnit ? fitBackupUnit(shipped, backups) : shipped
    const proxied = isProxied && unit === service.unit ? `Environment=${PROXIED_VARIABLE}=1\n` : ''
    const text = fitted.replace('[Service]\n', `[Service]\nEnvironment=PATH=${searchPath}\n${proxied}`)
    if (text !== before) steps.push({ says: `write ${path}`, run: () => writeOwnFile(path, text) })
  }
  return steps
}

export async function enableUnits({ unit, timer }: Service): Promise<void> {
  await runTool('systemctl', 'daemon-reload')
  // --force replaces a link to a template that the operator has deleted.
  await runTool('systemctl', 'enable', '--force', unit, timer)
  await runTool('sync', '--file-system', UNITS)
  await runTool('systemctl', 'restart', timer)
}

/** Starts or restarts the node, and waits until it stays synced. If it ends instead, this prints its log and throws. */
export async function startNode({ unit, dir }: Service, account: User): Promise<void> {
  await runTool('systemctl', 'restart', unit)
  const pid = await showUnit(unit, 'MainPID')
  const startMs = performance.now()
  let wasSynced = false
  while (pid !== '0' && (await showUnit(unit, 'MainPID')) === pid) {
    const status = await asUser(account, () => adminRequest(dir, '/v1/status').catch(() => null))
    const waitedMs = performance.now() - startMs
    const isSynced = status?.sync === 'synced'
    if ((wasSynced && isSynced) || (status !== null && waitedMs > SYNC_MS)) return
    wasSynced = isSynced
    if (waitedMs > START_MS)
      throw new CliError(`the node is still starting: watch \`sudo journalctl -fu ${unit}\`, and repeat this command`)
    await delay(POLL_MS)
  }
  await runTool('journalctl', '--sync')
  printNote(printableLines(await runTool('journalctl', '--unit', unit, '--lines=10', '--output=cat')))
  throw new CliError(`the node in ${dir} does not start: fix the error in the log above, and repeat this command`)
}
