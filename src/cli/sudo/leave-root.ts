/**
 * The one place where a command that root has started becomes the owner of what it works on. It runs before the
 * command's action, and so before any file of a node is read.
 *
 * The owner of a node chooses its program, and can put a link in place of any file. As that owner, the command can do
 * nothing that the owner could not do alone, so no later link or rename matters. owners.ts finds the owner.
 */
import { constants } from 'node:fs'
import { basename, join, resolve } from 'node:path'
import type { Command } from 'commander'
import { giveUpRoot } from '../../system/credentials.js'
import { setOwners } from '../../system/directory-owner.js'
import { PathWalk, withWalk } from '../../system/path-walk.js'
import { dirsOf, replaceDir } from '../default-dir.js'
import { CliError } from '../errors.js'
import { explainNoNode, markAsNoNode } from '../options.js'
import { DEV_NETWORK } from '../project/build.js'
import { listServiceDirs } from '../service/places.js'
import { accountOf } from '../service/tools.js'
import { pathOf } from '../start/help-layout.js'
import { become, mayAccess } from './become.js'
import {
  findNodeOwner,
  findPlaceOwner,
  findProgramOwner,
  findSquatted,
  isFixed,
  isTrusted,
  nameUser,
  type Ownership,
  warnOfStranger
} from './owners.js'

type Rule = (command: Command) => Promise<void>

async function goOnAs({ uid }: Ownership, options?: { builds: boolean }): Promise<void> {
  if (uid !== 0) become(await accountOf(uid), options)
}

/** A stranger could put a node there right after this look, so the command must not take another. */
async function refuseAbsent({ way, uid }: Ownership, dir: string): Promise<void> {
  if (!isFixed(way) || !isTrusted(uid) || (way.last.mode & 0o002) !== 0) throw await explainNoNode(dir)
}

/** The rule of every command that has no other. */
async function enterNodes(command: Command, { takesFile = false, needsPath = false } = {}): Promise<void> {
  const walk = new PathWalk()
  let isPinned = false
  try {
    const nodes = dirsOf(command)
      .filter((dir) => !(takesFile && dir === '-'))
      .map((dir) => ({ dir, ...findNodeOwner(walk, dir) }))
    for (const node of nodes) {
      if (node.found === 'folder') warnOfStranger(node, node.dir)
      else if (node.found === 'file' && takesFile) markAsNoNode(node.dir)
      else await refuseAbsent(node, node.dir)
    }
    const first = nodes.find(({ uid }) => uid !== 0)
    if (first === undefined) return
    if (nodes.some(({ uid }) => uid !== first.uid))
      setOwners(await Promise.all(nodes.map(async ({ dir, uid }) => [dir, await accountOf(uid)] as const)))
    await goOnAs(first)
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

/** @param getsSecrets the new directory gets a key or data that its owner has not had before */
function enterPlace(dir: string, { getsSecrets = false, builds = false } = {}): Promise<void> {
  return withWalk(async (walk) => {
    const owner = findPlaceOwner(walk, dir)
    const squatted = getsSecrets ? findSquatted(owner.way) : undefined
    if (squatted !== undefined)
      throw new CliError(
        `${squatted.path} belongs to ${nameUser(squatted.uid)}, who would get the node's key and data: name another place`
      )
    await goOnAs(owner, { builds })
  })
}

/** For a command that runs a program, perhaps on the network that `networkDir` keeps. */
function enterProgram(path: string | undefined, networkDir?: string, { mustExist = false } = {}): Promise<void> {
  return withWalk(async (walk) => {
    const node = networkDir === undefined ? undefined : findNodeOwner(walk, join(networkDir, 'node1'))
    const program = path === undefined ? undefined : findProgramOwner(walk, path)
    if (
      mustExist &&
      program?.found === 'absent' &&
      !isFixed(program.way) &&
      !isTrusted(program.stranger ?? program.uid)
    )
      throw new CliError(`there is no file or folder ${path}`)
    const place = networkDir === undefined ? undefined : findPlaceOwner(walk, networkDir)
    const owner = [node?.found === 'folder' && node, program?.found !== 'absent' && program?.uid && program, place]
    const [chosen] = owner.filter((each) => typeof each === 'object')
    if (chosen !== undefined && chosen.uid !== 0) return await goOnAs(chosen, { builds: true })
    if (node?.found === 'folder') warnOfStranger(node, networkDir as string)
    if (program !== undefined && program.found !== 'absent')
      warnOfStranger({ uid: 0, stranger: isTrusted(program.uid) ? program.stranger : program.uid }, path as string)
  })
}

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
    giveUpRoot()
  },
  query: (command) => enterNodes(command, { takesFile: true }),
  'ledger verify': (command) => enterNodes(command, { takesFile: true }),
  new: (command) => enterPlace(argumentOf(command), { builds: true }),
  init: (command) => enterPlace(argumentOf(command), { builds: true }),
  restore: (command) => enterPlace(argumentOf(command, 1), { getsSecrets: true }),
  join: async (command) => {
    await enterPlace(argumentOf(command), { getsSecrets: true })
    giveUpRoot()
  },
  check: (command) => enterProgram(argumentOf(command), undefined, { mustExist: !command.opts().adapter }),
  dev: (command) => enterProgram(argumentOf(command), join(argumentOf(command), DEV_NETWORK), { mustExist: true }),
  devnet: (command) => enterProgram(command.opts().contract, command.opts().dir),
  'service install': staysRoot,
  'service remove': staysRoot
}

export function leaveRoot(command: Command): Promise<void> {
  return (RULES[pathOf(command)] ?? enterNodes)(command)
}
