/**
 * Fault: Node.js passes each small read and write through a stream's buffer, a request object and a further tick.
 * That takes longer than the system call.
 * Repair: data skips the stream while nothing waits there.
 * Test: socket-shortcuts.test.ts.
 */
import { writeSync } from 'node:fs'
import type { Socket } from 'node:net'

interface NativeSocket extends Socket {
  /** Null once the socket is closed, when its number may belong to another file. */
  _handle?: { fd?: number } | null
  encrypted?: boolean
}

export function addShortcuts(socket: NativeSocket): void {
  // The descriptor of a TLS socket carries ciphertext.
  if (socket.encrypted) return
  const { push, write } = socket

  socket.push = (chunk: Buffer | null, encoding) => {
    if (chunk === null || !socket.readableFlowing || socket.readableLength > 0)
      return push.call(socket, chunk, encoding)
    // A stream without listeners keeps the data.
    return socket.emit('data', chunk) || push.call(socket, chunk, encoding)
  }

  socket.write = (...given: unknown[]) => {
    const [data, callback] = given
    if (data instanceof Uint8Array && callback === undefined && given.length <= 2) {
      const count = writeAtOnce(socket, data)
      if (count === data.length) return true
      given[0] = data.subarray(count)
    }
    return Reflect.apply(write, socket, given)
  }
}

/** Returns how many bytes the kernel has taken. */
function writeAtOnce(socket: NativeSocket, data: Uint8Array): number {
  const fd = socket._handle?.fd ?? -1
  if (fd < 0 || !socket.writable || socket.writableLength > 0 || socket.writableCorked > 0) return 0
  try {
    return writeSync(fd, data)
  } catch {
    // The stream waits for room, or meets the same error and reports it.
    return 0
  }
}
