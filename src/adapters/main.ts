// The adapters: contracts that run a program which was never written for Hot Pocket. docs/adapters.md is the manual.
import { Refusal, serve } from '../sdk/contract.js'
import { marks } from '../sdk/node/marks.js'
import { HttpAdapter } from './http/adapter.js'
import { DEFAULT_OPTIONS, parseArguments } from './options.js'
import { failLedger, flushWarnings } from './program.js'
import { StdioAdapter } from './stdio.js'
import { runWasi } from './wasi.js'
import { world } from './world.js'

const args = process.argv.slice(2)
if (args[0] === 'wasi') process.exit(await runWasi(args.slice(1)))

const command = parseArguments(args)
if (command === null) throw new Error('usage: hp-adapter.mjs stdio|http [key=value...] -- <program> [argument...]')
const Adapter = command.name === 'http' ? HttpAdapter : StdioAdapter
const options = { ...DEFAULT_OPTIONS, ...command.options }
if (options.world === false) world.leave()
const adapter = new Adapter(command.words, options)
// The adapter's own timeout comes first, because it spares the network a retry.
marks.proposedMs = 1500 * options.timeout + 500

/** After a fault of the adapter itself, as on a full disk, nobody knows what the state holds. */
function fail(error: unknown): never {
  if (error instanceof Refusal) throw error
  failLedger(error instanceof Error ? String(error.stack) : String(error))
}

await serve((request, ledger) => adapter.handle(request, ledger).catch(fail), {
  onLedger: (ledger) => adapter.endLedger(ledger).then(flushWarnings, fail)
})
if (adapter instanceof HttpAdapter) await adapter.close()
flushWarnings()
