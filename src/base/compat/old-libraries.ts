/**
 * Recognises a contract library that is too old to be deployed. A program carries its own copy, and an old one can harm
 * a state that a newer one has written: it overwrites the key-value store, or runs a migration twice.
 *
 * A copy may be bundled, minified or compiled, so it is recognised by string constants. A program may also hold this
 * whole package, of which many files have some of them. So a file counts only if it has the store and the start.
 */
import { findTexts, listFilesBelow } from '../util/file-texts.ts'
import { STORE, statementOf } from './edition.ts'

/** It is joined here, so that this file is not taken for a library. */
const START = ['fdlist interface', 'must start this contract'].join(' ')
/** The library of release 0.2 has this text in place of `STORE`. */
const KEY_FILES = 'a key must be text of at most 250 bytes'
const EDITION = statementOf('0.6')
/** Releases 0.6 and 0.7 state that edition, but run a migration again if a merge has moved it. */
const REPEATS_MIGRATION = 'has changed since it ran, and does not run again'
const SKIPS_MIGRATION = 'has changed since it ran, and is skipped'
/** Only the package's own command has this text. That of release 0.12 also has all the others, because it searched for them. */
const ADMIN_ROUTE = '/v1/programs/describe'
const TEXTS = [START, STORE, KEY_FILES, EDITION, REPEATS_MIGRATION, SKIPS_MIGRATION, ADMIN_ROUTE]

export async function isOldLibrary(file: string): Promise<boolean> {
  const texts = await findTexts(file, TEXTS)
  if (texts.has(ADMIN_ROUTE) || !texts.has(START) || !(texts.has(STORE) || texts.has(KEY_FILES))) return false
  return !texts.has(EDITION) || (texts.has(REPEATS_MIGRATION) && !texts.has(SKIPS_MIGRATION))
}

/**
 * Returns why a program with these files must not be deployed, or null.
 *
 * @param sources where each file lies, by its path in the program
 */
export async function checkLibraries(sources: Iterable<[path: string, source: string]>): Promise<string | null> {
  for (const [path, source] of sources) {
    if (await isOldLibrary(source))
      return `${path} holds an outdated contract library, which could damage the state: run \`hp-p2p init . --libraries\` in the program's project, or update its package hp-p2p, and then run its tests`
  }
  return null
}

export async function maySkipMigration(bin: string): Promise<boolean> {
  for (const file of await listFilesBelow(bin)) if ((await findTexts(file, [SKIPS_MIGRATION])).size > 0) return true
  return false
}
