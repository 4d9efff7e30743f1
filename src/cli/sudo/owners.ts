/**
 * Decides whose a node, a program or a new directory is, for a command that root has started.
 *
 * Root trusts itself and the caller of sudo. Every other user is a stranger, and may rename or link at any moment
 * whatever lies in their folders. The command must never get more rights than such a user has, so:
 *
 * - The owner is read from real folders, in one walk that no rename can mislead.
 * - A stranger's link may lead only to what is that stranger's own.
 * - Whatever is reached through /var/lib/hp-p2p is the service's account's, whoever owns the files.
 */
import { resolve } from 'node:path'
import { type Entry, isSticky, MANY_USERS, type PathWalk, type Way, writersOf } from '../../base/system/path-walk.ts'
import { isWithin } from '../../base/util/is-within.ts'
import { shellWord } from '../../base/util/shell-word.ts'
import { CliError } from '../errors.ts'
import { NODES } from '../service/places.ts'
import { printable, printNote } from '../terminal/output.ts'

export interface Ownership {
  uid: number
  way: Way
  /** `absent` means that the path leads to nothing of the kind that was asked for. */
  found: 'folder' | 'file' | 'absent'
  /** A user other than the owner who can replace it, or create it if it is absent. */
  stranger: number | undefined
  isService: boolean
}

const NOBODY = 65_534

/** The user who has called sudo, or else root. */
export function findCaller(): { uid: number; gid: number } {
  const read = (text = '') => (/^\d{1,10}$/.test(text) ? Number(text) : 0)
  return { uid: read(process.env.SUDO_UID), gid: read(process.env.SUDO_GID) }
}

export const isSudo = (): boolean => findCaller().uid !== 0

export const isTrusted = (uid: number): boolean => uid === 0 || uid === findCaller().uid

export const nameUser = (uid: number): string => (uid === MANY_USERS ? 'other users' : `user ${uid}`)

const findStranger = (users: number[], owner: number): number | undefined =>
  users.find((uid) => uid !== owner && !isTrusted(uid))

/** Returns the users who can make the path lead elsewhere. */
const replacersOf = ({ passed, last, isWhole }: Way): number[] => [
  ...passed.flatMap(({ replacers }) => replacers),
  ...(isWhole ? [] : writersOf(last))
]

/** True if no stranger can change where the path leads. */
export const isFixed = (way: Way): boolean => findStranger(replacersOf(way), 0) === undefined

/** Whoever can rename a link has chosen it, even if root has made it. */
export function refuseForeignLinks({ passed, last }: Way, owner: number): void {
  for (const { path, uid, replacers } of passed.filter(({ kind }) => kind === 'link')) {
    const stranger = findStranger([uid, ...replacers], owner)
    if (stranger === undefined) continue
    throw new CliError(
      `${path} is a link that ${nameUser(stranger)} can change, so root does not follow it: if you mean ${shellWord(last.path)}, name that`
    )
  }
}

/** Returns the service's account if the way leads through its folder. Only root can replace that folder itself. */
function findServiceAccount(walk: PathWalk, { passed }: Way): number | undefined {
  const { last, isWhole } = walk.follow(NODES)
  return isWhole && last.uid !== 0 && passed.some(({ path }) => path === last.path) ? last.uid : undefined
}

function settle(walk: PathWalk, way: Way, found: Ownership['found'], owner: number, parts: Way[] = []): Ownership {
  const account = findServiceAccount(walk, way)
  const uid = account ?? owner
  for (const each of [way, ...parts]) refuseForeignLinks(each, uid)
  const users = [...replacersOf(way), ...parts.flatMap((part) => [...replacersOf(part), part.last.uid])]
  if (found === 'absent') users.push(...writersOf(way.last))
  return { uid, way, found, stranger: findStranger(users, uid), isService: account !== undefined }
}

const kindOf = ({ isWhole, last }: Way): Ownership['found'] =>
  !isWhole ? 'absent' : last.kind === 'folder' ? 'folder' : 'file'

/**
 * The owner of cfg/ chooses the program, so that comes first. A node may also keep its settings under root and its
 * ledgers under its user. The top folder counts last, because a mounted one often has another owner than its content.
 * If both that folder and the ledgers are root's, only root can have put the rest there, as with a mounted cfg/.
 */
