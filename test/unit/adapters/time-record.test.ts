import * as fs from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { keyOf, setTime, TimeRecord, toSettable } from '../../../src/adapters/http/time-record.ts'
import { Random } from '../../sim/random.ts'
import { makeDir } from '../contract/helpers.ts'

const bytesIn = (dir: string) => fs.readFileSync(join(dir, '.hp-times'))

it('a record has the same bytes whether or not it is read again, and changes one slot for each change', () => {
  const [random, one, other] = [new Random(1), makeDir(), makeDir()]
  const [kept, model] = [TimeRecord.create(one, 5n), new Map<string, bigint>()]
  kept.save()
  for (let timeNs = 10n; timeNs < 200n; timeNs++) {
    const [before, fresh] = [bytesIn(one), TimeRecord.read(other) ?? TimeRecord.create(other, 5n)]
    const keys = [...new Set([0, 1, 2].map(() => keyOf(String(random.between(1, 40)))))]
    const changes = keys.map((key) => [key, random.chance(0.4) ? null : { timeNs, digest: 1n }] as const)
    for (const [key, dated] of changes) kept.set(key, dated)
    for (const [key, dated] of changes.toReversed()) fresh.set(key, dated)
    for (const [key, dated] of changes) model.set(key, dated?.timeNs ?? 5n)
    for (const record of [kept, fresh]) record.save()
    expect(bytesIn(other).equals(bytesIn(one))).toBe(true)
    expect([...model.keys()].map((key) => fresh.get(key).timeNs)).toEqual([...model.values()])
    const slots = new Set([...bytesIn(one)].flatMap((byte, at) => (byte === before[at] ? [] : at >> 5)))
    expect(slots.size).toBeLessThanOrEqual(keys.length)
  }
  expect(bytesIn(one).length).toBeLessThanOrEqual(41 * 32)
})

it.each(['', 'x'.repeat(64), 'hp-file-times/1\nshort'])('a file with %j is not a record', (text) => {
  const dir = makeDir()
  fs.writeFileSync(join(dir, '.hp-times'), text)
  expect(TimeRecord.read(dir)).toBeNull()
})

it('each millisecond has a time that Node.js sets exactly', () => {
  const dir = makeDir()
  // The pattern repeats after 125 ms.
  for (let ms = 1_800_000_000_000n; ms < 1_800_000_000_125n; ms++) {
    const timeNs = toSettable(ms * 1_000_000n)
    setTime(dir, timeNs)
    expect(fs.statSync(dir, { bigint: true })).toMatchObject({ mtimeNs: timeNs, mtimeMs: ms })
    expect(fs.statSync(dir).mtime.getTime()).toBe(Number(ms))
  }
})

it('settable times are those that exact arithmetic finds, since stored records have them', () => {
  for (const [firstMs, perSecond] of [
    [1_800_000_000_900n, 2n ** 22n],
    [4_000_000_000_900n, 2n ** 21n]
  ] as const) {
    for (let ms = firstMs; ms < firstMs + 125n; ms++) {
      let steps = (ms * perSecond + 999n) / 1000n
      while (((steps * 10n ** 9n) / perSecond) % 1000n !== 0n) steps++
      expect(toSettable(ms * 1_000_000n)).toBe((steps * 10n ** 9n) / perSecond)
    }
  }
})
