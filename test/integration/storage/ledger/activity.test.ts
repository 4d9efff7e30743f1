import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { readHistoryRun } from '../../../../src/engine/replication/fetch/history-runs.ts'
import { REQUESTS_LISTED, type RequestsFound } from '../../../../src/operator/admin-api/request-list.ts'
import { exportLedgers, importLedgers } from '../../../../src/operator/backup/ledger-file.ts'
import { examineStoredOutputs } from '../../../../src/operator/diagnosis/history.ts'
import { listLedgers } from '../../../../src/operator/ledger-reads.ts'
import { searchRequests } from '../../../../src/operator/requests/search.ts'
import { proveRun, verifyKept, visitBusy } from '../../../../src/storage/ledger/index.ts'
import { KEYS } from '../../../../src/storage/ledger/keys.ts'
import { LedgerDb } from '../../../../src/storage/ledger/leveldb/db.ts'
import { USER } from '../../../unit/engine/replication/execution-rig.ts'
import { certify, input, makeLedger } from '../../../unit/storage/ledger/chain.ts'
import { sparseChain } from './sparse-store.ts'

const BUSY = [1, 500, 1023, 1024, 1030]
const BLOCK = KEYS.activity(1023).toString()
const INDEX = { gt: '/activity/', lt: '/activity0' }
const open = sparseChain(1040, BUSY)

/** Expects every request, and returns the number of reads that the search took. */
async function search({ ledgers, dir }: Awaited<ReturnType<typeof open>>): Promise<number> {
  const get = vi.spyOn(LedgerDb.prototype, 'get').mockClear()
  onTestFinished(() => get.mockRestore())
  const found: number[] = []
  for (let from: RequestsFound['next'] | undefined; from !== null;) {
    const { requests, next } = await searchRequests(ledgers, dir, { text: 'ask', from })
    found.push(...requests.map(({ ledger }) => ledger))
    from = next
  }
  expect(found.reverse()).toEqual(BUSY)
  return get.mock.calls.length
}

it('a search reads no idle ledger, also once a node has indexed the store of an older release', async () => {
  const rig = await open()
  await rig.restart()
  expect(await search(rig)).toBeLessThan(100)
  await rig.restart((level) => level.clear(INDEX))
  await search(rig)
  // A command that only reads stores nothing.
  await rig.restart(async (level) => expect(await level.keys(INDEX).all()).toEqual([]))
  await rig.ledgers.markFormat()
  expect(await rig.ledgers.activity.findHoles({ first: 1, last: 1039 })).toEqual([])
  await rig.restart()
  expect(await search(rig)).toBeLessThan(100)
})

it('a search reads busy ledgers in runs', async () => {
  const busy = Array.from({ length: 300 }, (_, at) => 2 * at + 1)
  const { ledgers, dir } = await sparseChain(601, busy)()
  const reads = (['get', 'getMany', 'values'] as const).map((name) => vi.spyOn(LedgerDb.prototype, name))
  onTestFinished(() => void vi.restoreAllMocks())
  const { requests } = await searchRequests(ledgers, dir, { text: 'ask', count: 1000 })
  expect(requests.map(({ ledger, answer }) => [ledger, answer?.text]).reverse()).toEqual(
    busy.map((seq) => [seq, `${seq}`])
  )
  expect(reads.flatMap(({ mock }) => mock.calls.map(() => 1)).length).toBeLessThan(30)
})

it('a search for thousands of long requests comes in bounded parts, and loses none', async () => {
  const { ledgers, dir } = await sparseChain(0, [])()
  const inputs = Array.from({ length: 700 }, (_, at) => input(USER, String(at).padEnd(4000, '.')))
  const ledger = makeLedger(ledgers.tipLink(), { users: [USER], inputs })
  await ledgers.append(ledger, certify(ledger), { sync: false })
  const first = await searchRequests(ledgers, dir, { count: REQUESTS_LISTED.most })
  const rest = await searchRequests(ledgers, dir, { count: REQUESTS_LISTED.most, from: first.next ?? undefined })
  expect(JSON.stringify(first).length).toBeLessThan(2.2e6)
  expect([...first.requests, ...rest.requests].map(({ index }) => index).reverse()).toEqual([...inputs.keys()])
})

it.each([KEYS.ledger(10), KEYS.inputs(10), KEYS.outputs(10)].map(String))(
  'a search reports a flipped bit at the end of %s, unless it ends before',
  async (key) => {
    const rig = await sparseChain(100, [5, 10, 20, 30])()
    await rig.restart(async (level) => {
      const value = (await level.get(key)) as Buffer
      value.writeUInt8(value.readUInt8(value.length - 1) ^ 1, value.length - 1)
      await level.put(key, value)
    })
    const { ledgers, dir } = rig
    await expect(searchRequests(ledgers, dir, { text: 'ask 10' })).rejects.toMatchObject({ code: 'damaged' })
    expect((await searchRequests(ledgers, dir, { count: 1 })).requests).toMatchObject([{ ledger: 30 }])
  }
)

