import { errorCodeOf } from '../base/thrown.js'
import { explainNoRoom } from '../state/index.js'

/** The node cannot start or go on; the message is one line that says what to do. */
export class NodeError extends Error {
  override readonly name = 'NodeError'
  /** True when a new start is all that is needed. */
  readonly restart: boolean

  constructor(message: string, { restart = false }: { restart?: boolean } = {}) {
    super(message)
    this.restart = restart
  }
}

/** Some libraries report a full disk by these words, without a code. */
const FULL_WORDS = /no space left on device|disk quota exceeded/i
const CAUSES_MAX = 8

/** True if the error or one of its causes reports a lack of space, inodes or quota. */
export function isDiskFull(error: unknown): boolean {
  let next = error
  for (let depth = 0; depth < CAUSES_MAX && next instanceof Error; depth++) {
    const code = errorCodeOf(next)
    if (code === 'ENOSPC' || code === 'EDQUOT' || code === 'disk-full' || FULL_WORDS.test(next.message)) return true
    next = next.cause
  }
  return false
}

export function diskFullError(dir: string, error: unknown): NodeError {
  const reason = error instanceof Error ? error.message.split('\n')[0] : String(error)
  return new NodeError(
    `${explainNoRoom(error, dir)} and start the node again, nothing that was agreed is lost (${reason})`
  )
}
