/**
 * The container format that backups and ledger exports share: a sequence of typed frames with a checksum at its end.
 * Both directions stream, so a file may be larger than memory. A file appears under its name only when it is complete,
 * and a reader verifies the checksum before it returns any frame. Either can encrypt or decrypt on the way, so that an
 * encrypted file never lies on a disk in the clear. See protocols/backup.md.
 *
 * An archive may also pass through a pipe, and touch no disk. Only its checksum then shows that it is complete, so the
 * reader of a stream must keep nothing of it before the end.
 */

import { createHash } from 'node:crypto'
import { type FileHandle, open, stat } from 'node:fs/promises'
import { resolve } from 'node:path'
import { addAbortSignal, Readable } from 'node:stream'
import { constants, gunzipSync } from 'node:zlib'
import { createHasher } from '../../base/crypto/index.ts'
import type { Hash } from '../../base/model/index.ts'
import { readPieces, readRange, withOpen } from '../../base/util/files.ts'
import type { Send } from '../../base/util/send.ts'
import { type Cipher, createCipher, decrypt, type Encryption, isEncrypted, readEncryptionMark } from './encryption.ts'
import { ArchiveError, toArchiveError } from './errors.ts'
import { writeNewFile } from './new-file.ts'

/**
 * A file of frames, written and read from its beginning to its end:
 *
 *     "hp-p2p <kind> <version>\n"
 *     frames: type (1 byte), length of the payload (4 bytes, big-endian), payload
 *     the last frame: type 255, 32 bytes, BLAKE3-256 of all bytes of the file before it
 */
export type ArchiveKind = 'ledgers' | 'backup'

/** A file gets the lowest version that has all its frames, so that older releases can read it if possible. */
export const VERSIONS = { plain: 1, privateFiles: 2, programs: 2 } as const
const NEWEST: Record<ArchiveKind, number> = { ledgers: VERSIONS.programs, backup: VERSIONS.privateFiles }
const END = 255
const FRAME_HEAD_BYTES = 5
const HASH_BYTES = 32
const END_BYTES = FRAME_HEAD_BYTES + HASH_BYTES
const FIRST_LINE = /^hp-p2p (ledgers|backup) ([1-9][0-9]{0,8})\n/
const FIRST_LINE_MAX = 32
/** Bytes that are written or read in one call. */
const PIECE_BYTES = 1024 * 1024
/** Bytes that are encrypted in one call. */
const CIPHER_BYTES = 256 * 1024
/** Enough to tell the kind of a file. */
export const HEAD_BYTES = 1024

export interface Frame {
  type: number
  payload: Buffer
}

/** The path of a new file, or a stream. */
export type ArchiveTarget = string | Send
/** A path, or what the caller has opened and will close. A stream can be read only once. */
export type ArchiveSource = string | { name: string; content: FileHandle | Readable }

export const nameOf = (source: ArchiveSource): string => (typeof source === 'string' ? source : source.name)

export interface Written {
  /** `-` for a stream. */
  path: string
  bytes: number
  /** The BLAKE3-256 digest of all bytes before the last frame, which stores it. */
  digest: Hash
  /** The SHA-256 of an encrypted file. */
  sha256?: string
}

export interface WriteOptions {
  /** The disks of this node keep their reserve. */
  nodeDir?: string | undefined
  version?: number | undefined
  encryption?: Encryption | undefined
}

/** True for the first bytes of a backup or an export, also of one that gzip has packed or `backup` has encrypted. */
export function beginsLikeArchive(head: Buffer): boolean {
  try {
    const text = head[0] === 0x1f ? gunzipSync(head, { finishFlush: constants.Z_SYNC_FLUSH }) : head
    return FIRST_LINE.test(text.toString('latin1', 0, FIRST_LINE_MAX)) || readEncryptionMark(text) !== null
  } catch {
    return false
  }
}

function frameHead(type: number, payloadBytes: number): Buffer {
  const head = Buffer.allocUnsafe(FRAME_HEAD_BYTES)
  head.writeUInt8(type)
  head.writeUInt32BE(payloadBytes, 1)
  return head
}

