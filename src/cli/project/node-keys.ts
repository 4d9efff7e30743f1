/** Keeps the secret keys of nodes out of a program and a first state, which every peer can fetch, and finds backups there. */
import { lstatSync } from 'node:fs'
import { forEachFile, readPart } from '../../governance/programs/files.js'
import { findSecretKeys, HOLDS_NODE_KEY, isNodeKey } from '../../governance/programs/secret-keys.js'
import { beginsLikeArchive } from '../../operator/backup/archive.js'
import { readEncryptionMark } from '../../operator/backup/encryption.js'
import { CliError } from '../errors.js'

/** Enough for an archive's first line, also behind the header of gzip. */
const HEAD_BYTES = 1024

/**
 * Throws CliError if one of these files holds a node's key. Returns those that hold a user's, which a program may need.
 *
 * @param known the secret keys of the nodes that the command works on
 */
export async function refuseNodeKeys(places: string[], known?: Uint8Array[]): Promise<string[]> {
  const found = await findSecretKeys(places, known)
  const [first, ...more] = found.filter(({ owner }) => isNodeKey(owner))
  if (first === undefined) return found.map(({ place }) => place)
  const others =
    more.length === 0
      ? ''
      : `, and so ${more.length === 1 ? 'does' : 'do'} ${more
          .slice(0, 7)
          .map(({ place }) => place)
          .join(', ')}`
  throw new CliError(
    `${first.place} ${HOLDS_NODE_KEY}${others}. Every peer could fetch that, and vote as the node: keep backups and copies of hp.cfg outside the program and its data`
  )
}

/**
 * Lists the backups and ledger exports among these files, ascending. Even without a key, they hold the users' data.
 * Throws CliError for an encrypted backup with a key, because what peers have fetched stays with them for good.
 */
export async function findArchives(places: string[]): Promise<string[]> {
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
  return found.sort()
}
