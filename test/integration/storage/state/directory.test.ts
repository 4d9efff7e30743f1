import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { Pacer } from '../../../../src/base/util/pacer.ts'
import { updateDir } from '../../../../src/storage/state/tree/directory.ts'
import { EMPTY_DIR, encodeListing, type TreeNode } from '../../../../src/storage/state/tree/tree.ts'
import { hashContent } from '../../../unit/storage/state/naive-root.ts'

/** Sets or removes a run of names. Entries of 1,024 bytes make pages and listings end exactly on a block boundary. */
const edit = fc.record({
  first: fc.oneof(fc.nat(600), fc.constantFrom(0, 64, 192)),
  count: fc.constantFrom(1, 2, 64, 192, 500),
  stride: fc.constantFrom(1, 1, 7),
  targetBytes: fc.constantFrom(undefined, undefined, 1, 1016, 1016, 700)
})

it('updates a directory to the entries, differences and hash of a plain listing', async () => {
  const property = fc.property(fc.array(edit, { minLength: 8 }), async (edits) => {
    const model = new Map<string, TreeNode>()
    let dir = EMPTY_DIR
    for (const [turn, { first, count, stride, targetBytes }] of edits.entries()) {
      const target = targetBytes === undefined ? undefined : `${turn % 10}`.repeat(targetBytes)
      const node: TreeNode | undefined = target === undefined ? undefined : { kind: 'link', target }
      const names = Array.from({ length: count }, (_, i) => `${1000 + first + i * stride}`)
      const changed = names.filter((name) => model.get(name) !== node)
      for (const name of names) node === undefined ? model.delete(name) : model.set(name, node)
      const before = dir.children
      dir = await updateDir(dir, names.map((name) => [name, node] as const).reverse(), new Pacer())
      const listing = encodeListing([...model].sort(([a], [b]) => Number(a) - Number(b)))
      expect([dir.hash, dir.size, dir.children.size]).toEqual([hashContent(listing), listing.length, model.size])
      expect([...dir.children.changesSince(before)].map(([name]) => name)).toEqual(changed)
      expect([...names, ...model.keys()].filter((name) => dir.children.get(name) !== model.get(name))).toEqual([])
    }
  })
  await fc.assert(property, { seed: 1, numRuns: 20 })
})
