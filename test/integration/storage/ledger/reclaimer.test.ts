import { randomBytes } from 'node:crypto'
import fs from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { verifyChain } from '../../../../src/storage/ledger/index.ts'
import { LedgerDb } from '../../../../src/storage/ledger/leveldb/db.ts'
import { Reclaimer } from '../../../../src/storage/ledger/reclaimer.ts'
import { LedgerStore } from '../../../../src/storage/ledger/store.ts'
import { useCachedVerification } from '../../../helpers/cached-verification.ts'
import { type Content, certify, GENESIS, log, makeDir, makeLedger, USERS } from '../../../unit/storage/ledger/chain.ts'

useCachedVerification()

const MIB = 2 ** 20
const PATIENCE = { timeout: 30_000 }

function sizeOf(path: string): number {
  const sizes = fs.readdirSync(path).map((name) => fs.statSync(join(path, name), { throwIfNoEntry: false })?.size ?? 0)
  return sizes.reduce((sum, size) => sum + size, 0)
}

async function open(path: string): Promise<LedgerStore> {
  const store = await LedgerStore.open(path, { log })
  onTestFinished(() => store.close())
  return store
}

async function append(store: LedgerStore, count: number, content: () => Content = () => ({})): Promise<void> {
  for (let made = 0; made < count; made++) {
    const ledger = makeLedger(store.tipLink(), content())
    await store.append(ledger, certify(ledger), { sync: false })
  }
}

/** The first ledgers are large, and 70 empty ones follow. */
async function makeStore(count: number, content: () => Content): Promise<{ path: string; store: LedgerStore }> {
  const { path, remove } = await makeDir()
  onTestFinished(remove)
  const store = await open(path)
  await store.putGenesis(GENESIS)
  await append(store, count, content)
  await append(store, 70)
  return { path, store }
}

function withLargeInput(): Content {
  const user = USERS[0] as string
  return {
    users: [user],
    inputs: [{ kind: 'unsigned', user, id: randomBytes(32).toString('hex'), content: randomBytes(MIB), untilSeq: 0 }]
  }
}

describe('pruning', () => {
  it('gives back the space of inputs while the store is open, and keeps the other ledgers whole', async () => {
    const { path, store } = await makeStore(40, withLargeInput)
    expect(sizeOf(path)).toBeGreaterThan(40 * MIB)
    await store.prune(39)
    await vi.waitFor(() => expect(sizeOf(path)).toBeLessThan(6 * MIB), PATIENCE)
    expect(await verifyChain(store)).toMatchObject({ ok: true, checked: 72 })
  })

  it('erases a small input that was stored and pruned within one write buffer', async () => {
    const user = USERS[0] as string
    const content = randomBytes(32)
    const input = { kind: 'unsigned' as const, user, id: randomBytes(32).toString('hex'), content, untilSeq: 0 }
    const { path, store } = await makeStore(1, () => ({ users: [user], inputs: [input] }))
    const isStored = () => fs.readdirSync(path).some((name) => fs.readFileSync(join(path, name)).includes(content))
    await store.prune(3)
    expect(isStored()).toBe(true)
    await store.erasePruned(new AbortController().signal)
    expect(isStored()).toBe(false)
    expect(await verifyChain(store)).toMatchObject({ ok: true })
  })

  it('gives back the space of user lists, which are not ordered by ledger', async () => {
    const crowd = () => ({ users: Array.from({ length: 4000 }, () => randomBytes(32).toString('hex')).sort() })
    const { path, store } = await makeStore(100, crowd)
    expect(sizeOf(path)).toBeGreaterThan(12 * MIB)
    await store.prune(102)
    await vi.waitFor(() => expect(sizeOf(path)).toBeLessThan(2 * MIB), PATIENCE)
  })

  it('gives back what an earlier process has pruned', async () => {
    const earlier = await makeStore(16, withLargeInput)
    const wake = vi.spyOn(Reclaimer.prototype, 'wake').mockReturnValue()
    await earlier.store.prune(17)
    await earlier.store.close()
    wake.mockRestore()
    const store = await open(earlier.path)
    expect(sizeOf(earlier.path)).toBeGreaterThan(12 * MIB)
    await append(store, 1)
    await vi.waitFor(() => expect(sizeOf(earlier.path)).toBeLessThan(4 * MIB), PATIENCE)
  })
})

describe('the reclaimer', () => {
  it('does not compact again for values that stay, such as milestones', async () => {
    vi.useFakeTimers()
    onTestFinished(() => void vi.useRealTimers())
    const compact = vi.fn(async () => {})
    const db = { compact, measure: async (from: string) => (from.startsWith('/ledger/') ? 8 * MIB : 0) }
    const kept = { first: 100, last: 300 }
    const reclaimer = new Reclaimer(Object.setPrototypeOf(db, LedgerDb.prototype), () => kept, log)
    for (let round = 0; round < 3; round++) {
      kept.first += 32
      reclaimer.wake()
      await vi.runAllTimersAsync()
    }
    expect(compact).toHaveBeenCalledTimes(1)
  })
})
