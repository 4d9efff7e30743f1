/**
 * Finds the faults that a contract library only prints and survives: a failed `onLedger`, and migrations that no longer
 * fit the state. They are read from standard error, so that they change no agreed result, and so that programs with the
 * library of an older release are covered too. The libraries print these lines last, which puts them into the log's tail.
 */
import type { ProgramFault } from '../../model/program-fault.js'

/** What the libraries say in place of an error's own text, which they print before it. */
const UNEXPECTED = 'the contract failed on this request'
/** The second form is that of the libraries up to release 0.4. A program's own `onLedger: done` must not match. */
const ON_LEDGER = new RegExp(`^(onLedger|on_ledger|OnLedger)(?: is undone: (.{0,300})|: ${UNEXPECTED}$)`, 'm')
const EDITED = /^migration (\d{1,9}) has changed since it ran\b/m
const UNLISTED = /^migration (\d{1,9}) has run, but this program does not list it\b/m

/** @param printed the end of an execution's standard error */
export function findProgramFaults(printed: string): ProgramFault[] {
  const faults: ProgramFault[] = []
  const [, name, refusal = UNEXPECTED] = ON_LEDGER.exec(printed) ?? []
  if (name !== undefined && refusal === UNEXPECTED)
    faults.push({
      kind: 'error',
      found: `${name} has thrown an error, so its changes are undone`,
      remedy: 'correct the program; a node keeps the error in log/contract.stderr.log'
    })
  else if (name !== undefined)
    faults.push({
      kind: 'refusal',
      found: `${name} has ended with a refusal (${refusal.replace(/\p{Cc}/gu, ' ')}), so its changes are undone`,
      remedy: 'if that is not intended, correct the program'
    })
  const [, edited] = EDITED.exec(printed) ?? []
  if (edited !== undefined)
    faults.push({
      kind: 'migration',
      found: `migration ${edited} has changed since it ran, and does not run again`,
      remedy: 'restore that step, and add the change as a new one at the end (see "Migrations" in docs/data.md)'
    })
  const [, unlisted] = UNLISTED.exec(printed) ?? []
  if (unlisted !== undefined)
    faults.push({
      kind: 'migration',
      found: `migration ${unlisted} has run, but this program does not list it`,
      remedy: 'keep that step in the next program, because another step in its place would be skipped'
    })
  return faults
}
