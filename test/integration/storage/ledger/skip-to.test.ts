import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { listLedgers, searchLedgers, showLedger } from '../../../../src/operator/ledger-reads.ts'
import { verifyChain, verifyKept } from '../../../../src/storage/ledger/index.ts'
import { LedgerStore } from '../../../../src/storage/ledger/store.ts'
import type { LedgerSummary } from '../../../../src/storage/ledger/views.ts'
import {
  certify,
  GENESIS,
  log,
  makeConfig,
  makeDir,
  makeLedger,
  SIGNERS,
  USERS,
  ZERO
} from '../../../unit/storage/ledger/chain.ts'

const FIVE = SIGNERS.slice(2)

describe('going on from a later ledger', () => {
  let dirs: Awaited<ReturnType<typeof makeDir>>[] = []
  let stores: LedgerStore[] = []

  async function open(): Promise<LedgerStore> {
    const dir = await makeDir()
    dirs.push(dir)
    const store = await LedgerStore.open(dir.path, { log })
    stores.push(store)
    return store
  }

  async function reopen(index: number): Promise<LedgerStore> {
    await stores[index]?.close()
    const store = await LedgerStore.open((dirs[index] as (typeof dirs)[number]).path, { log })
    stores[index] = store
    return store
  }

  /** Ledgers up to `length`; ledger 5 makes it a UNL of seven, ledger 90 changes a number. */
  async function fill(store: LedgerStore, length: number): Promise<void> {
    await store.putGenesis(GENESIS)
    let last: Parameters<typeof makeLedger>[0] = ZERO
    for (let seq = 1; seq <= length; seq++) {
      const config = seq === 5 ? makeConfig(SIGNERS) : seq === 90 ? makeConfig(SIGNERS, { roundtimeMs: 700 }) : null
      const ledger = makeLedger(last, { config, users: USERS.slice(0, seq % 3) })
      await store.append(ledger, certify(ledger, seq <= 5 ? SIGNERS.slice(0, 3) : FIVE), { sync: false })
      last = ledger
    }
  }

  async function startAt(store: LedgerStore, base: number) {
    const milestones: Uint8Array[] = []
    for await (const seq of store.milestoneSeqs()) {
      if (seq < base) milestones.push((await store.linkRecord(seq)) as Uint8Array)
    }
    return { milestones, base: (await store.linkRecord(base)) as Uint8Array }
  }

  beforeEach(() => {
    dirs = []
    stores = []
  })
  afterEach(async () => {
    for (const store of stores) await store.close()
    for (const dir of dirs) await dir.remove()
  })

  it('hides what is here from the node, keeps the changes of the config, and goes on', async () => {
    const far = await open()
    await fill(far, 120)
    const store = await open()
    await fill(store, 30)
    await store.skipTo(await startAt(far, 110))
    expect(store.tip().seq).toBe(110)
    for (let opened = 0; opened < 2; opened++) {
      const again = opened === 0 ? store : await reopen(1)
      expect(again.first()).toBe(111)
      expect(await again.get(20)).toBeNull()
      expect(await again.link(30)).toBeNull()
      expect((await again.link(5))?.hash).toBe((await far.link(5))?.hash)
      expect(await again.configAt(111)).toEqual(makeConfig(SIGNERS, { roundtimeMs: 700 }))
      expect(await verifyChain(again)).toMatchObject({ ok: true })
    }
    const next = await reopen(1)
    for (let seq = 111; seq <= 120; seq++) {
      const stored = await far.get(seq)
      if (stored?.certificate == null) throw new Error(`ledger ${seq} is missing`)
      await next.append(stored.ledger, stored.certificate)
    }
    expect(await verifyChain(next)).toMatchObject({ ok: true, checked: 10 })
  })

  /** Has ledgers 1 to 30, 61 to 70 and 111 to 200. */
  async function openWithGaps(): Promise<{ far: LedgerStore; store: LedgerStore }> {
    const far = await open()
    await fill(far, 200)
    const store = await open()
    await fill(store, 30)
    for (const [base, last] of [[60, 70] as const, [110, 200] as const]) {
      await store.skipTo(await startAt(far, base))
      for (let seq = base + 1; seq <= last; seq++) {
        const stored = await far.get(seq)
        if (stored?.certificate == null) throw new Error(`ledger ${seq} is missing`)
        await store.append(stored.ledger, stored.certificate, { sync: false })
      }
    }
    return { far, store: await reopen(1) }
  }

  it('keeps the ledgers before each gap for the operator', async () => {
    const { far, store } = await openWithGaps()
    const earlier = [
      { first: 1, last: 30 },
      { first: 61, last: 70 }
    ]
    expect(await verifyKept(store)).toMatchObject({ ok: true, checked: 90, earlier })
    for (const seq of [1, 5, 29, 61, 69, 111]) {
      const expected = await showLedger(far, seq)
      expect(await showLedger(store, seq)).toEqual(expected)
      expect(await showLedger(store, expected?.hash as string)).toEqual(expected)
    }
    await expect(showLedger(store, 40)).rejects.toThrow('ledgers 1 to 30 and 61 to 70 and 111 to 200 are kept')
    const isKept = ({ seq }: { seq: number }) => seq <= 30 || (seq > 60 && seq <= 70) || seq > 110
    // Only the next ledger tells a ledger's outcome.
    const asKept = (ledgers: LedgerSummary[]) =>
      ledgers.filter(isKept).map((each) => (each.seq === 30 || each.seq === 70 ? { ...each, outcome: null } : each))
    expect(await listLedgers(store, 0, 500)).toEqual(asKept(await listLedgers(far, 0, 500)))
    for (const upwards of [true, false]) {
      const search = { user: '', upwards, count: 500 }
      expect((await searchLedgers(store, search)).ledgers).toEqual(asKept((await searchLedgers(far, search)).ledgers))
    }
  })

  it('prunes the ledgers before gaps like any others, oldest first', async () => {
    const { far } = await openWithGaps()
    for (const [keepFrom, oldest] of [
      [20, 20],
      [40, 61],
      [65, 65],
      [120, 120]
    ] as const) {
      await (stores[1] as LedgerStore).prune(keepFrom)
      const store = await reopen(1)
      expect(store.oldest()).toBe(oldest)
      expect(await verifyKept(store)).toMatchObject({ ok: true })
      expect(await showLedger(store, oldest)).toEqual(await showLedger(far, oldest))
    }
    // Nothing is left that a store without gaps would not have.
    const store = stores[1] as LedgerStore
    await far.prune(120)
    expect(store.earlier()).toEqual([])
    for (let seq = 1; seq < 120; seq++) expect((await store.link(seq))?.hash).toBe((await far.link(seq))?.hash)
  })

  it('is not undone by a pruning that begins meanwhile', async () => {
    const far = await open()
    await fill(far, 120)
    const store = await open()
    await fill(store, 100)
    const start = await startAt(far, 110)
    await Promise.all([store.skipTo(start), store.prune(20)])
    expect(store.first()).toBe(111)
    expect(await verifyChain(await reopen(1))).toMatchObject({ ok: true })
  })

  it('refuses a ledger that is not later, one that is not proven, and another past, and keeps what it has', async () => {
    const far = await open()
    await fill(far, 120)
    const store = await open()
    await fill(store, 30)
    const start = await startAt(far, 110)
    await expect(store.skipTo(await startAt(far, 30))).rejects.toMatchObject({ code: 'not-proven' })
    await expect(store.skipTo({ ...start, milestones: start.milestones.slice(0, 1) })).rejects.toMatchObject({
      code: 'not-proven'
    })
    // The same genesis, and another fifth ledger, signed by the validators of its time.
    const other = await open()
    await other.putGenesis(GENESIS)
    let last: Parameters<typeof makeLedger>[0] = ZERO
    for (let seq = 1; seq <= 60; seq++) {
      const config = seq === 6 ? makeConfig(SIGNERS) : null
      const ledger = makeLedger(last, { config, users: USERS.slice(0, 2) })
      await other.append(ledger, certify(ledger, seq <= 6 ? SIGNERS.slice(0, 3) : FIVE), { sync: false })
      last = ledger
    }
    await expect(store.skipTo(await startAt(other, 50))).rejects.toThrow('not the one that is here')
    expect(store.first()).toBe(1)
    expect(await verifyChain(store)).toMatchObject({ ok: true, checked: 30 })
  })

  it('refuses ledgers of validators that were removed, from a peer that keeps this to itself', async () => {
    const store = await open()
    await fill(store, 30)
    for (const changesAt of [0, 40]) {
      const false1 = await open()
      await false1.putGenesis(GENESIS)
      let last: Parameters<typeof makeLedger>[0] = ZERO
      for (let seq = 1; seq <= 60; seq++) {
        const ledger = makeLedger(last, { config: seq === changesAt ? makeConfig(SIGNERS.slice(0, 1)) : null })
        const signers = changesAt > 0 && seq > changesAt ? SIGNERS.slice(0, 1) : SIGNERS.slice(0, 3)
        await false1.append(ledger, certify(ledger, signers), { sync: false })
        last = ledger
      }
      await expect(store.skipTo(await startAt(false1, 50))).rejects.toThrow('are left out')
    }
    expect(store.tip().seq).toBe(30)
  })

  it('keeps the users of the ledgers that follow, whom it knows from before', async () => {
    const far = await open()
    const store = await open()
    for (const [of, length] of [[far, 250] as const, [store, 30] as const]) {
      await of.putGenesis(GENESIS)
      let last: Parameters<typeof makeLedger>[0] = ZERO
      for (let seq = 1; seq <= length; seq++) {
        const ledger = makeLedger(last, { users: seq > 10 && seq <= 30 ? [] : USERS })
        await of.append(ledger, certify(ledger), { sync: false })
        last = ledger
      }
    }
    await store.skipTo(await startAt(far, 110))
    for (let seq = 111; seq <= 250; seq++) {
      const stored = await far.get(seq)
      if (stored?.certificate == null) throw new Error(`ledger ${seq} is missing`)
      await store.append(stored.ledger, stored.certificate, { sync: false })
    }
    await store.prune(150)
    expect((await (await reopen(1)).get(250))?.ledger.users).toEqual(USERS)
  })
})
