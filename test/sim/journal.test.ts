import { setTimeout as delay } from 'node:timers/promises'
import { describe, expect, test } from 'vitest'
import { Journal, JournalError } from '../../src/engine/replication/driver/journal.ts'
import { Random } from './random.ts'
import { SimDisk } from './sim-disk.ts'

describe('a journal on a disk that forgets', () => {
  const networkId = 'aa'.repeat(32)
  const key = 'bb'.repeat(32)
  const textOf = (record: { content?: Uint8Array }) => Buffer.from(record.content ?? []).toString()
  const toBytes = (text: string) => Buffer.from(text) as Uint8Array<ArrayBuffer>

  test('gives back what was flushed, and of what was not the beginning at most', { timeout: 600_000 }, async () => {
    for (let seed = 1; seed <= 60; seed++) {
      const random = new Random(seed)
      const disk = new SimDisk(random)
      let flushed: string[] = []
      let written: string[] = []
      for (let life = 0; life < 4; life++) {
        const { journal, records } = await Journal.open(disk.open(), networkId, key)
        const found = records.map(textOf)
        expect(found.slice(0, flushed.length), `seed ${seed}`).toEqual(flushed)
        expect(written.slice(0, found.length), `seed ${seed}`).toEqual(found)
        written = [...found]
        flushed = [...found]
        for (let record = random.between(0, 6); record > 0; record--) {
          const text = `${life} ${record} ${'x'.repeat(random.between(0, 50))}`
          journal.add({ content: toBytes(text) })
          written.push(text)
          if (!random.chance(0.6)) continue
          await journal.flush()
          flushed = [...written]
        }
        const last = journal.flush().catch(() => {})
        await delay(random.between(0, 3))
        disk.cutPower()
        await last
      }
    }
  })

  test('notices a flipped bit, or has lost its last record, or knows that it is new', {
    timeout: 600_000
  }, async () => {
    const disk = new SimDisk(new Random(1))
    const { journal } = await Journal.open(disk.open(), networkId, key)
    for (const text of ['one', 'two', 'three', 'four']) {
      journal.add({ content: toBytes(text) })
      await journal.flush()
    }
    const whole = disk.durable
    const outcomes = new Set<string>()
    for (let bit = 0; bit < whole.length * 8; bit++) {
      const bytes = Buffer.from(whole)
      bytes[bit >> 3] = (bytes[bit >> 3] as number) ^ (1 << (bit & 7))
      const file = { read: async () => bytes, append: noop, sync: noop, truncate: noop, replace: noop, close: noop }
      const outcome = await Journal.open(file, networkId, key).then(
        ({ records, isNew }) => (isNew ? 'new' : records.map(textOf).join()),
        (error: unknown) => (error instanceof JournalError ? 'refused' : String(error))
      )
      outcomes.add(outcome)
    }
    expect([...outcomes].sort()).toEqual(['new', 'one,two,three', 'refused'])
  })
})

async function noop(): Promise<void> {}
