/** `hp-p2p service remove` takes back the units and the site. The node's directory, its backups and the account stay. */
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { asUser } from '../../base/system/credentials.ts'
import { exists } from '../../base/util/files.ts'
import { askBeforeStop, refuseLossOfKey, warnOfStandstill } from '../commands/stop.ts'
import { CliError } from '../errors.ts'
import { printLine, printNote } from '../terminal/output.ts'
import { findBackupSettings, formatBackupFlags } from './backups.ts'
import { findDomain, sitePathOf } from './caddy.ts'
import { examineCaddy, isCaddyRunning, planReload } from './caddy-server.ts'
import { examineFile } from './own-files.ts'
import { NODES, type Service, serviceOf, UNITS } from './places.ts'
import { carryOut, type PlanOptions, type Step } from './plan.ts'
import { findOwnNode } from './search-path.ts'
import { findOwner, runTool } from './tools.ts'
import { showUnit, unitsOf } from './units.ts'

async function plan(service: Service): Promise<Step[]> {
  const steps: Step[] = []
  // The timer goes first, so that it starts no further backup.
  for (const unit of unitsOf(service).reverse()) {
    if (await exists((await showUnit(unit, 'FragmentPath')) || join(UNITS, unit)))
      steps.push({ says: `stop and disable ${unit}`, run: () => runTool('systemctl', 'disable', '--now', unit) })
  }
  const site = sitePathOf(service)
  for (const path of [...unitsOf(service).map((unit) => join(UNITS, unit)), site]) {
    const { kind } = await examineFile(path)
    if (kind === 'foreign') printNote(`note: ${path} stays, because somebody else has written or edited it`)
    if (kind !== 'own') continue
    steps.push({ says: `delete ${path}`, run: () => rm(path) })
    if (path === site && (await isCaddyRunning())) steps.push(planReload(await examineCaddy()))
  }
  if (steps.length === 0 && !(await exists(service.dir)))
    throw new CliError(`there is no service named ${service.name}: \`systemctl list-units 'hp-p2p@*'\` lists them`)
  // The node's socket could be a link to one that only root may use.
  const status = (await exists(NODES)) ? await asUser(await findOwner(NODES), () => askBeforeStop(service.dir)) : null
  refuseLossOfKey(status)
  warnOfStandstill(status)
  return [...steps, { says: 'reload systemd', run: () => runTool('systemctl', 'daemon-reload') }]
}

export async function removeService(dir: string, options: PlanOptions): Promise<void> {
  const service = serviceOf(dir)
  let again = `sudo hp-p2p service install ${service.dir}`
  await carryOut(async () => {
    // Only the site records the domain.
    const domain = await findDomain(service)
    if (domain !== null) again += ` --domain ${domain}`
    const node = await findOwnNode(service)
    if (node !== null) again += ` --node ${node}`
    again += formatBackupFlags(await findBackupSettings(service))
    return await plan(service)
  }, options)
  if (options.dryRun) return
  printLine(`\nThe node's key and data stay in ${service.dir}, and its backups in ${service.backups}.`)
  printLine(`\`${again}\` starts it again.`)
}
