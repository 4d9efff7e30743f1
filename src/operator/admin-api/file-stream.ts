/**
 * Streams a backup or an export from a node to a command, for a target that the node cannot reach, such as a pipe or a
 * folder of root's. The stream is JSON lines: the pieces of the file, and last the result or an error.
 */
import { PassThrough } from 'node:stream'
import * as v from 'valibot'
import { tryParseJson } from '../../base/util/json.ts'
import { type Send, sendTo } from '../../base/util/send.ts'
import { messageOf } from '../../base/util/thrown.ts'
import { AdminError } from './errors.ts'
import { QueryError, splitLines } from './query.ts'

const PIECE_BYTES = 256 * 1024
const LINE = v.variant('kind', [
  v.object({ kind: v.literal('data'), base64: v.string() }),
  v.object({ kind: v.literal('end'), result: v.looseObject({}) }),
  v.object({ kind: v.literal('error'), message: v.string() })
])

const encode = (line: v.InferOutput<typeof LINE>): Buffer => Buffer.from(`${JSON.stringify(line)}\n`)

/** By this class, the server knows that it must wait for the reader as long as `sendTo` does. */
export class FileLines extends PassThrough {}

/** @param signal aborted when the reader has left */
export function streamFile(write: (send: Send) => Promise<object>, signal: AbortSignal): AsyncIterable<Uint8Array> {
  const lines = new FileLines()
  const send = sendTo(lines, signal)
  const sendPieces: Send = async (bytes) => {
    for (let at = 0; at < bytes.length; at += PIECE_BYTES)
      await send(encode({ kind: 'data', base64: bytes.toString('base64', at, at + PIECE_BYTES) }))
  }
  void write(sendPieces).then(
    (result) => lines.end(encode({ kind: 'end', result: { ...result } })),
    (error: unknown) => lines.end(encode({ kind: 'error', message: messageOf(error) }))
  )
  return lines
}

/** Passes the file on, and returns the node's result. @throws AdminError, unless the whole file was sent */
export async function receiveFile(chunks: AsyncIterable<Uint8Array>, send: Send): Promise<unknown> {
  try {
    for await (const texts of splitLines(chunks)) {
      for (const text of texts) {
        const { success, output: line } = v.safeParse(LINE, tryParseJson(text))
        if (!success) throw new AdminError('bad-answer', 'the node\u2019s answer is malformed')
        if (line.kind === 'end') return line.result
        if (line.kind === 'error') throw new AdminError('refused', line.message)
        await send(Buffer.from(line.base64, 'base64'))
      }
    }
  } catch (error) {
    if (!(error instanceof QueryError)) throw error
  }
  throw new AdminError('failed', 'the node has stopped before the file was complete: try again')
}
