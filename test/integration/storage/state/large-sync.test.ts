import fs from 'node:fs'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { BLOCK_BYTES, type FetchChunks, type StateStore, syncState } from '../../../../src/storage/state/index.ts'
import { listTree, log, makeBytes, quickDir, Sandbox } from '../../../unit/storage/state/helpers.ts'

const FILES = 10
const FILE_BLOCKS = 16
/** As much as goes through the journal: all files after the first one are put together whole. */
const FIRST_BLOCKS = 128
/** Far fewer blocks than there are, as in a state of more than 16 GiB. */
const INDEXED_BLOCKS = 32

let from: Sandbox
let to: Sandbox
let source: StateStore
let target: StateStore
/** Blocks that were asked for and sent. */
let sent = 0

beforeEach(async () => {
  from = new Sandbox(quickDir(2 ** 30))
  to = new Sandbox()
  sent = 0
  for (const box of [from, to]) {
    box.write('a', makeBytes(FIRST_BLOCKS * BLOCK_BYTES, 1))
    for (let i = 0; i < FILES; i++) box.write(`f${i}`, makeBytes(FILE_BLOCKS * BLOCK_BYTES, 10 + i))
  }
  source = await from.open()
  target = await to.open()
  await target.commit((await target.scan()).root)
}, 60_000)
afterEach(async () => {
  await from.destroy()
  await to.destroy()
}, 60_000)

function change(file: string, firstBlock: number, bytes: Uint8Array): void {
  const fd = fs.openSync(from.path(file), 'r+')
  fs.writeSync(fd, bytes, 0, bytes.length, firstBlock * BLOCK_BYTES)
  fs.closeSync(fd)
}

/** Copies what the source has now; cut when so many blocks were sent. */
async function copy({ blocksMax = Number.POSITIVE_INFINITY, indexedBlocks = INDEXED_BLOCKS } = {}): Promise<void> {
  const { root } = await source.scan()
  await source.commit(root)
  const abort = new AbortController()
  const fetchChunks: FetchChunks = async (wants) => {
    if (sent >= blocksMax) abort.abort(new Error('cut'))
    else sent += wants.filter(({ level }) => level === 0).length
    return { source: 'peer', chunks: await source.reader.readChunks(root, wants) }
  }
  await syncState({
    store: target,
    target: root,
    log,
    fetchChunks,
    signal: abort.signal,
    parallel: 1,
    indexedBlocks,
    onBadSource: () => expect.unreachable()
  })
}

it('fetches only the changed blocks of a state that is too large to know all of its blocks by hash', async () => {
  change('a', 0, makeBytes(FIRST_BLOCKS * BLOCK_BYTES, 2))
  for (let i = 0; i < FILES; i++) change(`f${i}`, 7, makeBytes(BLOCK_BYTES, 100 + i))
  await copy()
  // With the listing of the top directory.
  expect(sent).toBe(FIRST_BLOCKS + FILES + 1)
  expect(listTree(to.stateDir)).toEqual(listTree(from.stateDir))
}, 60_000)

it('goes on after a cut although each file has changed once more', async () => {
  change('a', 0, makeBytes(FIRST_BLOCKS * BLOCK_BYTES, 2))
  for (let i = 0; i < FILES; i++) change(`f${i}`, 0, makeBytes(8 * BLOCK_BYTES, 100 + i))
  await expect(copy({ blocksMax: FIRST_BLOCKS + 6 * 8 })).rejects.toThrow('cut')
  const sentBefore = sent
  expect(sentBefore).toBeGreaterThan(FIRST_BLOCKS)
  // Not fetched yet by any attempt: a changed block, a longer file, a shorter one, zeros in place of a block and at the end.
  for (let i = 0; i < FILES; i++) change(`f${i}`, 12, makeBytes(BLOCK_BYTES, 200 + i))
  change('f0', FILE_BLOCKS, makeBytes(BLOCK_BYTES / 2, 300))
  fs.truncateSync(from.path('f1'), 14 * BLOCK_BYTES)
  change('f2', 1, Buffer.alloc(BLOCK_BYTES))
  change('f3', FILE_BLOCKS, Buffer.alloc(BLOCK_BYTES))
  await copy()
  expect(sent).toBe(FIRST_BLOCKS + 8 * FILES + 1 + FILES + 1 + 1)
  expect(listTree(to.stateDir)).toEqual(listTree(from.stateDir))
  expect(await target.recover(source.committedRoot, { reread: true })).toBe('clean')
}, 60_000)

it('fetches a block that is wanted in many places once, also when its place is one too many to know', async () => {
  change('a', 0, makeBytes(FIRST_BLOCKS * BLOCK_BYTES, 2))
  for (let i = 0; i < FILES; i++) change(`f${i}`, 3, makeBytes(2 * BLOCK_BYTES, 100))
  await copy()
  expect(sent).toBe(FIRST_BLOCKS + 2 + 1)
}, 60_000)

it('does not write over staged blocks that are wanted under another name', async () => {
  // More than what is looked for before the first blocks come.
  const blocks = 80
  change('a', 0, makeBytes(FIRST_BLOCKS * BLOCK_BYTES, 2))
  from.write('b', makeBytes(blocks * BLOCK_BYTES, 50))
  from.write('c', makeBytes(blocks * BLOCK_BYTES, 51))
  await expect(copy({ blocksMax: FIRST_BLOCKS + blocks, indexedBlocks: 1000 })).rejects.toThrow('cut')
  const sentBefore = sent
  fs.renameSync(from.path('b'), from.path('b.old'))
  from.write('b', makeBytes(blocks * BLOCK_BYTES, 52))
  fs.rmSync(from.path('c'))
  await copy({ indexedBlocks: 1000 })
  expect(sent - sentBefore).toBeLessThan(blocks + 5)
  expect(listTree(to.stateDir)).toEqual(listTree(from.stateDir))
}, 60_000)
