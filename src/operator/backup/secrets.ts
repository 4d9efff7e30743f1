/**
 * No peer has a node's private files or its integrations' keys, and a backup opens only with its recipients' identities.
 * So a backup records short hashes of their names and contents, by which retention.ts keeps the last backup that has one.
 * The label is not encrypted, so a content is hashed with the node's secret key, without which no guess can be tested.
 */
import { createHmac } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { blake3Hex } from '../../base/crypto/index.ts'
import { DAY_MS } from '../../base/util/duration.ts'
import { HASH_DIGITS, HASHES_MAX } from './label.ts'
import { hashOriginal } from './original-outline.ts'
import type { PrivateFiles } from './private-files.ts'

/** An integration's key counts by itself, because it moves between these files. */
const INTEGRATIONS = /^cfg\/(integrations|removed-integration-\w+)\.json$/

const rankOf = (path: string): number => (path.startsWith('cfg/') ? 0 : path.split('/').length)

/** A contract's logs and caches come and go, and their names differ only in the words that have a digit. */
const generalise = (path: string): string => (path.startsWith('cfg/') ? path : path.replace(/\w*\d\w*/g, '0'))

const hashSome = (names: string[], most: number): string[] =>
  [...new Set(names)].slice(0, most).map((name) => blake3Hex(Buffer.from(name)).slice(0, HASH_DIGITS))

export const hashRecipients = (recipients: string[]): string[] => hashSome(recipients.toSorted(), HASHES_MAX.for)

/** A file that has stayed the same for this long is no log or cache, so each of its versions is worth keeping. */
const SETTLED_MS = DAY_MS
/** No more files are read, beginning with the likeliest secrets. */
const READ_MAX = 200

/**
 * Returns the hashes, with the likeliest secrets first, because a label has no room for many. `has` lists the names, and
 * then the settled contents. `sum` lists pairs of a name and its content, beginning with the original program.
 */
export async function hashSecrets(
  dir: string,
  files: PrivateFiles,
  secretKey: Uint8Array
): Promise<Record<'has' | 'sum', string[]>> {
  const seal = (path: string, content: Uint8Array | string): string =>
    createHmac('sha256', secretKey)
      .update(`backup label\0${path}\0`)
      .update(content)
      .digest('hex')
      .slice(0, HASH_DIGITS)
  const [names, settled]: [string[], string[]] = [[], []]
  const sum = [seal('bin', ''), seal('bin', await hashOriginal(dir))]
  const paths = files.nonEmptyPaths.sort((a, b) => rankOf(a) - rankOf(b) || (a < b ? -1 : 1))
  for (const [index, path] of paths.entries()) {
    if (INTEGRATIONS.test(path)) {
      // A file that is gone by now is not in the backup either.
      const content = files.givenAt(path) ?? (await readFile(join(dir, path)).catch(() => ''))
      names.push(...(content.toString().match(/(?<="publicKey":\s*")[0-9a-f]{64}/g) ?? []))
      continue
    }
    names.push(generalise(path))
    const file = index < READ_MAX ? await files.readSmall(path) : undefined
    if (file === undefined) continue
    const content = seal(path, file.content)
    sum.push(seal(path, ''), content)
    if (Date.now() - file.mtimeMs > SETTLED_MS && generalise(path) === path) settled.push(content)
  }
  const has = [...hashSome(names, HASHES_MAX.has), ...settled].slice(0, HASHES_MAX.has)
  return { has, sum: sum.slice(0, HASHES_MAX.sum) }
}
