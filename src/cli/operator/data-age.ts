/** Warns that a command's data comes from a node that is cut off. The note goes to stderr, which scripts do not parse. */
import { describeSpan } from '../../base/util/duration.ts'
import { findStatus } from '../../operator/admin-api/index.ts'
import { printNote } from '../terminal/output.ts'

export async function noteIfCutOff(dir: string): Promise<void> {
  // The command itself deals with a node that does not answer.
  const status = await findStatus(dir)
  if (status?.cutOff === undefined) return
  const { seq, ageMs, reason } = status.cutOff
  const age = describeSpan(ageMs)
  printNote(
    `warning: the data may be up to ${age} old, and the node's last ledger is ${seq}: ${reason}. Ask another node, or see \`hp-p2p status\`.`
  )
}
