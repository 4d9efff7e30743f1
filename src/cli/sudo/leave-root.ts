/**
 * The one place where a command that root has started becomes the owner of what it works on. It runs before the
 * command's action, and so before any file of a node is read.
 *
 * The owner of a node chooses its program, and can put a link in place of any file. As that owner, the command can do
 * nothing that the owner could not do alone, so no later link or rename matters. owners.ts finds the owner.
 */
import { constants, existsSync } from 'node:fs'
import { basename, join, resolve } from 'node:path'
import type { Command } from 'commander'
import { currentUser, giveUpRoot, hasLeftRoot } from '../../base/system/credentials.ts'
import { setOwners } from '../../base/system/directory-owner.ts'
import { PathWalk, withWalk } from '../../base/system/path-walk.ts'
import { listPorts, loadConfig, ownVariables } from '../../config/index.ts'
import { dirsOf, replaceDir } from '../default-dir.ts'
import { CliError } from '../errors.ts'
import { explainNoNode, markAsNoNode } from '../options.ts'
import { DEV_NETWORK, EXAMPLES } from '../project/build.ts'
import { listServiceDirs } from '../service/places.ts'
import { accountOf } from '../service/tools.ts'
import { pathOf } from '../start/help-layout.ts'
import { become, mayAccess, mustStayRoot } from './become.ts'
import { lendCertificate } from './certificate.ts'
import {
  findNodeOwner,
  findPlaceOwner,
  findProgramOwner,
  findSquatted,
  findStandIn,
  isFixed,
  isSudo,
  isTrusted,
  nameUser,
  type Ownership,
  warnOfStranger
} from './owners.ts'

type Rule = (command: Command) => Promise<void>

/** For a project or a new directory. */
async function goOnAs(uid: number, options: { builds: boolean }): Promise<void> {
  if (uid === 0) return
  const account = await accountOf(uid)
  if (!(await mustStayRoot(account))) become(account, options)
}

/** A stranger could put a node there right after this look, so the command must not take another. */
async function refuseAbsent({ way, uid }: Ownership, dir: string): Promise<void> {
  if (!isFixed(way) || !isTrusted(uid) || (way.last.mode & 0o002) !== 0) throw await explainNoNode(dir)
}

/** The rule of every command that has no other. */
async function enterNodes(
  command: Command,
  { takesFile = false, takesFolder = false, needsPath = false } = {}
): Promise<void> {
  const walk = new PathWalk()
  let isPinned = false
  try {
    const nodes = dirsOf(command)
      .filter((dir) => !(takesFile && dir === '-'))
      .map((dir) => ({ dir, ...findNodeOwner(walk, dir) }))
    for (const node of nodes) {
      if (node.found === 'folder') warnOfStranger(node, node.dir)
      else if (node.found === 'file' && takesFile) markAsNoNode(node.dir)
      // A folder that is only read has no program and gets no file.
      else if (node.way.isWhole && takesFolder) return markAsNoNode(node.dir)
      else await refuseAbsent(node, node.dir)
    }
    const first = nodes.find(({ uid }) => uid !== 0)
    if (first === undefined) return
    if (nodes.some(({ uid }) => uid !== first.uid))
      setOwners(await Promise.all(nodes.map(async ({ dir, uid }) => [dir, await accountOf(uid)] as const)))
    become(await accountOf(first.uid))
    if (first.found === 'folder' && isTrusted(first.uid)) await lendCertificate(first.dir)
    // The owner may be unable to get there by this path, as to the volume of a container.
    for (const { dir, way, found, uid, isService } of needsPath ? [] : nodes) {
      if (found !== 'folder' || isService || uid !== first.uid || mayAccess(dir, constants.F_OK)) continue
      replaceDir(command, dir, way.last.pinned)
      isPinned = true
    }
  } finally {
    if (!isPinned) walk.close()
  }
}

const isLow = (port: number): boolean => port > 0 && port < 1024

/**
 * `sudo hp-p2p new` gives a node to the caller of sudo, who may add a low port later. Under sudo, no other owner gets
 * such a port. A unit of root's has no caller, and root has chosen the node that it names.
 */
async function getsLowPort(command: Command): Promise<boolean> {
  if (!hasLeftRoot() || (isSudo() && !isTrusted(currentUser().uid))) return false
  if (isLow(command.opts().adminport?.port ?? 0)) return true
  const dir = argumentOf(command)
  // `run` itself reports the faults of hp.cfg.
  const config = await loadConfig(dir, { checkFiles: false, variables: ownVariables() }).catch(() => null)
  return config !== null && listPorts(config).some(({ port }) => isLow(port))
}

