/**
 * Downloads a program's manifest and files from peers, both for `hp-p2p join` and for deployed programs. Small files
 * are requested in batches, and large ones in pieces. Every file is verified against its hash in the manifest. `Fetch`
 * chooses the peer for each request, and replaces one that is slow or fails. join-services.ts is the server.
 */

import { type FileHandle, open, rename } from 'node:fs/promises'
import { join } from 'node:path'
import type { Logger } from 'pino'
import { CodecError, decodeCanonical, hashToBytes } from '../../base/codec/index.ts'
import * as pb from '../../base/codec/pb/join.ts'
import { blake3Hex, createHasher } from '../../base/crypto/index.ts'
import type { Hash, PublicKey } from '../../base/model/index.ts'
import { removeAll, withOpen } from '../../base/util/files.ts'
import { abbreviate } from '../../base/util/format.ts'
import { NodeError } from '../../base/util/node-error.ts'
import { pause } from '../../base/util/pause.ts'
import { messageOf } from '../../base/util/thrown.ts'
import { Fetch, optionsOf } from '../../network/fetch/fetch.ts'
import type { Ask, Turn } from '../../network/fetch/race.ts'
import { JOIN_SERVICES } from '../../network/fetch/service-names.ts'
import { type Network, RequestError, type RequestOptions } from '../../network/index.ts'
import { forEachFile, writeOutline } from '../programs/files.ts'
import {
  type ContractFile,
  type ContractManifest,
  decodeManifest,
  MANIFEST_BYTES_MAX,
  manifestHash,
  PIECE_BYTES
} from '../programs/manifest.ts'
import { BATCH } from './join-services.ts'

/** The peer reads all of its bin/ before it answers. The manifest of a deployed program is stored, and needs no such time. */
const ORIGINAL_TIMEOUTS = { firstByteMs: 60_000 }
const PIECE_ANSWER_BYTES = PIECE_BYTES + 64
const RATE_LIMITED_TRIES = 20
const RATE_LIMITED_PAUSE_MS = 250

export interface FileFetchOptions {
  network: Pick<Network, 'request'>
  /** The peers to ask, the most trusted first. */
  sources: () => PublicKey[]
  /** A deployed program. Without it, the peers' original program is meant. */
  program?: Hash
  signal: AbortSignal
  log?: Logger | undefined
}

type FileRequest = { path: string; offset: number; more?: string[] }

/** Fetches the manifest and the files of one program. Throws NodeError if no source hands them over. */
export class FileFetch {
  readonly #options: FileFetchOptions
  readonly #fetch: Fetch
  /**
   * Only whole files have hashes, so a wrong file that came from several sources does not show which of them lied.
   * After that has happened, each file must come from one source.
   */
  #mayMixSources = true

  constructor(options: FileFetchOptions) {
    this.#options = options
    this.#fetch = new Fetch(options)
  }