export class ArchiveWriter {
  private readonly send: Send
  private readonly cipher: Cipher | undefined
  readonly #hasher = createHasher()
  readonly #encrypted = createHash('sha256')
  #pending: Uint8Array[] = []
  #pendingBytes = 0
  #sentBytes = 0

  constructor(firstLine: string, send: Send, cipher: Cipher | undefined) {
    this.send = send
    this.cipher = cipher
    this.#add(Buffer.from(firstLine))
  }

  /** @param type 1..254 */
  async write(type: number, payload: Uint8Array): Promise<void> {
    this.#add(frameHead(type, payload.length))
    this.#add(payload)
    if (this.#pendingBytes >= PIECE_BYTES) await this.#flush(this.#takePending())
  }

  async finish(): Promise<Written> {
    const rest = this.#takePending()
    const hash = this.#hasher.digest()
    await this.#flush(Buffer.concat([rest, frameHead(END, HASH_BYTES), hash]))
    if (this.cipher) await this.#store(await this.cipher.final())
    const written = { path: '-', bytes: this.#sentBytes, digest: hash.toString('hex') }
    return this.cipher ? { ...written, sha256: this.#encrypted.digest('hex') } : written
  }

  #add(bytes: Uint8Array): void {
    this.#pending.push(bytes)
    this.#pendingBytes += bytes.length
  }

  /** Frames are hashed together, because most are so small that the call would cost more than the hash. */
  #takePending(): Buffer {
    const bytes = Buffer.concat(this.#pending)
    this.#pending = []
    this.#pendingBytes = 0
    this.#hasher.update(bytes)
    return bytes
  }

  async #flush(bytes: Buffer): Promise<void> {
    if (this.cipher === undefined) return await this.#store(bytes)
    // One frame may be large, and the node must not pause for all of its encryption.
    for (let at = 0; at < bytes.length; at += CIPHER_BYTES)
      await this.#store(await this.cipher.update(bytes.subarray(at, at + CIPHER_BYTES)))
  }

  #store(bytes: Buffer): Promise<void> {
    if (this.cipher) this.#encrypted.update(bytes)
    this.#sentBytes += bytes.length
    return this.send(bytes)
  }
}

/**
 * Runs `write` and finishes the archive. A failure leaves no file, and a stream without its checksum.
 *
 * @throws ArchiveError 'io', 'exists'; ReserveError
 */
export async function writeArchive<T>(
  target: ArchiveTarget,
  kind: ArchiveKind,
  write: (archive: ArchiveWriter) => Promise<T>,
  { nodeDir, version = VERSIONS.plain, encryption }: WriteOptions = {}
): Promise<Written & { result: T }> {
  const cipher = encryption && (await createCipher(encryption))
  const fill = async (send: Send) => {
    const archive = new ArchiveWriter(`hp-p2p ${kind} ${version}\n`, send, cipher)
    const result = await write(archive)
    return { ...(await archive.finish()), result }
  }
  return await (typeof target === 'string' ? writeNewFile(resolve(target), { nodeDir }, fill) : fill(target))
}

/** Reads an archive in pieces. The digest of a file is verified before any frame is returned, that of a stream last. */
export class ArchiveReader {
  readonly path: string
  private readonly kind: ArchiveKind
  private readonly signal: AbortSignal | undefined
  private readonly identities: string[]
  /** The size of a file, or what has arrived of a stream. */
  bytes = 0
  #file: FileHandle | undefined
  /** Set if the file was opened here. */
  #ownFile: FileHandle | undefined
  #stream: AsyncGenerator<Buffer> | undefined
  #digest: Buffer | undefined
  #failure: unknown

  private constructor(path: string, kind: ArchiveKind, signal: AbortSignal | undefined, identities: string[]) {
    this.path = path
    this.kind = kind
    this.signal = signal
    this.identities = identities
  }

