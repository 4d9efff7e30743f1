/**
 * Pipeline stages for long stretches of the chain. They pass on runs of consecutive ledgers, which share one read, one
 * write and one hand-over to the threads that verify signatures.
 *
 * Both stages read ahead. If their source fails, they first yield all that came before, so that the consumer sees
 * faults in the order of the chain, and keeps the sound ledgers.
 */
import { type ParsedRecord, unlessMalformed } from '../../base/codec/index.ts'
import type { Verify } from '../../base/crypto/keys.ts'
import { verifyOnThreads } from '../../base/crypto/verifier-pool.ts'
import type { SignedContent } from '../../base/crypto/verifier-thread.ts'
import type { Ledger, PublicKey } from '../../base/model/index.ts'
import { signatureOf } from '../../base/model/inputs/index.ts'
import { certifiedBytes } from './certificate.ts'

/** A run ends with the ledger that reaches either limit. These bound the memory, and the pauses of a running node. */
export const RUN = { ledgers: 256, bytes: 1024 * 1024 }
/** A running node must keep voting, so a walk through a run lets other work in after this many ledgers. */
export const LEDGERS_PER_TURN = 16
/** The threads work on this many runs beyond the one that is being checked. */
const RUNS_AHEAD = 2

export async function* inRuns<T extends { size: number }>(
  source: AsyncIterable<T>,
  length = RUN.ledgers
): AsyncGenerator<T[]> {
  const run: T[] = []
  let bytes = 0
  try {
    for await (const item of source) {
      bytes += item.size
      if (run.push(item) < length && bytes < RUN.bytes) continue
      bytes = 0
      yield run.splice(0)
    }
  } catch (error) {
    if (run.length > 0) yield run
    throw error
  }
  if (run.length > 0) yield run
}

/** The consumer must still check each ledger, which `verifying` makes cheap. */
export interface PreparedRun<T> {
  run: T[]
  verifying: Promise<Verify>
}

/** @param signaturesOf is called for each ledger in order. Without it, nothing is read ahead and no thread is used. */
export async function* verifyAhead<T>(
  runs: AsyncIterable<T[]>,
  signaturesOf: ((item: T) => SignedContent[]) | null
): AsyncGenerator<PreparedRun<T>> {
  const waiting: PreparedRun<T>[] = []
  try {
    for await (const run of runs) {
      waiting.push({ run, verifying: verifyOnThreads(signaturesOf === null ? [] : run.flatMap(signaturesOf)) })
      if (signaturesOf === null || waiting.length > RUNS_AHEAD) yield waiting.shift() as PreparedRun<T>
    }
  } catch (error) {
    yield* waiting
    throw error
  }
  yield* waiting
}

/** The signatures of a record's certificate. A malformed one has none, and is left to the checks. */
export function votesOf(record: ParsedRecord, unl: readonly PublicKey[]): SignedContent[] {
  const votes = unlessMalformed(() => {
    const certificate = record.certificate(unl)
    const content = certifiedBytes(certificate, record.ledger.header.networkId)
    return certificate.signatures.map(({ validator, signature }) => ({ user: validator, signature, content }))
  })
  return votes ?? []
}

/** Returns a `votesOf` for consecutive records, which follows their changes of the validators. */
export function followVotes(firstUnl: readonly PublicKey[]): (record: ParsedRecord) => SignedContent[] {
  let unl = firstUnl
  return (record) => {
    const votes = votesOf(record, unl)
    unl = record.ledger.config?.unl ?? unl
    return votes
  }
}

export function userSignaturesOf({ inputs }: Ledger): SignedContent[] {
  return inputs.flatMap((input) => {
    const signature = signatureOf(input)
    return signature === undefined ? [] : [{ user: input.user, signature, content: input.content }]
  })
}
