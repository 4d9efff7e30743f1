/**
 * Writes a chain of ledgers into an archive, and verifies it while reading it back. Exports, backups and replays use
 * it.
 *
 * An archive need not start at ledger 1. It then proves its starting point as a light client would, by the milestones,
 * which are the ledgers that changed the config. These need only a link record: a ledger without its body.
 */

import {
  CodecError,
  decodeGenesis,
  decodeOutputList,
  EMPTY_OUTPUTS_ROOT,
  encodeGenesis,
  encodeOutputList,
  genesisLedger,
  LIMITS,
  networkIdOf,
  outputsRootOf,
  type ParsedRecord,
  parseLedgerRecord
} from '../../base/codec/index.ts'
import type { Verify } from '../../base/crypto/keys.ts'
import type { Certificate, ConsensusConfig, Genesis, Ledger, LedgerHeader, UserOutput } from '../../base/model/index.ts'
import type { ClosedLedger } from '../../storage/ledger/index.ts'
import {
  type AcceptedRecoveries,
  ConfigDates,
  checkClosedLedger,
  decodeLinkRecord,
  followVotes,
  inRuns,
  isDamage,
  type KeptLedgers,
  type KeptRange,
  type LedgerEntry,
  type LedgerLink,
  LINK_RECORD_BYTES,
  TrustChain,
  verifyAhead,
  verifyChain
} from '../../storage/ledger/index.ts'
import type { ArchiveReader, ArchiveWriter, Frame } from './archive.ts'
import { ArchiveError } from './errors.ts'

/**
 * The frames of a chain. The genesis comes first. If early ledgers are left out, link records follow for the base (the
 * ledger before the first) and for all earlier milestones. Then come the ledger records, each followed by the previous
 * ledger's outputs if they are kept. protocols/ledger.md defines the messages.
 */
export const LEDGER_FRAMES = { genesis: 1, base: 2, milestone: 3, ledger: 4, outputs: 5 } as const

const MAX_BYTES = new Map<number, number>([
  [LEDGER_FRAMES.genesis, LIMITS.genesisBytes],
  [LEDGER_FRAMES.base, LINK_RECORD_BYTES],
  [LEDGER_FRAMES.milestone, LINK_RECORD_BYTES],
  [LEDGER_FRAMES.ledger, LIMITS.recordBytes],
  [LEDGER_FRAMES.outputs, LIMITS.outputListBytes]
])

/** Returns the size limit of a chain's frame, or undefined for other frame types. */
export const ledgerFrameBytes = (type: number): number | undefined => MAX_BYTES.get(type)

export interface LedgerProgress {
  /** Called after each ledger. A file does not name its last ledger, so its reader tells the share of its bytes. */
  onProgress?: ((seq: number, last: number | null, share?: number) => void) | undefined
  /** An abort rejects with the signal's reason. */
  signal?: AbortSignal | undefined
}

/**
 * Writes the ledgers first..last, or none if `first` is `last` + 1. The store may stay in use meanwhile. Hashes catch
 * any damage, so no signature is verified again.
 *
 * @throws ArchiveError 'missing' when they are not all kept
 */
export async function writeLedgerFrames(
  archive: Pick<ArchiveWriter, 'write'>,
  store: KeptLedgers,
  { first, last }: KeptRange,
  { onProgress, signal }: LedgerProgress = {}
): Promise<void> {
  using _pin = await store.pin()
  checkRange(store, first, last)
  await archive.write(LEDGER_FRAMES.genesis, encodeGenesis(store.getGenesis() as Genesis))
  if (first > 1) await writeStart(archive, store, first - 1)
  let seq = first
  for await (const run of store.scan(first, last, { withOutputs: true })) {
    for (const { ledger, encode, outputsBefore } of run) {
      signal?.throwIfAborted()
      await archive.write(LEDGER_FRAMES.ledger, encode())
      const scanned = seq > first ? outputsBefore : 'none'
      const outputs = scanned === 'unread' ? await readOutputsBefore(store, ledger.header) : scanned
      if (outputs !== 'none') await archive.write(LEDGER_FRAMES.outputs, outputs)
      onProgress?.(seq, last)
      seq += 1
    }
  }
  if (seq <= last) throw new ArchiveError('missing', `ledger ${seq} is missing here`)
}

