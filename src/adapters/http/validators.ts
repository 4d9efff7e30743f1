/**
 * Decides whether a response keeps its `Last-Modified` and its `ETag`. Clients guard their updates with these, so one that
 * differs in each copy of the state would make every `If-Match` fail, and a ledger could be void for it.
 *
 * Where files have agreed times (file-times.ts), both stay, unless the tag holds an inode number. The rest of this file
 * serves the networks whose files have none.
 */
import { hash } from 'node:crypto'
import type { Entries } from '../files.ts'
import { LONG_AGO } from '../mirror-code.ts'
import { headerOf } from './headers.ts'
import type { HttpResponse } from './message.ts'

/** The tracer numbers a server's files anew in each start, within this range (src/contract/native/tracer/files.c). */
const TRACED_INODES = { least: 2 ** 40, end: 2 ** 40 + 2 ** 39 }
/** As WsgiDAV and Apache spell an inode number, a time and a size. */
const THREE_NUMBERS = /^(?:W\/)?"?([0-9a-f]+)-[0-9a-f]+-[0-9a-f]+"?$/
/** An ETag that is long enough to be a hash of the content. */
const DIGEST = /^"[0-9a-f]{40,}"$/i
const HEX_TAG = /^(?:W\/)?"([0-9a-f]{8,})"$/
/** Servers spell a time in seconds or down to nanoseconds, and in these bases. */
const TIME_UNITS = [1n, 1000n, 1000_000n, 1000_000_000n]
const TIME_BASES = [10, 16, 36]

/** What a server for reads works on (state-copy.ts). */
interface Copy {
  times: { areAgreed: boolean }
  watch: { entries: Entries }
  agreed: Entries
  links: ReadonlyMap<string, unknown>
}

export function withLedgerValidators<Response extends HttpResponse>(response: Response, hasTimes: boolean): Response {
  const [date, tag = ''] = validatorsOf(response)
  if (date === undefined) return response
  if (!hasTimes) return keep(response, { date: false, tag: isHashOf(response.body, tag) })
  const isInode = (number: number) => number >= TRACED_INODES.least && number < TRACED_INODES.end
  return keep(response, { date: true, tag: !readFirstNumber(tag).some(isInode) })
}

export function withReadValidators<Response extends HttpResponse>(response: Response, copy: Copy): Response {
  const [date, tag = ''] = validatorsOf(response)
  if (date === undefined) return response
  const dateMs = Date.parse(date)
  const isOfDate = (stats?: { mtimeMs: bigint }) => Math.floor(Number(stats?.mtimeMs) / 1000) * 1000 === dateMs
  // The code in a mirror has one date in every program, so a client's cache would outlast a deploy.
  if (dateMs === LONG_AGO.getTime()) return keep(response, { date: false, tag: DIGEST.test(tag) })
  // A file for which the copy has no room shows the time of the node's own.
  if (!copy.times.areAgreed || copy.links.keys().some((path) => isOfDate(copy.agreed.get(path))))
    return keep(response, { date: false, tag: DIGEST.test(tag) || !mayBeOfTime(tag, dateMs) })
  const isInode = (number: number) =>
    copy.watch.entries.values().some((stats) => Number(stats.ino) === number && isOfDate(stats))
  return keep(response, { date: true, tag: !readFirstNumber(tag).some(isInode) })
}

const validatorsOf = ({ headers }: HttpResponse) => ['last-modified', 'etag'].map((name) => headerOf(headers, name))

function keep<Response extends HttpResponse>(response: Response, kept: { date: boolean; tag: boolean }): Response {
  const dropped = [...(kept.date ? [] : ['last-modified', 'expires']), ...(kept.tag ? [] : ['etag'])]
  return { ...response, headers: response.headers.filter(([name]) => !dropped.includes(name)) }
}

/** Reads the first of a tag's three numbers, in both bases that it may have. */
function readFirstNumber(tag: string): number[] {
  const [, digits] = THREE_NUMBERS.exec(tag) ?? []
  return digits === undefined ? [] : [Number(digits), Number.parseInt(digits, 16)]
}

/** True if the tag holds this date as a number, rounded either way, or if the date is too old to be a true one. */
function mayBeOfTime(tag: string, dateMs: number): boolean {
  if (!(dateMs > Date.UTC(2002, 0))) return true
  const [text, seconds] = [tag.toLowerCase(), BigInt(Math.floor(dateMs / 1000))]
  return TIME_UNITS.some((unit) =>
    TIME_BASES.some((base) => {
      const [least, end] = [((seconds - 1n) * unit).toString(base), ((seconds + 2n) * unit).toString(base)]
      return Array.from(text, (_, at) => text.slice(at, at + least.length)).some((part) => part >= least && part < end)
    })
  )
}

function isHashOf(body: Buffer, tag: string): boolean {
  const [, digits] = HEX_TAG.exec(tag) ?? []
  return digits !== undefined && ['md5', 'sha1', 'sha256'].some((name) => hash(name, body).startsWith(digits))
}
