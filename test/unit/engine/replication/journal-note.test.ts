import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import type { Journal } from '../../../../src/engine/replication/driver/journal.ts'
import { forgetJournal, noteJournal, trustJournal } from '../../../../src/engine/replication/driver/journal-note.ts'
import { LedgerStore } from '../../../../src/storage/ledger/store.ts'
import { certify, GENESIS, log, makeDir, makeLedger, ZERO } from '../../storage/ledger/chain.ts'

const journalOf = (digit: string): Journal => ({ salt: digit.repeat(32) }) as Journal
const HOUR_MS = 3_600_000
const NOW_MS = Date.UTC(2026, 0, 1)

let dir: Awaited<ReturnType<typeof makeDir>>
let ledgers: LedgerStore

beforeEach(async () => {
  vi.spyOn(Date, 'now').mockReturnValue(NOW_MS)
  dir = await makeDir()
  ledgers = await LedgerStore.open(dir.path, { log })
  await ledgers.putGenesis(GENESIS)
  expect(await noteJournal(ledgers, journalOf('a'), true)).toBeNull()
})

afterEach(async () => {
  vi.restoreAllMocks()
  await ledgers.close()
  await dir.remove()
})

it('knows since when a journal is missing, at later starts too', async () => {
  expect(await noteJournal(ledgers, journalOf('a'), false)).toBeNull()
  expect(await noteJournal(ledgers, journalOf('b'), false)).toEqual({ atMs: NOW_MS })
  vi.mocked(Date.now).mockReturnValue(NOW_MS + HOUR_MS)
  expect(await noteJournal(ledgers, journalOf('b'), false)).toEqual({ atMs: NOW_MS })
})

it('does not abstain for years since the clock was ahead when the journal was lost', async () => {
  vi.mocked(Date.now).mockReturnValue(NOW_MS + 100_000 * HOUR_MS)
  await noteJournal(ledgers, journalOf('b'), false)
  vi.mocked(Date.now).mockReturnValue(NOW_MS)
  expect(await noteJournal(ledgers, journalOf('b'), false)).toEqual({ atMs: NOW_MS })
  vi.mocked(Date.now).mockReturnValue(NOW_MS + HOUR_MS)
  expect(await noteJournal(ledgers, journalOf('b'), false)).toEqual({ atMs: NOW_MS })
})

it('abstains though the clock has gone back to its beginning: the last ledger tells that it is later', async () => {
  const ledger = makeLedger(ZERO, { timeMs: NOW_MS - 1000 })
  await ledgers.append(ledger, certify(ledger))
  vi.mocked(Date.now).mockReturnValue(0)
  expect(await noteJournal(ledgers, journalOf('b'), false)).toEqual({ atMs: NOW_MS - 1000 })
  vi.mocked(Date.now).mockReturnValue(NOW_MS)
  expect(await noteJournal(ledgers, journalOf('c'), false)).toEqual({ atMs: NOW_MS })
  vi.mocked(Date.now).mockReturnValue(0)
  expect(await noteJournal(ledgers, journalOf('c'), false)).toEqual({ atMs: NOW_MS })
})

it('trusts the next journal alone once an operator has said that nothing binds the validator', async () => {
  await noteJournal(ledgers, journalOf('b'), false)
  await forgetJournal(ledgers)
  expect(await noteJournal(ledgers, journalOf('c'), false)).toBeNull()
  expect(await noteJournal(ledgers, journalOf('c'), false)).toBeNull()
  expect(await noteJournal(ledgers, journalOf('d'), false)).toEqual({ atMs: NOW_MS })
})

it('keeps the ledger that ended an abstention, until the next loss or `forget-votes`', async () => {
  await trustJournal(ledgers, journalOf('b'), 50)
  expect(await noteJournal(ledgers, journalOf('b'), false)).toEqual({ endedBy: 50 })
  // Release 0.10 takes any other form for a new loss.
  expect(Buffer.from((await ledgers.getMeta('journal')) ?? []).toString()).toMatch(/^b{32} \d{1,15}$/)
  expect(await noteJournal(ledgers, journalOf('c'), false)).toEqual({ atMs: NOW_MS })
  await trustJournal(ledgers, journalOf('c'), 60)
  await forgetJournal(ledgers)
  expect(await noteJournal(ledgers, journalOf('c'), false)).toBeNull()
})
