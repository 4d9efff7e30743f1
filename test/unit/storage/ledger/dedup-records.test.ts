import { describe, expect, it, onTestFinished } from 'vitest'
import { genesisLedger, ledgerHashOf } from '../../../../src/base/codec/index.ts'
import type { Ledger, LedgerInput } from '../../../../src/base/model/index.ts'
import { findTaken, knowsLiveBatches, linkAfter, recordsOf } from '../../../../src/consensus/dedup-log.ts'
import { verifyChain } from '../../../../src/storage/ledger/index.ts'
import { buildRecovery } from '../../../../src/storage/ledger/recovery.ts'
import { LedgerStore } from '../../../../src/storage/ledger/store.ts'
import { view } from '../../../../src/storage/ledger/views.ts'
import { type BatchParts, signRequests } from '../../../helpers/request-batch.ts'
import { certify, GENESIS, log, makeDir, makeLedger, SIGNERS } from './chain.ts'

const user = SIGNERS[6]!
const START_MS = 1_700_000_000_000

/** A store whose validators certify whatever they are given. */
async function open(wireVersion = 6) {
  const dir = await makeDir()
  onTestFinished(dir.remove)
  const store = await LedgerStore.open(dir.path, { log })
  onTestFinished(() => store.close())
  const genesis = { ...GENESIS, config: { ...GENESIS.config, wireVersion, signedOnly: true as const } }
  await store.putGenesis(genesis)
  let last: Ledger = genesisLedger(genesis)
  const { networkId } = last.header
  const sign = (parts: Partial<BatchParts>) => signRequests(user, { networkId, expiryMs: START_MS + 200_000, ...parts })
  const append = async (inputs: LedgerInput[], linked = inputs): Promise<Ledger> => {
    const plain = makeLedger(last, { users: [user.publicKey], inputs })
    const taken = linkAfter(last.header.taken, plain.header.seq, linked)
    const header = { ...plain.header, ...(taken && { taken }) }
    last = { ...plain, header, hash: ledgerHashOf(header) }
    await store.append(last, certify(last), { sync: false })
    return last
  }
  const first = sign({ nonce: 5, messages: ['pay 1', 'pay 2'] })
  await append([first])
  return { store, genesis, sign, append, first }
}

type Sign = Awaited<ReturnType<typeof open>>['sign']

describe('the stored log', () => {
  it('outlives pruned ledgers, and is whole again with the records of a peer', async () => {
    const { store, sign, append, first } = await open()
    for (let nonce = 0; nonce < 70; nonce++) await append(nonce % 10 === 0 ? [sign({ nonce })] : [])
    await store.prune(100)
    const { header } = store.tipLink()
    const whole = await store.taken.readLog(header)
    expect([await store.get(1), findTaken(whole, first.id)]).toEqual([null, 1])
    await store.taken.dropBefore(3)
    const knows = async () => knowsLiveBatches({ ...header, taken: await store.taken.readLog(header) })
    expect(await knows()).toBe(false)
    await store.taken.put([{ seq: 1, untilMs: first.batch.expiryMs, ids: ['00'.repeat(32)] }])
    expect(await knows()).toBe(false)
    await store.taken.put([...recordsOf(whole)].slice(-2))
    expect(await knows()).toBe(true)
  })

  it('goes on through a recovery', async () => {
    const { store, genesis, first } = await open()
    const last = store.tipLink()
    const { ledger } = buildRecovery(last, genesis.config, { ...last.header.result, status: 'ok' }, [user.publicKey])
    expect(findTaken(await store.taken.readLog(ledger.header), first.id)).toBe(1)
  })
})

it('a view of a ledger shows a batch by its first request', async () => {
  const { store, first } = await open()
  const batch = { requests: 2, expiry: '2023-11-14T22:16:40.000Z' }
  expect((await view(store, 1))?.userList[0]?.firstInputs).toMatchObject([{ id: first.id, preview: 'pay 1', batch }])
})

it('a view of a ledger lists the later requests of a batch, and says what it leaves out', async () => {
  const { store, sign, append } = await open()
  const many = Array.from({ length: 103 }, (_, index) => `pay ${index}`)
  await append([sign({ nonce: 6, messages: many }), sign({ nonce: 7, messages: [`${'x'.repeat(1024)}00`, 'last'] })])
  const [first, second] = (await view(store, 2))?.userList[0]?.firstInputs ?? []
  expect(first?.later?.listed.map(({ preview }) => preview)).toEqual(many.slice(1, 101))
  expect([first?.later?.notListed, first?.isCut]).toEqual([2, undefined])
  expect(second).toMatchObject({ isCut: true, later: { listed: [], notListed: 1 } })
})

describe('verification', () => {
  it('passes what a user has signed', async () => {
    const { store, sign, append } = await open()
    await append([sign({ nonce: 1 }), sign({ nonce: 2 })])
    expect((await verifyChain(store)).problem).toBeNull()
  })

  it.each<[string, (sign: Sign) => LedgerInput[], string]>([
    ['repeated', (sign) => [sign({ nonce: 5, messages: ['pay 1', 'pay 2'] })], 'earlier ledger'],
    ['forged', (sign) => [{ ...sign({}), batch: sign({ nonce: 1 }).batch }], 'not that of its user'],
    ['transplanted', (sign) => [sign({ networkId: 'ee'.repeat(32) })], 'another network'],
    ['reordered', (sign) => [sign({ nonce: 2 }), sign({ nonce: 1 })], 'order'],
    ['delayed', (sign) => [sign({ expiryMs: START_MS })], 'expired'],
    ['taken early', (sign) => [sign({ expiryMs: START_MS + 400_000 })], 'too long']
  ])('finds a batch that a whole quorum has %s, also from that ledger on', async (_, inputs, words) => {
    const { store, sign, append } = await open()
    await append(inputs(sign))
    for (const from of [1, 2]) {
      expect((await verifyChain(store, { from })).problem).toMatchObject({
        seq: 2,
        what: expect.stringContaining(words)
      })
    }
  })

  it('finds a batch that the log leaves out, and one before wire version 6', async () => {
    const { store, sign, append } = await open()
    await append([sign({})], [])
    expect((await verifyChain(store)).problem?.what).toContain('link to the taken batches')
    expect((await verifyChain((await open(5)).store)).problem?.what).toContain('wire version 6')
  })
})
