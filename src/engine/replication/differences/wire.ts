/**
 * The server and the client of the `result` request, with which a node reads a peer's execution result piece by piece:
 * first a summary, then the block hashes of one item, then one block. protocols/sync.md specifies it.
 */

import { bytesToHex, CodecError, decodeCanonical, HASH_BYTES, hexToBytes } from '../../../base/codec/index.ts'
import * as pb from '../../../base/codec/pb/result.ts'
import { readRequest } from '../../../network/fetch/read-request.ts'
import { BLOCKS_MAX, CHANGES_MAX, ITEM_KINDS, type Result } from '../../../storage/compare/index.ts'
import { BLOCK_BYTES } from '../../../storage/state/index.ts'

export const REQUEST_BYTES = 4096
/** A summary fits even if all its paths have the greatest length. */
export const ANSWER_BYTES = 3 * 1024 * 1024
const BLOCK_ANSWER_BYTES = BLOCK_BYTES + 8

export async function answerRequest(request: Uint8Array, find: (seq: number) => Promise<Result>): Promise<Uint8Array> {
  const options = { maxBytes: REQUEST_BYTES, name: 'result request' }
  const { seq, item, block } = readRequest(() => decodeCanonical(pb.ResultRequest, request, options))
  const result = await find(seq)
  if (item === '') {
    const { failure, changes } = await result.summary()
    const listed = [...changes].map(([name, digest]) => ({ item: name, digest: hexToBytes(digest, HASH_BYTES) }))
    return pb.ResultSummary.encode({ ...(failure === null ? {} : { failure }), changes: listed })
  }
  if (block === undefined) {
    const { kind, blocks } = await result.item(item)
    const hashes = blocks.map((hash) => hexToBytes(hash, HASH_BYTES))
    return pb.ResultItem.encode({ kind: ITEM_KINDS.indexOf(kind), blocks: hashes })
  }
  const content = await result.block(item, block)
  return pb.ResultBlock.encode(content === null ? {} : { content })
}

/** A peer's result of ledger `seq`. Its methods throw CodecError for a malformed answer. */
export function remoteResult(seq: number, send: (request: Uint8Array) => Promise<Uint8Array>): Result {
  const ask = (request: Partial<pb.ResultRequest>) => send(pb.ResultRequest.encode({ seq, ...request }))
  const options = { maxBytes: ANSWER_BYTES, name: 'result' }
  const toHex = (hash: Uint8Array) => bytesToHex(hash, HASH_BYTES, 'result: hash')
  return {
    async summary() {
      const limits = { changes: 2 * CHANGES_MAX + 1 }
      const { failure = null, changes } = decodeCanonical(pb.ResultSummary, await ask({}), { ...options, limits })
      return { failure, changes: new Map(changes.map(({ item, digest }) => [item, toHex(digest)])) }
    },
    async item(item) {
      const answer = decodeCanonical(pb.ResultItem, await ask({ item }), { ...options, limits: { blocks: BLOCKS_MAX } })
      const kind = ITEM_KINDS[answer.kind]
      if (kind === undefined) throw new CodecError('out-of-range', `result: there is no kind ${answer.kind}`)
      return { kind, blocks: answer.blocks.map(toHex) }
    },
    async block(item, block) {
      const answer = await ask({ item, block })
      return decodeCanonical(pb.ResultBlock, answer, { ...options, maxBytes: BLOCK_ANSWER_BYTES }).content ?? null
    }
  }
}
