/**
 * Proposes entries of the option `disposable`, for reads whose writes make nodes differ. This guesses by names, which
 * the adapter never does. The option throws writes away, so where it would only save time, it gets a note and no proposal.
 */
import { isNamedAsDatabaseLog } from '../../../../adapters/database-logs.ts'
import { TABLE } from '../../../../adapters/http/disposable.ts'
import type { AdapterOptions } from '../../../../adapters/options.ts'
import { type Need, needOf, READER_TABLE } from './needs.ts'

const WORD = /(^|[:._-])(logs?|caches?)($|[._-])|^te?mp$/i
const LASTING = /sess|token/i

/** True if a read's write to this path or table must be kept. @param kept entries that are known to hold data */
function isData(name: string, kept: readonly string[]): boolean {
  return LASTING.test(name) || isNamedAsDatabaseLog(name) || kept.some((entry) => name.startsWith(entry))
}

/** @param name a path that begins with `state/`, or a table */
function guessEntry(name: string): string | null {
  if (name.startsWith(TABLE)) return WORD.test(name.replace(/(?<=[a-z])(?=[A-Z])/g, '_')) ? name : null
  const parts = name.split('/')
  const length = 1 + parts.findIndex((part) => WORD.test(part) && !/^\d+\.log$/.test(part))
  return length === 0 ? null : parts.slice(0, length).join('/') + (length < parts.length ? '/' : '')
}

/**
 * Proposes nothing unless that would spare the read its ledger.
 *
 * @param stored what ledgers have written. A folder that holds sessions, tokens or a database's log is not proposed.
 */
export function proposeDisposable(
  written: string[],
  options: Partial<AdapterOptions>,
  trouble: string,
  stored: string[] = [],
  kept: readonly string[] = []
): Need[] {
  if (written.some((name) => isData(name, kept))) return []
  const lasting = [...kept, ...stored.filter((path) => LASTING.test(path) || isNamedAsDatabaseLog(path))]
  const holdsLasting = (entry: string) => lasting.some((path) => path.startsWith(entry))
  const guessed = written.map(guessEntry).map((entry) => (entry !== null && holdsLasting(entry) ? null : entry))
  const given = options.disposable ?? []
  const fresh = [...new Set(guessed)].flatMap((entry) => (entry === null || given.includes(entry) ? [] : entry))
  if (guessed.includes(null) || fresh.length === 0) return []
  const problem = `${trouble}, and writes only to what is named like a log or a cache: ${fresh.join(', ')}. Make sure that nobody needs what a read writes there`
  return [needOf('disposable', [...given, ...fresh], problem)]
}

export function describeWritten(input: number, written: string[], kept: readonly string[] = []): string {
  const fact = `input ${input + 1} takes a ledger, because it writes to ${written.slice(0, 3).join(', ')}`
  if (written.every((name) => READER_TABLE.test(name))) return `${fact}: add it to "local" in "adapteroptions"`
  const isNeeded = written.some((name) => isData(name, kept))
  return isNeeded ? fact : `${fact}: if nobody needs that, add it to "disposable" in "adapteroptions"`
}
