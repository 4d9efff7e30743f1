/**
 * The ways in which an input leaves `PendingInputs`, and the watchers that are notified of it. Each user protocol
 * registers a watcher, which translates the outcome into that protocol's messages.
 */
import type { InputKind } from '../../base/model/index.ts'
import type { PendingInput } from './types.ts'

/** Every queued input gets exactly one of these. */
export type InputOutcome =
  /** The ledger that has just closed includes it, or an idempotent batch with the same deduplication key. */
  | { status: 'taken' }
  /** No ledger included it, and none will: it has expired, or a ledger has a later nonce of its user. */
  | { status: 'expired'; cause: 'life' | 'nonce' }
  /** This node no longer proposes it. A signed input may still reach a ledger through another node. */
  | { status: 'dropped'; cause: DropCause }

/** The last two apply only to batches: a new wire version has changed their form, or their expiry is too far ahead. */
export type DropCause = 'stopping' | 'too-large' | 'premature'

export const STOPPING = 'the node is stopping: send the input to another node'

export interface InputWatcher<Kind extends InputKind> {
  /** Called after each ledger that does not include the input. If it returns null, the input stays queued. */
  findOutcome?(input: PendingInput<Kind>): InputOutcome | null
  /** The input has left the queue. */
  onOutcome(input: PendingInput<Kind>, outcome: InputOutcome): void
}

/** The watchers of the queue, by the kind of input. */
export class InputWatchers {
  readonly #watchers: { [Kind in InputKind]: InputWatcher<Kind>[] } = { unsigned: [], signed: [], batch: [] }

  add<Kind extends InputKind>(kind: Kind, watcher: InputWatcher<Kind>): void {
    this.#watchers[kind].push(watcher)
  }

  findOutcome(input: PendingInput): InputOutcome | null {
    for (const watcher of this.#of(input)) {
      const outcome = watcher.findOutcome?.(input)
      if (outcome) return outcome
    }
    return null
  }

  report(input: PendingInput, outcome: InputOutcome): void {
    for (const watcher of this.#of(input)) watcher.onOutcome(input, outcome)
  }

  #of({ kind }: PendingInput): InputWatcher<InputKind>[] {
    return this.#watchers[kind]
  }
}
