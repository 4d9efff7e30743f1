import { Key } from 'interface-datastore'
import { pino } from 'pino'
import { afterEach, expect, it, vi } from 'vitest'
import { syncDir } from '../../../../src/base/util/durable-file.ts'
import { LedgerDb } from '../../../../src/storage/ledger/leveldb/db.ts'
import { makeTempDir } from '../../../helpers/cluster.ts'

vi.mock('../../../../src/base/util/durable-file.ts', { spy: true })
afterEach(() => vi.restoreAllMocks())

it("empties a Mac's drive cache for each synced write, and fails the write if it cannot", async () => {
  const db = await LedgerDb.open(await makeTempDir(), pino({ level: 'silent' }))
  const write = (sync: boolean) => db.write([{ type: 'put', key: new Key('/a'), value: Buffer.from('b') }], { sync })
  vi.spyOn(process, 'platform', 'get').mockReturnValue('darwin')
  await write(false)
  expect(syncDir).not.toHaveBeenCalled()
  await write(true)
  expect(syncDir).toHaveBeenCalledExactlyOnceWith(db.path)
  vi.mocked(syncDir).mockRejectedValueOnce(Object.assign(new Error('EIO: i/o error, fsync'), { code: 'EIO' }))
  await expect(write(true)).rejects.toThrow('EIO')
  await db.close()
})
