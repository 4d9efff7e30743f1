/** Long stretches of the chain are read, verified and stored in runs. That must save work, and change no verdict. */
import { ClassicLevel } from 'classic-level'
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { encodeLedgerRecord, encodeOutputList } from '../../../../src/base/codec/index.ts'
import { LedgersRequest } from '../../../../src/base/codec/pb/sync.ts'
import { loadSodium, type Sodium } from '../../../../src/base/crypto/sodium.ts'
import { verifyOnThreads } from '../../../../src/base/crypto/verifier-pool.ts'
import { type SignedContent, VerifierThread } from '../../../../src/base/crypto/verifier-thread.ts'
import type { ConsensusEffect } from '../../../../src/consensus/events.ts'
import { findCloses } from '../../../../src/engine/replication/driver/effects.ts'
import { CatchUp } from '../../../../src/engine/replication/history/catch-up.ts'
import { exportLedgers, importLedgers, verifyExport } from '../../../../src/operator/backup/ledger-file.ts'
import { type ClosedLedger, verifyChain } from '../../../../src/storage/ledger/index.ts'
import { KEYS } from '../../../../src/storage/ledger/keys.ts'
import { LedgerDb } from '../../../../src/storage/ledger/leveldb/db.ts'
import { RUN, votesOf } from '../../../../src/storage/ledger/runs.ts'
import { LedgerStore } from '../../../../src/storage/ledger/store.ts'
import { waitUntil } from '../../../helpers/wait.ts'
import { certify, GENESIS, input, log, makeDir, makeLedger, USERS, ZERO } from '../../../unit/storage/ledger/chain.ts'
import { collect, hexOf, makeChangingChain, type Step } from '../../../unit/storage/ledger/changing-chain.ts'

vi.setConfig({ testTimeout: 120_000 })
afterEach(() => void vi.restoreAllMocks())

const LENGTH = 330
const CHANGE = 100
const STEPS = makeChangingChain(LENGTH, [CHANGE])
const stepAt = (seq: number) => STEPS[seq - 1] as Step
const recordOf = ({ ledger, certificate, config }: Step) => encodeLedgerRecord(ledger, certificate, config.unl)
const withOutputs = (steps: Step[]): ClosedLedger[] =>
  steps.map((step, index) => ({ ...step, outputsBefore: steps[index - 1]?.outputs ?? null }))
const spyOnMainThread = () => vi.spyOn(loadSodium() as Sodium, 'crypto_sign_verify_detached')

/** One signature of ledger `seq` is the same validator's for the next ledger, which the threads find valid there. */
function forgeAt(seq: number): Step[] {
  const step = stepAt(seq)
  const signatures = [...step.certificate.signatures.slice(0, -1), ...stepAt(seq + 1).certificate.signatures.slice(-1)]
  return STEPS.with(seq - 1, { ...step, certificate: { ...step.certificate, signatures } })
}

async function open(path: string): Promise<LedgerStore> {
  const store = await LedgerStore.open(path, { log })
  onTestFinished(() => store.close())
  return store
}

async function makeStore(run: ClosedLedger[] = []) {
  const { path, remove } = await makeDir()
  onTestFinished(remove)
  const store = await open(path)
  await store.putGenesis(GENESIS)
  await store.appendAll(run, { sync: false })
  return { store, path, file: `${path}.hpl` }
}

async function withLevel<T>(path: string, use: (level: ClassicLevel<string, Buffer>) => Promise<T>): Promise<T> {
  const level = new ClassicLevel<string, Buffer>(path, { valueEncoding: 'buffer' })
  return await use(level).finally(() => level.close())
}

