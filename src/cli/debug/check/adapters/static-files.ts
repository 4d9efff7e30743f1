/**
 * Finds the static files of a web server whose pages must all go through ledgers, so that `hp-p2p check` can except them
 * from `writes`. Each style sheet would otherwise wait for a ledger.
 *
 * A file that the sample's pages link to is static if a server for reads, which knows no session, gives the same bytes as
 * the server for ledgers, and sets no cookie.
 */
import { headerOf } from '../../../../adapters/http/headers.ts'
import type { HttpResponse } from '../../../../adapters/http/message.ts'
import { type Answer, Visits } from './visits.ts'

const LINKS_MAX = 24
const LINK = /\s(?:src|href)\s*=\s*["']?([^\s"'<>]{1,512})/gi
/** Other characters could have a meaning in a pattern. */
const FILE = /^[\w./@~-]{1,200}\.(css|m?js|png|jpe?g|gif|svg|webp|avif|ico|woff2?|ttf)$/i
const CODE = /\.(css|m?js)$/i
/** The requests of a visit name no other host. */
const ORIGIN = 'http://localhost'

/** Lists the targets of the files that a page links to. */
export function listLinkedFiles(page: string, { headers, body }: HttpResponse): string[] {
  if (!/html/i.test(headerOf(headers, 'content-type') ?? '')) return []
  return [...body.toString('latin1').matchAll(LINK)].flatMap(([, link = '']) => {
    const url = URL.parse(link.replaceAll('&amp;', '&'), ORIGIN + page)
    return url?.origin === ORIGIN && FILE.test(url.pathname) ? url.pathname + url.search : []
  })
}

/**
 * A folder with style sheets or scripts belongs to the program, so its other files of a kind are taken to be static too.
 * Another folder may hold users' private uploads beside public ones.
 */
export function toExceptions(shown: string[], refuted: string[]): string[] {
  const paths = shown.map((target) => target.split('?', 1)[0] ?? '')
  const patterns = paths.map((path) => {
    const folder = path.slice(0, path.lastIndexOf('/') + 1)
    const isInside = (other: string) => other.startsWith(folder)
    const isOfProgram = folder !== '/' && paths.some((other) => isInside(other) && CODE.test(other))
    return isOfProgram && !refuted.some(isInside) ? `${folder}*${path.slice(path.lastIndexOf('.'))}` : path
  })
  const isRefuted = (pattern: string) => refuted.some((target) => target.split('?', 1)[0] === pattern)
  return [...new Set(patterns)].flatMap((pattern) => (isRefuted(pattern) ? [] : `!${pattern}`))
}

const isStatic = (agreed: Answer | undefined, read: Answer | undefined): boolean =>
  agreed?.status === 200 &&
  read?.status === 200 &&
  read.written === null &&
  read.body.equals(agreed.body) &&
  [agreed, read].every(({ headers }) => headerOf(headers, 'set-cookie') === undefined)

/** Returns the exceptions for `writes`. The server is started only if the pages link to files. */
export async function findStaticFiles(visits: Visits): Promise<string[]> {
  const pages = await visits.reference()
  const linked = visits.calls.flatMap(({ request }, at) => listLinkedFiles(request.target, pages[at] as Answer))
  const targets = [...new Set(linked)].slice(0, LINKS_MAX)
  if (targets.length === 0) return []
  const longer = new Visits(visits.lab, [...visits.inputs, ...targets.map((target) => Buffer.from(`GET ${target}`))])
  const way = { about: 'checking which files are static', options: { shutdown: false }, lastAt: longer.firstLookAt - 1 }
  const read = (await longer.play({ ...way, hasReader: true })).slice(visits.firstLookAt)
  const agreed = (await longer.play(way)).slice(visits.firstLookAt)
  const shown = targets.filter((_, at) => isStatic(agreed[at], read[at]))
  return toExceptions(
    shown,
    targets.filter((target) => !shown.includes(target))
  )
}
