import { expect, it } from 'vitest'
import { Pacer } from '../../../../src/base/util/pacer.ts'
import { measureTree } from '../../../../src/storage/state/tree/measure.ts'
import { NameMap } from '../../../../src/storage/state/tree/name-map.ts'
import type { DirNode, TreeNode } from '../../../../src/storage/state/tree/tree.ts'

it('measuring a changed state looks only at the files around the change', async () => {
  let looks = 0
  const file = (bytes: number) =>
    ({
      kind: 'file',
      get size() {
        looks++
        return bytes
      }
    }) as TreeNode
  const dir = async (entries: [string, TreeNode][], old: NameMap<TreeNode> = NameMap.EMPTY) =>
    ({ kind: 'dir', children: await old.with(entries, new Pacer()) }) as DirNode
  const large = await dir(Array.from({ length: 10_000 }, (_, index) => [`f${index}`, file(2)]))
  const root = await dir([
    ['large', large],
    ['link', { kind: 'link', target: 'large' }]
  ])
  expect(measureTree(root)).toEqual({ files: 10_001, bytes: 20_000 })
  const changed = await dir([['large', await dir([['f77', file(7)]], large.children)]], root.children)
  looks = 0
  expect(measureTree(changed)).toEqual({ files: 10_001, bytes: 20_005 })
  expect(looks).toBeLessThan(300)
})
