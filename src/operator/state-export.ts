/**
 * Streams the agreed state from a running node to a command, such as the dry run of a deploy. A busy node changes its
 * snapshot faster than a command can copy it, so the node pins one state and sends that, while ledgers go on.
 *
 * The stream is JSON lines: each entry after its directory, the content after its file, and last the root or an error.
 * Pieces of zeros are left out, which keeps sparse files sparse.
 */

import * as v from 'valibot'
import type { Hash } from '../base/model/index.ts'
import { tryParseJson } from '../base/util/json.ts'
import { messageOf } from '../base/util/thrown.ts'
import { BLOCK_BYTES, type DirNode, type PinnedState, type SharedState, TreeWriter } from '../storage/state/index.ts'
import { AdminError } from './admin-api/errors.ts'
import { QueryError, splitLines } from './admin-api/query.ts'

const PIECE_BYTES = 4 * BLOCK_BYTES
const ZEROS = Buffer.alloc(PIECE_BYTES)
/** Short lines are sent together, up to this size. */
const BATCH_BYTES = 64 * 1024

const count = v.pipe(v.number(), v.safeInteger(), v.minValue(0))
const LINE = v.variant('kind', [
  v.object({ kind: v.literal('dir'), path: v.string() }),
  v.object({ kind: v.literal('link'), path: v.string(), target: v.string() }),
  v.object({ kind: v.literal('file'), path: v.string(), size: count, executable: v.boolean() }),
  v.object({ kind: v.literal('data'), offset: count, base64: v.string() }),
  v.object({ kind: v.literal('end'), root: v.string() }),
  v.object({ kind: v.literal('error'), message: v.string() })
])
type Line = v.InferOutput<typeof LINE>

const encode = (line: Line): string => `${JSON.stringify(line)}\n`

/** The state is pinned from the first read of the stream until it ends or is closed. */
export async function* exportState(state: Pick<SharedState, 'pin'>): AsyncGenerator<Uint8Array> {
  try {
    using pinned = await state.pin()
    if (pinned === undefined) throw new Error('the node is repairing it: try again when `hp-p2p status` says synced')
    let batch = ''
    for await (const line of listLines(pinned, pinned.tree, '')) {
      batch += encode(line)
      if (batch.length < BATCH_BYTES) continue
      yield Buffer.from(batch)
      batch = ''
    }
    yield Buffer.from(batch + encode({ kind: 'end', root: pinned.root }))
  } catch (error) {
    yield Buffer.from(encode({ kind: 'error', message: messageOf(error) }))
  }
}

async function* listLines(pinned: PinnedState, dir: DirNode, prefix: string): AsyncGenerator<Line> {
  for (const [name, node] of dir.children) {
    const path = prefix + name
    if (node.kind === 'link') yield { kind: 'link', path, target: node.target }
    else if (node.kind === 'dir') {
      yield { kind: 'dir', path }
      yield* listLines(pinned, node, `${path}/`)
    } else {
      yield { kind: 'file', path, size: node.size, executable: node.executable }
      let offset = 0
      for await (const { buffer, byteOffset, length } of pinned.read(path, node, PIECE_BYTES)) {
        const piece = Buffer.from(buffer, byteOffset, length)
        if (piece.compare(ZEROS, 0, length) !== 0) yield { kind: 'data', offset, base64: piece.toString('base64') }
        offset += length
      }
    }
  }
}

export interface ImportTarget {
  /** An empty directory. */
  dir: string
  scratchDir: string
  /** Called before this many bytes are written. It throws to end the import. */
  beforeWrite(bytes: number): void
}

/** Writes an exported state into a directory, and returns the root that the node has named. */
export async function importState(chunks: AsyncIterable<Uint8Array>, target: ImportTarget): Promise<Hash> {
  const failure = (why: string) => new AdminError('failed', `the state could not be copied: ${why}`)
  // With `repeat`, the writer checks each parent, so no path leads through a symlink.
  const writer = new TreeWriter({ dir: target.dir, scratchDir: target.scratchDir, repeat: true })
  try {
    for await (const texts of splitLines(chunks)) {
      for (const text of texts) {
        const parsed = v.safeParse(LINE, tryParseJson(text))
        if (!parsed.success) throw failure("the node's answer is malformed")
        const line = parsed.output
        if (line.kind === 'end') return line.root
        if (line.kind === 'error') throw failure(line.message)
        if (line.kind === 'data') {
          const data = Buffer.from(line.base64, 'base64')
          target.beforeWrite(data.length)
          await writer.apply({ kind: 'block', index: 0, offset: line.offset, data })
        } else await writer.apply(line.kind === 'file' ? { ...line, base: 'fresh' } : line)
      }
    }
  } catch (error) {
    throw error instanceof QueryError ? failure(error.message) : error
  } finally {
    writer.close()
  }
  throw failure("the node's answer has ended early: try again")
}
