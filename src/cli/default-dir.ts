/**
 * Lets operators leave out the `<dir>` argument, which names a node directory. The default is $HP_P2P_DIR,
 * or else the only node directory at or directly below the working directory, or else the machine's only service.
 * A service's name also stands for its directory.
 */
import { existsSync, readdirSync, statSync } from 'node:fs'
import { basename, join, resolve } from 'node:path'
import { Command, type Help, type ParseOptionsResult } from 'commander'
import { pidPath } from '../base/system/directory-lock.ts'
import { PathWalk } from '../base/system/path-walk.ts'
import { orElse } from '../base/util/thrown.ts'
import { contractPaths } from '../config/index.ts'
import { CliError } from './errors.ts'
import { DEV_NETWORK } from './project/build.ts'
import { listServiceDirs } from './service/places.ts'
import { GroupedHelp } from './start/help-layout.ts'
import { findNodeOwner, isTrusted } from './sudo/owners.ts'
import { printable, printNote } from './terminal/output.ts'

export const DEFAULT_DIR_HELP = '[dir] defaults to $HP_P2P_DIR, the only node here, or the only service.'

/** These commands create their directory, so they never default to an existing directory. */
const CREATING = new Set(['new', 'join', 'restore'])
/** These commands cannot be undone, or do not work on a node's directory. */
const WITHOUT_DEFAULT = new Set(['rekey', 'forget-votes', 'recover', 'init', 'dev'])
/** `service` reads names itself. `rekey` is mostly meant for a copy, which may have the name of the service. */
const WITHOUT_NAMES = new Set([...CREATING, 'install', 'remove', 'rekey'])
const NAMED_MAX = 5
const DEV_NODE = join(DEV_NETWORK, 'node1')

/** A stop empties the file. */
const hasPid = (dir: string): boolean => existsSync(pidPath(dir)) && statSync(pidPath(dir)).size > 0

/** A running node counts even if it has lost its hp.cfg. */
export const hasConfig = (dir: string): boolean => existsSync(contractPaths(dir).config) || hasPid(dir)

/** Anybody can leave a node in a folder such as /tmp, and root must not take that for the one that it means. */
function isStrangers(dir: string): boolean {
  if (process.getuid?.() !== 0) return false
  using walk = new PathWalk()
  try {
    const { uid, isService } = findNodeOwner(walk, dir)
    return !isService && !isTrusted(uid)
  } catch (error) {
    if (error instanceof CliError) return true
    throw error
  }
}

/** Returns the working directory if it is a node directory, and otherwise the node directories in it. */
function findDirsHere(): string[] {
  try {
    const here = process.cwd()
    return hasConfig(here) ? ['.'] : readdirSync(here).filter((name) => hasConfig(join(here, name)))
  } catch {
    // A working directory that is unreadable or gone offers no default.
    return []
  }
}

function hasDevNodeHere(): boolean {
  return orElse(() => hasConfig(join(process.cwd(), DEV_NODE)), false)
}

/** A backup that was restored as a trial would silently stand in for the service, whose key it has. */
function warnOfServices(dir: string): void {
  const services = listServiceDirs()
  if (services.length === 0 || services.includes(dir)) return
  const note = `note: this command works on ${dir}, and not on the service. For that, name ${services.join(' or ')}. Never run a copy of a service's node.`
  printNote(printable(note))
}

const listSome = (dirs: string[]): string =>
  [...dirs.slice(0, NAMED_MAX), ...(dirs.length > NAMED_MAX ? ['…'] : [])].join(', ')

/** Returns the directory for a command that names none, or exits with a usage error. */
function defaultDir(command: Command): string {
  if (process.env.HP_P2P_DIR) return process.env.HP_P2P_DIR
  const all = findDirsHere()
  const here = all.filter((dir) => !isStrangers(dir))
  // In a project with a network of `dev`, only sudo shows that the real node is meant.
  const isSudo = process.env.SUDO_COMMAND?.includes('hp-p2p')
  const mayMeanService = here.length === 0 && (!hasDevNodeHere() || isSudo)
  const dirs = mayMeanService ? listServiceDirs() : here
  if (isSudo && here.length === 1) warnOfServices(resolve(here[0] as string))
  if (dirs.length === 1) {
    if (here.length < all.length) printNote(printable(`note: this command works on ${resolve(dirs[0] as string)}`))
    return dirs[0] as string
  }
  // That is the node whose address `dev` shows first, and a token works only where it was made.
  if (dirs.length === 0 && hasDevNodeHere() && command.parent?.name() === 'integration') return DEV_NODE
  if (dirs.length === 0 && hasDevNodeHere())
    return command.error(`this folder is a project, not a node: name one of the nodes of \`dev\`, such as ${DEV_NODE}`)
  const none = all.length === 0 ? 'none is here' : `root does not choose another user's (${listSome(all)})`
  const found = dirs.length === 0 ? none : `several are here (${listSome(dirs)})`
  const usage = `${command.name()} ${command.usage().replace(/\[(options|command)\] /g, '')}`
  return command.error(`the node directory is missing, and ${found}: name it (${usage}), or set HP_P2P_DIR`)
}

