// The entry point of the contract library for Node.js, which runs inside a contract's process and not in the node. The
// build makes one file of it, which has no dependencies and may be copied.
import type { Handler, ServeOptions } from './node/api.ts'
import { wrapWritingCalls } from './node/own-writes.ts'
import { start } from './node/start.ts'
import { isThere } from './node/state-files.ts'

export * from './node/api.ts'
export { FileAnswer } from './node/file-answer.ts'
export { announce } from './node/lists/announce.ts'
export { checkPage, type Page, selectPage } from './node/lists/select.ts'

// Modules that load before `serve` may keep the functions of `node:fs`, so a contract that a node has started wraps them
// at once. Any other process that imports this library must stay as it is.
if (process.env.HOME === process.env.PWD && isThere('state')) wrapWritingCalls()

/**
 * Runs the contract: calls `handle` for each message in the agreed order, and sends its result as the answer. In a resident
 * program `serve` does not return, so use `onLedger` for work that follows a ledger's requests.
 */
export function serve(handle: Handler, options: ServeOptions = {}): Promise<void> {
  wrapWritingCalls()
  return start(handle, options)
}
