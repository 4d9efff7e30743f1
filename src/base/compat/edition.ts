/**
 * Finds the edition of a program's contract library, on which its default budget depends (protocols/retries.md). Only
 * edition 0.6 can be deployed, but stored ledgers are executed with the budget of their time.
 *
 * A library may be bundled, minified or compiled, so it is recognised by string constants. The result depends only on
 * the program's files, and is therefore the same on all nodes.
 */
import { statSync } from 'node:fs'
import { BoundedMap } from '../util/collections/index.ts'
import { findTexts, listFilesBelow } from '../util/file-texts.ts'

const EDITIONS = ['0.3', '0.4', '0.5', '0.6'] as const
export type Edition = (typeof EDITIONS)[number]

/** What a library states from release 0.6 on. It is joined here, so that this file does not state an edition. */
export const statementOf = (edition: string): string => ['hp-p2p edition', edition].join(' ')

/** Every contract library since release 0.3 has this text. */
export const STORE = 'kv.tree'
/** Of the libraries that state no edition, only that of release 0.5 has this text. */
const JOBS = 'hp-jobs'
const TEXTS = [...EDITIONS.map(statementOf), STORE, JOBS]

/** Returns null for a program without a library. */
export async function findEdition(files: Iterable<string>): Promise<Edition | null> {
  let found: Edition | null = null
  for (const file of files) {
    const texts = await findTexts(file, TEXTS)
    // The client library shares some code with the contract's, and may be part of the program's page.
    if (!texts.has(STORE)) continue
    const stated = EDITIONS.find((edition) => texts.has(statementOf(edition)))
    if (stated !== undefined) return stated
    if (found !== '0.5') found = texts.has(JOBS) ? '0.5' : '0.4'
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
