/**
 * The names of the backups that `--keep` makes, and the order in which they give way, here and at a destination.
 *
 *     TIME-LEDGERS-KEY.hpb
 *     TIME-LEDGERS-KEY.CHECKSUM.hpb.age
 *     TIME-LEDGERS-KEY.CHECKSUM.no-keys.hpb.age
 *
 * `LEDGERS` is `1to500`, or with a gap `1to20_340to500`. Releases before 0.11 wrote none.
 * While a node is still fetching the ledgers before N, `KEY-from-N` stands for `KEY`.
 *
 * Where root keeps the backups of another user's node, `uUID-KEY` stands for `KEY`. That user can write any key into
 * hp.cfg, and could otherwise have root delete the backups of other users.
 *
 * A node cannot decrypt its backups, and a destination shows only names. So the name of an encrypted one says all that
 * a rotation must know: how the file's SHA-256 begins, and whether it holds the node's key.
 */
import { createHash } from 'node:crypto'
import type { PublicKey } from '../../base/model/index.js'
import type { KeptRange } from '../../engine/ledger/ranges.js'
import type { BackupResult } from '../admin-api/index.js'

const TIME = '\\d{8}T\\d{6}Z'
const START = `^${TIME}(?:-(\\d+to\\d+(?:_\\d+to\\d+)*))?`
/** A file's name may have 255 bytes. */
const RANGES_MAX = 4
const FROM = '(-from-\\d+)?'
const TIME_LENGTH = 16
const CHECKSUM_LENGTH = 16
const ENCRYPTED = `\\.([0-9a-f]{${CHECKSUM_LENGTH}})(\\.no-keys)?\\.hpb\\.age`

export const tagOf = (publicKey: PublicKey): string => publicKey.slice(0, 8)

const seriesOf = (publicKey: PublicKey, uid: number | undefined): string =>
  `${uid === undefined ? '' : `u${uid}-`}${tagOf(publicKey)}`

const formatNow = (): string => new Date().toISOString().replace(/[-:]|\.\d+/g, '')

export const newStem = (publicKey: PublicKey, uid?: number): string => `${formatNow()}-${seriesOf(publicKey, uid)}`

/** What a name says about a backup's ledgers. */
export type Contents = Pick<BackupResult, 'ledgers' | 'awaitedBefore'>

/** Adds the contents to a stem. Root gets them from another user's node, so only whole numbers reach the name. */
export function fullStem(stem: string, { ledgers, awaitedBefore }: Contents): string {
  const isSeq = (seq: number | undefined) => Number.isSafeInteger(seq) && Number(seq) >= 0
  const ranges = ledgers?.ranges
    .filter(({ first, last }) => isSeq(first) && isSeq(last) && first <= last)
    .sort((a, b) => b.last - b.first - (a.last - a.first))
    .slice(0, RANGES_MAX)
    .sort((a, b) => a.first - b.first)
    .map(({ first, last }) => `${first}to${last}`)
  const held = ranges === undefined ? '' : `-${ranges.join('_') || '0to0'}`
  const mark = isSeq(awaitedBefore) ? `-from-${awaitedBefore}` : ''
  return `${stem.slice(0, TIME_LENGTH)}${held}${stem.slice(TIME_LENGTH)}${mark}`
}

export const hasStem = (name: string, stem: string): boolean =>
  name.replace(new RegExp(START), name.slice(0, TIME_LENGTH)).startsWith(stem)

/** Returns null if the name does not say which ledgers its backup has. */
export function readRanges(name: string): KeptRange[] | null {
  const ranges = new RegExp(START).exec(name)?.[1]?.split('_')
  return ranges?.map((each) => each.split('to').map(Number)).map(([first = 0, last = 0]) => ({ first, last })) ?? null
}

/** The N of `-from-N`, or 0. */
export const readMark = (name: string): number => Number(/-from-(\d+)/.exec(name)?.[1] ?? 0)

/** A backup has this name until all that its own name must say is known. */
export const draftName = (stem: string): string => `${stem}.hpb.new.part`

export const encryptedName = (stem: string, sha256: string, holdsKeys: boolean): string =>
  `${stem}.${sha256.slice(0, CHECKSUM_LENGTH)}${holdsKeys ? '' : '.no-keys'}.hpb.age`

export const isUnfinished = (name: string, publicKey: PublicKey, uid?: number): boolean =>
  new RegExp(`${START}-${seriesOf(publicKey, uid)}${FROM}\\.hpb(\\.\\w+)+\\.part$`).test(name)

export const isOwnEncrypted = (name: string, publicKey: PublicKey, uid?: number): boolean =>
  new RegExp(`${START}-${seriesOf(publicKey, uid)}${FROM}${ENCRYPTED}$`).test(name)

/** The timer of release 0.6 wrote names without a key. */
export const isOwn = (name: string, publicKey: PublicKey, uid?: number): boolean =>
  new RegExp(`${START}(-${seriesOf(publicKey, uid)}${FROM})${uid === undefined ? '?' : ''}\\.hpb$`).test(name) ||
  isOwnEncrypted(name, publicKey, uid)

/** Returns null for a backup in the clear. */
export function readEncryptedName(name: string): { checksum: string; holdsKeys: boolean } | null {
  const found = new RegExp(`${ENCRYPTED}$`).exec(name)
  return found === null ? null : { checksum: found[1] as string, holdsKeys: found[2] === undefined }
}

export async function sha256Of(pieces: AsyncIterable<Uint8Array>): Promise<string> {
  const hash = createHash('sha256')
  for await (const piece of pieces) hash.update(piece)
  return hash.digest('hex')
}

/** True if these are the bytes that the name of an encrypted backup stands for. */
export async function fitsChecksum(name: string, pieces: AsyncIterable<Uint8Array>): Promise<boolean> {
  return (await sha256Of(pieces)).slice(0, CHECKSUM_LENGTH) === readEncryptedName(name)?.checksum
}

export const isInFuture = (name: string): boolean => name.slice(0, TIME_LENGTH) > formatNow()

/**
 * Puts the oldest first, and the backup that has just been `made` last. A name that is dated in the future comes from
 * a wrong clock, then or now. It counts as older than all others, because it would otherwise outlast every later backup.
 */
export function sortByAge<T extends { name: string }>(copies: T[], made?: string): T[] {
  const rankOf = (name: string) => (name === made ? 2 : isInFuture(name) ? 0 : 1)
  return copies
    .map((copy) => ({ copy, key: `${rankOf(copy.name)}${copy.name}` }))
    .sort((a, b) => (a.key < b.key ? -1 : 1))
    .map(({ copy }) => copy)
}
