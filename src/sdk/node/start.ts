/**
 * Reads the JSON that the node puts on standard input, and chooses the interface. A resident program stays alive and
 * serves many ledgers (resident.ts). Any other is started for one ledger or read (one-shot.ts).
 */
import type { Handler, ServeOptions } from './api.ts'
import { fs } from './builtins.ts'
import { offerToHarness } from './harness-hook.ts'
import { parseJson } from './json.ts'
import { MigrationFailure } from './migration-sums.ts'
import { type FdList, serveOnce } from './one-shot.ts'
import { serveResident } from './resident.ts'
import { Tree } from './tree.ts'
import { withoutExit } from './unfinished.ts'

export async function start(handle: Handler, options: ServeOptions = {}): Promise<void> {
  if (offerToHarness({ ...options, handle })) return
  const given = fs.fstatSync(0).isCharacterDevice() ? undefined : parseJson(fs.readFileSync(0, 'utf8'))
  const list = given as (FdList & { resident?: [number, number] }) | undefined
  const contract = { ...options, handle, tree: new Tree() }
  const resident = list?.resident
  if (resident !== undefined) return withoutExit(() => serveResident(resident, contract)).catch(fail)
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
