/**
 * The entry point of hp-adapter.mjs. An adapter is a contract that runs an unmodified program on the contract's
 * behalf: a command for each message (stdio/adapter.ts), or a web server that stays (http/adapter.ts). The node starts this
 * file as a resident contract. The stdio and http adapters start it again, with the argument `wasi`, to run a WASI
 * module.
 *
 * docs/adapters.md is the manual, and protocols/adapters.md the specification.
 */
import { type Ledger, limits, Refusal, type Request } from '../sdk/node/api.ts'
import { marks } from '../sdk/node/marks.ts'
import { start as serve } from '../sdk/node/start.ts'
import { parseArguments } from './arguments.ts'
import { followStateClock } from './file-clock.ts'
import { HttpAdapter } from './http/adapter.ts'
import { budgetMsOf, DEFAULT_OPTIONS } from './options.ts'
import { failLedger, flushWarnings } from './program.ts'
import { StdioAdapter } from './stdio/adapter.ts'
import { runWasi } from './wasi.ts'
import { world } from './world.ts'

const args = process.argv.slice(2)
if (args[0] === 'wasi') process.exit(await runWasi(args.slice(1)))

const command = parseArguments(args)
if (command === null || command.unknown)
  throw new Error('usage: hp-adapter.mjs stdio|http [key=value...] -- <program> [argument...]')
const Adapter = command.name === 'http' ? HttpAdapter : StdioAdapter
const options = { ...DEFAULT_OPTIONS, ...command.options }
if (options.world === false) world.leave()
world.patienceMs = 1000 * options.timeout
await followStateClock('state')
const adapter = new Adapter(command.words, options)
// Ask the node for more time per request than the adapter allows. The adapter's timeout then fires first, and spares
// the network a retry.
marks.proposedMs = budgetMsOf(options.timeout)

/** An error in the adapter itself, such as a full disk, leaves the state unknown, so it fails the whole ledger. */
function fail(error: unknown): never {
  if (error instanceof Refusal) throw error
  failLedger(error instanceof Error ? String(error.stack) : String(error))
}

async function endLedger(ledger: Ledger): Promise<void> {
  await adapter.endLedger(ledger)
  // The profiling run of `hp-p2p check` (profile.ts) lets minutes pass at once, and no ledger follows it.
  if (!options.survey) await world.endLedger()
}

async function handle(request: Request, ledger: Ledger) {
  const answer = await adapter.handle(request, ledger).catch(fail)
  if (request.readOnly) flushWarnings()
  return answer
}

// S3 clients send ten parts at once, which may all be an integration's.
limits.userUploads = 32
const takesUploads = adapter instanceof HttpAdapter && options.maxbody !== undefined

await serve(handle, {
  ...(takesUploads && { mayUpload: (request) => adapter.mayUpload(request) }),
  onLedger: (ledger) => endLedger(ledger).then(flushWarnings, fail)
})
if (adapter instanceof HttpAdapter) await adapter.close()
flushWarnings()
