/**
 * Finds the servers that would see the adapter's real address, which is on the loopback, and so take every caller for a
 * local one. src/contract/native/peer hides that address only from a process that accepts its connections through the C library.
 *
 * The sandbox could own a remote address, but then nodes of different releases would show a server different callers.
 */
import { readFileSync, readSync } from 'node:fs'
import { withFile } from '../file-blocks.ts'
import { orElse } from '../machine.ts'

export const SEES_LOOPBACK =
  'the server is written in Go, is linked statically or ignores LD_PRELOAD, so it would take every caller for a local one. Turn off whatever it grants to 127.0.0.1, and set "localproxy": true in "adapteroptions" of contract.json'

/** Go makes its own system calls, even if it is linked dynamically. The offsets are those of a 64-bit ELF file. */
function isGo(fd: number): boolean {
  const read = (position: bigint, length: number): Buffer => {
    const bytes = Buffer.alloc(length)
    readSync(fd, bytes, 0, length, position)
    return bytes
  }
  const header = read(0n, 64)
  const sectionNames = read(header.readBigUInt64LE(40) + 64n * BigInt(header.readUInt16LE(62)), 64)
  return read(sectionNames.readBigUInt64LE(24), sectionNames.readUInt16LE(32)).includes('.go.buildinfo\0')
}

/** @param library the path of src/contract/native/peer, if it is preloaded */
export const seesRealPeer = (pid: number, library: string | undefined): boolean =>
  orElse(() => withFile(`/proc/${pid}/exe`, 'r', isGo), false) ||
  (library !== undefined && !orElse(() => readFileSync(`/proc/${pid}/maps`, 'latin1'), '').includes(library))