/** True if the command gives its new node a port that only root may open. */
function hasLowPort(command: Command): boolean {
  const { peerport, tcpport, pubport, hpport } = command.opts()
  return [peerport, tcpport, pubport, hpport].some(isLow)
}

/**
 * @param getsSecrets the new directory gets a key or data that its owner has not had before
 * @param needsRoot the node stays root's if only root and the caller of sudo can change its place
 */
function enterPlace(dir: string, { getsSecrets = false, builds = false, needsRoot = false } = {}): Promise<void> {
  return withWalk(async (walk) => {
    const owner = findPlaceOwner(walk, dir)
    const squatted = getsSecrets ? findSquatted(owner.way) : undefined
    if (squatted !== undefined)
      throw new CliError(
        `${squatted.path} belongs to ${nameUser(squatted.uid)}, who would get the node's key and data: name another place`
      )
    if (owner.isService) become(await accountOf(owner.uid), { builds })
    else if (!(needsRoot && isTrusted(owner.uid) && isFixed(owner.way))) await goOnAs(owner.uid, { builds })
  })
}

/** For a command that runs a program, perhaps on the network that `networkDir` keeps. */
async function enterProgram(path: string | undefined, networkDir?: string): Promise<void> {
  const { node, program, place } = await withWalk(async (walk) => ({
    node: networkDir === undefined ? undefined : findNodeOwner(walk, join(networkDir, 'node1')),
    program: path === undefined ? undefined : findProgramOwner(walk, path),
    place: networkDir === undefined ? undefined : findPlaceOwner(walk, networkDir)
  }))
  const author = (program?.found === 'absent' ? findStandIn(program) : program?.uid) ?? 0
  if (node?.found === 'folder') {
    if (node.uid !== 0) return become(await accountOf(node.uid), { builds: true })
    if (isSudo() && !isTrusted(author))
      throw new CliError(
        `${networkDir} belongs to root, so the program of ${nameUser(author)} would run as root: remove that network, or give it to that user`
      )
    warnOfStranger(node, networkDir as string)
  } else if (author || place?.uid) return await goOnAs(author || (place?.uid as number), { builds: true })
  if (program !== undefined && program.found !== 'absent')
    warnOfStranger({ uid: 0, stranger: isTrusted(author) ? program.stranger : author }, path as string)
}

/** For `devnet`, the name of an example never means a file. */
const isExample = (name = ''): boolean => /^[a-z0-9-]+$/.test(name) && existsSync(join(EXAMPLES, name, 'contract.json'))

/** systemd sets INVOCATION_ID for the service itself, which an operator's own unit may start as root. */
function refuseOutsideUnit(dir: string): void {
  if (!process.env.INVOCATION_ID && listServiceDirs().includes(resolve(dir)))
    throw new CliError(`${dir} is a service: \`sudo systemctl start hp-p2p@${basename(resolve(dir))}\` starts it`)
}

const argumentOf = (command: Command, index = 0): string => command.processedArgs[index]

/** `service` changes the machine, and acts as a node's owner for each step on that node. */
const staysRoot: Rule = async () => {}

const RULES: Record<string, Rule> = {
  run: async (command) => {
    refuseOutsideUnit(argumentOf(command))
    // A contract could not follow a path that leads through this process's descriptor.
    await enterNodes(command, { needsPath: true })
    giveUpRoot({ keepsLowPorts: await getsLowPort(command) })
  },
  query: (command) => enterNodes(command, { takesFile: true }),
  'ledger verify': (command) => enterNodes(command, { takesFile: true }),
  replay: (command) => enterNodes(command, { takesFile: command.opts().network !== undefined }),
  'state hash': (command) => enterNodes(command, { takesFolder: true }),
  new: (command) => enterPlace(argumentOf(command), { builds: true, needsRoot: hasLowPort(command) }),
  init: (command) => enterPlace(argumentOf(command), { builds: true }),
  restore: (command) => enterPlace(argumentOf(command, 1), { getsSecrets: true }),
  join: async (command) => {
    await enterPlace(argumentOf(command), { getsSecrets: true, needsRoot: hasLowPort(command) })
    giveUpRoot()
  },
  check: (command) => enterProgram(argumentOf(command)),
  dev: async (command) => {
    await enterProgram(argumentOf(command), join(argumentOf(command), DEV_NETWORK))
    giveUpRoot()
  },
  devnet: async (command) => {
    const { contract, dir } = command.opts()
    await enterProgram(isExample(contract) ? undefined : contract, dir)
    giveUpRoot()
  },
  'service install': staysRoot,
  'service remove': staysRoot
}

export function leaveRoot(command: Command): Promise<void> {
  return (RULES[pathOf(command)] ?? enterNodes)(command)
}
