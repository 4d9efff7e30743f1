import type { UnitMutant } from './unit-mutants.js'

const mutantIn =
  (test: string) =>
  (name: string, file: string, from: string, to: string): UnitMutant => ({
    name: `adapter: ${name}`,
    replacements: [{ file, from, to }],
    test: `test/unit/adapters/${test}.test.ts`
  })

const [parsed, piped, served, routed] = [
  mutantIn('messages'),
  mutantIn('stdio'),
  mutantIn('servers'),
  mutantIn('route')
]
const agreed = mutantIn('world')

const WORLD = 'sdk/adapters/world.ts'
const STDIO = 'sdk/adapters/stdio.ts'
const BUDGET = 'sdk/adapters/budget.ts'
const HEADERS = 'sdk/adapters/http/headers.ts'
const WRITER = 'sdk/adapters/http/writer.ts'
const READER = 'sdk/adapters/http/reader.ts'
const ROUTE = 'node/http/web-adapter.ts'

/** Faults of the adapters, and of the route to them. */
export const ADAPTER_MUTANTS: UnitMutant[] = [
  parsed('a caller names a user', HEADERS, '/^(hp-|x-forwarded-)', '/^(x-forwarded-)'),
  parsed('a caller names a user with an underscore', HEADERS, '|[^a-z0-9-]/', '/'),
  parsed("a node's clock reaches a response", HEADERS, '^(date|server', '^(server'),
  parsed('a header says where a message ends', 'sdk/adapters/http/message.ts', '|content-length|', '|'),
  piped('a failed request keeps its writes', STDIO, 'findSince(beganNs) !== null', 'findSince(beganNs) === ""'),
  piped('a removed file is no write', 'sdk/adapters/changes.ts', 'return folderFound', 'return null'),
  piped(
    'a torn state is agreed',
    STDIO,
    'retries.areOffered ? retries.undo(failure) : failLedger(',
    'retries.areOffered ? retries.undo(failure) : String('
  ),
  piped('standard error reaches a refusal', STDIO, 'this.#options.stderr && ', ''),
  piped('one user hangs again and again', BUDGET, 'this.#timedOut.has(user)', 'false'),
  piped('hanging requests use up the ledger', BUDGET, 'this.#timedOut.size >= TIMEOUTS_MAX', 'false'),
  piped('one user takes a whole ledger', BUDGET, 'this.#served.has(user)', 'false'),
  mutantIn('wal')('the index of a log is ignored', 'sdk/adapters/wal.ts', 'indexed > 0 &&', 'false &&'),
  mutantIn('wal')('a commit without its salt is dropped', 'sdk/adapters/wal.ts', ' || salt === 0n', ''),
  mutantIn('wal')(
    'an open transaction is kept',
    'sdk/adapters/wal.ts',
    'if (log.readUInt32BE(at + 4) === 0) continue',
    ''
  ),
  served("a crashed request's writes stay", WRITER, 'await retries.undo(failure)', 'return failure'),
  served(
    'a server whose start writes is kept',
    WRITER,
    'this.#isForOneLedger = !retries.areOffered &&',
    'this.#isForOneLedger = false &&'
  ),
  served('a server that only listens is ready', 'sdk/adapters/http/server.ts', 'probe.end()', 'probe.destroy()'),
  served('a write-ahead log is agreed', WRITER, 'due.forEach(leaveEmptyLog)', ''),
  served('a server listens for everybody', 'sdk/adapters/http/server.ts', '!hasOwnNetwork()', 'false'),
  served("a read sees an earlier read's writes", READER, 'writes.length === 0 && !this', '!this'),
  served(
    'a reader keeps a stale server',
    READER,
    'databases === null || !(await this.#refresh(server.pids(), databases))',
    'false'
  ),
  routed("a program commands the operator's proxy", ROUTE, '!NOT_FROM_PROGRAMS.test(name)', 'true'),
  routed("a caller's address enters the ledger", ROUTE, 'isFromCallers(name) && ', ''),
  routed("a proxy's mark makes a repetition a new request", HEADERS, ' && !OF_PROXIES.test(name)', ''),
  routed("the node's key replaces the application's", ROUTE, '{ remedy: OWN_KEY_REMEDY }', '{}'),
  routed('a signed message goes to any path', ROUTE, ' || target !== targetOf(exchange)', ''),
  agreed('two requests get the same bytes', WORLD, 'this.#requests++', 'this.#requests'),
  agreed(
    'a program shows the path of its node',
    'contract/run/agreed-world.ts',
    'if (!isInForce ||',
    'if (isInForce ||'
  ),
  {
    name: 'adapter: a user restarts all servers',
    replacements: [{ file: 'node/execution/common-start.ts', from: '?.publicKey === user', to: ' !== null' }],
    test: 'test/unit/node/common-start.test.ts'
  }
]
