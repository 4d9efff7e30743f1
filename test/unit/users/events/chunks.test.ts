import { expect, it, vi } from 'vitest'
import { JSON_LINES } from '../../../../src/users/events/by-web-socket.ts'
import { ALL_TOPICS, choose } from '../../../../src/users/events/choice.ts'
import { Chunks } from '../../../../src/users/events/chunks.ts'
import { LedgerEvents } from '../../../../src/users/events/ledger-events.ts'

it('selects the events of a large ledger once for each choice, however many chunks they fill', () => {
  const user = 'ab'.repeat(32)
  const indexes = Array.from({ length: 3000 }, (_, index) => index)
  const lineOf = (index: number) => `${index % 3 === 0 ? `~${user} ` : ''}side/${index % 2} ${index}\n`
  const ledger = new LedgerEvents(7, 7000, Buffer.from(indexes.map(lineOf).join('')))
  const select = vi.spyOn(ledger, 'select')
  const chunks = new Chunks()
  const readers = [
    { patterns: ['*'], user, gets: () => true },
    { patterns: ['*'], gets: (index: number) => index % 3 !== 0 },
    { patterns: ['side/1'], user, gets: (index: number) => index % 2 === 1 }
  ].map((wish) => ({ ...wish, from: 0 as number | null, text: '' }))

  while (readers.some(({ from }) => from !== null)) {
    for (const reader of readers) {
      if (reader.from === null) continue
      const { bytes, cursor } = chunks.next(ledger, reader.from, choose({ ...reader, format: JSON_LINES }, ALL_TOPICS))
      reader.text += bytes.toString()
      reader.from = cursor.count
    }
  }

  for (const { text, gets } of readers)
    expect([...text.matchAll(/"value":(\d+)/g)].map(([, value]) => Number(value))).toEqual(indexes.filter(gets))
  expect(select).toHaveBeenCalledTimes(readers.length)
})
