/**
 * Finds a program's edition: the release that it was written for, as its contract library or adapter shows. Like a Rust
 * edition, it keeps old programs working: where two releases differ, the node treats a program as its release did.
 *
 * A library may be bundled, minified or compiled, so it is recognised by string constants. The result depends only on
 * the program's files, and is therefore the same on all nodes.
 */
import { statSync } from 'node:fs'
import { BoundedMap } from '../util/collections/index.js'
import { findTexts, listFilesBelow } from '../util/file-texts.js'
import { fits, OLD_LIBRARIES, STORE, textsOf } from './old-libraries.js'

export const EDITIONS = ['0.3', '0.4', '0.5', '0.6'] as const
export type Edition = (typeof EDITIONS)[number]

/** What a library states from release 0.6 on. It is joined here, so that this file does not state an edition. */
export const statementOf = (edition: string): string => ['hp-p2p edition', edition].join(' ')

const UNSTATED = OLD_LIBRARIES.filter(({ runsAs }) => runsAs !== undefined)
const TEXTS = [...EDITIONS.map(statementOf), ...textsOf(UNSTATED)]

/** Returns null for a program without a library. */
export async function findEdition(files: Iterable<string>): Promise<Edition | null> {
  let found: Edition | null = null
  for (const file of files) {
    const texts = await findTexts(file, TEXTS)
    // The client library shares some code with the contract's, and may be part of the program's page.
    if (!texts.has(STORE)) continue
    const stated = EDITIONS.find((edition) => texts.has(statementOf(edition)))
    if (stated !== undefined) return stated
    if (found !== '0.5') found = UNSTATED.find((row) => fits(row, (text) => texts.has(text)))?.runsAs ?? found
  }
  return found
}

const examined = new BoundedMap<string, Promise<Edition | null>>(16)

/**
 * Examines a bin/ once for all executions and reads.
 *
 * @param program the hash of the deployed program that it holds
 */
export function findEditionIn(bin: string, program = ''): Promise<Edition | null> {
  const folder = statSync(bin, { bigint: true, throwIfNoEntry: false })
  const key = `${bin} ${program} ${folder?.ino} ${folder?.ctimeNs}`
  let edition = examined.get(key)
  if (edition === undefined) {
    // The library usually lies near the top, so a program with many packages is not read whole.
    const byDepth = (a: string, b: string) => a.split('/').length - b.split('/').length || (a < b ? -1 : 1)
    edition = listFilesBelow(bin).then((files) => findEdition(files.sort(byDepth)))
    examined.set(key, edition)
    edition.catch(() => examined.delete(key))
  }
  return edition
}
