import { mkdtempSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pino } from 'pino'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { StateStore } from '../../../../src/storage/state/store.ts'
import { needs } from '../../../helpers/needs.ts'
import { canMountDisks, fillDisk, mountSmallDisk, releaseDisk } from '../../../helpers/small-disk.ts'

const MB = 1024 * 1024
const DISK_MB = 64

const isPossible = canMountDisks()

describe('room for the commit of a state', needs('root, to mount a file system', isPossible), () => {
  let dir: string
  let store: StateStore

  beforeEach(async () => {
    dir = mkdtempSync(join(tmpdir(), 'hp-room-'))
    mountSmallDisk(dir, DISK_MB)
    store = await StateStore.open({
      stateDir: join(dir, 'state'),
      metaDir: join(dir, 'meta'),
      log: pino({ level: 'silent' })
    })
  })

  afterEach(async () => {
    await store.close()
    releaseDisk(dir)
    rmSync(dir, { recursive: true, force: true })
  })

  const write = (name: string, bytes: number, fill = 1) =>
    writeFileSync(join(dir, 'state', name), Buffer.alloc(bytes, fill))

  async function examine(): Promise<string | null> {
    await store.scan()
    return await store.checkRoomForCommit()
  }

  async function commit(): Promise<void> {
    await store.commit((await store.scan()).root)
  }

  it('is missing where what is new does not fit twice', async () => {
    write('first', 20 * MB)
    expect(await examine()).toBeNull()
    await commit()
    write('second', 14 * MB)
    expect(await examine()).toMatch(
      /^lack of disk space: the state is kept twice, which takes \d+ bytes more, and \d+ are free$/
    )
    await store.rollback()
    expect(await examine()).toBeNull()
  })

  it('is missing where a large file was rewritten in its place', async () => {
    write('large', 24 * MB)
    await commit()
    write('large', 24 * MB, 2)
    expect(await examine()).toMatch(/^lack of disk space/)
  })

  it('is not used up by the journal of earlier commits', async () => {
    const KB = 1024
    fillDisk(dir, 8 * MB)
    // These commits write twice as much into the journal as the disk has room for.
    for (let round = 0; round < 80; round++) {
      write('book', 200 * KB + round, round)
      expect(await examine()).toBeNull()
      await commit()
    }
    expect(statSync(join(dir, 'meta', 'journal')).size).toBeLessThan(2 * MB)
  })

  it('is there for holes, and for a small change where ledgers have filled the disk, but not for growth', async () => {
    write('count', 100)
    write('old', MB)
    writeFileSync(join(dir, 'state', 'sparse'), 'x')
    truncateSync(join(dir, 'state', 'sparse'), 100 * MB)
    expect(await examine()).toBeNull()
    rmSync(join(dir, 'state', 'sparse'))
    await commit()
    fillDisk(dir, 2 * MB)
    write('count', 100, 2)
    expect(await examine()).toBeNull()
    write('more', 100)
    expect(await examine()).toMatch(/^lack of disk space/)
    rmSync(join(dir, 'state', 'old'))
    expect(await examine()).toBeNull()
    await commit()
  })
})
