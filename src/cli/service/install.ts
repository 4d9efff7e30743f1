/**
 * `hp-p2p service install` makes a node a systemd service.
 *
 * It keeps no record of its own. Each run compares the machine with the goal and plans the difference, so the same
 * command serves for an update and after an interruption. Root writes no file into a node's directory, and
 * deletes none. That is done as the directory's owner, who could have put any link there.
 */
import { chmod, chown, lstat, realpath, stat } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { asUser, type User } from '../../base/system/credentials.ts'
import { findNodeProcess, refuseNewerFormat } from '../../base/system/directory-lock.ts'
import { withWalk } from '../../base/system/path-walk.ts'
import { exists, ifThere, listIfThere, makeDirs } from '../../base/util/files.ts'
import { PROXIED_HOST } from '../../base/util/own-service.ts'
import {
  checkPorts,
  contractPaths,
  loadConfig,
  type NodeConfig,
  readConfigValues,
  variableOf,
  writeConfig
} from '../../config/index.ts'
import { runDoctor } from '../commands/doctor.ts'
import { askBeforeStop, refuseLossOfKey } from '../commands/stop.ts'
import { CliError } from '../errors.ts'
import { findNodeOwner } from '../sudo/owners.ts'
import { printLine } from '../terminal/output.ts'
import {
  type BackupFlags,
  type BackupSettings,
  findBackupSettings,
  planFirstBackup,
  readBackupFlags,
  requireRemote
} from './backups.ts'
import { findDomain, planSite, readDomain, sitePathOf } from './caddy.ts'
import { isHalfMoved, moveNode, readPublicKey } from './move.ts'
import { ACCOUNT, NODES, type Service, serviceOf } from './places.ts'
import { carryOut, type PlanOptions, runSteps, type Step } from './plan.ts'
import {
  requireMovable,
  requirePackages,
  requireSettingsInFile,
  requireUnprivilegedPorts,
  requireVisiblePaths
} from './requirements.ts'
import { planSearchPath } from './search-path.ts'
import { refuseSharedPorts } from './shared-ports.ts'
import { accountOf, findAccount, findOwner, type OwnedFolder, runTool } from './tools.ts'
import { enableUnits, planUnits, showUnit, startNode } from './units.ts'

export interface InstallOptions extends PlanOptions, BackupFlags {
  domain?: string
  node?: string
}

/** What the operator has chosen anew. Null keeps what an earlier installation has. */
interface Choices {
  domain: string | null
  node: string | null
  backups: Partial<BackupSettings>
}

async function requireAccount(): Promise<User> {
  const account = await findAccount(ACCOUNT)
  if (account !== null && account.uid !== 0 && account.gid !== 0) return account
  throw new CliError(`the account ${ACCOUNT} must have a user and a group other than root`)
}

async function planAccount(): Promise<Step[]> {
  const steps: Step[] = []
  const account = (await findAccount(ACCOUNT)) && (await requireAccount())
  if (account === null) {
    const options = ['--system', '--user-group', '--no-create-home', '--home-dir', NODES, '--shell', '/bin/false']
    steps.push({ says: `create the account ${ACCOUNT}`, run: () => runTool('useradd', ...options, ACCOUNT) })
  }
  const run = async () => {
    const { uid, gid } = await requireAccount()
    await makeDirs(NODES, 0o700)
    await chmod(NODES, 0o700)
    await chown(NODES, uid, gid)
  }
  if (account === null || (await ifThere(stat(NODES)))?.uid !== account.uid)
    steps.push({ says: `make ${NODES} a private folder of ${ACCOUNT}`, run })
  return steps
}

/** Once a node has moved, its former path stands for its new one. */
async function findNode(given: string, service: Service): Promise<OwnedFolder> {
  if ((await ifThere(lstat(service.dir)))?.isSymbolicLink())
    throw new CliError(`${service.dir} is a link, through which the service may not write: mount the folder there`)
  for (const dir of [given, service.dir]) {
    if (!(await exists(contractPaths(dir).config)) && !(await isHalfMoved(dir))) continue
    // The account could put a link there at any time, and so have another user's node moved to it.
    const found = dir === service.dir ? null : await withWalk(async (walk) => findNodeOwner(walk, dir))
    if (found === null || found.way.last.path === (await ifThere(realpath(service.dir))))
      return { path: service.dir, owner: await findOwner(service.dir) }
    if (found.way.isWhole) return { path: found.way.last.path, owner: await accountOf(found.uid) }
  }
  throw new CliError(`${given} is not a node directory: \`hp-p2p new\` or \`hp-p2p join --no-start\` makes one`)
}

/** Returns true if the service's own node runs, and throws if the node was started in another way. */
async function checkRunning(dir: string, { unit }: Service): Promise<boolean> {
  const pid = await findNodeProcess(dir)
  if (pid !== null && String(pid) !== (await showUnit(unit, 'MainPID')))
    throw new CliError(`a node runs on ${dir} (process ${pid}): stop it with \`hp-p2p stop\`, and repeat this command`)
  return pid !== null
}

async function refuseSecondCopy({ dir, keys }: NodeConfig): Promise<void> {
  for (const other of (await listIfThere(NODES)).map((name) => join(NODES, name))) {
    const { config } = contractPaths(other)
    if (other !== dir && (await readPublicKey(config)) === keys.publicKey)
      throw new CliError(
        `${other} has the same key as ${dir}, and two nodes with one key can cast conflicting votes: install only the one that ran last, and keep no other in ${NODES}`
      )
  }
}

function planMove(node: OwnedFolder, { dir }: Service, verb: string): Step {
  return {
    says: `${verb} ${node.path} to ${dir}`,
    run: async () => moveNode(node, { path: dir, owner: await requireAccount() })
  }
}

