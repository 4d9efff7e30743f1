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
