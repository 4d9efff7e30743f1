/**
 * Supplies the ledgers for `hp-p2p replay`. The agreed result of a ledger's execution is recorded in the next ledger,
 * so this file reads one ledger ahead, and yields each ledger together with its result.
 */
import { rm } from 'node:fs/promises'
import { EMPTY_OUTPUTS_ROOT } from '../../../base/codec/index.ts'
import type {
  AgreedResult,
  ConsensusConfig,
  Hash,
  Ledger,
  LedgerHeader,
  UserOutput
} from '../../../base/model/index.ts'
import { newScratchPath, readRecoveries } from '../../../config/index.ts'
import { isSkipped } from '../../../engine/run/run.ts'
import { ArchiveReader } from '../../../operator/backup/archive.ts'
import { FrameQueue, LedgerFrames, ledgerFrameBytes } from '../../../operator/backup/ledger-frames.ts'

/** The ledgers of a node, running or not. */
export interface LedgerSource {
  /** The oldest kept ledger, and the newest. */
  first: number
  tip: number
  /** The root of the state on which a kept ledger was executed. */
  rootAt(seq: number): Promise<Hash>
  export(path: string, range: { from: number; to: number }): Promise<unknown>
}

/** A ledger, and what the next ledger agreed about its execution. */
export interface AgreedLedger {
  ledger: Ledger
  previous: LedgerHeader
  config: ConsensusConfig
  contractId: string
  isSkipped: boolean
  agreed: AgreedResult
  /** The execution had no effect, and a later ledger ran its inputs again. */
  isRepeated: boolean
  /** The config that the next ledger put in force. */
  nextConfig: ConsensusConfig
  /** Null if this node lacks the agreed outputs. */
  outputs: UserOutput[] | null
}

/** Reads ledgers through an export. That verifies their certificates, and leaves the node free to run or stop. */
export async function* readAgreed(
  source: LedgerSource,
  { dir, from, to, signal }: { dir: string; from: number; to: number; signal: AbortSignal }
): AsyncGenerator<AgreedLedger> {
  const path = newScratchPath(dir, 'replay')
  await using archive = await source
    .export(path, { from, to: to + 1 })
    .then(() => ArchiveReader.open(path, 'ledgers', signal))
    .finally(() => rm(path, { force: true }))
  const queue = new FrameQueue(archive.frames(ledgerFrameBytes))
  const frames = await LedgerFrames.open(archive, queue, new Set(await readRecoveries(dir)))
  for await (const _ of frames.start());
  const base = frames.link.header
  const { contractId } = frames.genesis
  let waiting: Pick<AgreedLedger, 'ledger' | 'previous' | 'config' | 'isSkipped'> | undefined
  for await (const { ledger, outputsBefore } of frames.ledgers()) {
    const agreed = ledger.header.result
    const outputs = agreed.outputsRoot === EMPTY_OUTPUTS_ROOT ? [] : outputsBefore
    const isRepeated = ledger.header.retry?.repeats === true
    if (waiting !== undefined) yield { ...waiting, contractId, agreed, isRepeated, outputs, nextConfig: frames.config }
    const previous: Ledger['header'] = waiting?.ledger.header ?? base
    const { config } = frames
    waiting = { ledger, previous, config, isSkipped: await isSkipped(ledger, config, async () => previous) }
  }
}
