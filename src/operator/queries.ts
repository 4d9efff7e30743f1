/**
 * Runs an operator's queries on the agreed state. Each borrows a replica from the reads, and starts the process of
 * src/query on it. No ledger waits for a replica, and the node only passes the process's bytes on, so a query can be
 * slow or large at no cost to the ledgers.
 *
 * The replica is returned when the process has exited, and the process is killed at the query's deadline. A caller that
 * stops reading therefore cannot keep a replica.
 */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { dirname, join } from 'node:path'
import { PassThrough, type Readable } from 'node:stream'
import { AdminError } from '../admin/index.js'
import { QUERY_SECONDS, type QueryEnd, type QueryRequest } from '../admin/query.js'
import { PACKAGE_DIR } from '../base/package.js'
import { messageOf } from '../base/thrown.js'
import type { QueryJob } from '../query/main.js'
import type { ContractReads } from '../services/reads/contract-reads.js'

/** scripts/bundle.mjs builds it. */
const PROGRAM = join(PACKAGE_DIR, 'dist', 'program', 'query', 'main.mjs')
/** 512 MiB for JavaScript, and as much for SQLite, in pages of 64 KiB. */
const MEMORY_LIMITS = ['--max-old-space-size=512', '--wasm-max-mem-pages=8192']
/** Each running query may cost one more copy of the state. */
const RUNNING_MAX = 2

export class Queries {
  readonly #reads: Pick<ContractReads, 'withState'>
  #running = 0

  constructor(reads: Pick<ContractReads, 'withState'>) {
    this.#reads = reads
  }

  /** Returns the lines of the answer. Throws `AdminError` for a query that cannot begin. */
  start(request: QueryRequest, signal: AbortSignal): Readable {
    checkRequest(request)
    if (this.#running >= RUNNING_MAX)
      throw new AdminError('refused', `${RUNNING_MAX} queries are running already: try again when one has ended`)
    this.#running++
    const answer = new PassThrough()
    void this.#run(request, answer, signal).then((error) => {
      this.#running--
      // The line break ends a row that was cut off.
      answer.end(error === null ? '' : `\n${JSON.stringify({ error } satisfies QueryEnd)}\n`)
    })
    return answer
  }

  /** Returns why the answer is incomplete, or null. */
  async #run(request: QueryRequest, answer: PassThrough, leaving: AbortSignal): Promise<string | null> {
    const { seconds = QUERY_SECONDS.usual } = request
    const deadline = new AbortController()
    let overdue = `the agreed state was not ready within ${seconds} s: the node is catching up, or still copying a large state, so try again`
    const timer = setTimeout(() => deadline.abort(new Error(overdue)), seconds * 1000)
    try {
      await this.#reads.withState(AbortSignal.any([leaving, deadline.signal]), ({ stateDir, version }, signal) => {
        overdue = `the query was stopped after ${seconds} s: ask for less, or give \`hp-p2p query\` a higher --timeout`
        return runProcess({ ...request, seq: Math.max(0, version.seq) }, stateDir, answer, signal)
      })
      return null
    } catch (error) {
      return messageOf(error)
    } finally {
      clearTimeout(timer)
    }
  }
}

function checkRequest({ sql, list, prefix, database }: QueryRequest): void {
  const isOnDatabase = list === undefined || list === 'tables'
  if (sql !== undefined && list !== undefined) throw new AdminError('bad-request', 'give SQL or a list, but not both')
  if (isOnDatabase && prefix !== undefined)
    throw new AdminError('bad-request', 'a prefix goes only with keys, files or paths')
  if (!isOnDatabase && database !== undefined)
    throw new AdminError('bad-request', 'a database goes only with SQL or its list of tables')
}

/** Resolves once the process has exited and all its output is in `answer`. */
async function runProcess(job: QueryJob, stateDir: string, answer: PassThrough, signal: AbortSignal): Promise<void> {
  signal.throwIfAborted()
  // The node's own options, such as a debugger's port, are not meant for this process.
  const env = { ...process.env, NODE_OPTIONS: '' }
  const child = spawn(process.execPath, [...MEMORY_LIMITS, PROGRAM], {
    cwd: dirname(stateDir),
    env,
    stdio: ['pipe', 'pipe', 'ignore']
  })
  // Without free descriptors there are no pipes, and only this event says so.
  await once(child, 'spawn')
  const stop = (): void => {
    child.kill('SIGKILL')
    child.stdout.unpipe(answer).destroy()
  }
  const closed = once(child, 'close')
  // A process that dies early is reported below.
  child.stdin.on('error', () => {}).end(JSON.stringify(job))
  child.stdout.pipe(answer, { end: false })
  if (signal.aborted) stop()
  signal.addEventListener('abort', stop)
  const [code, killer] = await closed.finally(() => signal.removeEventListener('abort', stop))
  signal.throwIfAborted()
  if (code !== 0) throw new Error(`the query ended early (${killer ?? `exit ${code}`}): it may need too much memory`)
}
