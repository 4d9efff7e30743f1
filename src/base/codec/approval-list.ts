/**
 * Encodes an approval list: the config changes that one validator approves, signed apart from its proposal so that
 * other validators' proposals can carry them. See protocols/consensus.md, "Approval lists".
 */

import type { ApprovalList, Hash } from '../model/index.ts'
import { decodeApprovals, encodeApprovals } from './approvals.ts'
import { decodeCanonical, hashOf, hashToBytes } from './canonical.ts'
import * as pb from './pb/consensus.ts'
import type { Signed } from './signed.ts'

/** A signed list with the most approvals, and its framing, stay below this size. */
export const APPROVAL_LIST_BYTES = 2688

export function encodeApprovalList(networkId: Hash, list: Omit<ApprovalList, 'validator'>): Uint8Array {
  return pb.ApprovalList.encode({
    networkId: hashToBytes(networkId),
    configHash: hashToBytes(list.configHash),
    untilSeq: list.untilSeq,
    untilMs: list.untilMs,
    approvals: encodeApprovals(list.approvals)
  })
}

/** Does not check the signature. @throws CodecError */
export function decodeApprovalList({ key, payload }: Signed): ApprovalList & { networkId: Hash } {
  const name = 'approval list'
  const message = decodeCanonical(pb.ApprovalList, payload, { maxBytes: APPROVAL_LIST_BYTES, name })
  return {
    validator: key,
    networkId: hashOf(message.networkId, name),
    configHash: hashOf(message.configHash, name),
    untilSeq: message.untilSeq,
    untilMs: message.untilMs,
    approvals: decodeApprovals(message.approvals)
  }
}
