/**
 * Where two releases give the same call of a contract library different meanings, a project keeps the one that it was
 * written for. Its edition is one line in its copy of the library. So it is part of the program and its hash, holds in
 * the test harness too, and needs nothing of the nodes.
 */
export const EDITIONS = ['0.3', '0.4'] as const
export type Edition = (typeof EDITIONS)[number]
export const NEWEST_EDITION: Edition = '0.4'

/** The line in JavaScript, Python and Go. A project's formatter or linter may have changed the quotes or the keyword. */
const LINE = /^((?:(?:var|let|const) EDITION|_EDITION|const edition) = ['"])([\d.]+)(?=['"])/m

/** Returns the edition of a project's copy of a contract library, which a later release may have written. */
export function editionOf(library: string): string {
  const stated = LINE.exec(library)?.[2]
  if (stated !== undefined) return stated
  // The libraries up to release 0.4 have no such line, and differ in these messages.
  if (library.includes('the message is not UTF-8')) return '0.4'
  return library.includes('the message is not JSON') ? '0.3' : NEWEST_EDITION
}

export const withEdition = (library: string, edition: Edition): string =>
  library.replace(LINE, (_, start) => start + edition)
