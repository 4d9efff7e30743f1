/** The caller's side of typed calls, for the page, tests and scripts. It imports only the contract's types, and none of its code. */
import type { InferInput } from 'valibot'
import type { Calls } from './contract.ts'
import type { Received } from './received.ts'

export type Name = keyof Calls
export type Answer<N extends Name> = Received<Awaited<ReturnType<Calls[N]['run']>>>
type Input<N extends Name> = InferInput<Calls[N]['schema']>
/** A call whose schema allows `undefined` needs no argument. */
export type Arguments<N extends Name> = undefined extends Input<N> ? [input?: Input<N>] : [input: Input<N>]

/** Returns the message of a call, for the client's other methods, such as `upload` and `link`. */
export function message<N extends Name>(name: N, ...[input]: Arguments<N>): string {
  return input === undefined ? name : `${name} ${JSON.stringify(input)}`
}

/** A `HotPocketClient`, or a user of the test harness. */
interface Caller {
  request<Result>(message: string): Promise<Result>
  read<Result>(message: string): Promise<Result>
}

export function typed(caller: Caller) {
  return {
    /** Runs the call on all nodes, and returns the answer that they agree on. */
    request: <N extends Name>(name: N, ...input: Arguments<N>) => caller.request<Answer<N>>(message(name, ...input)),
    /** Runs the call on one node, where it cannot change anything. */
    read: <N extends Name>(name: N, ...input: Arguments<N>) => caller.read<Answer<N>>(message(name, ...input))
  }
}
