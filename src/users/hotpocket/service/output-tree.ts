/**
 * HotPocket's Merkle tree over the outputs of one execution, with one leaf per user and a last leaf for the state root.
 * Validators sign its root, and each user gets the path from their own leaf. HotPocket 0.6 clients recompute the root,
 * so the tree's shape is fixed by them.
 */

import { splitOutput } from '../../../base/codec/index.ts'
import { blake3, createHasher } from '../../../base/crypto/index.ts'
import type { ConsensusConfig, Hash, PublicKey, UserOutput } from '../../../base/model/index.ts'
import { hashBytes, keyBytes } from '../values.ts'

const FAN_OUT = 16

/** Nested lists of hashes, in which null stands for the user's own leaf. */
export type ProofPath = (Buffer | null | ProofPath)[]

export function outputHashOf(user: PublicKey, messages: Uint8Array[]): Buffer {
  const hasher = createHasher()
  hasher.update(keyBytes(user))
  for (const message of messages) hasher.update(message)
  return hasher.digest()
}

export class OutputTree {
  readonly root: Buffer
  /** From the leaves up, without the root. */
  readonly #levels: Buffer[][] = []
  readonly #leaves: Map<PublicKey, { hash: Buffer; index: number }>

  constructor(outputs: UserOutput[], stateRoot: Hash, config: Pick<ConsensusConfig, 'interface'>) {
    const leaves = outputs.map(({ user, content }) => ({
      user,
      hash: outputHashOf(user, splitOutput(content, config))
    }))
    leaves.sort((a, b) => a.hash.compare(b.hash))
    this.#leaves = new Map(leaves.map(({ user, hash }, index) => [user, { hash, index }]))
    let level = [...leaves.map(({ hash }) => hash), hashBytes(stateRoot)]
    for (; level.length > 1; level = parentsOf(level)) this.#levels.push(level)
    this.root = level[0] as Buffer
  }

  /** The path is never null, because the state gives every user's leaf a sibling. */
  proofOf(user: PublicKey): { hash: Buffer; path: ProofPath } {
    const leaf = this.#leaves.get(user)
    if (leaf === undefined) throw new Error(`user ${user} has no output in this tree`)
    let { index } = leaf
    let path: ProofPath | null = null
    for (const level of this.#levels) {
      const parent = Math.floor(index / FAN_OUT)
      const group: ProofPath = childrenOf(level, parent)
      if (group.length > 1) path = group.with(index % FAN_OUT, path)
      index = parent
    }
    return { hash: leaf.hash, path: path as ProofPath }
  }
}

function childrenOf(level: Buffer[], parent: number): Buffer[] {
  return level.slice(parent * FAN_OUT, (parent + 1) * FAN_OUT)
}

/** An only child moves up unchanged. */
function parentsOf(level: Buffer[]): Buffer[] {
  return Array.from({ length: Math.ceil(level.length / FAN_OUT) }, (_, parent) => {
    const children = childrenOf(level, parent)
    return children.length === 1 ? (children[0] as Buffer) : blake3(Buffer.concat(children))
  })
}
