import fs from 'node:fs'
import path from 'node:path'
import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { BLOCK_BYTES, type FetchChunks, type StateStore, syncState } from '../../../../src/storage/state/index.ts'
import { IS_LONG } from '../../../helpers/long.ts'
import { listTree, log, makeBytes, quickDir, Sandbox } from '../../../unit/storage/state/helpers.ts'

/** As much as goes through the journal: all other files are put together whole. */
const FIRST_BYTES = 128 * BLOCK_BYTES
const FILE_BLOCKS = 4

const file = fc.constantFrom('f', 'g')
const block = fc.nat(FILE_BLOCKS - 1)
const step = fc.oneof(
  // Few different blocks, 0 being zeros, so that they are found in other places too.
  {
    weight: 6,
    arbitrary: fc.record({
      kind: fc.constant('write' as const),
      file,
      block,
      seed: fc.oneof(fc.constant(0), fc.nat(12))
    })
  },
  {
    weight: 2,
    arbitrary: fc.record({ kind: fc.constant('resize' as const), file, bytes: fc.nat(FILE_BLOCKS * BLOCK_BYTES) })
  },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant('resize' as const), file, bytes: block.map(toBytes) }) },
  fc.record({ kind: fc.constant('rename' as const), file, to: file }),
  fc.record({ kind: fc.constant('dir' as const), file })
)
const rounds = fc.array(
  fc.record({
    steps: fc.array(step, { minLength: 1, maxLength: 6 }),
    /** Blocks after which the copy is cut. */
    sent: fc.nat(7),
    /** What a crash has left in the staged files, from this byte on. */
    torn: fc.option(fc.nat(FILE_BLOCKS * BLOCK_BYTES), { freq: 1 })
  }),
  { minLength: 2, maxLength: 6 }
)

function toBytes(blocks: number): number {
  return blocks * BLOCK_BYTES
}

function change(box: Sandbox, one: typeof step extends fc.Arbitrary<infer T> ? T : never): void {
  const at = box.path(one.file)
  if (one.kind === 'rename') {
    if (fs.existsSync(at) && one.to !== one.file) {
      fs.rmSync(box.path(one.to), { recursive: true, force: true })
      fs.renameSync(at, box.path(one.to))
    }
    return
  }
  if (one.kind === 'dir' || fs.statSync(at, { throwIfNoEntry: false })?.isDirectory()) {
    fs.rmSync(at, { recursive: true, force: true })
  }
  if (one.kind === 'dir') {
    box.write(`${one.file}/${one.file}`, makeBytes(BLOCK_BYTES, 1))
    return
  }
  const fd = fs.openSync(at, fs.constants.O_RDWR | fs.constants.O_CREAT)
  if (one.kind === 'resize') fs.ftruncateSync(fd, one.bytes)
  else {
    const bytes = one.seed === 0 ? Buffer.alloc(BLOCK_BYTES) : makeBytes(BLOCK_BYTES, one.seed)
    fs.writeSync(fd, bytes, 0, BLOCK_BYTES, one.block * BLOCK_BYTES)
  }
  fs.closeSync(fd)
}

function tearStaged(dir: string, from: number): void {
  if (!fs.existsSync(dir)) return
  for (const name of fs.readdirSync(dir)) {
    const { size } = fs.statSync(path.join(dir, name))
    if (from >= size) continue
    const fd = fs.openSync(path.join(dir, name), 'r+')
    fs.writeSync(fd, Buffer.alloc(Math.min(100_000, size - from), 0xee), 0, undefined, from)
    fs.closeSync(fd)
  }
}

it('makes the wanted state out of whatever cut copies of others have left', async () => {
  await fc.assert(
    fc.property(rounds, fc.nat(40), async (turns, indexedBlocks) => {
      const from = new Sandbox(quickDir(500_000_000))
      const to = new Sandbox(quickDir(500_000_000))
      try {
        const source = await from.open()
        let target: StateStore = await to.open()
        for (const [i, name] of ['f', 'g'].entries()) from.write(name, makeBytes(FILE_BLOCKS * BLOCK_BYTES, 50 + i))
        let turn = 0
        const copy = async (blocksMax: number) => {
          from.write('a', makeBytes(FIRST_BYTES, 100 + turn++))
          const { root } = await source.scan()
          await source.commit(root)
          const abort = new AbortController()
          let sent = 0
          // A few chunks of each request, so that the copy can be cut between any two.
          const fetchChunks: FetchChunks = async (wants) => {
            const some = wants.slice(0, wants[0]?.path === 'a' ? undefined : 3)
            sent += some.filter(({ level, path: at }) => level === 0 && at !== 'a' && at !== '').length
            if (sent > blocksMax) abort.abort(new Error('cut'))
            return { source: 'peer', chunks: await source.reader.readChunks(root, some) }
          }
          const onBadSource = () => expect.unreachable()
          const { signal } = abort
          const options = {
            store: target,
            target: root,
            log,
            fetchChunks,
            signal,
            parallel: 2,
            attempts: 99,
            indexedBlocks,
            onBadSource
          }
          const { doneBytes, totalBytes } = await syncState(options)
          expect(doneBytes).toBe(totalBytes)
        }
        for (const { steps, sent, torn } of turns) {
          for (const one of steps) change(from, one)
          const failure = await copy(sent).catch((error: Error) => error.message)
          expect([undefined, 'cut']).toContain(failure)
          if (torn === null) continue
          await target.close()
          tearStaged(path.join(to.metaDir, 'fetched/files'), torn)
          target = await to.open()
        }
        await copy(Number.POSITIVE_INFINITY)
        expect(listTree(to.stateDir)).toEqual(listTree(from.stateDir))
        expect(await target.recover(source.committedRoot, { reread: true })).toBe('clean')
      } finally {
        await from.destroy()
        await to.destroy()
      }
    }),
    { numRuns: IS_LONG ? 20 : 1 }
  )
}, 600_000)