/** Checks a node that lies elsewhere, and plans its move. */
async function planArrival(node: OwnedFolder, service: Service): Promise<[NodeConfig, Step[]]> {
  const config = await asUser(node.owner, async () => {
    const settings = await readConfigValues(node.path)
    await requireSettingsInFile(node.path, settings)
    await requireVisiblePaths(node.path, settings)
    await requireMovable(node.path, service)
    return await loadConfig(node.path)
  })
  await refuseSecondCopy(config)
  if (await exists(service.dir))
    throw new CliError(`${service.dir} already exists: rename ${node.path}, whose name becomes the service's`)
  return [config, [planMove(node, service, 'move')]]
}

/** Checks a node that is in its place. It has another owner if the operator has restored or moved it there. */
async function planTakeover({ path, owner }: OwnedFolder): Promise<[NodeConfig, Step[]]> {
  const isOwn = owner.uid === (await findAccount(ACCOUNT))?.uid && owner.uid === (await stat(NODES)).uid
  if (!isOwn) await requireSettingsInFile(path, await readConfigValues(path))
  // A former owner cannot enter the service's folder, so root reads for it. A drop-in may give a key that no command sees.
  const config = await (isOwn ? asUser(owner, () => loadConfig(path, { needsKey: false })) : loadConfig(path))
  await refuseSecondCopy(config)
  // chown follows no link, and changes the top folder last, so that an interrupted run is noticed.
  const run = async () => {
    // The top folder of a mounted disk is often root's, while the node in it is the operator's.
    for (const uid of new Set([(await lstat(contractPaths(path).cfg)).uid, owner.uid]))
      await runTool('chown', '-RPh', `--from=+${uid}`, `${ACCOUNT}:`, path)
  }
  return [config, isOwn ? [] : [{ says: `give ${path} to ${ACCOUNT}`, run }]]
}

function planProxySetting({ dir }: Service, { users, overridden }: NodeConfig): Step[] {
  const address = PROXIED_HOST
  if (users.proxies?.includes(address)) return []
  if (overridden?.includes('pubproxies'))
    throw new CliError(`add ${address} to ${variableOf('pubproxies')}, which overrides hp.cfg, and restart the node`)
  const pubproxies = [...(users.proxies ?? []), address]
  const write = async () => writeConfig(dir, { ...(await readConfigValues(dir)), pubproxies })
  return [{ says: `add ${address} to "pubproxies" in hp.cfg`, run: async () => asUser(await requireAccount(), write) }]
}

async function plan(given: string, service: Service, choices: Choices): Promise<Step[]> {
  const [searchPath, opening] = await planSearchPath(service, choices.node)
  const node = await findNode(given, service)
  if (await isHalfMoved(node.path)) {
    if (node.path === service.dir)
      throw new CliError(`the move to ${service.dir} was interrupted: repeat the command with the node's former path`)
    // The other steps depend on hp.cfg, which is back only after the move.
    const run = async () => runSteps(await plan(service.dir, service, choices))
    return [planMove(node, service, 'finish moving'), { says: `install ${service.dir}`, run }]
  }
  const isRunning = await checkRunning(node.path, service)
  // The node's socket could be a link to one that only root may use.
  if (isRunning) refuseLossOfKey(await asUser(node.owner, () => askBeforeStop(node.path)))
  await refuseNewerFormat(node.path)
  const [config, placing] = await (node.path === service.dir ? planTakeover(node) : planArrival(node, service))
  await refuseSharedPorts(config, service)
  const domain = choices.domain ?? (await findDomain(service))
  // A site that the operator has taken over still leads to the node.
  const isProxied = domain !== null || (await exists(sitePathOf(service)))
  const backups = { ...(await findBackupSettings(service)), ...choices.backups }
  await requirePackages({
    tar: 'tar',
    ...(config.contract.sandbox.mode !== 'off' && { bwrap: 'bubblewrap' }),
    ...(domain !== null && { caddy: 'caddy' }),
    ...(backups.copyTo !== null && { rclone: 'rclone' }),
    ...(backups.restic && { restic: 'restic' })
  })
  await requireRemote(backups)
  // For a node that is in its place, a drop-in may allow more, and a failed start costs nothing.
  if (node.path !== service.dir) {
    await requireUnprivilegedPorts(config)
    await checkPorts(config)
  }
  return [
    ...opening,
    ...(await planAccount()),
    ...placing,
    ...(domain === null ? [] : planProxySetting(service, config)),
    ...(await planUnits(service, { searchPath, backups, isProxied })),
    {
      says: `enable the start at boot, and the nightly backup into ${service.backups}`,
      run: () => enableUnits(service)
    },
    {
      says: `${isRunning ? 'restart' : 'start'} ${service.unit}`,
      run: async () => startNode(service, await requireAccount())
    },
    ...(domain === null ? [] : [await planSite(service, domain, config.users)]),
    ...(await planFirstBackup(service, node, backups, requireAccount))
  ]
}

export async function installService(given: string, options: InstallOptions): Promise<void> {
  const service = serviceOf(given)
  const domain = options.domain === undefined ? null : readDomain(options.domain)
  // The working directory may be the one that moves.
  const dir = resolve(given)
  const node = options.node === undefined ? null : resolve(options.node)
  const backups = await readBackupFlags(options)
  await carryOut(() => {
    process.chdir('/')
    return plan(dir, service, { domain, node, backups })
  }, options)
  if (options.dryRun) return
  printLine(`\nThe node runs as a service, in ${service.dir}. Run commands with sudo, as in \`sudo hp-p2p status\`.`)
  if (domain !== null)
    printLine(`Caddy gets a certificate once ${domain} leads to this machine, and its ports 80 and 443 are open.`)
  printLine('')
  await runDoctor(service.dir, {})
}
