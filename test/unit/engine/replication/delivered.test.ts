import { mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { DeliveredMark } from '../../../../src/engine/replication/execution/delivered.ts'
import { NEEDS_LINUX } from '../../../helpers/needs.ts'
import { asideIn, listSetAside } from '../../../helpers/set-aside.ts'

const NETWORK = '01'.repeat(32)

describe('the mark of what was delivered', () => {
  let dir: string
  const open = (networkId = NETWORK) => DeliveredMark.open(join(dir, 'delivered'), networkId, asideIn(dir))
  beforeEach(async () => {
    dir = await mkdtemp(join(tmpdir(), 'hp-delivered-'))
  })
  afterEach(() => rm(dir, { recursive: true, force: true }))

  test('takes each ledger once, in rising order, over restarts', async () => {
    const mark = await open()
    expect([1, 2, 2, 1, 5].map((timeMs) => mark.take(timeMs))).toEqual([true, true, false, false, true])
    await mark.close()
    const again = await open()
    expect(again.timeMs).toBe(5)
    expect([4, 5, 6].map((timeMs) => again.take(timeMs))).toEqual([false, false, true])
    await again.close()
  })

  test('counts for its network alone, and nothing when it is torn', async () => {
    const mark = await open()
    mark.take(9)
    await mark.close()
    const other = await open('02'.repeat(32))
    expect(other.timeMs).toBe(0)
    await other.close()
    await writeFile(join(dir, 'delivered'), '00000000000000')
    const torn = await open()
    expect(torn.timeMs).toBe(0)
    expect(torn.take(1)).toBe(true)
    await torn.close()
  })

  test('counts nothing when the disk cannot read it, and goes on', NEEDS_LINUX, async () => {
    // Its first byte is of no page of this process: EIO.
    await symlink('/proc/self/mem', join(dir, 'delivered'))
    const mark = await open()
    expect(mark.take(1)).toBe(true)
    await mark.close()
    const again = await open()
    expect(again.timeMs).toBe(1)
    await again.close()
  })

  test('counts nothing when a digit of it was changed: no ledger to come would be answered', async () => {
    const mark = await open()
    mark.take(1_700_000_000_000)
    await mark.close()
    const text = await readFile(join(dir, 'delivered'), 'latin1')
    await writeFile(join(dir, 'delivered'), text.replace('0001700', '0081700'))
    const changed = await open()
    expect(changed.take(1_700_000_000_001)).toBe(true)
    await changed.close()
    expect(listSetAside(dir)).toEqual(['delivered-1'])
    expect(await readFile(join(dir, 'set-aside', 'delivered-1'), 'latin1')).toMatch(/^0081700/)
  })
})
