/** Positional reads and writes (pread and pwrite) that continue after a short transfer. */

import fs from 'node:fs'
import { promisify } from 'node:util'

const read = promisify(fs.read)
const write = promisify(fs.write)

/** Fills `buffer`, and returns the number of bytes read. That number is smaller only at the end of the file. */
export function readAtSync(fd: number, buffer: Uint8Array, at: number): number {
  let done = 0
  while (done < buffer.length) {
    const count = fs.readSync(fd, buffer, done, buffer.length - done, at + done)
    if (count === 0) break
    done += count
  }
  return done
}

/** Like `readAtSync`. Up to `syncBytesMax` are read on the main thread, which is faster than the thread pool. */
export async function readAt(fd: number, buffer: Uint8Array, at: number, syncBytesMax = 0): Promise<number> {
  if (buffer.length <= syncBytesMax) return readAtSync(fd, buffer, at)
  let done = 0
  while (done < buffer.length) {
    const { bytesRead } = await read(fd, buffer, done, buffer.length - done, at + done)
    if (bytesRead === 0) break
    done += bytesRead
  }
  return done
}

/** Writes all of `bytes`. Up to `syncBytesMax` are written on the main thread. */
export async function writeAt(fd: number, bytes: Uint8Array, at: number, syncBytesMax = 0): Promise<void> {
  for (let done = 0; done < bytes.length;) {
    const left = bytes.length - done
    if (bytes.length <= syncBytesMax) done += fs.writeSync(fd, bytes, done, left, at + done)
    else done += (await write(fd, bytes, done, left, at + done)).bytesWritten
  }
}
