/**
 * Evidence of equivocation: two conflicting messages with valid signatures of one key. A node saves such a pair as
 * JSON, and `hp-p2p verify` checks the file. protocols/consensus.md has the format.
 */

import * as v from 'valibot'
import type { Hash, PublicKey } from '../model/index.ts'
import { CodecError } from './canonical.ts'
import { decodeVotePayload } from './consensus.ts'
import { decodeProposalPayload } from './proposal.ts'
import { isSignatureValid, type Signed } from './signed.ts'
import { SIGNING_DOMAINS } from './signing.ts'

export const EVIDENCE_FORMAT = 'hp-p2p/equivocation/1'

export interface Equivocation {
  validator: PublicKey
  kind: 'proposal' | 'vote'
  seq: number
}

const hex = (digits: number) => v.pipe(v.string(), v.length(digits), v.regex(/^[0-9a-f]*$/))
const MESSAGE = v.strictObject({ payload: v.string(), signature: hex(128) })
// A further field could tell a reader something that no signature covers.
const FILE = v.strictObject({
  format: v.literal(EVIDENCE_FORMAT),
  validator: hex(64),
  kind: v.picklist(['proposal', 'vote']),
  messages: v.strictTuple([MESSAGE, MESSAGE])
})

export function formatEvidence(kind: Equivocation['kind'], pair: readonly [Signed, Signed]): string {
  const messages = pair.map(({ payload, signature }) => ({
    payload: Buffer.from(payload).toString('base64'),
    signature: Buffer.from(signature).toString('hex')
  }))
  return `${JSON.stringify({ format: EVIDENCE_FORMAT, validator: pair[0].key, kind, messages }, null, 2)}\n`
}

/** An honest validator signs one message for each `step` of a ledger. */
function readStep(kind: Equivocation['kind'], payload: Uint8Array): { networkId: Hash; seq: number; step: string } {
  if (kind === 'vote') {
    const vote = decodeVotePayload(payload)
    return { ...vote, step: `${vote.kind} of round ${vote.round}` }
  }
  const proposal = decodeProposalPayload(payload)
  return { ...proposal, step: `proposal on parent ${proposal.lcl}` }
}

/** Checks the parsed JSON of a file. @throws CodecError unless it proves an equivocation in this network */
export function verifyEvidence(json: unknown, networkId: Hash): Equivocation & { step: string } {
  const refuse = (reason: string) => new CodecError('malformed', reason)
  const file = v.safeParse(FILE, json)
  if (!file.success) throw refuse('it is cut off, edited, or not a file of hist/evidence: copy it from the node again')
  const { validator, kind, messages } = file.output
  const open = (message: v.InferOutput<typeof MESSAGE>) => {
    const payload = Buffer.from(message.payload, 'base64')
    const signed = { key: validator, payload, signature: Buffer.from(message.signature, 'hex') }
    if (!isSignatureValid(SIGNING_DOMAINS[kind], signed)) throw refuse('a signature is wrong')
    return { payload, ...readStep(kind, payload) }
  }
  const [a, b] = [open(messages[0]), open(messages[1])]
  if (a.networkId !== networkId || b.networkId !== networkId) throw refuse('a message belongs to another network')
  // The payloads must differ, since a signer can make many signatures for one payload.
  if (a.seq !== b.seq || a.step !== b.step || a.payload.equals(b.payload)) throw refuse('the messages do not conflict')
  return { validator, kind, seq: a.seq, step: a.step }
}