describe('storing', () => {
  it('leaves the same database as single appends', async () => {
    const [single, together] = [await makeStore(), await makeStore(withOutputs(STEPS))]
    for (const { ledger, certificate, outputsBefore } of withOutputs(STEPS)) {
      await single.store.append(ledger, certificate, { sync: false })
      if (outputsBefore) await single.store.putOutputs(ledger.header.seq - 1, outputsBefore)
    }
    await Promise.all([single.store.close(), together.store.close()])
    const dump = (path: string) => withLevel(path, (level) => level.iterator({ valueEncoding: 'hex' }).all())
    expect(await dump(together.path)).toEqual(await dump(single.path))
  })

  it('stores nothing of a run with a gap', async () => {
    const { store } = await makeStore()
    await expect(store.appendAll([stepAt(1), stepAt(3)], { sync: false })).rejects.toThrow('ledger 3 after tip 1')
    expect([store.tip().seq, await store.seqOf(stepAt(1).ledger.hash)]).toEqual([0, null])
  })

  it('groups closed ledgers across timers, but not across a vote or a new config', () => {
    const effects = [96, 'timer', 97, 'timer', 'vote', 98, 99, CHANGE, 101].map(
      (each) => (typeof each === 'number' ? { type: 'close', ...stepAt(each) } : { type: each }) as ConsensusEffect
    )
    const found = [0, 5, 7].map((from) => findCloses(effects, from))
    expect(found.map(({ run }) => run.map(({ ledger }) => ledger.header.seq))).toEqual([[96, 97], [98, 99], [CHANGE]])
    expect(found.map(({ lastAt }) => lastAt)).toEqual([2, 6, 7])
  })
})

describe('copying', () => {
  it('exports with few reads and no signature check, and imports with few writes', async () => {
    const [{ store, file }, { store: copy }] = [await makeStore(withOutputs(STEPS)), await makeStore()]
    const reads = vi.spyOn(LedgerDb.prototype, 'get')
    const writes = vi.spyOn(LedgerDb.prototype, 'write')
    const checks = [spyOnMainThread(), vi.spyOn(VerifierThread.prototype, 'verify')]
    await exportLedgers(store, file)
    for (const spy of [reads, ...checks]) expect(spy).not.toHaveBeenCalled()
    await importLedgers(copy, file)
    expect(writes.mock.calls.length).toBeLessThan(10)
    expect(await collect(copy.records(1, LENGTH))).toEqual(hexOf(STEPS.map(recordOf)))
    for (const { ledger, outputs } of STEPS.slice(0, -1))
      expect(encodeOutputList((await copy.getOutputs(ledger.header.seq)) ?? [])).toEqual(encodeOutputList(outputs))
  })

  const { hash, header } = stepAt(50).ledger
  const keys = [KEYS.ledger(50), KEYS.hash(hash), KEYS.inputs(50), KEYS.outputs(50), KEYS.users(header.usersHash)]
  it.each(keys.map(String))('finds a flipped bit at the end of %s', async (key) => {
    const { store, path, file } = await makeStore(withOutputs(STEPS.slice(0, 140)))
    await store.close()
    await withLevel(path, async (level) => {
      const value = (await level.get(key)) as Buffer
      value.writeUInt8(value.readUInt8(value.length - 1) ^ 1, value.length - 1)
      await level.put(key, value)
    })
    await expect(exportLedgers(await open(path), file)).rejects.toMatchObject({ code: 'damaged' })
  })

  it('reads large ledgers in short runs', async () => {
    const users = USERS.slice(0, 1)
    const run: ClosedLedger[] = []
    for (let seq = 1; seq <= 50; seq++) {
      const inputs = users.map((user) => input(user, String(seq).padEnd(seq < 10 ? RUN.bytes / 3 : 1)))
      const ledger = makeLedger(run.at(-1)?.ledger ?? ZERO, { users, inputs })
      run.push({ ledger, certificate: certify(ledger) })
    }
    const lengths: number[] = []
    for await (const { length } of (await makeStore(run)).store.scan(1, 50)) lengths.push(length)
    expect(lengths).toEqual([3, 3, 3, 41])
  })
})

