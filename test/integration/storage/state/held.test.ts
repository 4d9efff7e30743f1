import fs from 'node:fs'
import path from 'node:path'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import type { ChunkWant, DirNode, StateStore } from '../../../../src/storage/state/index.ts'
import type { HeldBlocks } from '../../../../src/storage/state/serve/held-blocks.ts'

const MIB = 1024 * 1024
const hooks = vi.hoisted(() => ({ onAdd: (): unknown => undefined }))
vi.mock('../../../../src/storage/state/serve/held-blocks.ts', async (original) => {
  const { HeldBlocks } = (await original()) as typeof import('../../../../src/storage/state/serve/held-blocks.ts')
  return {
    HeldBlocks: class extends HeldBlocks {
      constructor(file: string) {
        super(file, 4 * MIB)
      }
      /** While the snapshot changes. */
      override add(...args: Parameters<HeldBlocks['add']>): boolean {
        hooks.onAdd()
        return super.add(...args)
      }
    }
  }
})
const { rootOfChunk, rootWant } = await import('../../../../src/storage/state/index.ts')
const { blockCount, blockHash, blockLength } = await import('../../../../src/storage/state/tree/tree.ts')
const { makeBytes, quickDir, Sandbox } = await import('../../../unit/storage/state/helpers.ts')

let box: InstanceType<typeof Sandbox>
let store: StateStore
let seed = 0
let shiftMs = 0

beforeEach(async () => {
  const realNow = performance.now.bind(performance)
  shiftMs = 0
  vi.spyOn(performance, 'now').mockImplementation(() => realNow() + shiftMs)
  box = new Sandbox(quickDir(2 ** 30))
  store = await box.open()
})
afterEach(async () => {
  vi.restoreAllMocks()
  await box.destroy()
})

/** Commits a state with another file, 1 MiB and a little, and returns its root. */
async function commitNext(): Promise<string> {
  seed++
  box.write('file', makeBytes(MIB + seed, seed))
  const { root } = await store.scan()
  await store.commit(root)
  return root
}

function wantsOf(tree: DirNode): ChunkWant[] {
  const node = tree.children.get('file')
  if (node?.kind !== 'file') throw new Error('no file')
  return Array.from({ length: blockCount(node.size) }, (_, index) => ({
    path: 'file',
    level: 0,
    index,
    hash: blockHash(node, index),
    bytes: blockLength(node.size, index)
  }))
}

/** Asks as a peer that copies this root alone. */
const isWhole = async (root: string, wants: ChunkWant[]) =>
  (await store.reader.readChunks(root, wants, { name: root, isMember: true })).every((chunk) => chunk !== undefined)
const heldBytes = () => fs.statSync(path.join(box.metaDir, 'held'), { throwIfNoEntry: false })?.size ?? 0

it('keeps old blocks no longer than a root that needs them', async () => {
  for (let i = 0; i < 40; i++) {
    const root = await commitNext()
    // A new question before the time of the last one is up, each for the newest root.
    if (i % 10 === 0) expect(await isWhole(root, wantsOf(store.reader.tree))).toBe(true)
    shiftMs += 5000
    expect(heldBytes()).toBeLessThan(3 * MIB)
  }
  shiftMs += 60_000
  await commitNext()
  expect(heldBytes()).toBe(0)
})

it('erases old blocks although a peer keeps asking for them', async () => {
  const root = await commitNext()
  const wants = wantsOf(store.reader.tree)
  await isWhole(root, wants)
  await commitNext()
  await store.eraseEarlierStates()
  expect(await isWhole(root, wants)).toBe(true)
  await store.eraseEarlierStates()
  expect([await isWhole(root, wants), heldBytes()]).toEqual([false, 0])
})

it('erases the journal with the next result, if a preserved one needs it now', async () => {
  const preserve = async (text: string) => {
    box.write('note', text)
    const { root } = await store.scan()
    await store.preserve()
    return root
  }
  const isInJournal = () => fs.readFileSync(path.join(box.metaDir, 'journal')).includes('the secret')
  await store.commit(await preserve('the secret'))
  const root = await preserve('another text')
  await store.eraseEarlierStates()
  expect([store.preservedRoot, isInJournal()]).toEqual([root, true])
  await store.commit(root)
  await preserve('a third text')
  expect(isInJournal()).toBe(false)
})

it('serves a former root from a file that has become shorter', async () => {
  const root = await commitNext()
  const wants = wantsOf(store.reader.tree)
  expect(await isWhole(root, wants)).toBe(true)
  fs.truncateSync(box.path('file'), MIB / 2)
  await store.commit((await store.scan()).root)
  expect(await isWhole(root, wants)).toBe(true)
})

it('gives up the root that was asked for longest ago when there is no room', async () => {
  const asked: { root: string; wants: ChunkWant[] }[] = []
  for (let i = 0; i < 5; i++) {
    const root = await commitNext()
    const wants = wantsOf(store.reader.tree)
    expect(await isWhole(root, wants)).toBe(true)
    asked.push({ root, wants })
    shiftMs += 10
    // One peer goes on with the first.
    expect(await isWhole(asked[0]!.root, asked[0]!.wants)).toBe(true)
    shiftMs += 10
  }
  await commitNext()
  const whole = await Promise.all(asked.map(({ root, wants }) => isWhole(root, wants)))
  expect(whole).toEqual([true, false, false, true, true])
  expect(heldBytes()).toBeLessThanOrEqual(4 * MIB)
})

describe('of the roots that are being copied', () => {
  const stranger = (name: string) => ({ name, isMember: false })
  const member = (name: string) => ({ name, isMember: true })
  const ask = async (root: string, copier: { name: string; isMember: boolean }) => {
    return (await store.reader.readChunks(root, [rootWant(root)], copier))[0] !== undefined
  }

  it('keeps each for as long as somebody asks for it', async () => {
    const root = await commitNext()
    for (let i = 0; i < 20; i++) {
      expect(await ask(root, stranger('one'))).toBe(true)
      shiftMs += 50_000
      await commitNext()
    }
    shiftMs += 20_000
    await commitNext()
    expect(await ask(root, stranger('one'))).toBe(false)
  })

  it('keeps two for one stranger, however many that asks for', async () => {
    const first = await commitNext()
    expect(await ask(first, stranger('another'))).toBe(true)
    const greedy: string[] = []
    for (let i = 0; i < 12; i++) {
      greedy.push(await commitNext())
      expect(await ask(greedy.at(-1)!, stranger('greedy'))).toBe(true)
    }
    await commitNext()
    expect(await ask(first, stranger('another'))).toBe(true)
    const kept = []
    for (const root of greedy) if (await ask(root, stranger('another'))) kept.push(root)
    expect(kept).toEqual(greedy.slice(-2))
  })

  it('keeps those of members before those of many strangers', async () => {
    const first = await commitNext()
    expect(await ask(first, member('validator'))).toBe(true)
    for (let i = 0; i < 20; i++) await ask(await commitNext(), stranger(`${i}`))
    expect(await ask(first, member('validator'))).toBe(true)
  })
})

it('names a root that is asked for while it is being written', async () => {
  await isWhole(await commitNext(), wantsOf(store.reader.tree))
  const answers: Promise<Uint8Array | undefined>[] = []
  hooks.onAdd = () => answers.push(store.reader.readRootChunk())
  const root = await commitNext()
  hooks.onAdd = () => undefined
  expect(answers.length).toBeGreaterThan(0)
  for (const chunk of await Promise.all(answers)) expect(rootOfChunk(chunk!)).toBe(root)
})
