/**
 * The settings that `hp-p2p check` tries when an adapted program fails. A failure rarely names its cause, so each of these
 * is a guess from a symptom. A guess is proposed only if a second profiling run (profile.ts) shows that it helps.
 */
import { lstatSync, readdirSync, realpathSync } from 'node:fs'
import { basename, dirname, normalize } from 'node:path'
import { type AdaptedCommand, DEFAULT_OPTIONS } from '../../../../adapters/options.ts'
import { DEFAULT_GRANTS } from '../../../../config/index.ts'
import { isShownToAll } from '../../../../contract/sandbox/system-paths.ts'
import { type Need, needOf, type Settings, TIMED_OUT } from './needs.ts'
import { type Profiled, proposePlaces } from './profile.ts'

export interface Guess {
  needs: Need[]
  /** Judges the profiling run that has run with these settings. */
  helps(after: Profiled): boolean
}

export interface Situation {
  command: AdaptedCommand
  /** The project's contract.json, with the proposals so far. */
  settings: Settings
  /** The project's empty folders, which nodes lack. */
  emptyFolders: string[]
  /** The hidden entries of its bin/ that it could include. Folders end with a slash. */
  hidden?: string[]
  before: Profiled
}

/** The first is the most that fits the default `exectimeout`. Fixed steps give the same proposal on similar machines. */
const TIMEOUTS = [19, 60]
/** Each limit that a program may ask to raise, with what the node, the kernel and the runtimes say when it is reached. */
const LIMITS: [key: string, symptom: RegExp][] = [
  ['contractmemory', /memory limit of|out of memory|cannot allocate memory|allocation failed|MemoryError|ENOMEM/i],
  ['contractprocesses', /limit of \d+ processes|cannot fork|can't fork|fork: (retry|resource)/i],
  ['contractcpuseconds', /CPU time limit of/],
  ['contractfiles', /too many open files|EMFILE/i],
  ['contractfilebytes', /bytes for a file|file too large|EFBIG|SIGXFSZ/i],
  ['contractstatebytes', /disk limit of/],
  ['sandboxtmpbytes', /bytes in \/tmp|no space left on device|ENOSPC/i]
]
const LIMIT_FACTOR = 4
/** Where installed software keeps its settings and parts. The folders of users and of the running system are never proposed. */
const INSTALLED_PATH = /(?<![\w./-])\/(?:etc|opt|srv|snap|var\/lib)(?:\/[\w+@-][\w.+@-]*(?<!\.))+/g
const COMPLAINT = /\b(fatal|uncaught|exception|traceback|warning)\b|error:/gi
const FATAL = /\b(fatal|uncaught|traceback)\b|error:/i
const TRIES_MAX = 4
/** Editors and other tools keep these hidden folders, and no running program needs them. */
const OF_TOOLS = /^bin\/\.(vscode|idea|github|gitlab|circleci|husky|devcontainer|venv|tox|turbo|yarn)\/$/
/** A package that is not copied lies in the real bin/, which is read-only and has no data. */
const IN_REAL_BIN = /\/hp-contract\/bin\/|EROFS|read-only file system/i

/** A server whose workers crash and are started again never listens. It prints one error many times, and more time is no help. */
export function isCrashing(printed: string): boolean {
  const errors = printed.split('\n').filter((line) => FATAL.test(line))
  return /did not listen/.test(printed) && errors.some((line) => errors.filter((other) => other === line).length > 2)
}

/** Returns the next longer `timeout`, if there is one. */
export function proposeTimeout({ options }: AdaptedCommand, problem: string): Need[] {
  const longer = TIMEOUTS.find((seconds) => seconds > (options.timeout ?? DEFAULT_OPTIONS.timeout))
  return longer === undefined ? [] : [needOf('timeout', longer, problem)]
}

/** Lists the guesses that fit a profiling run, the cheapest to try first. */
export function listGuesses(situation: Situation): Guess[] {
  const ofLayout = [guessIncluded, guessEmptyFolders, guessPackages, guessHiddenPaths]
  return [guessPorts, guessLimits, ...ofLayout, guessTimeouts].flatMap((guess) => guess(situation))
}

/**
 * A port for metrics may answer every request with 200, and the right one may fail for want of further settings. So fewer
 * errors alone do not speak for a port.
 */
function guessPorts({ command, before }: Situation): Guess[] {
  const { ports = [], usedPort = null, likelyPorts = [], hasUnsaved } = before.survey ?? {}
  const named = command.options.port
  if (named === undefined && ports.length < 2) return []
  const isTrusted = usedPort !== null && (usedPort === named || likelyPorts.includes(usedPort))
  const others = ports.filter((port) => port !== usedPort && port !== named).slice(0, TRIES_MAX)
  return others.flatMap((port): Guess | [] => {
    const needs = [needOf('port', port, `the server listens on port ${port}, which is not the one tried`)]
    // The adapter would have chosen this port, had it been open in time.
    const isLate = usedPort !== null && likelyPorts.includes(port)
    if (!isTrusted && (isLate || before.isMisdirected)) return { needs, helps: (after) => !after.isMisdirected }
    if (named !== undefined || !hasUnsaved) return []
    return { needs, helps: (after) => after.refused === 0 && after.survey?.hasUnsaved === false }
  })
}

function guessLimits({ settings, before }: Situation): Guess[] {
  return LIMITS.flatMap(([key, symptom]) => {
    const said = before.failed > 0 ? symptom.exec(before.said)?.[0] : undefined
    const value = LIMIT_FACTOR * Number(settings[key] ?? DEFAULT_GRANTS[key])
    if (said === undefined || !(value > 0)) return []
    const needs = [needOf(key, value, `the program reaches a limit of the node ("${said}")`)]
    return { needs, helps: (after) => !symptom.test(after.said) }
  })
}

/** Programs that answer an error with the status 200 still print it, or show it in the page. */
const countComplaints = ({ said }: Profiled): number => said.match(COMPLAINT)?.length ?? 0

const isTroubled = (run: Profiled): boolean => run.refused > 0 || countComplaints(run) > 0

const isBetter = (before: Profiled, after: Profiled): boolean =>
  after.refused < before.refused ||
  (after.refused === before.refused && countComplaints(after) < countComplaints(before))

/**
 * A program may report a missing folder on a page with the status 200. The project has these folders, so any status that
 * they change is the one that its author has seen.
 */
function guessEmptyFolders({ command, emptyFolders, before }: Situation): Guess[] {
  if (emptyFolders.length === 0) return []
  const problem = 'the program expects folders that are empty in the project, and nodes get only files'
  const needs = proposePlaces(emptyFolders, command.options, command.name === 'http')
  const helps = (after: Profiled) =>
    isBetter(before, after) || (after.failed <= before.failed && after.statuses.join() !== before.statuses.join())
  return [{ needs: needs.map((need) => ({ ...need, problem })), helps }]
}

/** Every peer could fetch what is included. So a hidden file, which often holds a key, is tried only if the program names it. */
function guessIncluded({ hidden = [], settings, before }: Situation): Guess[] {
  if (!isTroubled(before)) return []
  const given = settings.include ?? []
  const isNamedIn = ({ said }: Profiled, path: string) =>
    said.split(/[\s/'"`:,()]+/).some((word) => word === basename(path))
  const lacking = hidden.filter((path) => !given.some((each) => basename(each) === basename(path)))
  const named = lacking.filter((path) => isNamedIn(before, path))
  const folders = lacking.filter((path) => path.endsWith('/') && !OF_TOOLS.test(path))
  return [...new Set([...named, ...folders])].slice(0, TRIES_MAX).map((path) => {
    const problem = `the program needs ${path}, which is left out. Every peer can fetch what you include, so look for secrets in it first`
    return {
      needs: [needOf('include', [...given, path], problem)],
      // It may now fail on the next file that it misses.
      helps: (after) =>
        isBetter(before, after) || (before.failed > 0 && named.includes(path) && !isNamedIn(after, path))
    }
  })
}

function guessPackages({ command: { options }, before }: Situation): Guess[] {
  if (!before.survey?.sharesPackages || options.copypackages !== undefined) return []
  if (before.failed === 0 && !before.survey.hasUnsaved && !IN_REAL_BIN.test(before.said)) return []
  const problem = 'an installed package looks for the data from its own location, or writes into its own folder'
  // A package may hide that it cannot write.
  const countWritten = ({ survey }: Profiled) => survey?.beside.length ?? 0
  const helps = (after: Profiled) => isBetter(before, after) || countWritten(after) > countWritten(before)
  return [{ needs: [needOf('copypackages', true, problem)], helps }]
}

/**
 * True if every account of this machine may read the path and all that is in it. The sandbox has the rights of the account
 * that runs the check, so a program could otherwise name a folder such as /etc/ssl, and be shown its private keys.
 */
export function isPublic(path: string): boolean {
  try {
    const real = realpathSync(path)
    return mayAllReach(real) && mayAllRead(real)
  } catch {
    return false
  }
}

const mayAllReach = (path: string): boolean =>
  path === '/' || ((lstatSync(dirname(path)).mode & 0o001) !== 0 && mayAllReach(dirname(path)))

/** A link in a folder shows only what the sandbox has at its target. */
function mayAllRead(path: string): boolean {
  const stats = lstatSync(path)
  if (!stats.isDirectory()) return stats.isSymbolicLink() || (stats.mode & 0o004) !== 0
  return (stats.mode & 0o005) === 0o005 && readdirSync(path).every((name) => mayAllRead(`${path}/${name}`))
}

/** A program names the file that it misses, or silently runs without its settings, which by convention lie in /etc/NAME. */
function guessHiddenPaths({ command, settings, before }: Situation): Guess[] {
  if (!isTroubled(before)) return []
  const given = settings.sandboxpaths ?? []
  const named = (before.said.match(INSTALLED_PATH) ?? []).map((path) => normalize(path))
  const programs = command.words.map((word) => basename(word).replace(/[\d.]+$/, ''))
  const usual = programs.filter((name) => /^[a-z][\w-]*$/.test(name) && isPublic(`/usr/bin/${name}`))
  const isHidden = (path: string) => !isShownToAll(path) && !given.some((each) => `${path}/`.startsWith(`${each}/`))
  const paths = [...new Set([...named, ...usual.map((name) => `/etc/${name}`)])]
  return paths
    .filter((path) => isHidden(path) && isPublic(path))
    .slice(0, TRIES_MAX)
    .map((path) => ({
      needs: [
        needOf('sandboxpaths', [...given, path], 'the program needs files of this machine that the sandbox hides')
      ],
      // It may now fail on the next file that it misses.
      helps: (after) =>
        isBetter(before, after) || (before.failed > 0 && named.includes(path) && !after.said.includes(path))
    }))
}

function guessTimeouts({ command, before }: Situation): Guess[] {
  const said = TIMED_OUT.exec(before.said)?.[0]
  if (said === undefined || isCrashing(before.said)) return []
  const longer = TIMEOUTS.filter((seconds) => seconds > (command.options.timeout ?? DEFAULT_OPTIONS.timeout))
  return longer.map((seconds) => ({
    needs: [needOf('timeout', seconds, said)],
    helps: (after) => !TIMED_OUT.test(after.said)
  }))
}
