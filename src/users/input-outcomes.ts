/** How the wait of an input in the queue ends. Each users' protocol only words these outcomes. */
import type { InputKind } from '../model/index.js'
import type { PendingInput } from './types.js'

/** Every queued input gets exactly one of these. */
export type InputOutcome =
  /** The ledger that has just closed holds it, or a sole batch with its claim. */
  | { status: 'taken' }
  /** No ledger took it, and none will: its life is over, or a later nonce of its user was taken. */
  | { status: 'expired'; cause: 'life' | 'nonce' }
  /** This node carries it no further. A ledger may still take a signed one from another node. */
  | { status: 'dropped'; cause: DropCause }

/** The last two befall only batches: a network's update has changed their form, or their life begins too late. */
export type DropCause = 'stopping' | 'too-large' | 'updated' | 'premature'

export const STOPPING = 'the node is stopping: send the input to another node'

export interface InputWatcher<Kind extends InputKind> {
  /** Asked after each ledger that does not hold the input. With null, the input waits on. */
  findOutcome?(input: PendingInput<Kind>): InputOutcome | null
  /** The input has left the queue. */
  onOutcome(input: PendingInput<Kind>, outcome: InputOutcome): void
}

/** Those who follow the queue's inputs, by the kind of input. */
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
