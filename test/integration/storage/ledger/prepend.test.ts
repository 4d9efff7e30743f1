import { setTimeout as delay } from 'node:timers/promises'
import { ClassicLevel } from 'classic-level'
import { pino } from 'pino'
import { expect, it, vi } from 'vitest'
import { CodecError, encodeLedgerRecord, encodeOutputList, outputsRootOf } from '../../../../src/base/codec/index.ts'
import { HistoryRun } from '../../../../src/base/codec/pb/sync.ts'
import type { Ledger } from '../../../../src/base/model/index.ts'
import { readHistoryRun } from '../../../../src/engine/replication/fetch/history-runs.ts'
import { LedgerBackfill } from '../../../../src/engine/replication/history/ledger-backfill.ts'
import { exportLedgers, importLedgers } from '../../../../src/operator/backup/ledger-file.ts'
import { examineOutputs } from '../../../../src/operator/diagnosis/history.ts'
import { type LedgerStore, verifyKept } from '../../../../src/storage/ledger/index.ts'
import { LedgerDb } from '../../../../src/storage/ledger/leveldb/db.ts'
import { proveRun } from '../../../../src/storage/ledger/prepend.ts'
import { Random } from '../../../sim/random.ts'
import { certify, input, makeLedger, SIGNERS, USERS } from '../../../unit/storage/ledger/chain.ts'
import { appendAll, makeChangingChain } from '../../../unit/storage/ledger/changing-chain.ts'
import { openAt, recentStore, startAt } from './recent-store.ts'

const STEPS = makeChangingChain(100, [1, 10, 11, 25, 60])
const USER = USERS[0] as string

async function grow(store: LedgerStore, from: LedgerStore, count: number): Promise<void> {
  const proven = await proveRun(store, await readHistoryRun(from, store.first() - 1, count), store.history)
  expect(await store.prepend(proven!)).toBe(true)
}

/** Closes the store, and returns what it has of the chain. */
async function dump(store: LedgerStore) {
  await store.close()
  const level = new ClassicLevel(store.path, { valueEncoding: 'hex' })
  const entries = await level.iterator().all()
  await level.close()
  return entries.filter(([key, value]) => value !== '' && !/^\/(meta|first|execution)/.test(key))
}

it.each([1, 2, 3, 4])('grows backwards into the very store that appends make, seed %i', async (seed) => {
  const random = new Random(seed)
  const whole = await recentStore(STEPS, 0)
  // Half of the stores have a gap, with some ledgers before it.
  let store = await (seed % 2 === 0 ? recentStore(STEPS, 60) : recentStore(STEPS.slice(0, 24 + seed), 12))
  if (seed % 2 === 1) {
    await store.skipTo(startAt(STEPS, 70))
    await appendAll(store, STEPS.slice(70))
  }
  while (store.older.awaited !== null) {
    await grow(store, whole, random.pick([1, 9, 35]))
    await store.close()
    store = await openAt(store.path)
    const { ok, awaitedBefore = 1 } = await verifyKept(store)
    expect([ok, awaitedBefore]).toEqual([true, store.first()])
  }
  // A skip drops the outputs of the last ledger before it, which are fetched as a hole.
  await store.putOutputs(24 + seed, STEPS[23 + seed]!.outputs)
  expect(await dump(store)).toEqual(await dump(whole))
})

it('refuses each kind of false run', async () => {
  const [whole, store] = [await recentStore(STEPS, 0), await recentStore(STEPS, 30)]
  const good = await readHistoryRun(whole, 30, 10)
  const recordOf = (seq: number, change: Partial<Ledger>, certificate = STEPS[seq - 1]!.certificate) =>
    encodeLedgerRecord({ ...STEPS[seq - 1]!.ledger, ...change }, certificate, STEPS[seq - 1]!.config.unl)
  const replace = (seq: number, part: object) => ({
    ledgers: good.ledgers.with(seq - 21, { ...good.ledgers[seq - 21]!, ...part })
  })
  const badlySigned = (seq: number) => recordOf(seq, {}, { ...STEPS[seq - 1]!.certificate, round: 7 })
  const twin = makeLedger(STEPS[28]!.ledger)
  const lies: Record<string, Partial<HistoryRun>> = {
    'a certified twin': replace(30, { record: recordOf(30, twin, certify(twin, SIGNERS.slice(2))) }),
    'other inputs': replace(22, { record: recordOf(22, { inputs: [input(USER, 'lie')] }) }),
    'other outputs': replace(22, { outputs: encodeOutputList([{ user: USER, content: Buffer.from('lie') }]) }),
    'a milestone without its config': replace(25, { record: recordOf(25, { config: null }) }),
    'a bad certificate': replace(23, { record: badlySigned(23) }),
    'a bad certificate of the base': { base: badlySigned(20) },
    'no base': { base: new Uint8Array() },
    'a ledger left out': { ledgers: good.ledgers.toSpliced(3, 1) },
    'an early end': { ledgers: good.ledgers.slice(0, -1) },
    nothing: { ledgers: [] }
  }
  for (const [name, lie] of Object.entries(lies))
    await expect(proveRun(store, { ...good, ...lie }, 'full'), name).rejects.toThrow(CodecError)
  expect(await proveRun(store, good, 'full')).toMatchObject({ first: 21, last: 30, lacksOutputs: false })
})

it('does not blame the source if the stored milestones are false', async () => {
  const [whole, store] = [await recentStore(STEPS, 0), await recentStore([], 0)]
  // The first three changes lead back to the first validators, so a liar can leave them out.
  await store.startFrom({ ...startAt(STEPS, 20), milestones: [] })
  await appendAll(store, STEPS.slice(20, 30))
  await expect(grow(store, whole, 20)).rejects.toMatchObject({ code: 'not-proven' })
  expect(store.first()).toBe(21)
})