it('a search says that older ledgers are still to come, but not that some are pruned', async () => {
  const { ledgers, dir } = await sparseChain(100, [10])()
  await ledgers.prune(20)
  expect(await searchRequests(ledgers, dir, {})).toEqual({ requests: [], next: null })
  await ledgers.older.expect('full')
  expect(await searchRequests(ledgers, dir, {})).toEqual({ requests: [], next: null, awaitedBefore: 20 })
})

it('a search also visits the ledgers that are fetched while it runs', async () => {
  const [whole, { ledgers }] = [await sparseChain(100, [10, 50])(), await sparseChain(100, [10, 50])()]
  await ledgers.prune(20)
  const busy: number[] = []
  for await (const { seq, ledger } of visitBusy(ledgers, { from: Infinity, to: 1 })) {
    if (seq === 50)
      await ledgers.prepend((await proveRun(ledgers, await readHistoryRun(whole.ledgers, 19, 30), 'full'))!)
    if ((await ledger())?.inputs.length) busy.push(seq)
  }
  expect(busy).toEqual([50, 10])
})

it('a list of ledgers reports a lost header, and does not leave out the ledger after it', async () => {
  const rig = await sparseChain(100, [])()
  await rig.restart((level) => level.del(KEYS.ledger(11).toString()))
  await expect(listLedgers(rig.ledgers, 1, 50)).rejects.toMatchObject({ code: 'damaged' })
})

it('an index that is damaged, or is of another chain, hides no request', async () => {
  const [rig, other] = [await open(), await sparseChain(1100, [])()]
  await rig.restart(async (level) => level.put(BLOCK, ((await level.get(BLOCK)) as Buffer).fill(1, 100)))
  await search(rig)
  await other.restart((theirs) => rig.restart(async (own) => own.put(BLOCK, (await theirs.get(BLOCK)) as Buffer)))
  await search(rig)
  await other.ledgers.prune(1030)
  await other.restart(async (level) => expect(await level.keys(INDEX).all()).toEqual([]))
})

it('a ledger whose header is lost never counts as idle', async () => {
  const rig = await sparseChain(100, [10])([])
  await rig.restart((level) => level.del(KEYS.ledger(11).toString()))
  expect(await rig.ledgers.activity.skipWithoutOutputs(1, 99)).toBe(10)
  expect(await rig.ledgers.activity.findHoles({ first: 1, last: 99 })).toEqual([{ first: 10, last: 10, count: 1 }])
})

it('verify and doctor name the missing outputs, and an import fills them in', async () => {
  const openShort = sparseChain(20, [2, 5, 9, 19])
  const [whole, { ledgers, dir }] = [await openShort(), await openShort([9])]
  expect(await verifyKept(ledgers)).toMatchObject({ ok: true, incomplete: { first: 2, last: 19, count: 3 } })
  expect((await examineStoredOutputs(ledgers))[0]?.found).toContain('of 3 ledgers between 2 and 19 are missing')
  await exportLedgers(whole.ledgers, join(dir, 'export'))
  // These are not the agreed outputs, as after damage.
  await ledgers.putOutputs(9, [])
  expect(await importLedgers(ledgers, join(dir, 'export'))).toMatchObject({ added: 0, filled: 4 })
  expect(await ledgers.getOutputs(9)).toHaveLength(1)
  expect(await verifyKept(ledgers)).not.toHaveProperty('incomplete')
  expect(await examineStoredOutputs(ledgers)).toEqual([])
})

it('an import also fills in the outputs that verify misses before a gap', async () => {
  const whole = await sparseChain(30, [2, 9, 10, 15])()
  const { ledgers, dir } = await sparseChain(10, [2, 9, 10])([])
  await ledgers.skipTo({ milestones: [], base: (await whole.ledgers.linkRecord(20)) as Uint8Array })
  expect(await verifyKept(ledgers)).toMatchObject({ ok: true, incomplete: { first: 2, last: 9, count: 2 } })
  expect((await examineStoredOutputs(ledgers))[0]?.found).toContain('of 2 ledgers between 2 and 9 are missing')
  await exportLedgers(whole.ledgers, join(dir, 'export'))
  await importLedgers(ledgers, join(dir, 'export'))
  const { ok, incomplete } = await verifyKept(ledgers)
  expect([ok, incomplete]).toEqual([true, undefined])
})
