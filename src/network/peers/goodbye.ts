/**
 * The goodbye protocol: a best-effort message that tells a peer why its connection is being closed, so that it can show
 * the reason to its operator and need not redial immediately.
 */

import type { Connection, Stream } from '@libp2p/interface'
import { Goodbye } from '../../base/codec/pb/network.ts'
import { Deadline, raceAbort } from '../wire/deadline.ts'
import { decodeLenient, printable } from '../wire/decode.ts'
import { FRAME_MESSAGE, FrameReader, finishStream, writeFrame } from '../wire/frames.ts'
import { GOODBYE_PROTOCOL } from './hello.ts'

const TIMEOUT_MS = 1000
const MAX_BYTES = 1024

/** Sends the reason, waits at most a second for its delivery, and aborts the connection. */
export async function sayGoodbye(connection: Connection, code: string, reason: string): Promise<void> {
  const deadline = new Deadline(TIMEOUT_MS, undefined, true)
  try {
    const stream = await raceAbort(connection.newStream(GOODBYE_PROTOCOL, { signal: deadline.signal }), deadline.signal)
    await writeFrame(stream, FRAME_MESSAGE, Goodbye.encode({ code, reason }), deadline)
    await raceAbort(finishStream(stream), deadline.signal)
  } catch {
    // The connection is closed anyway.
  } finally {
    deadline.clear()
    connection.abort(new Error(reason))
  }
}

/** Returns null if the peer sent no message. Throws CodecError or RequestError if it is malformed or late. */
export async function readGoodbye(stream: Stream): Promise<{ code: string; reason: string } | null> {
  const deadline = new Deadline(TIMEOUT_MS, undefined, true)
  try {
    const frame = await new FrameReader(stream).read(MAX_BYTES, deadline)
    if (frame === null) return null
    const { code, reason } = decodeLenient(Goodbye, frame.body, 'goodbye')
    return { code: printable(code, 32), reason: printable(reason, 256) }
  } finally {
    deadline.clear()
    void finishStream(stream)
  }
}
