/**
 * Finds the parts of a runtime's installation that a sandbox must mount, wherever it is installed, as by nvm, pyenv or
 * conda. It selects libraries and data only, because the rest of an installation or a home may hold credentials.
 */

import { readFileSync, readlinkSync, statSync } from 'node:fs'
import { homedir } from 'node:os'
import { basename, dirname, isAbsolute, join, resolve } from 'node:path'
import { isExecutable } from '../../base/util/executable.ts'
import { isWithin } from '../../base/util/is-within.ts'
import { orElse } from '../../base/util/thrown.ts'
import { realPathOrNull } from './host-files.ts'
import { isInState, STEPS_BACK } from './programs.ts'
import { isShownToAll, kindOf } from './system-paths.ts'

/** Linux follows no more symlinks in one path. */
const LINKS_MAX = 40
const VENV_FILE = 'pyvenv.cfg'
const VENV_FILE_BYTES_MAX = 64 * 1024
const LIBRARIES = ['lib', 'lib64', 'libexec']
/** A folder with one of these is an installation: of venv, conda, Java, or anything built from source, as by pyenv or nvm. */
const MARKS = [VENV_FILE, 'conda-meta', 'release', 'include']
/**
 * What runtimes read beside their libraries. People keep passwords and tokens in the rest of an installation: in bin/activate,
 * etc/, pip.conf, .condarc and conf/management.
 */
const DATA = [
  ...[VENV_FILE, 'share', 'ssl/openssl.cnf', 'ssl/cacert.pem', 'ssl/cert.pem'],
  ...['release', 'conf/security', 'conf/logging.properties', 'conf/net.properties']
]

export interface Runtimes {
  /** Every path on the way to one of the programs, also within the node directory. */
  programs: string[]
  /** Files and folders to show read-only. None lies in another. */
  paths: string[]
  /** A runtime finds its libraries from its real path, so a symlink to it has to stay a symlink. */
  links: { to: string; at: string }[]
}

/**
 * Lists what these programs need that lies neither in the system nor in `dir`.
 *
 * @param granted the paths that the operator shows, which the result covers
 */
export function findRuntimes(programs: string[], dir: string, granted: readonly string[] = []): Runtimes {
  const environments = granted.filter((path) => kindOf(join(path, VENV_FILE)) !== null)
  const named = [...programs, ...environments.map((path) => join(path, 'bin', 'python3'))]
  const spell = (program: string) => {
    const spellings = spellingsOf(program)
    return spellings.some((path) => isInState(path, dir)) ? [] : spellings
  }
  // The contract can write beside its bin/, and must not choose there what it is shown.
  const realDir = realPathOrNull(dir)
  const prefixesOf = (paths: string[]) =>
    paths
      .filter((path) => basename(dirname(path)) === 'bin')
      .map((path) => dirname(dirname(path)))
      .filter((prefix) => realPathOrNull(prefix) !== realDir)
  const own = named.flatMap(spell)
  const all = [...new Set([...own, ...prefixesOf(own).flatMap(basePythonOf).flatMap(spell)])]

  const isMissing = (path: string) => !isShownToAll(path) && !isWithin(path, dir)
  const isLink = (path: string) => kindOf(path) === 'symlink'
  const files = all.filter((path) => !isLink(path) && kindOf(path) !== null)
  const parts = prefixesOf(all)
    .filter((prefix) => ![prefix, realPathOrNull(prefix) ?? prefix].some((path) => isWithin(path, realDir ?? dir)))
    .filter((prefix) => !isPersonal(prefix) || holdsProgram(prefix, files))
    .flatMap(partsOf)
  const asked = [...[...files, ...parts].filter(isMissing), ...granted]
  // bwrap cannot mount on a symlink in a folder that it already shows. Such a link works once its target is shown.
  const targets = granted
    .filter((path) => liesInAny(path, asked))
    .flatMap(findLinkTarget)
    .filter(isMissing)
  const wanted = [...new Set([...asked, ...targets])]
  const isCovered = (path: string) => liesInAny(path, wanted)
  const links = all.filter((path) => isLink(path) && isMissing(path) && !isCovered(path) && !wanted.includes(path))
  return {
    programs: all,
    paths: wanted.filter((path) => !isCovered(path)),
    links: links.map((at) => ({ at, to: realPathOrNull(at) ?? at }))
  }
}

const liesInAny = (path: string, others: string[]): boolean =>
  others.some((other) => other !== path && isWithin(path, other))

/** Lists what a path leads to, if that is elsewhere. */
function findLinkTarget(path: string): string[] {
  const real = realPathOrNull(path)
  return real === null || real === path ? [] : [real]
}

/**
 * Lists a path, and what it becomes as each symlink in it is replaced in turn. The last entry is the real path.
 * A path that steps back has none: a program could make it start a file of its own, and spell any folder of the machine.
 */
function spellingsOf(path: string): string[] {
  if (STEPS_BACK.test(path)) return []
  const spellings = [resolve(path)]
  while (spellings.length <= LINKS_MAX) {
    const names = (spellings.at(-1) as string).split('/')
    const upTo = (index: number) => names.slice(0, index + 1).join('/')
    const index = names.findIndex((_, at) => at > 0 && kindOf(upTo(at)) === 'symlink')
    if (index < 0) break
    const target = readlinkSync(upTo(index))
    if (STEPS_BACK.test(target)) return []
    spellings.push(resolve(dirname(upTo(index)), target, ...names.slice(index + 1)))
  }
  return spellings
}

/** A virtual environment takes Python's standard library from the installation that made it. */
function basePythonOf(prefix: string): string[] {
  try {
    const path = join(prefix, VENV_FILE)
    const facts = statSync(path)
    if (!facts.isFile() || facts.size > VENV_FILE_BYTES_MAX) return []
    const home = /^home *= *(.*)$/m.exec(readFileSync(path, 'utf8'))?.[1]?.trim() ?? ''
    return isAbsolute(home) ? ['python3', 'python'].map((name) => join(home, name)).filter(isExecutable) : []
  } catch {
    return []
  }
}

/** A home with a bin/ is no installation, and ~/.local/share holds keyrings and the data of all applications. */
const isPersonal = (prefix: string): boolean =>
  holdsHome(prefix) || basename(realPathOrNull(prefix) ?? prefix) === '.local'

/** A link in ~/.local/bin to an installation elsewhere, as uv makes it, needs nothing of ~/.local/lib. */
function holdsProgram(prefix: string, files: string[]): boolean {
  const folders = ['bin', ...LIBRARIES].flatMap((name) => realPathOrNull(join(prefix, name)) ?? [])
  return files.some((file) => liesInAny(file, folders))
}

function partsOf(prefix: string): string[] {
  const isInstallation = !isPersonal(prefix) && MARKS.some((name) => kindOf(join(prefix, name)) !== null)
  return [...LIBRARIES, ...(isInstallation ? DATA : [])]
    .map((name) => join(prefix, name))
    .filter((path) => realPathOrNull(path) !== null && !holdsHome(path))
}

function holdsHome(path: string): boolean {
  const real = realPathOrNull(path) ?? path
  const homes = [ownHome(), '/root', '/home'].flatMap((home) => realPathOrNull(home) ?? [])
  return homes.some((home) => isWithin(home, real)) || dirname(real) === realPathOrNull('/home')
}

/** A container may run the node under a user id without an entry. */
const ownHome = (): string => orElse(homedir, '')
