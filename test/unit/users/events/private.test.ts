import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { LedgerEvents } from '../../../../src/users/events/ledger-events.ts'
import { MemoryArchive, pass, startNode } from './rig.ts'

const ADA = 'a'.repeat(64)
const BOB = 'b'.repeat(64)
const EVE = 'e'.repeat(64)
const LEDGERS = [`~${ADA},${ADA} deal/1 1\ndeal/1 2\n~${ADA},${BOB} deal/2 3\n~${ADA} other 4\n`, `~${BOB} deal/1 5\n`]

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

it.for(['live', 'from the store', 'from a peer'])('only its users get a private event, %s', async (way) => {
  const isLive = way === 'live'
  const node = startNode(new MemoryArchive(isLive ? [''] : ['', ...LEDGERS]))
  for (const seq of way === 'from a peer' ? [1, 2] : []) {
    node.archive.lacking.add(seq)
    node.archive.atPeers.add(seq)
  }
  // Equal topics make these subscribers share their encoded messages where they can.
  const users = [ADA, EVE, undefined, BOB, ADA]
  const listeners = users.map((user) => node.subscribe(['deal/*'], isLive ? undefined : '0', { user }))
  await pass()
  for (const lines of isLive ? LEDGERS : []) {
    node.close(lines)
    await pass()
  }
  expect(listeners.map(({ story }) => story)).toEqual([[1, 2, 3], [2], [2], [2, 3, 5], [1, 2, 3]])
  expect(JSON.stringify(listeners.map(({ heard }) => heard))).not.toContain(ADA)
  const later = [node.subscribe(['deal/1'], '1-1000-1', { user: BOB }), node.subscribe(['*'], '0', { user: EVE })]
  await pass()
  expect(later.map(({ story }) => story)).toEqual([[2, 5], [2]])
})

it('a summary tells neither topic nor users of a private event, and its loss is reported', async () => {
  const summaryOf = (lines: string) => new LedgerEvents(1, 1, Buffer.from(lines)).summary
  expect(summaryOf(`~${ADA} deal/1 1\n`)).toBe(summaryOf(`~${BOB},${EVE} other 2\n`))
  const node = startNode()
  node.close(`~${ADA} deal/1 1\n`)
  // These push the first ledger out of the cache.
  for (let count = 0; count < 1024; count++) node.close('filler 0\n')
  node.archive.firstSeq = 2
  const listeners = [ADA, undefined].map((user) => node.subscribe(['deal/1'], '0', { user }))
  await pass(2000)
  expect(listeners.map(({ story }) => story)).toEqual([['pruned'], []])
})

it('a user who has just got an answer gets the event before the crowd', async () => {
  const node = startNode()
  const served: string[] = []
  for (const user of [...Array<string>(100).fill(BOB), ADA]) {
    const write = (bytes: Buffer, sent: () => void): void => {
      if (bytes.includes('"event"')) served.push(user)
      queueMicrotask(sent)
    }
    node.subscribe(['deal'], undefined, { user, write })
  }
  await pass()
  node.hub.prefer([ADA])
  node.close(`~${ADA},${BOB} deal 1\n`)
  await pass()
  expect([served.length, served.indexOf(ADA)]).toEqual([101, 0])
})

it('users with many private events in one ledger get only their own', async () => {
  const node = startNode()
  const listeners = [ADA, BOB].map((user) => node.subscribe(['deal'], undefined, { user }))
  await pass()
  node.close(`~${ADA} deal 1\n~${BOB} deal 2\n`.repeat(20))
  await pass()
  expect(listeners.map(({ values }) => values)).toEqual([Array(20).fill(1), Array(20).fill(2)])
})
