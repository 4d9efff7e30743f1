import { fstatSync, statSync, writeSync } from 'node:fs'
import { type FileHandle, open } from 'node:fs/promises'
import { blake3Hex } from '../../../base/crypto/index.ts'
import type { Hash } from '../../../base/model/index.ts'
import type { FileLoss } from '../../../base/system/watched-file.ts'
import { readRange, withOpen } from '../../../base/util/files.ts'
import type { SetAside } from '../../../base/util/set-aside.ts'
import { nullOn } from '../../../base/util/thrown.ts'

/** A time of 16 digits, a space, a checksum over it and the network id. */
const BYTES = 16 + 1 + 64

/**
 * A high-water mark in `hist/delivered`: the time of the newest ledger whose outputs this node has sent to its users.
 * It keeps a restarted node from sending them again.
 *
 * The mark lies outside the ledger store on purpose. A damaged store loses ledgers together with their execution
 * records, and the node would answer those ledgers again. The mark is a time because ledger numbers repeat after a
 * restore. It is not synced, so an answer may come twice after a power cut.
 */
export class DeliveredMark {
  readonly #path: string
  #file: FileHandle
  readonly #networkId: Hash
  #timeMs: number

  private constructor(path: string, file: FileHandle, networkId: Hash, timeMs: number) {
    this.#path = path
    this.#file = file
    this.#networkId = networkId
    this.#timeMs = timeMs
  }

  /** A file that is missing, damaged or of another network gives the time 0, so that no ledger counts as answered. */
  static async open(path: string, networkId: Hash, aside: SetAside): Promise<DeliveredMark> {
    await (await open(path, 'a', 0o600)).close()
    const timeMs = await readTime(path, networkId)
    if (timeMs !== null) return new DeliveredMark(path, await open(path, 'r+'), networkId, timeMs)
    // A file with a bad sector could not be written either, so a new file takes its place.
    await aside.move('delivered', path, 'hist/delivered cannot be read: an answer may be sent again')
    return new DeliveredMark(path, await open(path, 'w', 0o600), networkId, 0)
  }

  /** ms since the epoch. */
  get timeMs(): number {
    return this.#timeMs
  }

  /** Advances the mark before a ledger is answered. @returns false when the mark has passed this time already */
  take(timeMs: number): boolean {
    if (timeMs <= this.#timeMs) return false
    this.#timeMs = timeMs
    writeSync(this.#file.fd, encode(timeMs, this.#networkId), 0, 'latin1')
    return true
  }

  /** Writes the mark again if another process has deleted or truncated it. */
  async rescue(): Promise<FileLoss[]> {
    const old = this.#file
    const { ino, size } = fstatSync(old.fd)
    const isInPlace = statSync(this.#path, { throwIfNoEntry: false })?.ino === ino
    if (isInPlace && (size >= BYTES || this.#timeMs === 0)) return []
    this.#file = await open(this.#path, 'w', 0o600)
    await old.close()
    writeSync(this.#file.fd, encode(this.#timeMs, this.#networkId), 0, 'latin1')
    return [{ path: this.#path, kind: isInPlace ? 'truncated' : 'deleted' }]
  }

  async close(): Promise<void> {
    await this.#file.close()
  }
}

function encode(timeMs: number, networkId: Hash): string {
  const digits = String(timeMs).padStart(16, '0')
  return `${digits} ${blake3Hex(Buffer.from(`${digits} ${networkId}`, 'latin1'))}`
}

/** Returns 0 for an empty file, and null for one that cannot be read. */
async function readTime(path: string, networkId: Hash): Promise<number | null> {
  const bytes = await withOpen(open(path, 'r'), (file) => readRange(file, 0, BYTES)).catch(nullOn('EIO'))
  if (bytes === null) return null
  const text = bytes.toString('latin1')
  if (text === '') return 0
  const timeMs = Number(text.slice(0, 16))
  // Without the checksum one flipped digit could mark all future ledgers.
  return Number.isSafeInteger(timeMs) && text === encode(timeMs, networkId) ? timeMs : null
}
