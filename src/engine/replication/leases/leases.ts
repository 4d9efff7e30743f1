/** Joins the pool of replicas to the programs that read them, which a higher layer builds after the engine. */

import type { Logger } from 'pino'
import type { Signal } from '../../../base/util/light-signal.ts'
import type { StateStore } from '../../../storage/state/index.ts'
import type { Lease, Position, StateReaders } from '../../api/data.ts'
import type { AgreedState } from '../execution/agreed-state.ts'
import { ReplicaPool } from './replica-pool.ts'

export class Leases {
  private readonly options: { state: StateStore; agreedState: AgreedState; log: Logger }
  #readers: StateReaders | undefined
  #pool: ReplicaPool | undefined

  constructor(options: { state: StateStore; agreedState: AgreedState; log: Logger }) {
    this.options = options
  }

  attach(readers: StateReaders): void {
    this.options.agreedState.onAdvance = readers.onAdvance
    this.#readers = readers
    this.#pool = new ReplicaPool({ ...this.options, ...readers })
  }

  lease(needed: Position, signal: Signal, isLong?: boolean): Promise<Lease> {
    return this.#pool?.lease(needed, signal, isLong) ?? Promise.reject(new Error('no readers are attached'))
  }

  removeStale(): void {
    this.#pool?.removeStale()
    this.#readers?.closeStale()
  }

  async stop(): Promise<void> {
    await this.#readers?.stop()
    await this.#pool?.stop()
  }
}