/** Returns the directory of the service that has this name, unless the word names a node here. */
function findService(word: string): string | undefined {
  const dir = listServiceDirs().find((each) => basename(each) === word)
  if (dir === undefined) return undefined
  if (!hasConfig(word)) return process.getuid?.() === 0 || !existsSync(word) ? dir : undefined
  if (!isStrangers(word)) return undefined
  printNote(printable(`note: this command works on ${dir}, because ./${word} is another user's`))
  return dir
}

/** Says where a command's directories stand among its words. */
interface DirPlaces {
  first: number
  /** How many words follow the last directory, or null if there is only one. */
  after: number | null | ((words: string[]) => number)
  isMissing(words: string[]): boolean
}

const OWN_PLACES = new WeakMap<Command, () => DirPlaces>()

/** For a command whose usage does not tell where its directories stand, or when they are left out. */
export function placeDirs(command: Command, places: () => DirPlaces): void {
  OWN_PLACES.set(command, places)
}

export const mayBeDir = (word: string): boolean =>
  word.includes('/') || existsSync(resolve(word)) || listServiceDirs().some((dir) => basename(dir) === word)

function placesOf(command: Command): DirPlaces | null {
  const own = OWN_PLACES.get(command)
  if (own !== undefined) return own()
  // The usage also names the words that a variadic argument holds, as in `<dir...> <key>`.
  const usage = command.usage().replace(/\[(options|command)\]/g, '')
  const wanted: string[] = usage.match(/<[^>]+>|\[[^\]]+\]/g) ?? []
  const first = wanted.findIndex((word) => /^.dir(\.\.\.)?.$/.test(word))
  if (first < 0) return null
  const required = wanted.filter((word) => word.startsWith('<')).length
  const isMissing = (words: string[]): boolean => {
    // In `backup node1` the file is missing, and not the directory.
    if (words.length === required - 1) return !words.some(hasConfig)
    // With an optional argument, only the word itself tells `peers name KEY NAME` from `peers name DIR KEY`.
    return words.length >= required && words.length < wanted.length && !mayBeDir(words[first] as string)
  }
  return { first, after: wanted[first]?.includes('...') ? wanted.length - first - 1 : null, isMissing }
}

function indexDirs(command: Command, words: string[]): number[] {
  const places = placesOf(command)
  if (places === null) return []
  const after = typeof places.after === 'function' ? places.after(words) : places.after
  const end = after === null ? places.first + 1 : words.length - after
  return [...words.keys()].slice(places.first, Math.max(end, 0))
}

/** Returns the directories that a parsed command works on. */
export function dirsOf(command: Command): string[] {
  return indexDirs(command, command.args).map((index) => command.args[index] as string)
}

/** Makes a parsed command reach one of its directories by another path. */
export function replaceDir(command: Command, dir: string, path: string): void {
  const replace = (word: unknown): unknown => (Array.isArray(word) ? word.map(replace) : word === dir ? path : word)
  const first = placesOf(command)?.first ?? 0
  command.processedArgs[first] = replace(command.processedArgs[first])
}

const markOptional = (command: Command, usage: string): string =>
  CREATING.has(command.name()) || WITHOUT_DEFAULT.has(command.name())
    ? usage
    : usage.replace(/<(dir(\.\.\.)?)>/, '[$1]')

/** Commander takes the directory for required, because the default is inserted before it counts the arguments. */
class DefaultDirHelp extends GroupedHelp {
  override commandUsage(command: Command): string {
    return markOptional(command, super.commandUsage(command))
  }

  override subcommandTerm(command: Command): string {
    return markOptional(command, super.subcommandTerm(command))
  }
}

/** A command whose `<dir>` or `<dir...>` may be left out. Its subcommands are of this class too. */
export class DefaultDirCommand extends Command {
  override createCommand(name?: string): Command {
    return new DefaultDirCommand(name)
  }

  override createHelp(): Help {
    return Object.assign(new DefaultDirHelp(), this.configureHelp())
  }

  /** Inserts the default directory when exactly that argument is missing, and resolves the names of services. */
  override parseOptions(args: string[]): ParseOptionsResult {
    const parsed = super.parseOptions(args)
    const { operands, unknown } = parsed
    const places = placesOf(this)
    if (places === null || unknown.length > 0) return parsed
    if (places.isMissing(operands)) {
      const dir = this.#findDefault()
      return dir === undefined ? parsed : { operands: operands.toSpliced(places.first, 0, dir), unknown }
    }
    if (WITHOUT_NAMES.has(this.name()) || this.commands.some((each) => each.name() === operands[0])) return parsed
    const named = indexDirs(this, operands)
    return { operands: operands.map((word, at) => (named.includes(at) && findService(word)) || word), unknown }
  }

  #findDefault(): string | undefined {
    if (WITHOUT_DEFAULT.has(this.name())) return undefined
    if (!CREATING.has(this.name())) return defaultDir(this)
    return process.env.HP_P2P_DIR || (this.name() === 'join' ? 'node' : undefined)
  }
}
