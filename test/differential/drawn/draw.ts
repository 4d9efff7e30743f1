/** Draws a small server, as the table that server.py follows, and a visit to it. */
import type { Random } from '../../sim/random.ts'

const MIB = 2 ** 20
const SAFE = ['GET', 'HEAD', 'OPTIONS', 'PROPFIND']
const UNSAFE = ['POST', 'PUT', 'PATCH', 'DELETE', 'MOVE']
const PLAIN_NAMES = [
  'a.txt',
  'ünï cöde.txt',
  '.hidden',
  'deep/er/b',
  '-rf',
  '100%#?.txt',
  'line\nend',
  'session.json',
  'x-wal'
]
/** These are named like logs and caches, and hold data. */
const LISTED_NAMES = ['trip.log', 'cache/b.txt', '.cache/c']
const HEADERS = {
  'content-type': 'text/csv',
  'cache-control': 'no-store',
  'content-disposition': 'attachment; filename="a b.csv"',
  'set-cookie': 'lang=en; Path=/',
  vary: 'cookie'
}
/** Around the most that one message holds, with and without line ends, which count twice. */
const DOWNLOADS = [
  { bytes: 6 * MIB - 1000, lineBytes: MIB },
  { bytes: 6 * MIB - 50, lineBytes: MIB },
  { bytes: 6 * MIB + 1, lineBytes: MIB },
  { bytes: 5_300_000, lineBytes: 6 },
  { bytes: 5_700_000, lineBytes: 6 },
  { bytes: 7_200_000, lineBytes: 6 },
  { bytes: 4 * MIB, lineBytes: 1 }
]

export interface Route {
  /** What it does to the file that the path names, for the methods of `actsOn`. */
  effect: 'none' | 'append' | 'replace' | 'remove' | 'rename'
  actsOn: string[]
  /** HEAD has the effect if GET has, or never, or always, or gets 405. */
  head: 'as GET' | 'none' | 'own' | 'refused'
  /** The effect comes before the response, just after it, after some computing, or after a sleep. */
  timing: 'before' | 'after' | 'slow' | 'timer'
  /** It shows the file, the server's own folder, or the file and many lines. */
  page: 'file' | 'place' | 'download' | 'redirect'
  /** Of a redirect. */
  status: number
  bytes: number
  lineBytes: number
  /** The length of an ETag that is a hash of the file. With -1, the tag is the file's time. */
  tagDigits: number
  isDated: boolean
  /** After the effect of an unsafe method, it gives the file this time in seconds, or touches it. */
  setsTime?: number | 'now'
  hasRanges: boolean
  headers: Record<string, string>
}

export interface Plan {
  routes: Route[]
  files: string[]
  hasLog: boolean
}

export interface Call {
  method: string
  route: number
  name: string
  /** The new name of a rename, and the target of a redirect. */
  to: string
  bodyBytes: number
  range?: string
  /** This header gets the last ETag that the server has given for the file. */
  condition?: 'if-match' | 'if-none-match'
  /** The same for its last `Last-Modified`. */
  dateCondition?: 'if-modified-since' | 'if-unmodified-since'
  /** It sends back the last folder that a page has shown. */
  namesPlace: boolean
}

function drawRoute(random: Random): Route {
  const page = random.chance(0.06) ? 'download' : random.pick(['file', 'file', 'file', 'place', 'redirect'] as const)
  return {
    effect: random.pick(['none', 'append', 'replace', 'remove', 'rename'] as const),
    actsOn: random.pick([['GET'], UNSAFE, UNSAFE, [...SAFE, ...UNSAFE]]),
    head: random.pick(['as GET', 'none', 'none', 'own', 'refused'] as const),
    timing: random.chance(0.05) ? 'slow' : random.pick(['before', 'before', 'after', 'timer'] as const),
    page,
    status: random.pick([301, 302, 303, 307]),
    ...random.pick(DOWNLOADS),
    tagDigits: random.pick([0, 16, 16, 40, -1]),
    isDated: random.chance(0.4),
    hasRanges: random.chance(0.5),
    headers: Object.fromEntries(Object.entries(HEADERS).filter(() => random.chance(0.4)))
  }
}

function drawCall(random: Random, { routes, files }: Plan): Call {
  const route = random.pick([...routes.keys()])
  const method = random.pick(random.pick([['GET'], ['GET'], ['HEAD'], SAFE, UNSAFE]))
  const isSafe = SAFE.includes(method)
  return {
    method,
    route,
    name: random.pick(files),
    to: random.pick(files),
    bodyBytes: isSafe ? 0 : random.chance(0.02) ? random.pick([MIB, 6 * MIB]) : random.pick([0, 1, 30]),
    ...(random.chance(0.2) && { range: random.pick(['bytes=0-3', 'bytes=2-', 'bytes=9000000-']) }),
    ...(random.chance(0.3) && { condition: random.pick(['if-match', 'if-none-match'] as const) }),
    namesPlace: random.chance(0.3)
  }
}

/** The adapter of release 0.7 fails the first call of these seeds. A change of the draws needs new ones. */
export const OLD_FAULTS = [
  {
    seed: 517,
    what: 'a HEAD that uses up a link',
    shows: /"method":"HEAD".*\nroute: {"effect":"remove".*"head":"none"/
  },
  { seed: 1231, what: 'a GET that is still saving', shows: /"method":"GET".*\nroute: .*"timing":"slow"/ },
  { seed: 590, what: 'a deletion in a cache', shows: /"method":"GET".*"name":"cache\/.*\nroute: {"effect":"remove"/ }
]

export function drawScene(random: Random, length: number): { plan: Plan; calls: Call[] } {
  const files = [...new Set([PLAIN_NAMES, PLAIN_NAMES, PLAIN_NAMES, LISTED_NAMES].map((names) => random.pick(names)))]
  const plan = { routes: Array.from({ length: 4 }, () => drawRoute(random)), files, hasLog: random.chance(0.3) }
  const calls = Array.from({ length }, () => drawCall(random, plan))
  // These draws come last, so that the seeds of `OLD_FAULTS` keep their scenes.
  for (const route of plan.routes)
    if (random.chance(0.3)) route.setsTime = random.pick(['now', 86_400, 1_500_000_000.25, 2_100_000_000] as const)
  for (const call of calls)
    if (random.chance(0.3)) call.dateCondition = random.pick(['if-modified-since', 'if-unmodified-since'] as const)
  return { plan, calls }
}
