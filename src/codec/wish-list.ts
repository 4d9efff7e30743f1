import type { Hash, WishList } from '../model/index.js'
import { decodeCanonical, hashOf, hashToBytes } from './canonical.js'
import * as pb from './pb/consensus.js'
import type { Signed } from './signed.js'
import { decodeWishes, encodeWishes } from './wishes.js'

/** A signed list with the most wishes, and its framing, stay below this size. */
export const WISH_LIST_BYTES = 2688

export function encodeWishList(networkId: Hash, list: Omit<WishList, 'validator'>): Uint8Array {
  return pb.WishList.encode({
    networkId: hashToBytes(networkId),
    configHash: hashToBytes(list.configHash),
    untilSeq: list.untilSeq,
    untilMs: list.untilMs,
    wishes: encodeWishes(list.wishes)
  })
}

/** Does not check the signature. @throws CodecError */
export function decodeWishList({ key, payload }: Signed): WishList & { networkId: Hash } {
  const name = 'wish list'
  const message = decodeCanonical(pb.WishList, payload, { maxBytes: WISH_LIST_BYTES, name })
  return {
    validator: key,
    networkId: hashOf(message.networkId, name),
    configHash: hashOf(message.configHash, name),
    untilSeq: message.untilSeq,
    untilMs: message.untilMs,
    wishes: decodeWishes(message.wishes)
  }
}