export function findNodeOwner(walk: PathWalk, dir: string): Ownership {
  const way = walk.follow(resolve(dir))
  const config = kindOf(way) === 'folder' ? walk.follow('cfg/hp.cfg', way) : null
  // A running node may have lost its hp.cfg.
  if (config === null || !(config.isWhole || walk.follow('hist/node.pid', way).isWhole))
    return settle(walk, way, kindOf(way) === 'file' ? 'file' : 'absent', way.last.uid)
  const [cfg, hist, ...others] = ['cfg', 'hist', 'bin', 'state'].map((name) => walk.follow(name, way))
  // Whoever could supply a missing hp.cfg would choose the program, so its way always counts.
  const parts = [cfg, hist, config, ...others].filter((part): part is Way => part === config || part?.isWhole === true)
  const isAllRoots = parts.every(({ last }) => last.uid === 0)
  const isRunByRoot = hist?.isWhole && [way.last, hist.last].flatMap(writersOf).every((uid) => uid === 0)
  if (isRunByRoot && isFixed(hist)) return settle(walk, way, 'folder', 0, parts)
  const owner = (cfg?.isWhole && cfg.last.uid) || (hist?.isWhole && hist.last.uid) || (isAllRoots ? 0 : way.last.uid)
  return settle(walk, way, 'folder', owner, parts)
}

/** No other user gets past such a folder, so what an archive has left below it is root's, whatever its owner. */
function isClosedByRoot(passed: Entry[]): boolean {
  const at = passed.findIndex(({ uid, kind, mode }) => uid !== 0 || kind === 'link' || (mode & 0o011) === 0)
  const first = passed[at]
  // A link below it may lead out again.
  return first?.uid === 0 && first.kind === 'folder' && passed.slice(at).every(({ path }) => isWithin(path, first.path))
}

/** For a project, or the file or folder of a program. Its owner chooses what a build runs. */
export function findProgramOwner(walk: PathWalk, path: string): Ownership {
  const way = walk.follow(resolve(path))
  const found = kindOf(way)
  if (isClosedByRoot(way.passed)) return { uid: 0, way, found, stranger: undefined, isService: false }
  const parts = found === 'folder' ? [walk.follow('contract.json', way)].filter(({ isWhole }) => isWhole) : []
  return settle(walk, way, found, way.last.uid || (parts[0]?.last.uid ?? 0), parts)
}

/**
 * A stranger could put a program at an absent path right after the look at it. Returns the user who may run into that,
 * or undefined if no stranger can.
 */
export function findStandIn({ uid, stranger }: Ownership): number | undefined {
  return isTrusted(uid) && stranger === undefined ? undefined : uid || findCaller().uid || NOBODY
}

/** A new directory goes to the owner of its place. In a folder such as /tmp, it goes to the caller of sudo. */
export function findPlaceOwner(walk: PathWalk, dir: string): Ownership {
  const way = walk.follow(resolve(dir))
  const { last, isWhole, passed } = way
  if (isClosedByRoot(passed)) return { uid: 0, way, found: kindOf(way), stranger: undefined, isService: false }
  const isForAll = !isWhole && (last.mode & 0o002) !== 0
  return settle(walk, way, kindOf(way), last.uid || (isForAll ? findCaller().uid : 0))
}

/** Returns what a stranger has put on the way in a folder such as /tmp, where anybody can take a name first. */
export function findSquatted({ passed }: Way): Entry | undefined {
  return passed.find((entry, index) => {
    const folder = passed[index - 1]
    return folder !== undefined && isSticky(folder) && !isTrusted(entry.uid)
  })
}

const warned = new Set<string>()

/** What root itself has put into a stranger's folder must keep working, as in a container, but cannot be made safe. */
export function warnOfStranger({ uid, stranger }: Pick<Ownership, 'uid' | 'stranger'>, path: string): void {
  const whole = resolve(path)
  if (uid !== 0 || stranger === undefined || warned.has(whole)) return
  warned.add(whole)
  const words = `warning: root works on ${whole}, which ${nameUser(stranger)} can change, and so gain root privileges: keep it where only root may write, or give all of it to another user`
  printNote(printable(words))
}
