import fs from 'node:fs'
import path from 'node:path'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { BLOCK_BYTES, type PinnedState, type StateStore } from '../../../../src/storage/state/index.ts'
import { findNode } from '../../../../src/storage/state/tree/tree.ts'
import { makeBytes, quickDir, Sandbox } from '../../../unit/storage/state/helpers.ts'

const disk = vi.hoisted(() => ({ isFull: false }))
vi.mock('../../../../src/storage/state/serve/held-blocks.ts', async (original) => {
  const { HeldBlocks } = (await original()) as typeof import('../../../../src/storage/state/serve/held-blocks.ts')
  return {
    HeldBlocks: class extends HeldBlocks {
      /** Any fixed limit shrinks to one block, so that a small state exceeds it. */
      constructor(file: string, maxBytes: number, diskShare?: number) {
        super(file, Number.isFinite(maxBytes) ? BLOCK_BYTES : maxBytes, disk.isFull ? 0 : diskShare)
      }
    }
  }
})

const SIZE = 8 * BLOCK_BYTES + 100
const FIRST = Buffer.from(makeBytes(SIZE, 1))
let box: Sandbox
let store: StateStore

beforeEach(async () => {
  disk.isFull = false
  box = new Sandbox(quickDir(2 ** 30))
  store = await box.open()
  fs.mkdirSync(box.path('dir'))
  box.write('dir/db', FIRST)
  await commit()
})
afterEach(() => box.destroy())

/** Commits as a ledger does, so that the snapshot's files may lag. */
async function commit(): Promise<void> {
  const { root } = await store.scan()
  await store.preserve()
  await store.commit(root)
}

async function replace(content: Uint8Array): Promise<void> {
  box.write('dir/db', content)
  await commit()
  await store.writeBack()
}

const pin = async () => (await store.pin())!

async function read(pinned: PinnedState, afterBlock?: () => Promise<void>): Promise<Buffer> {
  const node = findNode(pinned.tree, 'dir/db')
  if (node?.kind !== 'file') throw new Error('no file')
  const blocks: Uint8Array[] = []
  for await (const block of pinned.read('dir/db', node, BLOCK_BYTES)) {
    blocks.push(block)
    await afterBlock?.()
  }
  return Buffer.concat(blocks)
}

function savedBytes(): number {
  const dir = path.join(box.metaDir, 'pinned')
  const names = fs.existsSync(dir) ? fs.readdirSync(dir) : []
  return names.reduce((sum, name) => sum + fs.statSync(path.join(dir, name)).size, 0)
}

const removeDir = () => fs.rmSync(box.path('dir'), { recursive: true })

it.each<[string, () => void]>([
  ['changed in one byte', () => box.write('dir/db', FIRST.with(3 * BLOCK_BYTES, ~FIRST[3 * BLOCK_BYTES]!))],
  ['rewritten', () => box.write('dir/db', makeBytes(SIZE, 2))],
  ['extended', () => fs.appendFileSync(box.path('dir/db'), 'more')],
  ['cut within a block', () => fs.truncateSync(box.path('dir/db'), 2.5 * BLOCK_BYTES)],
  ['cut to one block', () => fs.truncateSync(box.path('dir/db'), BLOCK_BYTES)],
  ['emptied', () => fs.truncateSync(box.path('dir/db'), 0)],
  ['renamed', () => fs.renameSync(box.path('dir/db'), box.path('db'))],
  ['removed with its directory', removeDir],
  [
    'replaced by a directory',
    () => {
      removeDir()
      fs.mkdirSync(box.path('dir/db'), { recursive: true })
    }
  ],
  [
    'below what has become a file',
    () => {
      removeDir()
      box.write('dir', 'a file')
    }
  ],
  [
    'below what has become a link to itself',
    () => {
      removeDir()
      fs.symlinkSync('dir', box.path('dir'))
    }
  ]
])('reads a pinned file that is %s', async (_, change) => {
  const pinned = await pin()
  change()
  await commit()
  await store.writeBack()
  expect((await read(pinned)).equals(FIRST)).toBe(true)
})

it('saves each unread block once, however often it changes, and frees them on release', async () => {
  const pinned = await pin()
  let seed = 1
  expect((await read(pinned, () => replace(makeBytes(SIZE, ++seed)))).equals(FIRST)).toBe(true)
  expect(savedBytes()).toBe(SIZE - BLOCK_BYTES)
  pinned.release()
  expect(savedBytes()).toBe(0)
})

it('keeps two states apart, one of them pinned while a commit is under way', async () => {
  const first = await pin()
  const content = makeBytes(SIZE, 2)
  box.write('dir/db', content)
  const [, second] = await Promise.all([store.commit((await store.scan()).root), pin()])
  await replace(makeBytes(SIZE, 3))
  expect((await read(first)).equals(FIRST)).toBe(true)
  first.release()
  expect((await read(second)).equals(content)).toBe(true)
})

it('fails the reader, and not the commit, if there is no room for old blocks', async () => {
  disk.isFull = true
  const pinned = await pin()
  await replace(makeBytes(SIZE, 2))
  await expect(read(pinned)).rejects.toMatchObject({ code: 'disk-full', message: expect.stringContaining('make room') })
  expect(store.isIntact).toBe(true)
})

it('removes the blocks that a killed node has left', async () => {
  await store.close()
  fs.mkdirSync(path.join(box.metaDir, 'pinned'))
  fs.writeFileSync(path.join(box.metaDir, 'pinned', '7'), 'old')
  store = await box.open()
  expect(savedBytes()).toBe(0)
})
