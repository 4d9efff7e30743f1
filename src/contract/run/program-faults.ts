/**
 * Finds the faults that a contract library only prints and survives: a failed job or `onLedger`, and migrations that no
 * longer fit the state. They are read from standard error, so that they change no agreed result. The libraries print these
 * lines last, which puts them into the log's tail.
 *
 * Users' text gets into the log too, in an error or because the program prints it. So a library begins each such line
 * with the ledger's hash. That hash covers the ledger's inputs, and no user can know it when writing one.
 */
import type { Hash } from '../../base/model/index.ts'
import type { ProgramFault } from '../../base/model/program-fault.ts'

/** What the libraries say in place of an error's own text, which they print before it. */
const UNEXPECTED = 'the contract failed on this request'
const ON_LEDGER = /^(onLedger|on_ledger|OnLedger) is undone: (.{0,300})/m
const JOB =
  /^job [\w./:-]{1,200} has failed(?:, as have others)?, and is tried again every (?:few seconds|minute|ten minutes)$/m
const CAUSE = /^the cause: (it [a-z ]{1,60})$/m
/** The libraries up to release 0.12 go on after an edit. Later ones fail the ledger. */
const EDITED = /^migration (\d{1,9}) has changed since it ran\b/m
const UNLISTED = /^migration (\d{1,9}) has run, but this program does not list it\b/m
const HASH_DIGITS = 16

/** @param printed the end of an execution's standard error */
export function findProgramFaults(printed: string, ledger: Hash): ProgramFault[] {
  const faults: ProgramFault[] = []
  // The program's own output may have left a line open.
  const [, ...tagged] = printed.split(`ledger ${ledger.slice(0, HASH_DIGITS)}: `)
  const reported = tagged.map((text) => /^.*/.exec(text)?.[0]).join('\n')
  const [, name, refusal = UNEXPECTED] = ON_LEDGER.exec(reported) ?? []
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
  const [job] = JOB.exec(reported) ?? []
  const [, cause] = CAUSE.exec(reported) ?? []
  if (job !== undefined)
    faults.push({
      kind: 'error',
      found: `the ${job}${cause === undefined ? '' : ` (${cause})`}`,
      remedy: job.endsWith('seconds')
        ? 'if this lasts, repair the validators that log/contract.stderr.log names as rejected or silent'
        : 'read why in log/contract.stderr.log, and remove the cause or correct the program; `hp-p2p query --jobs` lists all jobs'
    })
  const [, edited] = EDITED.exec(reported) ?? []
  if (edited !== undefined)
    faults.push({
      kind: 'migration',
      skipsStep: true,
      found: `migration ${edited} has changed since it ran, or another step has taken its place, and what stands there now is skipped`,
      remedy:
        'list the steps that have run first, as they were, and new ones after them (see "Migrations" in docs/data.md)'
    })
  const [, unlisted] = UNLISTED.exec(reported) ?? []
  if (unlisted !== undefined)
    faults.push({
      kind: 'migration',
      found: `migration ${unlisted} has run, but this program does not list it`,
      remedy: 'keep that step in the next program, because no other step can take its place'
    })
  return faults
}
