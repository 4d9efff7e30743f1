/**
 * Where two releases give the same call of a contract library different meanings, or different defaults, a project keeps
 * those of the release that it was written for. That release is its edition, and is recorded in one line of its copy of the
 * library. So the edition is part of the program and its hash, and holds in the test harness too. src/base/compat/edition.ts
 * finds it in a built program.
 */
import { type Edition, statementOf } from './edition.js'
import { fits, OLD_LIBRARIES } from './old-libraries.js'

export { EDITIONS, type Edition } from './edition.js'
export const NEWEST_EDITION: Edition = '0.6'

const STATED = new RegExp(`${statementOf('')}([\\d.]+)(?=['"])`)
/** The line of release 0.5. A project's formatter or linter may have changed the quotes or the keyword. */
const FORMER_LINE = /^(?:(?:var|let|const) EDITION|_EDITION|const edition) = ['"]([\d.]+)['"]/m

/** Returns the edition of a project's copy of a contract library, which a later release may have written. */
export function editionOf(library: string): string {
  const stated = STATED.exec(library)?.[1]
  if (stated !== undefined) return stated
  const former = FORMER_LINE.exec(library)?.[1]
  // Release 0.5 called its own edition 0.4, although it changed the defaults.
  if (former !== undefined) return former === '0.4' ? '0.5' : former
  // The libraries up to release 0.4 have no such line.
  const old = OLD_LIBRARIES.find((row) => row.renewsAs !== undefined && fits(row, (text) => library.includes(text)))
  return old?.renewsAs ?? NEWEST_EDITION
}

export const withEdition = (library: string, edition: Edition): string => library.replace(STATED, statementOf(edition))
