import prettyBytes from 'pretty-bytes'

/** Formats a size with a decimal unit. A file system that reports no size has infinite room, which the library refuses. */
export const formatBytes = (bytes: number): string => (Number.isFinite(bytes) ? prettyBytes(bytes) : 'unknown')

/** Formats a count with a regular noun: 1 file, 2 files. */
export function formatCount(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`
}

/** Shortens a key or a hash for a message. */
export function abbreviate(hex: string): string {
  return `${hex.slice(0, 16)}…`
}

/** Names the first items of a list, and counts the others. */
export function listSome(items: readonly string[], most = 8): string {
  return items.slice(0, most).join(', ') + (items.length > most ? ` and ${items.length - most} more` : '')
}
