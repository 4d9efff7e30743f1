/** Sends the notice `jobs_running` to each user whose inputs wait for a backlog of scheduled jobs, once for each wait. */

import type { PublicKey } from '../../../base/model/index.ts'
import { JOBS_RUNNING } from '../../../base/model/jobs.ts'
import type { ConnectedUsers } from '../../api/data.ts'
import type { LedgerListener } from '../../api/engine.ts'
import type { PendingInputs } from '../../mempool/pending-inputs.ts'
import type { JobClock } from './job-clock.ts'

/** A shorter backlog is not worth a notice. */
const CHECK_MS = 1000

export interface JobNoticesOptions {
  users: { readonly server: Pick<ConnectedUsers, 'notify'> | null; pending: Pick<PendingInputs, 'senders'> }
  jobClock: Pick<JobClock, 'hasBacklog'>
  signal: AbortSignal
}

export class JobNotices implements LedgerListener {
  readonly #options: JobNoticesOptions
  #told = new Set<PublicKey>()
  #timer: NodeJS.Timeout | undefined

  constructor(options: JobNoticesOptions) {
    this.#options = options
    options.signal.addEventListener('abort', () => clearTimeout(this.#timer))
  }

  ledgerClosed(): void {
    this.#watch()
  }

  #watch(): void {
    const { jobClock, signal } = this.#options
    if (jobClock.hasBacklog && !signal.aborted) this.#timer ??= setTimeout(() => this.#tell(), CHECK_MS)
  }

  #tell(): void {
    const { users, jobClock } = this.#options
    const waiting = new Set(jobClock.hasBacklog ? users.pending.senders() : [])
    for (const user of waiting)
      if (!this.#told.has(user)) users.server?.notify(user, { notice: 'jobs_running', reason: JOBS_RUNNING })
    this.#told = waiting
    this.#timer = undefined
    this.#watch()
  }
}
