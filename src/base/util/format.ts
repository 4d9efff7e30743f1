/** Formats a size with a decimal unit: 12 B, 3.4 kB, 5.6 MB. */
export function formatBytes(bytes: number): string {
  const units = ['B', 'kB', 'MB', 'GB', 'TB']
  let value = bytes
  let unit = 0
  while (value >= 1000 && unit < units.length - 1) {
    value /= 1000
    unit += 1
  }
  return `${unit === 0 ? value : value.toFixed(1)} ${units[unit]}`
}

/** Formats a count with a regular noun: 1 file, 2 files. */
export function formatCount(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`
}

/** Shortens a key or a hash for a message. */
export function abbreviate(hex: string): string {
  return `${hex.slice(0, 16)}…`
}
