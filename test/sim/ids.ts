import { blake3Hex } from '../../src/base/crypto/index.ts'
import type { Hash } from '../../src/base/model/index.ts'
import { BoundedMap } from '../../src/base/util/collections/index.ts'

const known = new BoundedMap<string, Hash>(20_000)

/** The id of a simulated user or input. All runs use the same names, so each is hashed once. */
export function idOf(name: string): Hash {
  let id = known.get(name)
  if (id === undefined) {
    id = blake3Hex(Buffer.from(name))
    known.set(name, id)
  }
  return id
}
