/**
 * Pairs each request of a ledger with its answer, from the agreed data alone, so that it works for any program.
 *
 * A frame, which the node makes of a signed request and a client of an unsigned one, is answered by the frame with its
 * id (protocols/messages.md). Anything else has no id, and gets all that remains of its user's output.
 */
import { isFrame, NO_ID, splitFrames } from '../../base/codec/frames.ts'
import { inputMessageOf, splitOutput } from '../../base/codec/index.ts'
import { decodeRequestBatch } from '../../base/codec/request-batch.ts'
import { RequestFrames } from '../../base/codec/request-frames.ts'
import type { ConsensusConfig, Ledger, LedgerInput, PublicKey, UserOutput } from '../../base/model/index.ts'
import { isBatch, isSigned } from '../../base/model/inputs/index.ts'
import { CLOCK_KEY } from '../../base/model/jobs.ts'
import { workOf } from '../../base/model/retry.ts'

export type Interface = Pick<ConsensusConfig, 'interface'>

export interface Pair {
  user: PublicKey
  isSigned: boolean
  /** The id of its frame, as the contract saw it. */
  id: string | null
  message: Uint8Array
  answer?: { kind: string; payload: Uint8Array; isShared?: boolean } | undefined
}

/** Lists the requests that a ledger ran, in its order. `outputs` is null where they are not known. */
export function pairRequests(ledger: Ledger, config: Interface, outputs: readonly UserOutput[] | null): Pair[] {
  const frames = new RequestFrames(ledger.hash)
  const hasFrames = config.interface !== 'hotpocket'
  let number = 0
  const open = (input: LedgerInput): Pick<Pair, 'id' | 'message'>[] => {
    if (isBatch(input)) {
      const { messages, isRaw } = decodeRequestBatch(input.content)
      const first = number
      number += messages.length
      return messages.map((message, at) => ({ id: hasFrames && !isRaw ? frames.idOf(first + at) : null, message }))
    }
    const content = inputMessageOf(input)
    return (hasFrames && content.length > 0 ? splitFrames(content) : [content]).map((part) =>
      isFrame(part) ? { id: part.id === NO_ID ? null : part.id, message: part.payload } : { id: null, message: part }
    )
  }
  const pairs: Pair[] = []
  for (const input of workOf(ledger)) {
    const { user } = input
    // The clock's batch takes a number like any other, so it is opened too.
    for (const { id, message } of open(input))
      if (user !== CLOCK_KEY) pairs.push({ id, message, user, isSigned: isBatch(input) || isSigned(input) })
  }
  const byUser = new Map<PublicKey, Pair[]>(pairs.map(({ user }) => [user, []]))
  for (const pair of pairs) byUser.get(pair.user)?.push(pair)
  for (const { user, content } of outputs ?? []) {
    const own = byUser.get(user)
    if (own !== undefined) addAnswers(own, hasFrames ? splitFrames(content) : splitOutput(content, config))
  }
  return pairs
}

function addAnswers(pairs: Pair[], parts: ReturnType<typeof splitFrames>): void {
  const waiting = new Map<string | null, Pair[]>(pairs.map(({ id }) => [id, []]))
  for (const pair of pairs.toReversed()) waiting.get(pair.id)?.push(pair)
  const rest: Uint8Array[] = []
  let writesFrames = false
  for (const part of parts) {
    if (!isFrame(part)) rest.push(part)
    else if (part.kind !== 'confirm' && part.kind !== 'request') {
      writesFrames = true
      const pair = waiting.get(part.id)?.pop()
      if (pair !== undefined) pair.answer = part
      else rest.push(Buffer.from(part.kind === 'error' ? 'error: ' : ''), part.payload, Buffer.from('\n'))
    }
  }
  // A program without a library does not repeat an id, so its framed requests are left too.
  const left = pairs.filter(({ id, answer }) => answer === undefined && (id === null || !writesFrames))
  const payload = Buffer.concat(rest)
  const answer = { kind: 'raw', payload, isShared: left.length > 1 }
  if (payload.length > 0) for (const pair of left) pair.answer = answer
}
