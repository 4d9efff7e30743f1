/**
 * Computes the file system that a sandboxed contract sees, as mount arguments for bubblewrap.
 *
 * The contract must not read the node's keys, history or logs, and must not write to any program or setting that is
 * used outside the sandbox. It can change its own directory between two starts, for example by replacing an entry with
 * a symlink, so no path there is trusted. Every fact about the host on which the layout depends is recorded in
 * `HostFiles`, so that a stale sandbox can be detected.
 */

import { basename, dirname, join, relative, sep } from 'node:path'
import { isWithin } from '../../base/util/is-within.ts'
import { HostFiles, realPathOrNull } from './host-files.ts'
import { isInSystem } from './system-paths.ts'

/** These folders of a node directory belong to the node. */
export const NODE_FOLDERS: readonly string[] = ['cfg', 'hist', 'log']
export const SANDBOX_DEVICES: readonly string[] = ['/dev/null', '/dev/zero', '/dev/full', '/dev/random', '/dev/urandom']
/** These paths are symlinks to /tmp, and show nothing of the host. */
const LINKS = ['/var/tmp', '/dev/shm']
/** At most this many of the contract's own entries are mounted singly, because bwrap takes only 9,000 arguments. */
export const OWN_MAX = 1000
/** The word after these options is a path of the host. Devices are left out, because a replaced device is the same device. */
const BINDS = new Set(['--bind', '--ro-bind', '--ro-bind-try'])

/** These options take a source, and then a place in the sandbox. */
const SHOWS = new Set([...BINDS, '--dev-bind', '--symlink'])

/** A variation of the usual layout. No contract may be able to replace a path of `mounts`, on either side. */
export interface View {
  /** Where the node directory appears. */
  dirAt: string
  /** Nothing but /tmp, `room` and `spool` can be written. */
  isReadOnly: boolean
  /** A folder of the host, which is shown writable at /hp-read-room. */
  room?: string | undefined
  /** The same at /hp-spool. */
  spool?: string | undefined
  /**
   * The state's place is an empty, writable folder, in memory or else `room`, and `agreed` is shown at /hp-agreed-state.
   * What is in memory lasts as long as the sandbox, so each `start` has another number, and thus a sandbox of its own.
   */
  stateCopy?: { agreed: string; isInMemory: boolean; start: number }
  /** Further paths of the host, which are shown read-only. */
  mounts: { from: string; at: string }[]
  links: { to: string; at: string }[]
  /** The directory's own path is a symlink to `dirAt`, unless the sandbox shows something else there. */
  keepsOldPath?: boolean
}

export interface LayoutOptions {
  /** Contract directory, absolute. */
  dir: string
  binary: string
  /** The working directory, if that is not the node directory. */
  workDir?: string | undefined
  view?: View | undefined
  /** Other programs that the contract or the node run, which may lie in the node directory. */
  programs: string[]
  /** bwrap's arguments for the read-only system. */
  system: string[]
  /** Paths of programs and of hp.cfg, read-only. */
  readable: string[]
  /** Symlinks to programs among these. */
  programLinks: View['links']
  /** Absolute paths to hide beside the node's own in the node directory. */
  secretPaths: string[]
  /** Bytes of /tmp; null where this bwrap cannot bound it. */
  tmpBytes: number | null
}

export interface Layout {
  /** bwrap's arguments. */
  args: string[]
  /** What the contract sees, and may write. */
  sight: { shown: string[]; dir: string; isReadOnly: boolean; binTarget: string | null }
  /** The facts about the host's files on which the arguments rest. */
  host: HostFiles
}

/**
 * Builds the contract's file system: a read-only system, a bounded /tmp, and the node directory without the node's
 * files. A contract may replace a directory with a symlink, so bwrap gets each path as the type that lstat reports.
 */
