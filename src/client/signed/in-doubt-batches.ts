import { HotPocketClientError } from '../errors.ts'
import { type Ending, withDeadline } from '../waiting.ts'
import type { SignedBatch } from './batch.ts'

/** As long as a node lets a read wait for a ledger. */
const WAIT_MS = 10_000
/** An outage can leave any number of batches in doubt. The newest ones are the last to get an outcome. */
const KEPT = 64

/**
 * The signed batches whose callers got an error without a definite outcome, such as a timeout. Such a batch can still
 * run, even after its expiry if the network has halted. A read that missed its effect would look like proof that it had
 * none, so the client's reads first call `settle`, which asks the nodes for these outcomes.
 */
export class InDoubtBatches {
  private readonly ask: (batch: SignedBatch, ending: Ending) => Promise<unknown>
  /** Each batch, with the pending query for its outcome, if there is one. */
  readonly #batches = new Map<SignedBatch, Promise<void> | null>()

  constructor(ask: (batch: SignedBatch, ending: Ending) => Promise<unknown>) {
    this.ask = ask
  }

  get isEmpty(): boolean {
    return this.#batches.size === 0
  }

  add(batch: SignedBatch): void {
    if (!this.#batches.has(batch)) this.#batches.set(batch, null)
    for (const old of this.#batches.keys()) if (this.#batches.size > KEPT) this.#batches.delete(old)
  }

  /** Resolves once none of the batches can run any more, or the nodes have said all that they can. */
  async settle(ending: Ending): Promise<void> {
    const questions = [...this.#batches].map(([batch, question]) => question ?? this.#question(batch))
    await new Promise((resolve, reject) => {
      ending.addEventListener('abort', () => reject(ending.reason))
      Promise.all(questions).then(resolve, reject)
    })
  }

  #question(batch: SignedBatch): Promise<void> {
    const question = withDeadline({ timeoutMs: WAIT_MS }, (ending) => this.ask(batch, ending)).then(
      () => void this.#batches.delete(batch),
      (error: unknown) => {
        if (!(error instanceof HotPocketClientError) || (error.code !== 'timeout' && !batch.mayBeWithheld(error)))
          return void this.#batches.delete(batch)
        if (this.#batches.has(batch)) this.#batches.set(batch, null)
        const message =
          'an earlier request of this client may still run, so a read could mislead: give the ticket of its error to `outcome`, or try again'
        throw new HotPocketClientError('busy', message)
      }
    )
    this.#batches.set(batch, question)
    return question
  }
}
