/**
 * The http adapter tells its node on standard error what its server's memory holds, whenever that changes:
 * - none: no request has succeeded since its start.
 * - saved: each write has saved something, and any request may have left more.
 * - unsaved: a write other than a login has saved nothing.
 */
export const SERVER_MEMORIES = ['none', 'saved', 'unsaved'] as const
export type ServerMemory = (typeof SERVER_MEMORIES)[number]

/** In a coordinated restart of the kind `timers`, the server's distant timers run first, because only they save. */
export const RESTART_KINDS = ['common', 'timers'] as const
export type RestartKind = (typeof RESTART_KINDS)[number]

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
  /** Each tells whether a write has saved anything, and stands for its route and for how many such writes that has had. */
  keys: string[]
}

export const isUnsavedKey = (key: string): boolean => key.startsWith('unsaved')

/** The server prints there too, and may quote a user. But no user knows the hash of the ledger that is being executed. */
const untriedLine = (ledger: string): string => `[adapter] Note: ledger ${ledger} has writes for a rehearsal: `
const UNTRIED = /^([\da-f]{64})((?: (?:un)?saved-[\da-f]{8})+)\n/

export const formatUntried = ({ start, keys }: UntriedWrites, ledger: string): string =>
  `${untriedLine(ledger)}${start} ${keys.join(' ')}`

export function findUntried(printed: string, ledger: string): UntriedWrites | null {
  const [, rest = ''] = printed.split(untriedLine(ledger))
  const match = UNTRIED.exec(rest)
  if (match === null) return null
  const [, start = '', keys = ''] = match
  return { start, keys: keys.trim().split(' ') }
}
