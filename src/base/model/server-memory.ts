/**
 * The http adapter tells its node on standard error what its server's memory holds, whenever that changes:
 * - none: no request has succeeded since its start.
 * - saved: each write has saved something, and any request may have left more.
 * - unsaved: a write other than a login has saved nothing.
 */
export const SERVER_MEMORIES = ['none', 'saved', 'unsaved'] as const
export type ServerMemory = (typeof SERVER_MEMORIES)[number]

export const MEMORY_LINE = "[adapter] Note: the server's memory is: "

/** Returns the last report in this text. */
export function findServerMemory(printed: string): ServerMemory | undefined {
  const at = printed.lastIndexOf(MEMORY_LINE)
  return at < 0 ? undefined : SERVER_MEMORIES.find((word) => printed.startsWith(word, at + MEMORY_LINE.length))
}

/**
 * The adapter also names the writes that its server may hold back until it is stopped. The node then rehearses that stop on
 * a copy (src/operator/server-rehearsals.ts).
 */
export interface UntriedWrites {
  /** The hash of the ledger that has started the server. */
  start: string
  /** True if one of the writes has saved nothing at all. */
  isUnsaved: boolean
  /** Each stands for a route, and for how many such writes it has had. */
  keys: string[]
}

const UNTRIED_LINE = '[adapter] Note: writes for a rehearsal: '
const UNTRIED = /^([\da-f]{64}) (saved|unsaved)((?: [\da-f]{8})+)\n/

export const formatUntried = ({ start, isUnsaved, keys }: UntriedWrites): string =>
  `${UNTRIED_LINE}${start} ${isUnsaved ? 'unsaved' : 'saved'} ${keys.join(' ')}`

export function findUntried(printed: string): UntriedWrites | null {
  const at = printed.lastIndexOf(UNTRIED_LINE)
  const match = at < 0 ? null : UNTRIED.exec(printed.slice(at + UNTRIED_LINE.length))
  if (match === null) return null
  const [, start = '', kind, keys = ''] = match
  return { start, isUnsaved: kind === 'unsaved', keys: keys.trim().split(' ') }
}
