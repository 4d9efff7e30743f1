/**
 * What a running node serves to nodes that join: the files of its original program (protocol `contract`), and a
 * starting point in the chain (protocol `start`). The starting point is a recent ledger, called the base, with the
 * milestones before it. Milestones are the ledgers that changed the config, so they let the new node verify the base
 * from the genesis without the ledgers between. protocols/join.md has the rules, and prepare.ts is the client.
 */

import type { Logger } from 'pino'
import { CodecError, checkInteger, decodeCanonical, encodeGenesis, LIMITS } from '../../base/codec/index.ts'
import * as pb from '../../base/codec/pb/join.ts'
import type { Genesis } from '../../base/model/index.ts'
import { NodeError } from '../../base/util/node-error.ts'
import { messageOf } from '../../base/util/thrown.ts'
import type { NodeConfig } from '../../config/index.ts'
import { readRequest } from '../../network/fetch/read-request.ts'
import { JOIN_SERVICES } from '../../network/fetch/service-names.ts'
import { type Network, RequestError } from '../../network/index.ts'
import { LINK_RECORD_BYTES, type SharedLedgers } from '../../storage/ledger/index.ts'
import { encodeManifest, MANIFEST_BYTES_MAX } from '../programs/manifest.ts'
import { readManifest, readPiece } from '../programs/published.ts'
import { allowQuickStart } from './quick-start.ts'

const REQUEST_BYTES = 2048
/** One request names at most this many files, whose paths take at most this many bytes. */
export const BATCH = { files: 128, pathBytes: 32 * 1024 }
const FILE_REQUEST_BYTES = REQUEST_BYTES + BATCH.pathBytes
/** How long the manifest is cached, because building it reads all of bin/. */
const MANIFEST_KEPT_MS = 10_000
/** A new node fetches files sequentially, and needs less than 100 MB/s. */
const CONTRACT_RATE = { perSecond: 200, burst: 400 }
const WITHHELD_SHOWN = 5
const START_RATE = { perSecond: 1, burst: 5 }

/** Encodes the invitation for nodes that want to join. */
export function invitationOf(genesis: Genesis, seq: number): Uint8Array {
  return pb.Invitation.encode({ genesis: Uint8Array.from(encodeGenesis(genesis)), seq })
}

/** Serves the contract's files and the starting ledger to new nodes. */
export async function serveJoining(
  network: Network,
  config: NodeConfig,
  ledgers: SharedLedgers,
  log: Logger
): Promise<void> {
  await serveFiles(network, JOIN_SERVICES.contract, createContractService(config, log))
  const limits = {
    maxRequestBytes: REQUEST_BYTES,
    maxResponseBytes: LINK_RECORD_BYTES,
    rateLimit: START_RATE,
    parallel: { perPeer: 1, observers: 4 }
  }
  await network.handle(JOIN_SERVICES.start, 1, limits, (request) => serveStart(ledgers, request))
  await network.handle(JOIN_SERVICES.quickStart, 1, limits, async (request) =>
    allowQuickStart(ledgers, await countWanted(ledgers, request))
  )
}

/**
 * Supplies a program's manifest and files. `program` comes from the peer's request and has not been validated. Throw a
 * NodeError or CodecError to refuse the request.
 */
export interface FileService {
  manifest(program: Uint8Array): Promise<Uint8Array>
  piece(program: Uint8Array, paths: string[], offset: number): Promise<Uint8Array>
}

