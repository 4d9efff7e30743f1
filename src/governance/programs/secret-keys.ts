/**
 * Finds secret keys in the files that are about to become part of a program or an initial state. Every peer can fetch
 * those, and whoever has a node's key can vote as that node.
 *
 * Files are judged by their content, because a backup or a copy of hp.cfg may have any name. A secret key proves itself:
 * its second half is the public key of its first. It is a node's if a list of validators and a program stand near it, as
 * in hp.cfg, which a backup and a tar file hold as plain text. The keys of known nodes are found without that context.
 * In integrations.json, a seed proves itself by the public key beside it.
 *
 * This guards against accidents. It looks into gzip and zip, but cannot see through other packing or encryption.
 */

import fs from 'node:fs'
import { type FileHandle, open } from 'node:fs/promises'
import { join } from 'node:path'
import { pipeline } from 'node:stream'
import { constants, createGunzip, inflateRawSync } from 'node:zlib'
import { createKeyPair, isKeyPair } from '../../base/crypto/index.ts'
import { BoundedMap } from '../../base/util/collections/index.ts'
import { readRange } from '../../base/util/files.ts'
import { errorCodeOf, orElse } from '../../base/util/thrown.ts'
import { forEachFile, listBelow, readPart } from './files.ts'
import { CONTRACT_FILES_MAX, PIECE_BYTES } from './manifest.ts'

/** `known` is one of the keys that the caller has named. A `user` key has the form of a client's key file. */
export type KeyOwner = 'known' | 'node' | 'integration' | 'user'
/** A file with several keys is judged by the first of these. */
const BY_HARM = ['node', 'integration', 'user'] as const

/** The second name is that of HotPocket's hp.cfg. */
const FIELDS = ['seckey', 'private_key', 'tokenHash']
const WIDE_FIELDS = ['seckey', 'tokenHash'].map((field) => Buffer.from(field, 'utf16le').subarray(0, -1))
/** Quotes vary, because a bundler may have inlined the file, as an object or as a string. */
const SECRET = /(?:seckey|private_key)\W{1,12}(?:ed)?([0-9a-f]{128})(?![0-9a-f])/gi
const SEED = /seed\W{1,12}([0-9a-f]{64})(?![0-9a-f])/g
/** An integration's public key and the hash of its token are at most this far from its seed. */
const RECORD_BYTES = 512
/** Every hp.cfg has both. A client's settings may list the validators too, but name no program. */
const NODE_FIELDS = [/unl(?:\W|\\[nrt]){1,80}[0-9a-f]{64}/gi, /(?:binary|bin_path)\W{0,4}:/g]
/** These are at most this far from the key. Up to 1,024 addresses of peers lie between. */
const NEAR_BYTES = 128 * 1024
/** A small file may unpack to any size. */
const UNPACKED_BYTES_MAX = 256 * 1024 * 1024
/** So much of each packed entry of a zip file is read. That covers hp.cfg, also at the start of a backup. */
const ZIP_ENTRY_BYTES = 32 * 1024
const ZIP_TAIL_BYTES = 4 * 1024 * 1024
const ZIP_RECORD = Buffer.from('PK\x01\x02', 'latin1')

export const HOLDS_NODE_KEY = "holds a node's secret key"
export const HOLDS_INTEGRATIONS = "holds the secret keys of a node's integrations"
/** True for the keys that a node keeps, which no program needs. */
export const isNodeKey = (owner: KeyOwner | null): boolean => owner !== null && owner !== 'user'

/** `dev` checks the same files after each edit, and peers fetch a file in many pieces. */
const verdicts = new BoundedMap<string, { stamp: string; owner: Promise<KeyOwner | null> }>(CONTRACT_FILES_MAX)

/**
 * Says whose secret key the file at this real path holds, or returns null.
 *
 * @param known secret keys that are searched for as bytes, hex and base64
 */
export async function findSecretKey(place: string, known: readonly Uint8Array[] = []): Promise<KeyOwner | null> {
  const { ino, size, mtimeMs, ctimeMs } = fs.statSync(place)
  const stamp = `${ino} ${size} ${mtimeMs} ${ctimeMs}`
  const question = `${known.map((key) => Buffer.from(key).toString('hex', 32, 40))} ${place}`
  const cached = verdicts.get(question)
  if (cached?.stamp === stamp) return await cached.owner
  // The keys in published packages belong to their tests, and the program's author cannot take them out.
  const owner = scan(readContent(place, size), known.flatMap(spellingsOf)).then((found) =>
    found !== 'known' && place.includes('/node_modules/') ? null : found
  )
  verdicts.set(question, { stamp, owner })
  owner.catch(() => verdicts.delete(question))
  return await owner
}

/** Lists the files that hold a secret key, ascending. */
export async function findSecretKeys(
  places: readonly string[],
  known?: readonly Uint8Array[]
): Promise<{ place: string; owner: KeyOwner }[]> {
  const found: { place: string; owner: KeyOwner }[] = []
  await forEachFile(places, async (place) => {
    const owner = fs.lstatSync(place).isFile() ? await findSecretKey(place, known) : null
    if (owner !== null) found.push({ place, owner })
  })
  return found.sort((a, b) => (a.place < b.place ? -1 : 1))
}

export async function listFilesBelow(folder: string): Promise<string[]> {
  return (await listBelow(folder)).files.map((path) => join(folder, path))
}

