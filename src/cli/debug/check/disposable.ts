/**
 * Proposes entries of the option `disposable`, for reads whose writes take a ledger at every visit or make nodes differ.
 * This guesses by names, which the adapter never does. A person reads the proposal, and the check runs again with it.
 */
import { TABLE } from '../../../adapters/http/disposable.js'
import type { AdapterOptions } from '../../../adapters/options.js'
import { type Need, needOf } from './needs.js'
import { withoutKept } from './take-back.js'
import type { Answer, Visits } from './visits.js'

const WORD = /(^|[:._-])(logs?|caches?)($|[._-])|^te?mp$/i
const LASTING = /sess|token/i

/** @param name a path that begins with `state/`, or a table */
function guessEntry(name: string): string | null {
  if (LASTING.test(name)) return null
  if (name.startsWith(TABLE)) return WORD.test(name.replace(/(?<=[a-z])(?=[A-Z])/g, '_')) ? name : null
  const parts = name.split('/')
  const length = 1 + parts.findIndex((part) => WORD.test(part) && !/^\d+\.log$/.test(part))
  return length === 0 ? null : parts.slice(0, length).join('/') + (length < parts.length ? '/' : '')
}

/**
 * Proposes nothing unless that would spare the read its ledger. The default's entries are not taken over: as the project's
 * own, they would also cover the deletion of a user's file.
 *
 * @param stored what ledgers have written. A folder that holds sessions or tokens among that is not proposed.
 */
export function proposeDisposable(
  written: string[],
  options: Partial<AdapterOptions>,
  trouble: string,
  stored: string[] = []
): Need[] {
  const holdsLasting = (entry: string) => stored.some((path) => path.startsWith(entry) && LASTING.test(path))
  const guessed = written.map(guessEntry).map((entry) => (entry !== null && holdsLasting(entry) ? null : entry))
  const given = options.disposable ?? []
  const fresh = [...new Set(guessed)].flatMap((entry) => (entry === null || given.includes(entry) ? [] : entry))
  if (guessed.includes(null) || fresh.length === 0) return []
  const problem = `${trouble}, and writes only to what is named like a log or a cache: ${fresh.join(', ')}. Make sure that nobody needs what a GET writes there`
  return [needOf('disposable', [...given, ...fresh], problem)]
}

/** @param kept entries that have lost data */
export function describeWritten(input: number, written: string[], kept: readonly string[] = []): string {
  const fact = `input ${input + 1} takes a ledger, because it writes to ${written.slice(0, 3).join(', ')}`
  const isNeeded = written.some((name) => LASTING.test(name) || kept.some((entry) => name.startsWith(entry)))
  return isNeeded ? fact : `${fact}: if nobody needs that, add it to "disposable" in "adapteroptions"`
}

export const listStored = (answers: Answer[]): string[] =>
  answers.flatMap(({ written }) => written ?? []).map((path) => `state/${path}`)

/** For each input whose read must have a ledger, what it has written. */
export function listWritten({ calls }: Visits, answers: Answer[]): Map<number, string[]> {
  const found = new Map<number, string[]>()
  for (const [at, { input }] of calls.entries()) {
    const marks = answers[at]?.marks
    if (marks && marks.cause !== 'cookie')
      found.set(input, [...new Set([...(found.get(input) ?? []), ...marks.written])])
  }
  return found
}

/** Looks at the reads that have written each time. A cache that is filled once costs one ledger, and is worth keeping. */
export function judgeConstantWrites(visits: Visits, answers: Answer[]): { needs: Need[]; notes: string[] } {
  const { kept } = visits.lab.subject
  const calls = visits.calls.slice(0, visits.secondPassAt)
  const constant = [...listWritten(visits, answers)].filter(([input]) =>
    calls.every((call, at) => call.input !== input || answers[at]?.marks?.written.length)
  )
  const guessable = constant.flatMap(([, written]) => (written.every(guessEntry) ? written : []))
  return {
    needs: withoutKept(
      proposeDisposable(guessable, visits.options, 'a page takes a ledger at every visit', listStored(answers)),
      kept
    ),
    notes: constant.map(([input, written]) => describeWritten(input, written, kept))
  }
}