export function buildLayout(options: LayoutOptions): Layout {
  const { dir, system, readable, programLinks, secretPaths, tmpBytes } = options
  const { dirAt = dir, isReadOnly = false, mounts = [], links = [], keepsOldPath = false } = options.view ?? {}
  const inside = (path: string) => (isWithin(path, dir) ? join(dirAt, relative(dir, path)) : path)
  const hidden = [...NODE_FOLDERS.map((name) => join(dir, name)), ...secretPaths]
  const host = new HostFiles()
  const isMountable = (path: string) => canMount(path, host)
  const fixed = isReadOnly ? [] : listFixed(options, hidden, host)
  // No mount can protect a symlink or a missing entry. The whole directory is then read-only, except for existing entries.
  const isOpen = !isReadOnly && fixed.every(isMountable)
  const writable = isReadOnly ? [] : ['state', ...(isOpen ? [] : host.list(dir).slice(0, OWN_MAX))]
  const own = new Set(writable.map((name) => join(dir, name)))
  const size = tmpBytes === null ? [] : ['--size', String(tmpBytes)]
  const taken = [dirAt, ...readable, ...programLinks.map(({ at }) => at)]
  const isFree = !taken.some((path) => isWithin(dir, path) || isWithin(path, dir))
  const oldPath = keepsOldPath && isFree ? [{ to: dirAt, at: dir }] : []
  const given = [
    ...system,
    ...['--proc', '/proc', ...size, '--tmpfs', '/tmp'],
    ...SANDBOX_DEVICES.flatMap((path) => ['--dev-bind', path, path]),
    ...['--symlink', '/proc/self/fd', '/dev/fd'],
    ...LINKS.flatMap((path) => ['--symlink', '/tmp', path]),
    ...['stdin', 'stdout', 'stderr'].flatMap((name, fd) => ['--symlink', `/proc/self/fd/${fd}`, `/dev/${name}`]),
    ...readable.flatMap((path) => ['--ro-bind-try', path, path]),
    ...[isOpen ? '--bind' : '--ro-bind', dir, dirAt],
    ...[...own].filter(isMountable).flatMap((path) => ['--bind', path, inside(path)]),
    ...fixed.filter(isMountable).flatMap((path) => ['--ro-bind', path, inside(path)]),
    ...showRoom(options.view, size),
    ...(options.view?.spool === undefined ? [] : ['--bind', options.view.spool, '/hp-spool']),
    ...mounts.flatMap(({ from, at }) => ['--ro-bind', from, at]),
    ...[...links, ...programLinks, ...oldPath].flatMap(({ to, at }) => ['--symlink', to, at])
  ]
  const masked = new Set(hidden.map((path) => placeInside(path, dir, host)).filter((path) => path !== null))
  // A hidden directory is empty and read-only, so nothing can be mounted below it.
  const outermost = [...masked].filter((path) => ![...masked].some((other) => other !== path && isWithin(path, other)))
  // The libraries of a program may hold the node directory or a secret, which would then show a second time.
  const doubles = [dir, ...outermost.filter((path) => !isWithin(path, dir))].flatMap((path) =>
    findDoubles(path, inside(path), readable, host).flatMap((at) => hide(path, at, host))
  )
  const closed = [
    ...CLOSED_PROC,
    ...outermost.flatMap((path) => hide(path, inside(path), host)),
    ...doubles,
    ...['--remount-ro', '/']
  ]
  for (const [index, word] of given.entries()) {
    if (!BINDS.has(word)) continue
    const path = given[index + 1] as string
    if (index < system.length) host.watchSystem(path)
    else host.watch(path)
  }
  for (const { at } of programLinks) host.watch(at)
  // A read's copy is mounted over this folder. If another takes its place, the read would see the live state.
  if (isReadOnly) host.watch(join(dir, 'state'))
  const shown = ['/proc', ...given.filter((_, index) => SHOWS.has(given[index - 2] ?? ''))]
  const bin = join(dir, 'bin')
  const sight = { shown, dir: dirAt, isReadOnly, binTarget: isMountable(bin) ? null : host.realPathOf(bin) }
  return { args: [...resolveLinks([...given, ...closed]), '--chdir', options.workDir ?? dir], sight, host }
}

/** Spells each place below one of LINKS as a place in /tmp, because bwrap 0.8 cannot mount through an absolute symlink. */
function resolveLinks(args: string[]): string[] {
  return args.map((word, index) => {
    const isPlace = SHOWS.has(args[index - 2] ?? '') || ['--tmpfs', '--remount-ro'].includes(args[index - 1] ?? '')
    const link = isPlace ? LINKS.find((each) => word.startsWith(`${each}/`)) : undefined
    return link === undefined ? word : `/tmp${word.slice(link.length)}`
  })
}

