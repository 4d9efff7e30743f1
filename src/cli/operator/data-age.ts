/** Warns that a command's data comes from a node that is cut off. The note goes to stderr, which scripts do not parse. */
import { AdminError, adminRequest } from '../../operator/admin-api/index.js'
import { formatSeconds, printNote } from '../terminal/output.js'

export async function noteIfCutOff(dir: string): Promise<void> {
  const status = await adminRequest(dir, '/v1/status').catch((error: unknown) => {
    // The command itself deals with a node that does not answer.
    if (error instanceof AdminError) return null
    throw error
  })
  if (status?.cutOff === undefined) return
  const { seq, ageMs, reason } = status.cutOff
  const age = formatSeconds(Math.ceil(ageMs / 1000))
  printNote(
    `warning: the data may be up to ${age} old, and the node's last ledger is ${seq}: ${reason}. Ask another node, or see \`hp-p2p status\`.`
  )
}
