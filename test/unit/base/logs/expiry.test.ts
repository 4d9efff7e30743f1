import fs from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { expireLogs } from '../../../../src/base/logs/index.ts'
import { BYTES_MAX, SetAside } from '../../../../src/base/util/set-aside.ts'
import { makeTempDir } from '../../../helpers/cluster.ts'
import { writeTree } from '../../../helpers/trees.ts'

const HOUR_MS = 3_600_000

const list = (dir: string) => fs.readdirSync(dir, { recursive: true }).sort()

function later(ms: number): void {
  const clock = vi.spyOn(Date, 'now').mockReturnValue(Date.now() + ms)
  onTestFinished(() => clock.mockRestore())
}

it('rotates logs at half their greatest age, and removes them at that age', async ({ skip }) => {
  const files = { 'node.log': 'new', 'node.log.1': 'old', 'reads/1/contract.stdout.log': 'read', 'contract.pid': '1' }
  const dir = writeTree(await makeTempDir(), files)
  skip(fs.statSync(dir).birthtimeMs === 0, 'this file system keeps no birth times')
  const before = list(dir)
  expireLogs(dir, 10 * HOUR_MS)
  expect(list(dir)).toEqual(before)
  later(6 * HOUR_MS)
  expireLogs(dir, 10 * HOUR_MS)
  expect(['node.log.1', 'node.log.2'].map((name) => fs.readFileSync(join(dir, name), 'utf8'))).toEqual(['new', 'old'])
  later(5 * HOUR_MS)
  expireLogs(dir, 10 * HOUR_MS)
  expect(list(dir)).toEqual(['contract.pid', 'reads', 'reads/1'])
})

it('removes the logs that logrotate has rotated, before any line in them is too old', async () => {
  const rotated = [
    'node.log-20260101',
    'node.log-20260102.gz',
    'node.log.1.gz',
    'reads/1/contract.stdout.log.2026-01-03'
  ]
  const others = ['audit.log-analysis.txt', 'node.log.conf', 'node.log.offset', 'notes.logic']
  const names = [...rotated, 'node.log.gz', 'node.log.old', 'node.log.1-2026010100.backup', ...others]
  const dir = writeTree(await makeTempDir(), Object.fromEntries(names.map((name) => [name, 'x'])))
  const before = list(dir)
  later(4 * HOUR_MS)
  expireLogs(dir, 10 * HOUR_MS)
  expect(list(dir)).toEqual(before)
  later(2 * HOUR_MS)
  expireLogs(dir, 10 * HOUR_MS)
  expect(list(dir)).toEqual([...others, 'reads', 'reads/1'])
})

it('lets no later recovery displace the ledgers that an earlier one has abandoned', async () => {
  const dir = await makeTempDir()
  const aside = new SetAside(join(dir, 'ledgers'), { warn: () => {} })
  for (let count = 0; count < 3; count++) {
    fs.writeFileSync(join(dir, 'ledgers'), '')
    fs.truncateSync(join(dir, 'ledgers'), BYTES_MAX + 1)
    await aside.move('abandoned-ledgers', join(dir, 'ledgers'), 'abandoned')
  }
  expect(list(join(dir, 'set-aside'))).toHaveLength(3)
})

it('removes what was set aside long ago, however old the file itself is', async () => {
  const dir = writeTree(await makeTempDir(), { journal: 'votes' })
  fs.utimesSync(join(dir, 'journal'), 0, 0)
  const aside = new SetAside(join(dir, 'journal'), { warn: () => {} })
  await aside.move('journal', join(dir, 'journal'), 'damaged')
  await aside.expire(HOUR_MS)
  expect(list(dir)).toEqual(['set-aside', 'set-aside/journal-1'])
  later(2 * HOUR_MS)
  await aside.expire(HOUR_MS)
  expect(list(dir)).toEqual(['set-aside'])
})
