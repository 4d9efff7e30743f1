// The entry point of the contract library for Node.js, which runs inside a contract's process and not in the node. The
// build makes one file of it, which has no dependencies and may be copied.
//
// `serve` reads the JSON that the node puts on standard input, and chooses the interface. A resident program stays
// alive and serves many ledgers (node/resident.ts). Any other is started for one ledger or read (node/one-shot.ts).
import type { Handler, ServeOptions } from './node/api.ts'
import { fs } from './node/builtins.ts'
import { offerToHarness } from './node/harness-hook.ts'
import { parseJson } from './node/json.ts'
import { MigrationFailure } from './node/migration-sums.ts'
import { type FdList, serveOnce } from './node/one-shot.ts'
import { serveResident } from './node/resident.ts'
import { Tree } from './node/tree.ts'
import { withoutExit } from './node/unfinished.ts'

export * from './node/api.ts'
export { FileAnswer } from './node/file-answer.ts'
export { announce } from './node/lists/announce.ts'
export { checkPage, type Page, selectPage } from './node/lists/select.ts'

/**
 * Runs the contract: calls `handle` for each message in the agreed order, and sends its result as the answer. In a resident
 * program `serve` does not return, so use `onLedger` for work that follows a ledger's requests.
 */
export async function serve(handle: Handler, options: ServeOptions = {}): Promise<void> {
  if (offerToHarness({ ...options, handle })) return
  const given = fs.fstatSync(0).isCharacterDevice() ? undefined : parseJson(fs.readFileSync(0, 'utf8'))
  const list = given as (FdList & { resident?: [number, number] }) | undefined
  const contract = { ...options, handle, tree: new Tree() }
  if (list?.resident !== undefined) return serveResident(list.resident, contract).catch(fail)
  if (list?.user === undefined) {
    throw new Error('a node with the fdlist interface must start this contract: try `hp-p2p dev`')
  }
  await withoutExit(() => serveOnce(list, contract)).catch(fail)
}

/** For an uncaught error, Node.js would quote the library's source, which hides the cause. */
function fail(error: unknown): never {
  if (!(error instanceof MigrationFailure)) throw error
  console.error(error.message)
  process.exit(1)
}
