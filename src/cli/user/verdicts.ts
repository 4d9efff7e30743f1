/**
 * The exit codes of every command that sends or verifies requests. docs/clients.md, "Exit codes", has the table.
 *
 * Invariant: after code 1, a script can run the same command again, and no request succeeds twice.
 */
import type { ClientErrorCode, HotPocketClientError } from '../../client/errors.ts'
import { EXIT } from '../errors.ts'

/** What became of a request. It is in doubt if it has run or may still run, and there is no answer to show. */
export type Verdict = 'done' | 'refused' | 'inDoubt'

export const EXIT_CODES_HELP =
  'Exit codes: 0 all requests are done; 1 all are refused; 3 in doubt, or only partly done.'

export function exitCodeOf(verdicts: Iterable<Verdict>): number {
  const found = new Set(verdicts)
  if (found.has('inDoubt') || found.size > 1) return EXIT.inDoubt
  return found.has('refused') ? EXIT.failed : EXIT.ok
}

/** After these errors, a request has run or may run, even if it has no ticket. */
const MAY_HAVE_RUN = new Set<ClientErrorCode>([
  'timeout',
  'closed',
  'unknown_outcome',
  'answer_dropped',
  'no_answer',
  'bad_answer',
  'no_agreement'
])

export const judgeRequest = ({ code, ticket }: HotPocketClientError): Verdict =>
  ticket !== undefined || MAY_HAVE_RUN.has(code) ? 'inDoubt' : 'refused'

/** A ticket's request was sent earlier, so a node that refuses to hear of it proves nothing. */
export const judgeOutcome = ({ code }: HotPocketClientError): Verdict =>
  code === 'no_effect' || code === 'contract_error' ? 'refused' : 'inDoubt'
