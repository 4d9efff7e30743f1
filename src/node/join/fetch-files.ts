import { mkdir, open } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { CodecError, decodeCanonical, hashToBytes } from '../../codec/index.js'
import * as pb from '../../codec/pb/join.js'
import type { Hash, PublicKey } from '../../consensus/types.js'
import { createHasher } from '../../crypto/index.js'
import { withOpen } from '../../files.js'
import { type Network, RequestError, type RequestOptions } from '../../network/index.js'
import { NodeError } from '../errors.js'
import {
  type ContractFile,
  type ContractManifest,
  decodeManifest,
  MANIFEST_BYTES_MAX,
  PIECE_BYTES
} from './contract-files.js'
import { JOIN_SERVICES } from './join-services.js'

const PIECE_TIMEOUTS = { firstByteMs: 10_000, totalMs: 30_000 }

export interface FileSource {
  network: Pick<Network, 'request'>
  peer: PublicKey
  /** A deployed program. Without it, the peer's original program is meant. */
  program?: Hash
}

function send(
  { network, peer, program }: FileSource,
  request: { path: string; offset: number },
  options: RequestOptions
): Promise<Uint8Array> {
  const body = pb.ContractRequest.encode(
    program === undefined ? request : { ...request, program: hashToBytes(program) }
  )
  return network.request(peer, program === undefined ? JOIN_SERVICES.contract : JOIN_SERVICES.program, body, options)
}

export async function fetchManifest(source: FileSource, signal: AbortSignal): Promise<ContractManifest> {
  const request = { path: '', offset: 0 }
  const answer = await withRetries('its contract', () =>
    send(source, request, {
      maxResponseBytes: MANIFEST_BYTES_MAX,
      timeouts: { firstByteMs: 60_000, totalMs: 90_000 },
      signal
    })
  )
  try {
    return decodeManifest(answer)
  } catch (error) {
    if (error instanceof CodecError) throw new NodeError(`the node tells nonsense of its contract: ${error.message}`)
    throw error
  }
}

export async function fetchFiles(
  parts: FileSource & { dir: string },
  files: ContractFile[],
  signal: AbortSignal
): Promise<void> {
  for (const file of files) {
    const path = join(parts.dir, ...file.path.split('/'))
    await mkdir(dirname(path), { recursive: true })
    await withOpen(open(path, 'wx', file.executable ? 0o755 : 0o644), async (out) => {
      const hasher = createHasher()
      for (let offset = 0; offset < file.bytes; ) {
        const content = await fetchPiece(parts, file, offset, signal)
        hasher.update(content)
        await out.appendFile(content)
        offset += content.length
      }
      if (hasher.digest().toString('hex') !== file.hash) {
        throw new NodeError(`${file.path} of the contract changed while it was fetched: try again`)
      }
      await out.sync()
    })
  }
}

async function fetchPiece(
  source: FileSource,
  { path, bytes }: ContractFile,
  offset: number,
  signal: AbortSignal
): Promise<Uint8Array> {
  const request = { path, offset }
  const options = { maxResponseBytes: PIECE_BYTES + 64, timeouts: PIECE_TIMEOUTS, signal }
  const answer = await withRetries(path, () => send(source, request, options))
  const { content } = decodeCanonical(pb.ContractPiece, answer, { maxBytes: PIECE_BYTES + 64, name: path })
  const expected = Math.min(PIECE_BYTES, bytes - offset)
  if (content.length !== expected) {
    throw new NodeError(`${path} of the contract changed while it was fetched: try again`)
  }
  return content
}

async function withRetries<T>(what: string, ask: () => Promise<T>): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await ask()
    } catch (error) {
      if (!(error instanceof RequestError)) throw error
      if (error.code !== 'rate-limited' || attempt >= 20) {
        throw new NodeError(`the node did not hand over ${what}: ${error.message}`)
      }
      await delay(250)
    }
  }
}
