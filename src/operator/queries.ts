/**
 * Runs an operator's queries on the agreed state. Each borrows a replica from the reads, and starts the process of
 * src/operator/query on it. No ledger waits for a replica, and the node only passes the process's bytes on, so a query can be
 * slow or large at no cost to the ledgers.
 *
 * The replica is returned when the process has exited, and the process is killed at the query's deadline. A caller that
 * stops reading therefore cannot keep a replica.
 */

import { dirname } from 'node:path'
import { PassThrough, type Readable } from 'node:stream'
import { messageOf } from '../base/util/thrown.ts'
import type { ContractReads } from '../users/reads/service/contract-reads.ts'
import { AdminError } from './admin-api/index.ts'
import { QUERY_SECONDS, type QueryRequest } from './admin-api/query.ts'
import { describeOverdue, endAnswer, runProcess } from './query-process.ts'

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
      throw new AdminError('refused', `${RUNNING_MAX} queries are already running: try again when one has finished`)
    this.#running++
    const answer = new PassThrough()
    void this.#run(request, answer, signal).then((error) => {
      this.#running--
      endAnswer(answer, error)
    })
    return answer
  }

  /** Returns why the answer is incomplete, or null. */
  async #run(request: QueryRequest, answer: PassThrough, leaving: AbortSignal): Promise<string | null> {
    const { seconds = QUERY_SECONDS.usual } = request
    const deadline = new AbortController()
    let overdue = `the agreed state was not ready within ${seconds} s: the node is catching up, or still copying a large state, so try again, or give \`hp-p2p query\` a higher --timeout`
    using _timer = setTimeout(() => deadline.abort(new Error(overdue)), seconds * 1000)
    try {
      await this.#reads.withState(AbortSignal.any([leaving, deadline.signal]), ({ stateDir, version }, signal) => {
        overdue = describeOverdue(seconds)
        return runProcess({ ...request, seq: Math.max(0, version.seq) }, dirname(stateDir), answer, signal)
      })
      return null
    } catch (error) {
      return messageOf(error)
    }
  }
}

export function checkRequest({ sql, list, prefix, database }: QueryRequest): void {
  const isOnDatabase = list === undefined || list === 'tables'
  if (sql !== undefined && list !== undefined) throw new AdminError('bad-request', 'give SQL or a list, but not both')
  if (isOnDatabase && prefix !== undefined)
    throw new AdminError('bad-request', 'a prefix applies only to keys, files or paths')
  if (!isOnDatabase && database !== undefined)
    throw new AdminError('bad-request', 'a database applies only to SQL or its list of tables')
}
