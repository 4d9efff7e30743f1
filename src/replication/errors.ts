import { messageOf } from '../base/thrown.js'
import { explainNoRoom } from '../state/index.js'

/** The node cannot start or go on; the message is one line that says what to do. */
export class NodeError extends Error {
  override readonly name = 'NodeError'
  /** True when restarting the node is all that is needed. */
  readonly restart: boolean

  constructor(message: string, { restart = false }: { restart?: boolean } = {}) {
    super(message)
    this.restart = restart
  }
}

export function diskFullError(dir: string, error: unknown): NodeError {
  const reason = messageOf(error).split('\n')[0]
  return new NodeError(
    `${explainNoRoom(error, dir)} and start the node again; nothing that was agreed is lost (${reason})`
  )
}
