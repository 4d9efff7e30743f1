/**
 * Decides whether a read's answer may go to its caller, and tells that to the node in headers.
 *
 * Invariant: the answer of a read that has changed the state never leaves the adapter, unless the project has declared
 * that change disposable. The read is refused as one for a path of `writes` is, so nodes of all releases then send an
 * ordinary request. A read whose server is still at work, or that has only touched a file, gets a ledger too, if it can have
 * one. Many servers touch a lock or a session for each download, which must not fail for that.
 */
import { isNamedAsDatabaseLog } from '../database-logs.ts'
import { type Change, findEntry, nameOf } from './disposable.ts'
import { headerOf } from './headers.ts'
import { type Header, type HttpResponse, WRITES } from './message.ts'

export const WROTE = 'hp-wrote'
export const DROPPED = 'hp-dropped'
/** These show no page, so nobody needs their cookies. Monitors and link checkers send many. */
export const WITHOUT_PAGE = ['HEAD', 'OPTIONS', 'TRACE']
/** What a read's log line names in place of an entry of `disposable`, if a `!` has kept it from a ledger. */
const EXCEPTION = 'an exception in "writes"'
const NAMES_MAX = 32
const NAME_LENGTH_MAX = 256

export interface ReadFacts {
  changes: Change[]
  /** The files that have got a new time, by which a server may keep a session alive. */
  touched?: Change[]
  /** Its method is one of `WITHOUT_PAGE`. That keeps no session alive, so what it touches does not count. */
  lacksPage?: boolean
  /** What it has written beside the code, outside of `data`. A ledger answers that with an error that names the path. */
  stray: string | null
  status: number
  /** The server has not gone quiet, or the read has set a long timer, so it may have yet to write. */
  isBusy?: boolean
  /** The copy lacks room for some files, so the read may have failed for trying to write to one. */
  hasReadOnlyFiles: boolean
  /** Its path follows a `!` in the option `writes`. */
  isExcepted: boolean
  /** Its response is too large for a ledger. */
  isLarge?: boolean
}

export type ReadVerdict =
  /** `isInDoubt`: no new content has been seen. The answer may go to a caller who can have no ledger. */
  { needsLedger: true; written: string[]; isInDoubt: boolean } | { needsLedger: false; droppedBy: string[] }

export function judgeRead(facts: ReadFacts, disposable: readonly string[]): ReadVerdict {
  const entries = facts.changes.map((change) => findEntry(disposable, change))
  const strays = facts.stray === null ? [] : [facts.stray]
  const written = [...strays, ...facts.changes.filter((_, at) => entries[at] === undefined).map(nameOf)]
  const hasWritten = written.length > 0 || (facts.hasReadOnlyFiles && facts.status >= 500)
  const dated = facts.lacksPage ? [] : (facts.touched ?? [])
  const touched = dated.filter((change) => findEntry(disposable, change) === undefined).map(nameOf)
  const mayHaveWritten = hasWritten || ((facts.isBusy || touched.length > 0) && !facts.isLarge)
  if (mayHaveWritten && !facts.isExcepted)
    return { needsLedger: true, written: [...new Set([...written, ...touched])], isInDoubt: !hasWritten }
  const droppedBy = entries.map((entry) => entry ?? EXCEPTION)
  return { needsLedger: false, droppedBy: [...new Set(droppedBy)] }
}

/** Tells a refused caller what a read has written, and how the project can let it pass. */
export function describeWrites(written: readonly string[]): string {
  if (written.length === 0)
    return 'If it never writes, its operators can list its path after a "!" in "writes" in "adapteroptions" of contract.json'
  const entries = written.slice(0, 3).map((name) => JSON.stringify(name.slice(0, NAME_LENGTH_MAX)))
  if (written.some(isNamedAsDatabaseLog)) return `It writes to ${entries.join(', ')}, and a database needs its log`
  const key = written[0]?.startsWith('bin/') ? 'local' : 'disposable'
  return `It writes to ${entries.join(', ')}. If no later request needs that, its operators can add it to "${key}" in "adapteroptions" of contract.json`
}

export function encodeNames(header: string, names: string[]): Header {
  const pairs = names.slice(0, NAMES_MAX).map((name): Header => ['n', name.slice(0, NAME_LENGTH_MAX)])
  return [header, String(new URLSearchParams(pairs)).slice(0, NAMES_MAX * NAME_LENGTH_MAX)]
}

/** The read has set a cookie, which may name a session that only its own server knows. */
export const NEW_COOKIE: Header = ['hp-adapter', 'wrote cookie']

/** Asks for a ledger along with the read's own answer. */
export const encodeAnsweredWrite = (written: string[]): Header[] => [
  ['hp-adapter', 'wrote state'],
  encodeNames(WROTE, written)
]

/** What the adapter says about a read. */
export interface ReadMarks {
  /** Why it asks for a ledger. Adapters up to release 0.13 also know `session`, a new id in a cookie that the caller has sent. */
  cause: 'state' | 'session' | 'cookie' | null
  /** The response is the server's own, and no refusal by the adapter. */
  hasAnswer: boolean
  /** The adapter has asked for a ledger without running the read, as for a path of the option `writes`. */
  isUntried: boolean
  written: string[]
  droppedBy: string[]
}

export function readMarks({ headers }: Pick<HttpResponse, 'headers'>): ReadMarks {
  const mark = headerOf(headers, WRITES[0]) ?? ''
  const namesIn = (header: string) => new URLSearchParams(headerOf(headers, header)).getAll('n').slice(0, NAMES_MAX)
  let cause: ReadMarks['cause'] = null
  if (mark === WRITES[1] || mark.startsWith('wrote state')) cause = 'state'
  else if (mark.startsWith('wrote cookie')) cause = mark === 'wrote cookie' ? 'cookie' : 'session'
  const hasAnswer = mark !== WRITES[1]
  const isUntried = !hasAnswer && headerOf(headers, WROTE) === undefined
  return { cause, hasAnswer, isUntried, written: namesIn(WROTE), droppedBy: namesIn(DROPPED) }
}

/** Leaves out the cookies that would end the caller's session, for a read that gets no ledger. */
export function withoutNewIds(read: HttpResponse): HttpResponse {
  const replaced = headerOf(read.headers, WRITES[0])?.split(' ').slice(2) ?? []
  const isKept = ([name, value]: Header) =>
    name !== 'set-cookie' || !replaced.includes(value.split('=')[0]?.trim() ?? '')
  return { ...read, headers: read.headers.filter(isKept) }
}
