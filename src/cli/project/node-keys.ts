/** Keeps secret keys, backups and ledger exports out of a program and an initial state, which every peer can fetch. */
import { lstatSync } from 'node:fs'
import { SEED_DATA } from '../../adapters/index.ts'
import { isWithin } from '../../base/util/is-within.ts'
import { tryParseJson } from '../../base/util/json.ts'
import { forEachFile, readPart } from '../../governance/programs/files.ts'
import type { ContractManifest } from '../../governance/programs/manifest.ts'
import {
  findSecretKey,
  findSecretKeys,
  HOLDS_INTEGRATIONS,
  HOLDS_NODE_KEY,
  isNodeKey
} from '../../governance/programs/secret-keys.ts'
import { beginsLikeArchive } from '../../operator/backup/archive.ts'
import { readEncryptionMark } from '../../operator/backup/encryption.ts'
import { CliError } from '../errors.ts'

/** Enough for an archive's first line, also behind the header of gzip. */
const HEAD_BYTES = 1024
/** A node reads no larger hp.cfg. */
const CONFIG_BYTES_MAX = 1024 * 1024

const listPlaces = (places: string[]): string => places.slice(0, 7).join(', ')

/** True for a copy of an hp.cfg with its key, but not for an archive or a bundle that holds one. */
export async function isPlainConfig(place: string): Promise<boolean> {
  return (await findSecretKey(place)) === 'node' && (await isJson(place))
}

async function isJson(place: string): Promise<boolean> {
  const { size } = lstatSync(place)
  if (size > CONFIG_BYTES_MAX) return false
  return tryParseJson((await readPart(place, 0, size)).toString().trim()) !== undefined
}

/**
 * Lists the files of a program that are plain copies of another node's hp.cfg, such as samples and the fixtures of
 * tests. Their keys may be worthless, which nobody can tell, so the program goes without them and is not refused. A copy
 * that is data, or that the command or a link names, is not listed, because the program needs it.
 */
export async function listStrayConfigs(
  { files, args }: ContractManifest,
  sourceOf: (path: string) => string,
  known?: Uint8Array[]
): Promise<string[]> {
  const needed = [`bin/${SEED_DATA}`, ...files.flatMap(({ link }) => link ?? [])]
  const paths = files.flatMap(({ path, link }) => (link === undefined ? path : []))
  const found = await findSecretKeys(paths.map(sourceOf), known)
  const strays = new Set<string>()
  for (const { place, owner } of found) if (owner === 'node' && (await isJson(place))) strays.add(place)
  const isNeeded = (path: string) =>
    needed.some((each) => isWithin(path, each)) || args.some((word) => word.includes(path))
  return paths.filter((path) => strays.has(sourceOf(path)) && !isNeeded(path))
}

/**
 * Throws CliError if one of these files holds the key of a node, an integration or a user.
 *
 * @param known the secret keys of the nodes that the command works on
 */
export async function refuseSecretKeys(places: string[], known?: Uint8Array[]): Promise<void> {
  const found = await findSecretKeys(places, known)
  const [first, ...more] = found.filter(({ owner }) => isNodeKey(owner))
  if (found.length === 0) return
  if (first === undefined)
    throw new CliError(
      `a user's secret key is in ${listPlaces(found.map(({ place }) => place))}. Every peer could fetch that, and sign as the user: keep key files outside the program and its data, and give the program only the public key`
    )
  if (first.owner === 'integration')
    throw new CliError(
      `${first.place} ${HOLDS_INTEGRATIONS}. Every peer could fetch that, and act as those users: keep copies of integrations.json outside the program and its data`
    )
  const others =
    more.length === 0
      ? ''
      : `, and so ${more.length === 1 ? 'does' : 'do'} ${listPlaces(more.map(({ place }) => place))}`
  throw new CliError(
    `${first.place} ${HOLDS_NODE_KEY}${others}. Every peer could fetch that, and vote as the node: keep backups and copies of hp.cfg outside the program and its data`
  )
}

/**
 * Throws CliError for a backup or a ledger export. Even without a key, it holds the users' data. An encrypted backup
 * counts if it has a key, because what peers have fetched stays with them for good.
 */
export async function refuseArchives(places: string[]): Promise<void> {
  const found: string[] = []
  await forEachFile(places, async (place) => {
    if (!lstatSync(place).isFile()) return
    const head = await readPart(place, 0, HEAD_BYTES)
    if (readEncryptionMark(head)?.holdsKeys)
      throw new CliError(
        `${place} is an encrypted backup that ${HOLDS_NODE_KEY}. Every peer could keep it, and vote as the node if its identity ever leaks: keep backups outside the program and its data`
      )
    if (beginsLikeArchive(head)) found.push(place)
  })
  if (found.length > 0)
    throw new CliError(
      `a backup or an export of ledgers is in ${listPlaces(found.sort())}. Every peer could fetch the users' data in it, and in public/ anybody could: keep it outside the program and its data`
    )
}