function spellingsOf(secretKey: Uint8Array): Buffer[] {
  const seed = Buffer.from(secretKey.subarray(0, 32))
  // A seed that repeats a few bytes was made up for a test, and occurs in many files by chance.
  if (new Set(seed).size < 8) return []
  const hex = seed.toString('hex')
  // Base64 spells 30 bytes alike, whatever follows them.
  // In PEM, 16 bytes come before the seed, so its third byte begins a group.
  const inBase64 = [seed.toString('base64', 0, 30), seed.toString('base64', 2)]
  return [seed, ...[hex, hex.toUpperCase(), ...inBase64].map((text) => Buffer.from(text))]
}

async function scan(pieces: AsyncIterable<Buffer>, spellings: Buffer[]): Promise<KeyOwner | null> {
  let found: KeyOwner | null = null
  for await (const bytes of overlap(pieces)) {
    if (spellings.some((spelling) => bytes.includes(spelling))) return 'known'
    const owner = judge(bytes)
    if (owner === 'node' && spellings.length === 0) return owner
    const both: (KeyOwner | null)[] = [found, owner]
    found = BY_HARM.find((each) => both.includes(each)) ?? null
  }
  return found
}

/** Joins pieces into large ones that each repeat the end of the one before, so that a whole hp.cfg lies within one. */
async function* overlap(pieces: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  let held: Buffer[] = []
  let newBytes = 0
  for await (const piece of pieces) {
    held.push(piece)
    newBytes += piece.length
    if (newBytes < 8 * NEAR_BYTES) continue
    const bytes = Buffer.concat(held)
    yield bytes
    held = [bytes.subarray(-2 * NEAR_BYTES)]
    newBytes = 0
  }
  if (newBytes > 0) yield Buffer.concat(held)
}

function judge(bytes: Buffer): KeyOwner | null {
  const isWide = WIDE_FIELDS.some((field) => bytes.includes(field))
  if (!isWide && !FIELDS.some((field) => bytes.includes(field))) return null
  // Without its zeros, ASCII in UTF-16 reads as it does in UTF-8.
  const text = isWide ? bytes.toString('latin1').replaceAll('\0', '') : bytes.toString('latin1')
  // Each field is searched for once, because a file may hold thousands of users' keys.
  const fields = NODE_FIELDS.map((field) => Array.from(text.matchAll(field), ({ index }) => index))
  let owner: KeyOwner | null = null
  for (const { 1: hex = '', index } of text.matchAll(SECRET)) {
    const isInConfig = fields.every((places) => places.some((at) => Math.abs(at - index) <= NEAR_BYTES))
    if (owner !== null && !isInConfig) continue
    if (!isKeyPair(hex.slice(64).toLowerCase(), Buffer.from(hex, 'hex'))) continue
    if (isInConfig) return 'node'
    owner = 'user'
  }
  return holdsIntegration(text) ? 'integration' : owner
}

function holdsIntegration(text: string): boolean {
  for (const { 1: seed = '', index } of text.matchAll(SEED)) {
    const record = text.slice(Math.max(0, index - RECORD_BYTES), index + RECORD_BYTES)
    if (record.includes('tokenHash') && record.includes(createKeyPair(Buffer.from(seed, 'hex')).publicKey)) return true
  }
  return false
}

/** Yields a file's bytes, and then what it holds in packed form. */
async function* readContent(place: string, size: number): AsyncGenerator<Buffer> {
  let magic = ''
  for (let offset = 0; offset < size; offset += PIECE_BYTES) {
    const piece = await readPart(place, offset, Math.min(PIECE_BYTES, size - offset))
    if (offset === 0) magic = piece.toString('latin1', 0, 4)
    yield piece
  }
  try {
    if (magic.startsWith('\x1f\x8b')) yield* limit(gunzip(place))
    else if (magic === 'PK\x03\x04') yield* limit(unzip(place, size))
  } catch (error) {
    // A file that only looks packed has been judged by its bytes.
    if (!errorCodeOf(error)?.startsWith('Z_')) throw error
  }
}

async function* limit(pieces: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  let bytes = 0
  for await (const piece of pieces) {
    yield piece
    bytes += piece.length
    if (bytes >= UNPACKED_BYTES_MAX) return
  }
}

function gunzip(place: string): AsyncIterable<Buffer> {
  const unpacked = createGunzip({ finishFlush: constants.Z_SYNC_FLUSH, chunkSize: 256 * 1024 })
  // An error of either stream reaches the reader of the last.
  return pipeline(fs.createReadStream(place), unpacked, () => {})
}

/** Yields the start of each deflated entry that the central directory lists. Entries that are only stored need no unpacking. */
async function* unzip(place: string, size: number): AsyncGenerator<Buffer> {
  const length = Math.min(size, ZIP_TAIL_BYTES)
  await using file = await open(place)
  const tail = await readRange(file, size - length, length)
  for (let at = tail.indexOf(ZIP_RECORD); at >= 0 && at + 46 < tail.length; at = tail.indexOf(ZIP_RECORD, at + 4)) {
    const name = tail.toString('latin1', at + 46, at + 46 + tail.readUInt16LE(at + 28))
    // A jar has tens of thousands of classes.
    if (tail.readUInt16LE(at + 10) !== 8 || name.endsWith('.class')) continue
    yield await inflateEntry(file, tail.readUInt32LE(at + 42), Math.min(tail.readUInt32LE(at + 20), ZIP_ENTRY_BYTES))
  }
}

async function inflateEntry(file: FileHandle, offset: number, bytes: number): Promise<Buffer> {
  const head = await readRange(file, offset, 30)
  if (head.length < 30) return Buffer.alloc(0)
  const packed = await readRange(file, offset + 30 + head.readUInt16LE(26) + head.readUInt16LE(28), bytes)
  // The entry may be encrypted, or the record may belong to a zip file within this one.
  return orElse(() => inflateRawSync(packed, { finishFlush: constants.Z_SYNC_FLUSH }), Buffer.alloc(0))
}
