/**
 * Assigns the lines that an execution has printed to its requests. The libraries head a request's error with its id and
 * its user (sdk/node/error-log.ts). No other line says whose it is, so all requests of the ledger share it.
 * An error may quote a user's text. A head counts only with the ledger's own hash, which no input of it can hold.
 */

import type { Ledger } from '../../base/model/index.ts'
import { CLOCK_KEY } from '../../base/model/jobs.ts'
import { workOf } from '../../base/model/retry.ts'
import type { LoggedLine } from '../admin-api/request-list.ts'
import type { Pair } from './pairs.ts'

/** The other heads are those of jobs, migrations and `onLedger`. */
const REQUEST_HEAD = /^\S+Z request (?:([\w-]{1,64}) )?'.*' of user ([0-9a-f]{64}) failed in ledger [0-9a-f]{64}:$/

const keyOf = (user: string, id: string | null): string => `${user} ${id ?? '-'}`

export interface AssignedLines {
  shared: LoggedLine[]
  ownOf(pair: Pair): LoggedLine[]
}

export function assignLines(lines: LoggedLine[], pairs: Pair[], ledger: Ledger): AssignedLines {
  const headEnd = ` failed in ledger ${ledger.hash}:`
  const isHead = ({ stream, text }: LoggedLine): boolean => stream === 'stderr' && text.endsWith(headEnd)
  const hasOtherWork =
    workOf(ledger).some(({ user }) => user === CLOCK_KEY) ||
    lines.some((line) => isHead(line) && !REQUEST_HEAD.test(line.text))
  if ((pairs.length === 1 && !hasOtherWork) || lines.length === 0) return { shared: [], ownOf: () => lines }
  const counts = new Map<string, number>()
  for (const { user, id } of pairs) counts.set(keyOf(user, id), (counts.get(keyOf(user, id)) ?? 0) + 1)
  const own = new Map<string, LoggedLine[]>()
  const shared: LoggedLine[] = []
  let block: LoggedLine[] | null = null
  for (const line of lines) {
    const isError = line.stream === 'stderr'
    if (isHead(line)) {
      const [, id = null, user = ''] = REQUEST_HEAD.exec(line.text) ?? []
      block = counts.get(keyOf(user, id)) === 1 ? [] : null
      if (block !== null) own.set(keyOf(user, id), block)
    } else if (isError && block !== null && !continues(block, line.text)) block = null
    if (isError && block !== null) block.push(line)
    else if (line.text !== '') shared.push({ ...line, isShared: true })
  }
  return { shared, ownOf: ({ user, id }) => own.get(keyOf(user, id)) ?? [] }
}

/** Node.js prints the message and then an indented stack. Python ends with the message and an empty line. */
function continues(block: LoggedLine[], text: string): boolean {
  if (text === '') return false
  if (block[1]?.text.startsWith('Traceback ') || /^[\s}]/.test(text)) return true
  return !/^[\s}]/.test(block.at(-1)?.text ?? '')
}