function checkRange(store: KeptLedgers, first: number, last: number): void {
  const kept = store.first()
  const tip = store.tip().seq
  if (first < kept) {
    throw new ArchiveError('missing', `ledger ${first} is not kept here any more: the oldest one is ${kept}`)
  }
  if (last > tip) throw new ArchiveError('missing', `ledger ${last} is not closed here: the last one is ${tip}`)
  if (first > last + 1) throw new ArchiveError('missing', `there is no ledger from ${first} to ${last}`)
}

async function writeStart(archive: Pick<ArchiveWriter, 'write'>, store: KeptLedgers, base: number): Promise<void> {
  const record = await store.linkRecord(base)
  if (record === null) throw new ArchiveError('missing', `ledger ${base} is missing here`)
  await archive.write(LEDGER_FRAMES.base, record)
  for await (const seq of store.milestoneSeqs()) {
    if (seq >= base) break
    const milestone = await store.linkRecord(seq)
    if (milestone === null) throw new ArchiveError('missing', `ledger ${seq} is missing here`)
    await archive.write(LEDGER_FRAMES.milestone, milestone)
  }
}

/** Outputs of an execution are certain once the next ledger has agreed on them. */
async function readOutputsBefore(store: KeptLedgers, { seq, result }: LedgerHeader): Promise<Uint8Array | 'none'> {
  const outputs = result.status === 'ok' ? await store.getOutputs(seq - 1) : null
  return outputs === null || result.outputsRoot === EMPTY_OUTPUTS_ROOT ? 'none' : encodeOutputList(outputs)
}

/** Returns the last ledger up to which `writeLedgerFrames` meets no damage, or the one before `first`. */
export async function findLastSound(store: KeptLedgers, first: number, signal?: AbortSignal): Promise<number> {
  let sound = first - 1
  const onProgress = (seq: number): void => {
    sound = seq
  }
  try {
    // No hash covers the list of milestones, without which a restore could not prove the first ledger.
    const start = await verifyChain(store, { to: first, trustsInputs: true })
    const range = { first, last: store.tip().seq }
    if (start.ok) await writeLedgerFrames({ write: async () => {} }, store, range, { onProgress, signal })
  } catch (error) {
    if (!isDamage(error) && !(error instanceof ArchiveError && error.code === 'missing')) throw error
  }
  return sound
}

/** A ledger's frames, decoded but not verified. */
interface Unverified extends ParsedRecord {
  outputs: Uint8Array | undefined
  size: number
}

export type ReadLedger = Required<ClosedLedger>

/** Reads a chain's frames. Hashes, links, configs and certificates are verified before a ledger is returned. */
export class LedgerFrames {
  readonly genesis: Genesis
  /** The link record of the ledger before the first, or null if the archive begins with ledger 1. */
  readonly base: Uint8Array | null
  readonly #baseEntry: LedgerEntry | null
  readonly #archive: ArchiveReader
  readonly #frames: FrameQueue
  readonly #trust: TrustChain
  readonly #dates: ConfigDates
  readonly #accepted: AcceptedRecoveries | undefined
  #previous: LedgerLink
  #ledgerBytes = 0
  #outputs = 0

