import { NodeError } from '../../base/util/node-error.ts'
import { messageOf } from '../../base/util/thrown.ts'
import { explainNoRoom } from './snapshot/disk-space.ts'

export function diskFullError(dir: string, error: unknown): NodeError {
  const reason = messageOf(error).split('\n')[0]
  return new NodeError(
    `${explainNoRoom(error, dir)} and start the node again; nothing that was agreed is lost (${reason})`
  )
}
