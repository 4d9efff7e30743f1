/**
 * No peer has a node's private files or its integrations' keys, and a backup opens only with its recipients' identities.
 * So a backup records a short hash of the name of each, by which retention.ts keeps the last backup that has one.
 * The label is not encrypted, so nothing is derived from a secret's content.
 */
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { blake3Hex } from '../../base/crypto/index.ts'
import { HASH_DIGITS, HASHES_MAX } from './label.ts'
import type { PrivateFiles } from './private-files.ts'

/** An integration's key counts by itself, because it moves between these files. */
const INTEGRATIONS = /^cfg\/(integrations|removed-integration-\w+)\.json$/

const rankOf = (path: string): number => (path.startsWith('cfg/') ? 0 : path.split('/').length)

/** A contract's logs and caches come and go, and their names differ only in the words that have a digit. */
const generalise = (path: string): string => (path.startsWith('cfg/') ? path : path.replace(/\w*\d\w*/g, '0'))

const hashSome = (names: string[], most: number): string[] =>
  [...new Set(names)].slice(0, most).map((name) => blake3Hex(Buffer.from(name)).slice(0, HASH_DIGITS))

export const hashRecipients = (recipients: string[]): string[] => hashSome(recipients.toSorted(), HASHES_MAX.for)

/** Returns the hashes, with the likeliest secrets first, because a label has no room for many. */
export async function hashSecrets(dir: string, files: PrivateFiles): Promise<string[]> {
  const names: string[] = []
  const paths = files.nonEmptyPaths.sort((a, b) => rankOf(a) - rankOf(b) || (a < b ? -1 : 1))
  for (const path of paths) {
    if (!INTEGRATIONS.test(path)) names.push(generalise(path))
    else {
      // A file that is gone by now is not in the backup either.
      const content = files.givenAt(path) ?? (await readFile(join(dir, path)).catch(() => ''))
      names.push(...(content.toString().match(/(?<="publicKey":\s*")[0-9a-f]{64}/g) ?? []))
    }
  }
  return hashSome(names, HASHES_MAX.has)
}