  private constructor(
    archive: ArchiveReader,
    frames: FrameQueue,
    genesis: Genesis,
    base: Uint8Array | null,
    accepted?: AcceptedRecoveries
  ) {
    this.#accepted = accepted
    this.#archive = archive
    this.#frames = frames
    this.genesis = genesis
    this.base = base
    this.#trust = new TrustChain(genesis, accepted)
    this.#dates = new ConfigDates(genesis.config)
    this.#previous = genesisLedger(genesis)
    this.#baseEntry =
      base === null ? null : this.#decode('the ledger before the first one', () => decodeLinkRecord(base))
    if (this.#baseEntry?.header.seq === 0) throw this.#refuse('the ledger before the first one', 'it is ledger 0')
  }

  /** Reads up to the milestones. Like all methods here, it throws ArchiveError 'damaged' or 'not-proven'. */
  static async open(archive: ArchiveReader, frames: FrameQueue, accepted?: AcceptedRecoveries): Promise<LedgerFrames> {
    const first = await frames.take(LEDGER_FRAMES.genesis)
    if (first === null) throw archive.damaged('it does not say which network it belongs to')
    let genesis: Genesis
    try {
      genesis = decodeGenesis(first.payload)
    } catch (error) {
      if (error instanceof CodecError) throw archive.damaged(error.message)
      throw error
    }
    const base = await frames.take(LEDGER_FRAMES.base)
    return new LedgerFrames(archive, frames, genesis, base?.payload ?? null, accepted)
  }

  /** The last ledger read, at first the genesis or the base. */
  get link(): LedgerLink {
    return this.#previous
  }

  /** The config that the last ledger read has put or left in force. */
  get config(): ConsensusConfig {
    return this.#trust.config
  }

  /** The number of the archive's first ledger. */
  get first(): number {
    return (this.#baseEntry?.header.seq ?? 0) + 1
  }

  /** Describes the ledgers that were read so far. */
  report() {
    const { header, hash } = this.#previous
    const { milestones, recoveries } = this.#trust
    return {
      networkId: networkIdOf(this.genesis),
      /** Also names the validators after the last ledger. */
      fullNetworkId: this.#dates.fullIdOf(header.networkId),
      bytes: this.#archive.bytes,
      first: this.first,
      last: header.seq,
      lastHash: hash,
      /** Executions whose outputs are in the file. */
      outputs: this.#outputs,
      /** Ledgers that changed the config, also those before the first. */
      milestones,
      /** The recoveries among them; absent if there are none. */
      ...(recoveries.length > 0 && { recoveries })
    }
  }

  /** Reads the link records of the config changes before the base, and then verifies the base. */
  async *start(): AsyncGenerator<Uint8Array> {
    const base = this.#baseEntry
    for await (const payload of this.#frames.takeAll(LEDGER_FRAMES.milestone)) {
      const name = `the change of the config after ledger ${this.#trust.seq}`
      if (base === null) throw this.#refuse(name, 'there is no ledger after it')
      const entry = this.#decode(name, () => decodeLinkRecord(payload))
      this.#check(entry.header.seq, () => this.#trust.advance(entry))
      this.#dates.note(entry.header, this.config)
      yield payload
    }
    if (base === null) return
    const { seq } = base.header
    if (this.#trust.seq > seq) throw this.#refuse(`ledger ${this.#trust.seq}`, `it is behind the base, ledger ${seq}`)
    this.#check(seq, () => this.#trust.acceptBase(base))
    this.#previous = { header: base.header, hash: base.hash }
  }

  /** The share of the file's bytes that the ledgers read so far take. A stream has no known size, and gives 0. */
  get share(): number {
    return this.#archive.isStream ? 0 : this.#ledgerBytes / this.#archive.bytes
  }

  /** Yields the ledgers in order. Call `start` first. */
  async *ledgers(): AsyncGenerator<ReadLedger & { size: number }> {
    const runs = verifyAhead<Unverified>(inRuns(this.#readUnverified()), followVotes(this.config.unl))
    for await (const { run, verifying } of runs) {
      const verify = await verifying
      for (const record of run) yield this.#accept(record, verify)
    }
  }

  async *#readUnverified(): AsyncGenerator<Unverified> {
    let { seq } = this.#previous.header
    for await (const payload of this.#frames.takeAll(LEDGER_FRAMES.ledger)) {
      const { ledger, certificate } = this.#decode(`ledger ${++seq}`, () => parseLedgerRecord(payload))
      const outputs = (await this.#frames.take(LEDGER_FRAMES.outputs))?.payload
      yield { ledger, certificate, outputs, size: payload.length + (outputs?.length ?? 0) }
    }
  }

  #accept(record: Unverified, verify: Verify): ReadLedger & { size: number } {
    const { ledger, outputs, size } = record
    const certificate = this.#decode(`ledger ${this.#previous.header.seq + 1}`, () =>
      record.certificate(this.config.unl)
    )
    this.#check(ledger.header.seq, () =>
      checkClosedLedger(ledger, certificate, this.#previous, this.config, this.#accepted, verify)
    )
    const outputsBefore = outputs === undefined ? null : this.#outputsBefore(ledger, outputs)
    if (ledger.config !== null) this.#advance(ledger, certificate)
    this.#previous = { header: ledger.header, hash: ledger.hash }
    this.#ledgerBytes += size
    if (outputsBefore !== null) this.#outputs++
    return { ledger, certificate, outputsBefore, size }
  }

  #advance({ header, hash, config }: Ledger, certificate: Certificate): void {
    this.#check(header.seq, () => this.#trust.advance({ header, hash, config, certificate: () => certificate }))
    this.#dates.note(header, this.config)
  }

  #outputsBefore({ header }: Ledger, bytes: Uint8Array): UserOutput[] {
    const seq = header.seq - 1
    const name = `outputs of ledger ${seq}`
    const outputs = this.#decode(name, () => decodeOutputList(bytes))
    const isAgreed = header.result.status === 'ok' && outputsRootOf(outputs) === header.result.outputsRoot
    if (!isAgreed) throw this.#refuse(name, `they are not those that ledger ${header.seq} agreed on`)
    if (seq < this.first) throw this.#refuse(name, 'the ledger is not there')
    return outputs
  }

  #decode<T>(name: string, decode: () => T): T {
    try {
      return decode()
    } catch (error) {
      if (error instanceof CodecError) throw this.#refuse(name, error.message)
      throw error
    }
  }