/** @param size bwrap's arguments that bound a folder in memory, if it has any */
function showRoom(view: View | undefined, size: string[]): string[] {
  if (view?.room === undefined) return []
  const { room, stateCopy, dirAt } = view
  if (stateCopy === undefined) return ['--bind', room, '/hp-read-room']
  const kind = stateCopy.isInMemory && size.length > 0 ? [...size, '--tmpfs'] : ['--bind', room]
  return [...kind, join(dirAt, 'state'), '--ro-bind', stateCopy.agreed, '/hp-agreed-state']
}

/** Lists the places other than `usual` at which the folders of `readable` show `path`. */
function findDoubles(path: string, usual: string, readable: string[], host: HostFiles): string[] {
  const real = host.realPathOf(path) ?? path
  const places = readable.flatMap((folder) => {
    const target = realPathOrNull(folder)
    return target !== null && isWithin(real, target) ? [join(folder, relative(target, real))] : []
  })
  return [...new Set(places)].filter((place) => place !== usual)
}

/**
 * A writable /proc would let the contract lower its OOM score. Under a node that runs as root, it could also change
 * settings and modes for the whole machine.
 */
const CLOSED_PROC = ['--ro-bind', '/proc/sys', '/proc/sys', '--remount-ro', '/proc']

/**
 * Lists the entries of the node directory that hold programs, settings or secrets. A contract that could write there
 * would choose what runs outside the sandbox at the next start.
 */
function listFixed({ dir, binary, programs }: LayoutOptions, hidden: string[], host: HostFiles): string[] {
  const places = new Set<string>()
  for (const path of [join(dir, 'bin'), binary, ...programs, ...hidden]) {
    for (const place of [path, placeInside(path, dir, host)]) {
      const top = place !== null && isWithin(place, dir) ? relative(dir, place).split(sep)[0] : ''
      if (top !== undefined && top !== 'state' && top !== '') places.add(join(dir, top))
    }
  }
  return [...places]
}

/** Returns where the contract would find a path's target. A mount can hide the target, but not a symlink to it. */
function placeInside(path: string, dir: string, host: HostFiles): string | null {
  // This shortcut saves resolving the same directory again before each execution.
  if (path === join(dir, basename(path)) && canMount(path, host)) return path
  const real = host.realPathOf(path)
  const realDir = host.realPathOf(dir) ?? dir
  // The parents of the node directory are empty in the sandbox anyway.
  if (real === null || isWithin(realDir, real)) return null
  return isWithin(real, realDir) ? join(dir, relative(realDir, real)) : real
}

/** Mount points cannot be renamed or removed from inside. */
function canMount(path: string, host: HostFiles): boolean {
  const kind = host.kindOf(path)
  return kind === 'directory' || kind === 'other'
}

function hide(path: string, at: string, host: HostFiles): string[] {
  host.watch(path)
  return host.kindOf(path) === 'directory' ? ['--tmpfs', at, '--remount-ro', at] : ['--ro-bind', '/dev/null', at]
}

/** Why this directory cannot be shown to a contract without showing the system or the node, or null. */
export function checkLayout(dir: string): string | null {
  const real = realPathOrNull(dir) ?? dir
  if (dirname(real) === real || ['/usr', '/etc', '/proc', '/dev', '/tmp', '/var', '/home', '/root'].includes(real)) {
    return `the node directory cannot be ${real}: move it to a directory of its own`
  }
  if (isInSystem(real))
    return `the node directory ${real} is inside a system directory: move it, for example to /var/lib`
  return null
}

/** Returns why this entry of `sandboxpaths` cannot be shown to the contract, or null. */
export function checkSandboxPath(dir: string, path: string): string | null {
  const real = realPathOrNull(dir) ?? dir
  const target = realPathOrNull(path)
  if (target === null) return `sandboxpaths names ${path}, which does not exist: correct or remove it`
  if (isWithin(real, target) || isWithin(target, real)) {
    return `sandboxpaths names ${path}, which contains or is inside the node directory: remove it`
  }
  return null
}
