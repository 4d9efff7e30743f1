/** How `status`, `deploy` and the console name a program, and explain a deploy that the network has undone. */

import type { Hash } from '../../base/model/index.ts'
import { ORIGINAL_PROGRAM } from '../../consensus/approvals.ts'
import { selectLastWords } from '../../contract/run/hints.ts'
import type { UndoneDeploy } from '../types.ts'

/** Names a program as `deploy` takes it. */
export const nameProgram = (hash: Hash): string => (hash === ORIGINAL_PROGRAM ? 'original' : hash)

/** The first line says why, and the others hold the program's own text. */
export function describeUndone({ hash, seq, result, reason, printed }: UndoneDeploy): [string, ...string[]] {
  const here = reason === null ? '' : ` (here: ${reason})`
  const why =
    result === 'void'
      ? `the validators did not agree on its result for ledger ${seq}${here}`
      : `it failed for ledger ${seq} ${reason === null ? 'on the other validators' : `(${reason})`}`
  const cause = `the deploy of program ${nameProgram(hash)} was undone, because ${why}`
  return [cause, ...selectLastWords(printed).map((line) => `  ${line}`)]
}
