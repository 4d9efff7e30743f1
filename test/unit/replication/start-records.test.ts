import { expect, it } from 'vitest'
import { LINK_RECORD_BYTES } from '../../../src/ledger/index.js'
import type { Network } from '../../../src/network/index.js'
import { fetchStartRecords } from '../../../src/replication/history/start-records.js'
import { turnOf } from '../../helpers/slow-sources.js'

it('a peer that does not end with its records does not fill the memory', async () => {
  const record = new Uint8Array(LINK_RECORD_BYTES)
  let count = 0
  const network = {
    async *requestStream() {
      for (; ; count++) yield record
    }
  } as unknown as Network
  const fetching = fetchStartRecords(network, turnOf('11'.repeat(32)), 1)
  await expect(fetching).rejects.toThrow('does not end')
  expect(count * LINK_RECORD_BYTES).toBeLessThanOrEqual(257 * 1024 * 1024)
})
