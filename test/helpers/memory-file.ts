import type { JournalFile } from '../../src/engine/replication/driver/journal.ts'

/** A journal's file that is a buffer. */
export class MemoryFile implements JournalFile {
  bytes: Uint8Array

  constructor(bytes: Uint8Array = new Uint8Array(0)) {
    this.bytes = bytes
  }
  async read(): Promise<Uint8Array> {
    return this.bytes
  }
  async append(bytes: Uint8Array): Promise<void> {
    this.bytes = Buffer.concat([this.bytes, bytes])
  }
  async sync(): Promise<void> {}
  async replace(bytes: Uint8Array): Promise<void> {
    this.bytes = bytes
  }
  async close(): Promise<void> {}
}