/** Registers a rate-limited protocol that serves a manifest and its files. Deployed programs use it too. */
export async function serveFiles(network: Network, name: string, service: FileService): Promise<void> {
  const limits = {
    maxRequestBytes: FILE_REQUEST_BYTES,
    maxResponseBytes: MANIFEST_BYTES_MAX,
    rateLimit: CONTRACT_RATE,
    parallel: { perPeer: 4, observers: 16 }
  }
  await network.handle(name, 1, limits, async (request) => {
    try {
      const { program, path, offset, more } = decodeCanonical(pb.ContractRequest, request, {
        maxBytes: FILE_REQUEST_BYTES,
        name: 'contract request',
        limits: { more: BATCH.files - 1 }
      })
      if (path === '') return await service.manifest(program)
      checkInteger(offset, 0, more.length === 0 ? Number.MAX_SAFE_INTEGER : 0, 'contract request: offset')
      const content = await service.piece(program, [path, ...more], offset)
      return pb.ContractPiece.encode({ content: Uint8Array.from(content) })
    } catch (error) {
      if (error instanceof NodeError || error instanceof CodecError) throw new RequestError('refused', error.message)
      throw error
    }
  })
}

function createContractService(config: NodeConfig, log: Logger): FileService {
  let cached: Promise<Uint8Array> | null = null
  /** The last warning about withheld files. It is not repeated, so that peers cannot fill the log by asking. */
  let lastWithheld = ''
  const read = async (): Promise<Uint8Array> => {
    const withheld: string[] = []
    const manifest = await readManifest(config, (words) => withheld.push(words))
    const words = withheld.sort().slice(0, WITHHELD_SHOWN).join('; ')
    if (words !== '' && words !== lastWithheld) log.warn(`new nodes do not get all of bin/: ${words}`)
    lastWithheld = words
    return encodeManifest(manifest)
  }
  const manifest = (): Promise<Uint8Array> => {
    if (cached !== null) return cached
    cached = read()
    cached.then(
      () => setTimeout(() => (cached = null), MANIFEST_KEPT_MS).unref(),
      (error: unknown) => {
        log.warn(`the contract cannot be handed to new nodes: ${messageOf(error)}`)
        cached = null
      }
    )
    return cached
  }
  return { manifest, piece: (_, paths, offset) => readPiece(config, paths, offset) }
}

async function countWanted(ledgers: SharedLedgers, request: Uint8Array): Promise<number> {
  const { ledgers: count, spanMs } = readRequest(() =>
    decodeCanonical(pb.StartRequest, request, { maxBytes: REQUEST_BYTES, name: 'start request' })
  )
  const { seq: tip, timeMs } = ledgers.tipLink().header
  return spanMs > 0 ? tip + 1 - (await ledgers.firstSince(timeMs - spanMs)) : count
}

/** Yields the milestones before the base, and then the base. Yields nothing if the new node starts from the genesis. */
export async function* serveStart(ledgers: SharedLedgers, request: Uint8Array): AsyncGenerator<Uint8Array> {
  const tip = ledgers.tip().seq
  const wanted = await countWanted(ledgers, request)
  const base = chooseBase(ledgers.first(), tip, wanted)
  if (base < 1) return
  for await (const seq of ledgers.milestoneSeqs()) {
    if (seq >= base) break
    const record = await ledgers.linkRecord(seq)
    if (record !== null) yield record
  }
  const record = await ledgers.linkRecord(base)
  if (record === null) throw new RequestError('refused', `ledger ${base} is not kept any more: ask again`)
  yield record
}

/**
 * Chooses the ledger after which a new node begins. It lies at least 64 ledgers before the tip, because a validator
 * votes only if it has the last 64. With a later base, the new node would have to wait for more ledgers, and none would
 * close if the quorum needed its vote.
 *
 * @param first the oldest ledger that is kept whole
 * @returns 0 to begin at the genesis
 */
export function chooseBase(first: number, tip: number, wanted: number): number {
  const latest = tip - LIMITS.forwardLedgers
  if (first === 1) return Math.max(0, Math.min(latest, tip - wanted))
  if (first - 1 > latest)
    throw new RequestError('refused', 'this node has too few ledgers itself yet: ask again, or another')
  // Only the newer half is offered, because the oldest ledgers may be pruned before they are fetched.
  const oldest = first - 1 + Math.floor((tip - first + 1) / 2)
  return Math.min(latest, Math.max(oldest, tip - wanted))
}
