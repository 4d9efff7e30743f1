// The entry point of the contract library for Node.js, which runs inside a contract's process and not in the node. The
// build makes one file of it, which has no dependencies and may be copied.
import type { Handler, ServeOptions } from './node/api.ts'
import { start } from './node/start.ts'

export * from './node/api.ts'
export { FileAnswer } from './node/file-answer.ts'
export { announce } from './node/lists/announce.ts'
export { checkPage, type Page, selectPage } from './node/lists/select.ts'

/**
 * Runs the contract: calls `handle` for each message in the agreed order, and sends its result as the answer. In a resident
 * program `serve` does not return, so use `onLedger` for work that follows a ledger's requests.
 */
export function serve(handle: Handler, options: ServeOptions = {}): Promise<void> {
  return start(handle, options)
}