  #check(seq: number, validate: () => string | null): void {
    const name = `ledger ${seq}`
    const problem = this.#decode(name, validate)
    if (problem !== null) throw this.#refuse(name, problem)
  }

  #refuse(name: string, what: string): ArchiveError {
    return new ArchiveError('not-proven', `${this.#archive.path} holds no proven chain: ${name}: ${what}.`)
  }
}

/** Reads frames with a lookahead. */
export class FrameQueue {
  readonly #frames: AsyncGenerator<Frame>
  /** The frames that were read ahead or put back, the next one last. */
  #ahead: Frame[] = []

  constructor(frames: AsyncGenerator<Frame>) {
    this.#frames = frames
  }

  /** The next frame when it is of this type, else null. */
  async take(type: number): Promise<Frame | null> {
    const frame = await this.peek()
    if (frame?.type !== type) return null
    this.#ahead.pop()
    return frame
  }

  putBack(frames: Frame[]): void {
    this.#ahead = this.#ahead.concat(frames.toReversed())
  }

  /** Yields the payloads of the next frames, as long as they have this type. */
  async *takeAll(type: number): AsyncGenerator<Buffer> {
    for (let frame = await this.take(type); frame !== null; frame = await this.take(type)) yield frame.payload
  }

  /** Returns the next frame without consuming it, or null at the end. */
  async peek(): Promise<Frame | null> {
    if (this.#ahead.length === 0) {
      const { value, done } = await this.#frames.next()
      if (done !== true) this.#ahead.push(value)
    }
    return this.#ahead.at(-1) ?? null
  }

  async close(): Promise<void> {
    await this.#frames.return(undefined)
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }
}
