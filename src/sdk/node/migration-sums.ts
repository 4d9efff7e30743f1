/**
 * Notices a migration that was edited or removed after it ran. The state keeps a checksum of each step that has run.
 *
 * The checksums are agreed state, so they depend on nothing but the program's text. A difference never fails a ledger,
 * because an edit may be harmless. A step that ran under an older library gets the checksum that it has now.
 */
import type { ServeOptions } from './api.js'
import { fs, loadBuiltin } from './builtins.js'
import { readIfThere } from './state-files.js'

type Steps = NonNullable<ServeOptions['migrations']>

const SUMS = 'state/migrations.sums'
/** The library for Python writes this for a step whose source it cannot find. */
const UNKNOWN = '-'
/** What a formatter may change does not count. */
const SQL_LAYOUT = /[ \t\r\n]/g
const CODE_LAYOUT = /[ \t\r\n;,'"]/g

/** A resident program computes each checksum once. */
const known = new Map<Steps[number], string>()

function sumOf(step: Steps[number]): string {
  let sum = known.get(step)
  if (sum === undefined) {
    const text = String(step).replace(typeof step === 'string' ? SQL_LAYOUT : CODE_LAYOUT, '')
    sum = loadBuiltin('node:crypto').createHash('sha256').update(text).digest('hex').slice(0, 16)
    known.set(step, sum)
  }
  return sum
}

/**
 * Records the steps that have no checksum yet, and returns the warnings for the log, where the node looks for them.
 * It is called after the migrations, so that a step can delete the file to accept the edits before it.
 *
 * @param done how many steps had run before this ledger; a program without migrations does not read their count
 */
export function checkMigrations(steps: Steps, done: number | undefined): string[] {
  const stored = readIfThere(SUMS) ?? ''
  const recorded = stored.split('\n').slice(0, -1).slice(0, done)
  const sums = steps.map(sumOf)
  const text = [...recorded, ...sums.slice(recorded.length)].map((sum) => `${sum}\n`).join('')
  if (text !== stored) fs.writeFileSync(SUMS, text, 'latin1')
  const edited = sums.findIndex((sum, index) => ![sum, UNKNOWN, undefined].includes(recorded[index]))
  const warnings = edited < 0 ? [] : [`migration ${edited + 1} has changed since it ran, and does not run again`]
  if (recorded.length > steps.length)
    warnings.push(`migration ${steps.length + 1} has run, but this program does not list it`)
  return warnings
}
