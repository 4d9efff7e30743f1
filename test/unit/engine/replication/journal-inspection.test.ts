import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { inspectJournalFile, Journal, openJournalFile } from '../../../../src/engine/replication/driver/journal.ts'
import { makeTempDir } from '../../../helpers/cluster.ts'

const [NETWORK, KEY] = ['11'.repeat(32), '22'.repeat(32)]

async function inspectAfter(change: (bytes: Buffer) => Buffer) {
  const path = join(await makeTempDir(), 'journal')
  const { journal } = await Journal.open(await openJournalFile(path), NETWORK, KEY)
  journal.addPart('33'.repeat(32), Buffer.alloc(100, 1))
  await journal.flush()
  await journal.close()
  await writeFile(path, change(await readFile(path)))
  return await inspectJournalFile(path, NETWORK, KEY)
}

it('finds no fault in a journal whose last write is under way', async () => {
  expect(await inspectAfter((bytes) => bytes.subarray(0, -10))).toMatchObject({ records: 1 })
})

it.each([
  ['beginning', (bytes: Buffer) => bytes.fill(0x55, 0, 64)],
  ['beginning, with zeros', (bytes: Buffer) => bytes.fill(0, 0, 64)],
  ['end', (bytes: Buffer) => bytes.fill(0x55, bytes.length - 20)]
])('reports a journal that is overwritten at its %s', async (_, damage) => {
  await expect(inspectAfter(damage)).rejects.toThrow(/hist\/journal/)
})
