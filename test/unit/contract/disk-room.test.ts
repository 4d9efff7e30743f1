import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { FreeSpaceGuard } from '../../../src/contract/process/free-space.ts'
import { needs } from '../../helpers/needs.ts'
import { canMountDisks, mountSmallDisk, releaseDisk } from '../../helpers/small-disk.ts'

const MB = 1024 * 1024

let dir: string

beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), 'hp-room-'))
})

afterEach(() => {
  releaseDisk(join(dir, 'state'))
  releaseDisk(dir)
  rmSync(dir, { recursive: true, force: true })
})

describe('what a contract adds to a disk', needs('root, to mount a file system', canMountDisks()), () => {
  it('has to fit once more', () => {
    mountSmallDisk(dir, 32)
    writeFileSync(join(dir, 'before'), Buffer.alloc(10 * MB, 1))
    const room = new FreeSpaceGuard(dir)
    writeFileSync(join(dir, 'first'), Buffer.alloc(10 * MB, 1))
    expect(room.poll()).toBeNull()
    writeFileSync(join(dir, 'second'), Buffer.alloc(2 * MB, 1))
    expect(room.poll()).toBe('lack of disk space: what it adds is kept twice')
    rmSync(join(dir, 'second'))
    expect(room.poll()).toBeNull()
    // What was there before it counts for nothing.
    writeFileSync(join(dir, 'second'), Buffer.alloc(10 * MB, 1))
    expect(new FreeSpaceGuard(dir).poll()).toBeNull()
  })

  it('has to where the state lies on a disk of its own', () => {
    mkdirSync(join(dir, 'state'))
    mountSmallDisk(join(dir, 'state'), 8)
    const room = new FreeSpaceGuard(dir)
    writeFileSync(join(dir, 'state', 'data'), Buffer.alloc(5 * MB, 1))
    expect(room.poll()).toMatch(/^lack of disk space/)
  })
})