  manifest(): Promise<ContractManifest> {
    const { program } = this.#options
    return this.#get('the list of files', async (turn) => {
      const options = optionsOf(turn, MANIFEST_BYTES_MAX, program === undefined ? ORIGINAL_TIMEOUTS : {})
      const manifest = decodeManifest(await this.#send(turn, { path: '', offset: 0 }, options))
      if (program === undefined || manifestHash(manifest) === program) return manifest
      throw new CodecError('malformed', 'it sent another program')
    })
  }

  /** Writes the files and links below `dir`. */
  async files(files: ContractFile[], dir: string): Promise<void> {
    for (const batch of toBatches(await writeOutline(files, dir))) {
      await (batch.length > 1 ? this.#getBatch(batch, dir) : this.#getFile(batch[0] as ContractFile, dir))
    }
  }

  async #getFile(file: ContractFile, dir: string): Promise<void> {
    const path = join(dir, file.path)
    if (file.bytes <= PIECE_BYTES || this.#mayMixSources) {
      const getPiece = (offset: number) => this.#get(file.path, (turn) => this.#askForPiece(turn, file, offset))
      if (await writePieces(path, file, getPiece)) return
      await removeAll(path)
      this.#mayMixSources = false
    }
    await this.#getWhole(file, path, dir)
  }

  async #getBatch(batch: ContractFile[], dir: string): Promise<void> {
    const what = `${batch[0]?.path} and ${batch.length - 1} more`
    const contents = await this.#get(what, (turn) => this.#askForBatch(turn, batch))
    await forEachFile([...batch.entries()], ([index, file]) =>
      writePieces(join(dir, file.path), file, async () => contents[index] as Uint8Array)
    )
  }

  /** Returns the checked content of each file. */
  async #askForBatch(turn: Turn, batch: ContractFile[]): Promise<Uint8Array[]> {
    const contents: Uint8Array[] = []
    const [path = '', ...more] = batch.map((file) => file.path)
    let rest = await this.#askForContent(turn, { path, offset: 0, more })
    for (const file of batch) {
      contents.push(checkPiece(file, 0, rest.subarray(0, file.bytes)))
      rest = rest.subarray(file.bytes)
    }
    return contents
  }

  /**
   * Fetches a whole file from a single peer. Each peer's attempt has its own draft, and the first with the right hash
   * is kept.
   */
  async #getWhole(file: ContractFile, path: string, dir: string): Promise<void> {
    const drafts: string[] = []
    try {
      const draft = await this.#get(file.path, async (turn) => {
        const own = join(dir, `draft-${drafts.length}`)
        drafts.push(own)
        let isRight = false
        try {
          isRight = await writePieces(own, file, (offset) => this.#askForPiece(turn, file, offset), turn.locally)
        } finally {
          if (!isRight) await turn.locally(removeAll(own))
        }
        if (isRight) return own
        throw wrongContent(file)
      })
      await rename(draft, path)
    } finally {
      for (const draft of drafts) await removeAll(draft)
    }
  }

  async #askForPiece(turn: Turn, file: ContractFile, offset: number): Promise<Uint8Array> {
    return checkPiece(file, offset, await this.#askForContent(turn, { path: file.path, offset }))
  }

  async #askForContent(turn: Turn, request: FileRequest): Promise<Uint8Array> {
    const answer = await this.#send(turn, request, optionsOf(turn, PIECE_ANSWER_BYTES))
    return decodeCanonical(pb.ContractPiece, answer, { maxBytes: PIECE_ANSWER_BYTES, name: request.path }).content
  }

  async #get<T>(what: string, ask: Ask<T>): Promise<T> {
    const { signal } = this.#options
    const value = await this.#fetch.get(what, ask, signal)
    if (value !== null) return value
    signal.throwIfAborted()
    const { failure } = this.#fetch
    if (failure === null) throw new NodeError(`no peer that could have ${what} is connected`)
    throw new NodeError(`node ${abbreviate(failure.source)} did not hand over ${what}: ${messageOf(failure.error)}`)
  }

  async #send(turn: Turn, request: FileRequest, options: RequestOptions): Promise<Uint8Array> {
    const { network, program } = this.#options
    const service = program === undefined ? JOIN_SERVICES.contract : JOIN_SERVICES.program
    const body = pb.ContractRequest.encode(
      program === undefined ? request : { ...request, program: hashToBytes(program) }
    )
    for (let tries = 1; ; tries++) {
      turn.signal.throwIfAborted()
      try {
        return await network.request(turn.source, service, body, options)
      } catch (error) {
        if (!(error instanceof RequestError) || error.code !== 'rate-limited' || tries >= RATE_LIMITED_TRIES)
          throw error
        await pause(RATE_LIMITED_PAUSE_MS, turn.signal)
      }
    }
  }
}

/** Groups neighbouring files that fit into one request and its answer. A round trip for each would take minutes. */
function toBatches(files: ContractFile[]): ContractFile[][] {
  const batches: ContractFile[][] = []
  let room = { files: 0, bytes: 0, pathBytes: 0 }
  for (const file of files) {
    const pathBytes = Buffer.byteLength(file.path)
    if (room.files === 0 || file.bytes > room.bytes || pathBytes > room.pathBytes) {
      batches.push([])
      room = { files: BATCH.files, bytes: PIECE_BYTES, pathBytes: BATCH.pathBytes }
    }
    batches.at(-1)?.push(file)
    room = { files: room.files - 1, bytes: room.bytes - file.bytes, pathBytes: room.pathBytes - pathBytes }
  }
  return batches
}

function checkPiece(file: ContractFile, offset: number, content: Uint8Array): Uint8Array {
  const { bytes, hash } = file
  if (content.length !== Math.min(PIECE_BYTES, bytes - offset)) throw wrongContent(file)
  if (content.length === bytes && blake3Hex(content) !== hash) throw wrongContent(file)
  return content
}

function wrongContent({ path }: ContractFile): CodecError {
  return new CodecError('malformed', `its ${path} is not the listed one; if the file was just changed, try again`)
}

/** @returns whether the file has its hash */
async function writePieces(
  path: string,
  file: ContractFile,
  getPiece: (offset: number) => Promise<Uint8Array>,
  locally: Turn['locally'] = (work) => work
): Promise<boolean> {
  const write = async (out: FileHandle): Promise<boolean> => {
    const hasher = createHasher()
    for (let offset = 0; offset < file.bytes; offset += PIECE_BYTES) {
      const content = await getPiece(offset)
      hasher.update(content)
      await locally(out.appendFile(content))
    }
    if (hasher.digest().toString('hex') !== file.hash) return false
    await locally(out.sync())
    return true
  }
  return await withOpen(locally(open(path, 'wx', file.executable ? 0o755 : 0o644)), write)
}
