import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { BoundedMap, FairQueue } from '../../../../src/base/util/collections/index.ts'
import { collectionSizes, type Debuggable } from '../../../helpers/collection-sizes.ts'

describe('BoundedMap', () => {
  it('holds the newest entries that fit its bounds, after any operations', async () => {
    const kinds = fc.constantFrom('set', 'set', 'set', 'touch', 'touch', 'get', 'delete', 'clear')
    const steps = fc.array(fc.tuple(kinds, fc.nat(7), fc.nat(9)), { size: 'medium' })
    await fc.assert(
      fc.property(fc.nat(5), fc.option(fc.nat(25)), steps, (maxSize, max, operations) => {
        const map = new BoundedMap<number, number>(maxSize, max === null ? undefined : { max, of: (value) => value })
        let model: [number, number][] = []
        const isHeavy = (): boolean => max !== null && model.reduce((sum, [, value]) => sum + value, 0) > max
        for (const [kind, key, value] of operations) {
          const known = model.find(([other]) => other === key)?.[1]
          const others = model.filter(([other]) => other !== key)
          if (kind === 'get') expect(map.get(key)).toBe(known)
          else if (kind === 'set') {
            map.set(key, value)
            model = [...others, [key, value]]
          } else if (kind === 'touch') {
            expect(map.touch(key, () => value)).toBe(known ?? value)
            model = [...others, [key, known ?? value]]
          } else if (kind === 'delete') {
            expect(map.delete(key)).toBe(known !== undefined)
            model = others
          } else {
            map.clear()
            model = []
          }
          while (model.length > maxSize || isHeavy()) model.shift()
          expect([...map]).toEqual(model)
        }
      })
    )
  })
})

describe('FairQueue', () => {
  /** The owner of each item. An item is its index. */
  const arrivals = fc.array(fc.nat(3), { size: 'medium', maxLength: 30 })
  const fill = (owners: number[]) => {
    const queue = new FairQueue<number, number>()
    for (const [item, owner] of owners.entries()) queue.push(owner, item)
    const groups = [...new Set(owners)].map((owner) => [...owners.keys()].filter((item) => owners[item] === owner))
    return { queue, groups, most: Math.max(0, ...groups.map(({ length }) => length)) }
  }

  it('serves one item of each owner in turn', async () => {
    await fc.assert(
      fc.property(arrivals, (owners) => {
        const { queue, groups } = fill(owners)
        const rounds = owners.flatMap((_, round) => groups.flatMap((items) => items[round] ?? []))
        expect(owners.map(() => queue.shift())).toEqual(rounds)
        expect([queue.shift(), queue.size]).toEqual([undefined, 0])
      })
    )
  })

  it('evicts the oldest item among the largest owners', async () => {
    await fc.assert(
      fc.property(arrivals, (owners) => {
        const { queue } = fill(owners)
        let left = [...owners.keys()]
        while (left.length > 0) {
          const counts = left.map((item) => left.filter((other) => owners[other] === owners[item]).length)
          const victim = left[counts.indexOf(Math.max(...counts))]
          expect(queue.evictOldest()).toBe(victim)
          left = left.filter((item) => item !== victim)
          expect([...queue]).toEqual(left)
        }
        expect(queue.evictOldest()).toBeUndefined()
      })
    )
  })

  it('evicts the newest item of the largest owner, unless the claimant would overtake that owner', async () => {
    await fc.assert(
      fc.property(arrivals, fc.option(fc.nat(4), { nil: undefined }), (owners, claimant) => {
        const { queue, groups, most } = fill(owners)
        const overtakes = claimant !== undefined && owners.filter((owner) => owner === claimant).length + 1 > most - 1
        const victim = overtakes ? undefined : groups.find(({ length }) => length === most)?.at(-1)
        expect(queue.evictNewest(claimant)).toBe(victim)
        expect([...queue]).toEqual([...owners.keys()].filter((item) => item !== victim))
      })
    )
  })

  it('holds an item once, and forgets what is deleted or cleared', () => {
    const { queue } = fill([7, 7, 7])
    queue.push(8, 0)
    expect([[...queue], queue.countOf(7), queue.countOf(8)]).toEqual([[1, 2, 0], 2, 1])
    expect([queue.delete(1), queue.delete(1), queue.shift()]).toEqual([true, false, 2])
    queue.clear()
    expect([queue.size, queue.shift()]).toEqual([0, undefined])
  })
})

describe('collectionSizes', () => {
  class Part implements Debuggable {
    readonly children: Part[] = []
    readonly #queue = new FairQueue<string, number>()

    constructor(count: number) {
      for (let item = 0; item < count; item++) this.#queue.push('owner', item)
    }

    debugCollections() {
      return { queue: this.#queue }
    }
  }

  it('reports the largest collection of each name, through sub-parts and cycles', () => {
    const root = new Part(1)
    root.children.push(new Part(5), new Part(2), root)
    expect(collectionSizes(root)).toEqual({ 'Part.children': 3, 'Part.queue': 5 })
  })
})

it('evicts from a bounded map as from a plain list, through many evictions and pauses in them', () => {
  const map = new BoundedMap<number, number>(20)
  let list: number[] = []
  for (let step = 1, random = 1; step <= 5000; step++) {
    random = (random * 48_271) % 2_147_483_647
    // With few keys, nothing is evicted for a while.
    const key = random % (step % 500 < 150 ? 10 : 60)
    list = list.filter((other) => other !== key)
    if (random % 7 === 0) map.delete(key)
    else {
      map.set(key, step)
      list = [...list, key].slice(-20)
    }
    if (step % 1900 === 0) {
      map.clear()
      list = []
    }
    expect([...map.keys()].join()).toBe(list.join())
  }
})

it('a BoundedMap keeps its bound under getOrInsert and getOrInsertComputed', () => {
  const map = new BoundedMap<string, number>(2)
  expect(map.getOrInsert('a', 1)).toBe(1)
  expect(map.getOrInsertComputed('bb', (key) => key.length)).toBe(2)
  expect(map.getOrInsert('a', 9)).toBe(1)
  map.getOrInsertComputed('c', () => 3)
  expect([...map.keys()]).toEqual(['a', 'c'])
  map.getOrInsert('d', 4)
  expect([...map.keys()]).toEqual(['c', 'd'])
})
