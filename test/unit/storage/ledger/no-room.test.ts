import { execFileSync } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import fs from 'node:fs'
import { join } from 'node:path'
import { pino } from 'pino'
import { describe, expect, it, vi } from 'vitest'
import { makeDirs } from '../../../../src/base/util/files.ts'
import { isDiskFull } from '../../../../src/base/util/thrown.ts'
import { contractPaths, createContractDir } from '../../../../src/config/index.ts'
import { examineLedgers } from '../../../../src/operator/diagnosis/ledgers.ts'
import { LedgerStoreError } from '../../../../src/storage/ledger/index.ts'
import { LedgerStore } from '../../../../src/storage/ledger/store.ts'
import { callCli } from '../../../helpers/call-cli.ts'
import { onCleanup } from '../../../helpers/cleanup.ts'
import { makeTempDir } from '../../../helpers/cluster.ts'
import { needs, TRUE } from '../../../helpers/needs.ts'
import { canMountDisks, fillDisk, mountSmallDisk, releaseDisk } from '../../../helpers/small-disk.ts'
import { fillStore, makeChangingChain } from './changing-chain.ts'

const INODES = 100
const chain = makeChangingChain(5, [])
const silent = pino({ level: 'silent' })

async function mountDisk(): Promise<string> {
  const disk = await makeTempDir()
  mountSmallDisk(disk, 4, INODES)
  onCleanup(async () => releaseDisk(disk))
  return disk
}

/** Takes all inodes, and returns the files that hold them. */
function takeInodes(disk: string): string[] {
  const files = Array.from({ length: fs.statfsSync(disk).ffree }, () => join(disk, randomUUID()))
  for (const file of files) fs.writeFileSync(file, '')
  return files
}

/** Makes a node whose last write to the ledger store was cut short, as a full disk leaves it. */
async function createInterruptedNode(dir: string): Promise<string> {
  await createContractDir(dir, { binary: TRUE, extra: { sandbox: 'off' } })
  const { ledgers } = contractPaths(dir)
  const store = await fillStore(ledgers, chain)
  await store.putMeta('note', Buffer.alloc(1000))
  await store.close()
  const log = join(ledgers, fs.readdirSync(ledgers).find((name) => name.endsWith('.log')) as string)
  fs.truncateSync(log, fs.statSync(log).size - 500)
  return ledgers
}

describe('a disk without room', needs('root, to mount a file system', canMountDisks()), () => {
  it('is named by the error of a directory that cannot be made', async () => {
    const disk = await mountDisk()
    takeInodes(disk)
    await expect(makeDirs(join(disk, 'a', 'b'))).rejects.toMatchObject({ code: 'ENOSPC' })
    execFileSync('mount', ['-o', 'remount,ro', disk])
    await expect(makeDirs(join(disk, 'a', 'b'))).rejects.toMatchObject({ code: 'EROFS' })
  })

  it('is never called damage, whichever step meets it, and the store opens whole once there is room', async () => {
    const disk = await mountDisk()
    const ledgers = await createInterruptedNode(join(disk, 'node'))
    const said: string[] = []
    const log = pino({ level: 'warn' }, { write: (line) => void said.push(line) })
    let store: LedgerStore | null = null
    let failures = 0
    const taken: string[] = []
    while (store === null) {
      // Each attempt has one more free inode than the last, and so fails at a later step.
      taken.push(...takeInodes(disk))
      for (const file of taken.splice(0, failures)) fs.rmSync(file)
      store = await LedgerStore.open(ledgers, { log }).catch((error: unknown) => {
        expect(error).toMatchObject({ code: 'io' })
        expect(error).toSatisfy(isDiskFull)
        failures++
        expect(failures).toBeLessThan(20)
        return null
      })
    }
    const { seq } = store.tip()
    await store.close()
    expect(failures).toBeGreaterThan(0)
    expect(seq).toBe(chain.length)
    expect(said.join()).not.toMatch(/damaged|faults/)
  })

  it.each([
    ['inodes', takeInodes],
    ['bytes', fillDisk]
  ])('is what doctor reports if no %s are left', async (_, fill) => {
    const disk = await mountDisk()
    const dir = join(disk, 'node')
    await createInterruptedNode(dir)
    fill(disk)
    const { stdout } = await callCli(['doctor', dir, '--json'])
    expect(stdout).toMatch(/the disk is full|no inodes are left/)
    expect(stdout).not.toMatch(/damaged| away/)
  })
})

it('doctor advises moving the ledgers away only if they are damaged', async () => {
  const store = await LedgerStore.open(join(await makeTempDir(), 'ledgers'), { log: silent })
  onCleanup(() => store.close())
  const adviceOn = async (code: 'io' | 'damaged') => {
    vi.spyOn(store, 'tip').mockImplementationOnce(() => {
      throw new LedgerStoreError(code, 'it failed')
    })
    return (await examineLedgers(store)).advice
  }
  expect(await adviceOn('io')).toBe('keep its files, and remove the named cause')
  expect(await adviceOn('damaged')).toContain('A damaged ledger store')
})
