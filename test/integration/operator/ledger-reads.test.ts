import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest'
import { listLedgers, searchLedgers, showLedger } from '../../../src/operator/ledger-reads.ts'
import { summary } from '../../../src/storage/ledger/index.ts'
import { LedgerDb } from '../../../src/storage/ledger/leveldb/db.ts'
import { LedgerStore } from '../../../src/storage/ledger/store.ts'
import { certify, GENESIS, log, makeChain, makeDir, makeLedger } from '../../unit/storage/ledger/chain.ts'

let dir: Awaited<ReturnType<typeof makeDir>>
let store: LedgerStore

beforeEach(async () => {
  dir = await makeDir()
  store = await LedgerStore.open(dir.path, { log })
  await store.putGenesis(GENESIS)
  for (const { ledger, certificate } of makeChain(160)) await store.append(ledger, certificate, { sync: false })
  await store.prune(150)
})

afterEach(async () => {
  await store.close()
  await dir.remove()
})

it('says of a ledger that is no longer kept from which one on they are', async () => {
  const first = store.first()
  expect(first).toBeGreaterThan(1)
  const kept = `ledgers ${first} to 160 are kept here`
  const refused = (message: string) => ({ code: 'not-found', message })
  await expect(showLedger(store, 1)).rejects.toMatchObject(
    refused(
      `ledger 1 is no longer kept, see \`history\` in hp.cfg: ${kept}, which cover 1 minute ${100 - first} seconds`
    )
  )
  await expect(showLedger(store, 161)).rejects.toMatchObject(refused(`there is no ledger 161: ${kept}`))
  expect((await showLedger(store, 'latest'))?.seq).toBe(160)
})

it('lists what is kept from there on', async () => {
  const first = store.first()
  expect((await listLedgers(store, 1, 2)).map(({ seq }) => seq)).toEqual([first, first + 1])
  expect((await listLedgers(store, 0, 2)).map(({ seq }) => seq)).toEqual([0, first])
  expect((await listLedgers(store, 159, 9)).map(({ seq }) => seq)).toEqual([159, 160])
})

it('lists many ledgers with few reads, and the same rows as one by one', async () => {
  const seqs = Array.from({ length: 50 }, (_, at) => 105 + at)
  const alone = await Promise.all(seqs.map((seq) => summary(store, seq)))
  const get = vi.spyOn(LedgerDb.prototype, 'get')
  onTestFinished(() => get.mockRestore())
  expect(await listLedgers(store, 105, 50)).toEqual(alone)
  expect(get.mock.calls.length).toBeLessThan(10)
})

it("finds a user's kept ledgers in both directions, a part at a time", async () => {
  const kept = await listLedgers(store, store.first(), 160)
  const busy = kept.find(({ inputs }) => inputs > 0)?.seq ?? 0
  const user = (await store.get(busy))?.ledger.inputs[0]?.user ?? expect.fail('no ledger has an input')
  const expected: number[] = []
  for (let seq = store.first(); seq <= 160; seq++)
    if ((await store.get(seq))?.ledger.inputs.some((input) => input.user === user)) expected.push(seq)
  for (const upwards of [true, false]) {
    const found: number[] = []
    for (let from: number | null | undefined; from !== null;) {
      const { ledgers, next } = await searchLedgers(store, { user: user.slice(0, 8), from, upwards, count: 3 })
      found.push(...ledgers.map(({ seq }) => seq))
      from = next
    }
    expect(found).toEqual(upwards ? expected : expected.toReversed())
  }
  expect(await searchLedgers(store, { user: '0'.repeat(64) })).toEqual({ ledgers: [], next: null })
})

it('gives each ledger the outcome of its own execution, which the next one records', async () => {
  const before = await store.link(160)
  const next = makeLedger(before ?? expect.fail('no tip'), { result: { status: 'void' } })
  await store.append(next, certify(next), { sync: false })
  const rows = await listLedgers(store, 160, 2)
  expect(rows.map(({ result, outcome }) => [result.status, outcome])).toEqual([
    ['ok', { status: 'void', support: '4/4', isRepeated: false }],
    ['void', null]
  ])
})

it('finds a ledger by the first digits of its hash', async () => {
  const { hash } = (await showLedger(store, 155)) ?? expect.fail('ledger 155 is kept')
  expect((await showLedger(store, hash.slice(0, 6)))?.seq).toBe(155)
  await expect(showLedger(store, 'abcdef0123')).rejects.toMatchObject({ code: 'not-found' })
})
