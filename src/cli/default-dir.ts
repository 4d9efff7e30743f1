/**
 * Lets operators leave out the `<dir>` argument, which names a node's contract directory. The default is $HP_P2P_DIR,
 * or else the only contract directory at or directly below the working directory, or else the machine's only service.
 */
import { existsSync, readdirSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { Command, type Help, type ParseOptionsResult } from 'commander'
import { contractPaths } from '../config/index.js'
import { DEV_NETWORK } from './project/build.js'
import { listServiceDirs } from './service/places.js'
import { GroupedHelp } from './start/help-layout.js'
import { printable, printNote } from './terminal/output.js'

export const DEFAULT_DIR_HELP =
  '<dir> may be left out: it is then $HP_P2P_DIR, the only node here, or the only service.'

/** These commands create their directory, so they never default to an existing directory. */
const CREATING = new Set(['new', 'join', 'restore'])
/** These commands cannot be undone, or do not work on a node's directory. */
const WITHOUT_DEFAULT = new Set(['rekey', 'forget-votes', 'recover', 'init', 'dev'])
const NAMED_MAX = 5
const DEV_NODE = join(DEV_NETWORK, 'node1')

const hasConfig = (dir: string): boolean => existsSync(contractPaths(dir).config)

/** Returns the working directory if it is a contract directory, and otherwise the contract directories in it. */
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
  try {
    return hasConfig(join(process.cwd(), DEV_NODE))
  } catch {
    return false
  }
}

/** A backup that was restored as a trial would silently stand in for the service, whose key it has. */
function warnOfServices(dir: string): void {
  const services = listServiceDirs()
  if (services.length === 0 || services.includes(dir)) return
  const note = `note: this command works on ${dir}, and not on the service. For that, name ${services.join(' or ')}. Never run a copy of a service's node.`
  printNote(printable(note))
}

/** Returns the directory for a command that names none, or exits with a usage error. */
export function defaultDir(command: Command): string {
  if (process.env.HP_P2P_DIR) return process.env.HP_P2P_DIR
  const here = findDirsHere()
  // In a project with a network of `dev`, only sudo shows that the real node is meant.
  const isSudo = process.env.SUDO_COMMAND?.includes('hp-p2p')
  const mayMeanService = here.length === 0 && (!hasDevNodeHere() || isSudo)
  const dirs = mayMeanService ? listServiceDirs() : here
  if (isSudo && here.length === 1) warnOfServices(resolve(here[0] as string))
  if (dirs.length === 1) return dirs[0] as string
  if (dirs.length === 0 && hasDevNodeHere())
    return command.error(`this folder is a project, not a node: name one of the nodes of \`dev\`, such as ${DEV_NODE}`)
  const names = [...dirs.slice(0, NAMED_MAX), ...(dirs.length > NAMED_MAX ? ['…'] : [])].join(', ')
  const found = dirs.length === 0 ? 'none is here' : `several are here (${names})`
  const usage = `${command.name()} ${command.usage().replace(/\[(options|command)\] /g, '')}`
  return command.error(`the contract directory is missing, and ${found}: name it (${usage}), or set HP_P2P_DIR`)
}

/** A command whose `<dir>` or `<dir...>` may be left out. Its subcommands are of this class too. */
export class DefaultDirCommand extends Command {
  override createCommand(name?: string): Command {
    return new DefaultDirCommand(name)
  }

  override createHelp(): Help {
    return Object.assign(new GroupedHelp(), this.configureHelp())
  }

  /** Inserts the default directory when exactly that argument is missing. */
  override parseOptions(args: string[]): ParseOptionsResult {
    const parsed = super.parseOptions(args)
    const { operands, unknown } = parsed
    // The usage also names the words that a variadic argument holds, as in `<dir...> <key>`.
    const wanted: string[] = this.usage().match(/<[^>]+>/g) ?? []
    const index = wanted.findIndex((word) => word === '<dir>' || word === '<dir...>')
    if (index < 0 || unknown.length > 0 || operands.length !== wanted.length - 1) return parsed
    // In `backup node1` the file is missing, and not the directory.
    if (operands.some(hasConfig)) return parsed
    const dir = this.#findDefault()
    return dir === undefined ? parsed : { operands: operands.toSpliced(index, 0, dir), unknown }
  }

  #findDefault(): string | undefined {
    if (WITHOUT_DEFAULT.has(this.name())) return undefined
    return CREATING.has(this.name()) ? process.env.HP_P2P_DIR || undefined : defaultDir(this)
  }
}
