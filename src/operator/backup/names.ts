/**
 * The names of the backups that `--keep` makes, and the order in which they give way, here and at a destination.
 *
 *     TIME-KEY.hpb
 *     TIME-KEY.CHECKSUM.hpb.age
 *     TIME-KEY.CHECKSUM.no-keys.hpb.age
 *
 * While a node is still fetching the ledgers before N, `KEY-from-N` stands for `KEY`.
 *
 * Where root keeps the backups of another user's node, `uUID-KEY` stands for `KEY`. That user can write any key into
 * hp.cfg, and could otherwise have root delete the backups of other users.
 *
 * A node cannot decrypt its backups, and a destination shows only names. So the name of an encrypted one says how
 * the file's SHA-256 begins, and whether it holds the node's key.
 */
import { createHash } from 'node:crypto'
import type { PublicKey } from '../../base/model/index.ts'

const TIME = '\\d{8}T\\d{6}Z'
const FROM = '(-from-\\d+)?'
const TIME_LENGTH = 16
const CHECKSUM_LENGTH = 16
const ENCRYPTED = `\\.([0-9a-f]{${CHECKSUM_LENGTH}})(\\.no-keys)?\\.hpb\\.age`

export const tagOf = (publicKey: PublicKey): string => publicKey.slice(0, 8)

const seriesOf = (publicKey: PublicKey, uid: number | undefined): string =>
  `${uid === undefined ? '' : `u${uid}-`}${tagOf(publicKey)}`

const formatNow = (): string => new Date().toISOString().replace(/[-:]|\.\d+/g, '')

export const newStem = (publicKey: PublicKey, uid?: number): string => `${formatNow()}-${seriesOf(publicKey, uid)}`

export const markOf = (awaitedBefore: number | undefined): string =>
  Number.isSafeInteger(awaitedBefore) ? `-from-${awaitedBefore}` : ''

/** The N of `-from-N`, or 0. */
export const readMark = (name: string): number => Number(/-from-(\d+)/.exec(name)?.[1] ?? 0)

/** A backup has this name until all that its own name must say is known. */
export const draftName = (stem: string): string => `${stem}.hpb.new.part`

export const encryptedName = (stem: string, sha256: string, holdsKeys: boolean): string =>
  `${stem}.${sha256.slice(0, CHECKSUM_LENGTH)}${holdsKeys ? '' : '.no-keys'}.hpb.age`

export const isUnfinished = (name: string, publicKey: PublicKey, uid?: number): boolean =>
  new RegExp(`^${TIME}-${seriesOf(publicKey, uid)}${FROM}\\.hpb(\\.\\w+)+\\.part$`).test(name)

export const isOwnEncrypted = (name: string, publicKey: PublicKey, uid?: number): boolean =>
  new RegExp(`^${TIME}-${seriesOf(publicKey, uid)}${FROM}${ENCRYPTED}$`).test(name)

export const isOwn = (name: string, publicKey: PublicKey, uid?: number): boolean =>
  new RegExp(`^${TIME}-${seriesOf(publicKey, uid)}${FROM}\\.hpb$`).test(name) || isOwnEncrypted(name, publicKey, uid)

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