describe('verifying', () => {
  it('leaves the signatures to threads, also after the validators have changed', async () => {
    const { store } = await makeStore(withOutputs(STEPS))
    const own = spyOnMainThread()
    expect(await verifyChain(store)).toMatchObject({ ok: true, checked: LENGTH, outputsMissing: 0 })
    expect(own).toHaveBeenCalledTimes(stepAt(CHANGE).certificate.signatures.length)
  })

  it.each([1, RUN.ledgers + 1])('names a forged signature in ledger %i of a store and of a file', async (seq) => {
    const { store, file } = await makeStore(forgeAt(seq))
    expect(await verifyChain(store)).toMatchObject({ ok: false, checked: seq - 1, problem: { seq } })
    await exportLedgers(store, file)
    await expect(verifyExport(file)).rejects.toThrow(`ledger ${seq}: certificate signature`)
  })

  it('comes to the same verdict if the threads fail', async () => {
    vi.spyOn(VerifierThread.prototype, 'verify').mockImplementation((_, done) => done([]))
    expect(await verifyChain((await makeStore(forgeAt(40))).store)).toMatchObject({ checked: 39, problem: { seq: 40 } })
  })

  it('takes a verdict only for the same key and content', async () => {
    const votes = STEPS.slice(0, 20).flatMap(({ ledger, certificate }) =>
      votesOf({ ledger, certificate: () => certificate }, [])
    )
    const verify = await verifyOnThreads(votes)
    const [{ user, content, signature }, other] = [votes[0], votes[5]] as [SignedContent, SignedContent]
    expect(verify(user, content, signature)).toBe(true)
    expect(verify(other.user, content, signature)).toBe(false)
    expect(verify(user, other.content, signature)).toBe(false)
  })
})

describe('a catch-up far behind its peer', () => {
  /** The peer sends these records, and then breaks off. */
  async function catchUpWith(records: Uint8Array[]) {
    const blamed: string[] = []
    const waiting: number[] = []
    const stored: number[] = []
    let writes = 0
    const catchUp = new CatchUp({
      log,
      tip: () => stored.length,
      link: async () => ({
        link: STEPS[stored.length - 1]?.ledger ?? ZERO,
        config: stepAt(Math.min(LENGTH, stored.length + 1)).config
      }),
      peersAt: () => [],
      fetch: async function* (_, request) {
        yield* records.slice(LedgersRequest.decode(request).from - 1)
        throw new Error('the peer is gone')
      },
      adopt: async ({ header }) => {
        if (waiting.push(header.seq) === 1) writes++
        await Promise.resolve()
        stored.push(...waiting.splice(0))
      },
      onBadLedger: (_, detail) => blamed.push(detail),
      onGap: async () => {},
      gapPatienceMs: 0,
      onFailure: (error) => expect.unreachable(String(error))
    })
    catchUp.hear(1_000_000, 'peer')
    await waitUntil('the end of the records', () => stored.length === records.length || blamed.length > 0)
    await catchUp.stop()
    expect(stored).toEqual(stored.map((_, index) => index + 1))
    return { tip: stored.length, blamed, writes }
  }

  it('hands over runs, follows a change of the validators, and keeps all that came before a break', async () => {
    const { writes, ...end } = await catchUpWith(STEPS.map(recordOf))
    expect(end).toEqual({ tip: LENGTH, blamed: [] })
    expect(writes).toBeLessThan(10)
  })

  const byFormer = { ...stepAt(CHANGE + 1), config: GENESIS.config, certificate: certify(stepAt(CHANGE + 1).ledger) }
  it.each([
    ['a forged signature', 70, forgeAt(70).map(recordOf)],
    ['the former validators', CHANGE + 1, STEPS.with(CHANGE, byFormer).map(recordOf)],
    ['a missing ledger', 70, STEPS.toSpliced(69, 1).map(recordOf)],
    ['a malformed record', 70, STEPS.map(recordOf).with(69, Uint8Array.of(1))]
  ])('stops exactly at %s, and blames the peer', async (_, seq, records) => {
    expect(await catchUpWith(records)).toMatchObject({ tip: seq - 1, blamed: [expect.any(String)] })
  })
})