it.each([50, '49s'] as const)('takes nothing beyond a history of %s, and then awaits nothing', async (history) => {
  const store = await recentStore(STEPS, 80, history)
  await grow(store, await recentStore(STEPS, 0), 80)
  expect([store.first(), store.older.wanted]).toEqual([51, null])
})

it('awaits older ledgers after a raise of the history, but not after an upgrade', async () => {
  const { path } = await recentStore([], 0)
  const store = await openAt(`${path}-old`)
  await store.startFrom(startAt(STEPS, 90))
  const firsts = []
  for (const history of ['full', 'full', 30, 20, 40, 40, 'full'] as const) {
    await store.older.noteSetting(history)
    firsts.push(store.older.awaited?.first)
  }
  expect(firsts).toEqual([undefined, undefined, undefined, undefined, 51, 51, 1])
})

it('needs a restored backup only while that has ledgers or outputs that the store lacks', async () => {
  const whole = await recentStore(STEPS, 0)
  let store = await recentStore(STEPS, 90)
  await grow(store, whole, 10)
  expect(store.older.backupFrom).toBeUndefined()
  await store.older.expect('full', { backupFrom: 1, backupId: 'restored' })
  await store.older.noteOutputs(true)
  await grow(store, whole, 80)
  await store.close()
  store = await openAt(store.path)
  expect([store.older.backupFrom, store.older.pending.backupId]).toEqual([1, 'restored'])
  await store.older.noteOutputs(false)
  expect(store.older.backupFrom).toBeUndefined()
})

it('keeps its first ledger while a reader has pinned it', async () => {
  const [whole, store] = [await recentStore(STEPS, 0), await recentStore(STEPS, 90)]
  const proven = await proveRun(store, await readHistoryRun(whole, 90, 5), 'full')
  const pin = await store.pin()
  const prepending = store.prepend(proven!)
  await delay(50)
  await store.sync()
  expect(store.first()).toBe(91)
  pin[Symbol.dispose]()
  expect([await prepending, store.first()]).toEqual([true, 86])
})

it('reports a backfill that waits for a reader, and blames no peer', async () => {
  const [whole, ledgers] = [await recentStore(STEPS, 0), await recentStore(STEPS, 90)]
  await ledgers.older.expect('full')
  const network = { connected: () => [], request: async () => HistoryRun.encode(await readHistoryRun(whole, 90, 5)) }
  const peers = { validators: () => [USER] }
  const backfill = new LedgerBackfill({ ledgers, network: network as never, peers, log: pino({ level: 'silent' }) })
  const report = () => examineOutputs({ older: backfill.status } as never)[0]?.found
  const pin = await ledgers.pin()
  const step = backfill.step(new AbortController().signal)
  await expect.poll(report, { timeout: 10_000 }).toContain('waits for a backup')
  pin[Symbol.dispose]()
  expect(await step).toBe(true)
  expect(report()).not.toContain('backup')
})

it('loses nothing to an erasure that has begun before', async () => {
  const [whole, store] = [await recentStore(STEPS, 0), await recentStore(STEPS, 82)]
  const compact = vi.spyOn(LedgerDb.prototype, 'compact').mockImplementationOnce(() => grow(store, whole, 5))
  await store.erasePruned(new AbortController().signal)
  compact.mockRestore()
  expect(await verifyKept(store)).toMatchObject({ ok: true, firstSeq: 78, outputsMissing: 0 })
})

it('serves large ledgers in short runs, and leaves huge outputs to their own request', async () => {
  const store = await recentStore([], 0)
  const outputs = [{ user: USER, content: Buffer.alloc(5e6) }]
  for (let seq = 1; seq <= 9; seq++) {
    const result = seq === 9 ? { outputsRoot: outputsRootOf(outputs) } : {}
    const ledger = makeLedger(store.tipLink(), { users: [USER], inputs: [input(USER, `${seq}`.repeat(9e5))], result })
    await store.append(ledger, certify(ledger), { sync: false })
  }
  await store.putOutputs(8, outputs)
  const megabytes = async (last: number) => HistoryRun.encode(await readHistoryRun(store, last, 256)).length / 1e6
  expect([await megabytes(7), await megabytes(8)]).toEqual([expect.closeTo(2.7), expect.closeTo(0.9)])
  await expect(readHistoryRun(store, 10, 5)).rejects.toMatchObject({ code: 'refused' })
})

it('imports older ledgers, and says which it leaves out', async () => {
  const steps = makeChangingChain(600, [256, 300, 301])
  const [whole, store] = [await recentStore(steps, 0), await recentStore(steps, 590)]
  const [early, all] = [`${whole.path}.early`, `${whole.path}.all`]
  await exportLedgers(whole, early, { to: 20 })
  await exportLedgers(whole, all)
  expect((await importLedgers(store, early)).note).toMatch(/1 to 20 are not imported: .* begin with 591/)
  const limited = await importLedgers(store, all, { history: 50 })
  expect(limited).toMatchObject({ added: 40, note: expect.stringMatching(/1 to 550 .* `history`/) })
  expect([(await importLedgers(store, all)).added, store.older.awaited]).toEqual([550, null])
  expect(await dump(store)).toEqual(await dump(whole))
})

it('closes a gap by an import, with the outputs that the skip has dropped', async () => {
  const [whole, store] = [await recentStore(STEPS, 0), await recentStore(STEPS.slice(0, 29), 0)]
  await store.skipTo(startAt(STEPS, 70))
  await appendAll(store, STEPS.slice(70))
  const { path } = await exportLedgers(whole, `${whole.path}.all`)
  expect(await importLedgers(store, path)).toMatchObject({ added: 41, filled: 1 })
  expect(await dump(store)).toEqual(await dump(whole))
})