  /**
   * @param signal aborts this call and all later reads
   * @param identities the secret keys of age with which an encrypted backup is opened
   * @throws ArchiveError 'io', 'no-archive', 'newer-version', 'key' or 'damaged'. For a stream, `frames` throws them.
   */
  static async open(
    source: ArchiveSource,
    kind: ArchiveKind,
    signal?: AbortSignal,
    identities: string[] = [],
    openFile = openRegular
  ): Promise<ArchiveReader> {
    const reader = new ArchiveReader(
      typeof source === 'string' ? resolve(source) : source.name,
      kind,
      signal,
      identities
    )
    try {
      if (typeof source === 'string') reader.#file = reader.#ownFile = await openFile(reader.path)
      else if (source.content instanceof Readable) reader.#stream = reader.#check(reader.#gather(source.content))
      else reader.#file = source.content
      if (reader.#file === undefined) return reader
      reader.bytes = (await reader.#file.stat()).size
      for await (const _ of reader.#content());
      return reader
    } catch (error) {
      await reader.close()
      throw toArchiveError(error, `${reader.path} cannot be read`)
    }
  }

  get isStream(): boolean {
    return this.#stream !== undefined
  }

  /**
   * Yields the frames in order, without the digest at the end.
   *
   * @param maxBytes returns the payload limit of a frame type, or undefined for a forbidden type
   * @throws ArchiveError 'damaged', also if the file has changed since it was opened
   */
  async *frames(maxBytes: (type: number) => number | undefined): AsyncGenerator<Frame> {
    const pieces = this.#content()
    const input = new PieceReader(pieces)
    try {
      while (await input.hasMore()) {
        this.signal?.throwIfAborted()
        const head = await input.take(FRAME_HEAD_BYTES)
        const type = head?.readUInt8() ?? 0
        const length = head?.readUInt32BE(1) ?? 0
        const most = maxBytes(type)
        if (most === undefined) throw this.damaged(`it holds a part of type ${type}, which does not belong there`)
        if (length > most) throw this.damaged(`it holds a part of ${length} bytes, at most ${most} are allowed there`)
        const payload = await input.take(length)
        if (head === null || payload === null) throw this.damaged('a part extends past its end')
        yield { type, payload }
      }
    } finally {
      if (!this.isStream) await pieces.return(undefined)
    }
  }

  /** Reads what is left of a stream, and throws unless all of it has matched its digest. */
  async checkRest(): Promise<void> {
    for await (const _ of this.#stream ?? []);
    if (this.#failure !== undefined) throw this.#failure
  }

  damaged(what: string): ArchiveError {
    return new ArchiveError('damaged', `${this.path} is damaged: ${what}.`)
  }

  async close(): Promise<void> {
    await this.#ownFile?.close()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  #content(): AsyncGenerator<Buffer> {
    return this.#stream ?? this.#check(readPieces(this.#file as FileHandle, this.bytes, PIECE_BYTES))
  }

  /** A pipe delivers pieces of any size, but the first must hold the whole header. */
  async *#gather(stream: Readable): AsyncGenerator<Buffer> {
    const chunks: Buffer[] = []
    let start = 0
    for await (const chunk of this.signal ? addAbortSignal(this.signal, stream) : stream) {
      chunks.push(chunk)
      this.bytes += chunk.length
      if (this.bytes - start < PIECE_BYTES) continue
      start = this.bytes
      yield Buffer.concat(chunks.splice(0))
    }
    if (chunks.length > 0) yield Buffer.concat(chunks)
  }

  async *#decrypt(stored: AsyncGenerator<Buffer>): AsyncGenerator<Buffer> {
    const first = await stored.next()
    if (first.done) return
    const head = first.value.subarray(0, HEAD_BYTES)
    if (this.kind === 'ledgers' && readEncryptionMark(head) !== null) throw otherKindError(this.path, this.kind)
    const all = (async function* () {
      yield first.value
      yield* stored
    })()
    yield* this.kind === 'backup' && isEncrypted(head) ? decrypt(this.path, all, this.identities) : all
  }

  /** Yields what lies between the first line and the last frame, and ends only if that frame has the right digest. */
  async *#check(stored: AsyncGenerator<Buffer>): AsyncGenerator<Buffer> {
    const hasher = createHasher()
    let isFirst = true
    let last: Buffer = Buffer.alloc(0)
    try {
      for await (const whole of this.#decrypt(stored)) {
        this.signal?.throwIfAborted()
        const start = isFirst ? checkFirstLine(whole, this.path, this.kind) : 0
        isFirst = false
        hasher.update(whole.subarray(0, start))
        const piece = whole.subarray(start)
        // The size is known only at the end, so the bytes that may be the last frame are held back.
        const parts = piece.length < END_BYTES ? [Buffer.concat([last, piece])] : [last, piece]
        const final = parts.pop() as Buffer
        last = final.subarray(-END_BYTES)
        for (const bytes of [...parts, final.subarray(0, -END_BYTES)]) {
          hasher.update(bytes)
          yield bytes
        }
      }
      if (isFirst) checkFirstLine(last, this.path, this.kind)
      const digest = hasher.digest()
      if (this.#digest?.equals(digest) === false) throw this.damaged('it was changed while it was read')
      if (last.length < END_BYTES || last.readUInt8() !== END || last.readUInt32BE(1) !== HASH_BYTES)
        throw this.damaged('its end is missing, so it was not copied or written completely')
      if (!digest.equals(last.subarray(FRAME_HEAD_BYTES)))
        throw this.damaged('its bytes were altered since it was written')
      this.#digest = digest
    } catch (error) {
      this.#failure = this.signal?.reason ?? toArchiveError(error, `${this.path} cannot be read`)
      throw this.#failure
    }
  }
}

/** Tells a backup from an export by its first bytes. */
export async function isBackupFile(source: string | FileHandle): Promise<boolean> {
  const readHead = (file: FileHandle) => readRange(file, 0, HEAD_BYTES)
  const reading = typeof source === 'string' ? withOpen(openRegular(source), readHead) : readHead(source)
  const head = await reading.catch(() => null)
  return head !== null && (isEncrypted(head) || FIRST_LINE.exec(head.toString('latin1'))?.[1] === 'backup')
}

const describeKind = (kind: ArchiveKind): string =>
  kind === 'ledgers' ? 'an hp-p2p ledger export' : 'an hp-p2p backup'

function otherKindError(path: string, wanted: ArchiveKind): ArchiveError {
  const instead = wanted === 'ledgers' ? '`hp-p2p restore` reads it' : '`hp-p2p ledger import` reads it'
  return new ArchiveError('no-archive', `${path} is not ${describeKind(wanted)}: ${instead}`)
}

/** Returns the length of that line. */
function checkFirstLine(head: Buffer, path: string, kind: ArchiveKind): number {
  const found = FIRST_LINE.exec(head.toString('latin1', 0, FIRST_LINE_MAX))
  if (found === null)
    throw new ArchiveError(
      'no-archive',
      `${path} is not ${describeKind(kind)}: if it is compressed, decompress it first`
    )
  const [line, has, version] = found as unknown as [string, ArchiveKind, string]
  if (has !== kind) throw otherKindError(path, kind)
  if (Number(version) > NEWEST[kind]) {
    const message = `${path} has version ${version}, this program reads ${NEWEST[kind]}: use the newer hp-p2p that wrote it`
    throw new ArchiveError('newer-version', message)
  }
  return line.length
}

/** Cuts pieces of any size into the lengths that a reader asks for. */
class PieceReader {
  private readonly pieces: AsyncIterator<Buffer>
  #piece: Buffer = Buffer.alloc(0)

  constructor(pieces: AsyncIterator<Buffer>) {
    this.pieces = pieces
  }

  async hasMore(): Promise<boolean> {
    while (this.#piece.length === 0) {
      const next = await this.pieces.next()
      if (next.done) return false
      this.#piece = next.value
    }
    return true
  }

  /** Returns a copy of exactly `length` bytes, or null if fewer are left. */
  async take(length: number): Promise<Buffer | null> {
    const bytes = Buffer.allocUnsafe(length)
    for (let done = 0; done < length;) {
      if (this.#piece.length === 0 && !(await this.hasMore())) return null
      const taken = this.#piece.copy(bytes, done)
      this.#piece = this.#piece.subarray(taken)
      done += taken
    }
    return bytes
  }
}

async function openRegular(path: string): Promise<FileHandle> {
  const found = await stat(path)
  const remedy = found.isFIFO() ? ': pipe it into the command, and give "-" as the file' : ''
  if (!found.isFile()) throw new ArchiveError('no-archive', `${path} is not a file${remedy}`)
  return await open(path, 'r')
}
