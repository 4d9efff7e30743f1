import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { outputsRootOf } from '../../../../src/base/codec/index.ts'
import type { Ledger, UserOutput } from '../../../../src/base/model/index.ts'
import { EVENTS_KEY } from '../../../../src/base/model/reserved-keys.ts'
import type { NodeConfig } from '../../../../src/config/index.ts'
import { LedgerStoreError } from '../../../../src/storage/ledger/errors.ts'
import { LedgerDb } from '../../../../src/storage/ledger/leveldb/db.ts'
import { LedgerStore } from '../../../../src/storage/ledger/store.ts'
import { StoredEvents } from '../../../../src/users/events/service/archive.ts'
import { Events } from '../../../../src/users/events/service/events.ts'
import { makeTempDir } from '../../../helpers/cluster.ts'
import { certify, GENESIS, log, makeLedger } from '../../storage/ledger/chain.ts'

const outputsOf = (lines: string): UserOutput[] => [{ user: EVENTS_KEY, content: Buffer.from(lines) }]

async function openStore() {
  const ledgers = await LedgerStore.open(join(await makeTempDir(), 'ledgers'), { log })
  onTestFinished(() => ledgers.close())
  await ledgers.putGenesis(GENESIS)
  /** Appends a ledger that agrees on these outputs of the ledger before it. */
  const append = async (outputs: UserOutput[] = []): Promise<Ledger> => {
    const ledger = makeLedger(ledgers.tipLink(), { result: { outputsRoot: outputsRootOf(outputs) } })
    await ledgers.append(ledger, certify(ledger), { sync: false })
    return ledger
  }
  const status = { isBusy: false, owesAnswers: false, outputsAwaited: 0 }
  const agreed = outputsOf('a "agreed"\n')
  const engine = { status, fetchOutputs: (seq: number) => ledgers.putOutputs(seq, agreed).then(() => agreed) }
  return { ledgers, append, options: { ledgers, engine, signal: new AbortController().signal, log } }
}

it('stored events count only if the next ledger has agreed on them, and else come from peers', async () => {
  const { ledgers, append, options } = await openStore()
  const archive = new StoredEvents(options)
  const read = async (seq: number) =>
    (await archive.read(seq, seq, { knows: () => false, wants: () => true })).wanted[0]?.list.toString()
  await append()
  await ledgers.putOutputs(1, outputsOf('a "own"\n'))
  expect(await read(1)).toBe(undefined)
  await append(outputsOf('a "agreed"\n'))
  await append()
  expect([await read(1), await read(2)]).toEqual([undefined, ''])
  expect([await archive.fetch(1), await read(1)]).toEqual([true, 'a "agreed"\n'])
})

it('a run of old events takes few reads, and ends before outputs that are not the agreed ones', async () => {
  const { ledgers, append, options } = await openStore()
  const lineOf = (seq: number) => (seq % 3 === 0 ? `a ${seq}\n` : null)
  for (let seq = 0; seq <= 60; seq++) {
    const line = seq > 0 && lineOf(seq)
    await append(line ? outputsOf(line) : [])
    if (line) await ledgers.putOutputs(seq, outputsOf(seq === 45 ? 'b 45\n' : line))
  }
  const get = vi.spyOn(LedgerDb.prototype, 'get')
  onTestFinished(() => get.mockRestore())
  const { next, wanted } = await new StoredEvents(options).read(1, 60, {
    knows: (seq) => seq === 12,
    wants: (seq) => seq % 2 === 0
  })
  expect(get.mock.calls.length).toBeLessThan(5)
  expect([next, wanted.map(({ list }) => list.toString())]).toEqual([45, [6, 18, 24, 30, 36, 42].map(lineOf)])
  for (const { seq, timeMs } of wanted) expect(timeMs).toBe((await ledgers.header(seq))?.timeMs)
})

it('a run of old events stays small if damage makes it read each ledger alone', async () => {
  const { ledgers, append, options } = await openStore()
  const outputs = outputsOf(`a "${'x'.repeat(60_000)}"\n`.repeat(10))
  await append()
  for (let seq = 1; seq <= 5; seq++) await append(outputs).then(() => ledgers.putOutputs(seq, outputs))
  const values = vi.spyOn(LedgerDb.prototype, 'values').mockRejectedValue(new LedgerStoreError('damaged', 'a block'))
  onTestFinished(() => values.mockRestore())
  const { next, wanted } = await new StoredEvents(options).read(1, 5, { knows: () => false, wants: () => true })
  expect([next, wanted.map(({ seq }) => seq)]).toEqual([3, [1, 2]])
})

it('subscribers get past a ledger that is not executed, but not past one whose outputs are to come', async () => {
  const { append, options } = await openStore()
  const config = { users: { limits: {} }, network: { restrict: false } } as NodeConfig
  const events = await Events.open({
    ...options,
    config,
    chain: { agreed: GENESIS.config },
    programs: { findBin: async () => '' }
  })
  const [first, ...rest] = [await append(), await append(outputsOf('a 1\n')), await append()]
  for (const ledger of [first, ...rest]) events.ledgerClosed(ledger)
  expect(events.hub.head.seq).toBe(0)
  events.settled({ status: 'ok', ledger: first, outputs: outputsOf('a 1\n'), stateRoot: '' })
  expect(events.hub.head.seq).toBe(2)
})
