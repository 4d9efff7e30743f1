import { expect, it, onTestFinished } from 'vitest'
import { fetchStartRecords, wantedFor } from '../../../../src/engine/peers/start-records.ts'
import { serveStart } from '../../../../src/governance/join/join-services.ts'
import type { Network } from '../../../../src/network/index.ts'
import { decodeLinkRecord, LINK_RECORD_BYTES } from '../../../../src/storage/ledger/index.ts'
import { LedgerStore } from '../../../../src/storage/ledger/store.ts'
import { turnOf } from '../../../helpers/slow-sources.ts'
import { certify, GENESIS, log, makeDir, makeLedger } from '../../storage/ledger/chain.ts'

it('a peer that does not end with its records does not fill the memory', async () => {
  const record = new Uint8Array(LINK_RECORD_BYTES)
  let count = 0
  const network = {
    async *requestStream() {
      for (; ; count++) yield record
    }
  } as unknown as Network
  const fetching = fetchStartRecords(network, turnOf('11'.repeat(32)), 1)
  await expect(fetching).rejects.toThrow('endless list')
  expect(count * LINK_RECORD_BYTES).toBeLessThanOrEqual(257 * 1024 * 1024)
})

it('a history of a time begins by the times of ledgers', async () => {
  const { path, remove } = await makeDir()
  onTestFinished(remove)
  const store = await LedgerStore.open(path, { log })
  onTestFinished(() => store.close())
  await store.putGenesis(GENESIS)
  for (let seq = 1; seq <= 150; seq++) {
    const ledger = makeLedger(store.tipLink(), { timeMs: 2000 * seq })
    await store.append(ledger, certify(ledger), { sync: false })
  }
  const requestStream = (_peer: string, _service: string, request: Uint8Array) => serveStart(store, request)
  const network = { requestStream } as unknown as Network
  const { ledgers, spanMs } = wantedFor('140s')
  const records = await fetchStartRecords(network, turnOf('11'.repeat(32)), ledgers, spanMs)
  expect(records.map((record) => decodeLinkRecord(record).header.seq)).toEqual([79])
})
