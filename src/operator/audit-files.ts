/**
 * Turns an operator's exports and backups into a node directory that `replay` can read. The auditor trusts only the
 * network's id, and nothing in the files:
 *
 * - The ledgers are certified from the genesis on, by validators to whom the id leads, and users have signed their requests.
 * - Each state has the root that its ledger names, and each deployed program the hash that the validators approved.
 * - Of the operator's hp.cfg only the original program's command is used. So the files cannot weaken the sandbox, or
 *   accept a recovery.
 *
 * No ledger names the original program. Its hash is reported, for the auditor to compare.
 */
import { readFile, rename, rm } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import * as v from 'valibot'
import { networkIdOf } from '../base/codec/index.ts'
import type { Certificate, Genesis, Hash, LedgerHeader } from '../base/model/index.ts'
import { type NamedValidators, type NetworkId, parseNetworkId, prefixOf } from '../base/model/network-id.ts'
import { ifThere, makeDirs, removeAll } from '../base/util/files.ts'
import {
  contractPaths,
  createContractDir,
  loadConfig,
  NEED_KEYS,
  type NodeConfig,
  ownVariables,
  variableOf
} from '../config/index.ts'
import { withLedgerStore } from '../engine/replication/stopped.ts'
import { ProgramStore } from '../governance/deploy/store.ts'
import { chooseJoinedCommand } from '../governance/programs/command.ts'
import { describeFiles } from '../governance/programs/files.ts'
import { manifestHash } from '../governance/programs/manifest.ts'
import { commandOf } from '../governance/programs/published.ts'
import {
  decodeLinkRecord,
  type KeptRange,
  type LedgerStore,
  type Recovery,
  verifyChain
} from '../storage/ledger/index.ts'
import { checkpointAt, checkpointsDir, EMPTY_ROOT, hashState } from '../storage/state/index.ts'
import { ArchiveReader, isBackupFile } from './backup/archive.ts'
import { ArchiveError } from './backup/errors.ts'
import { importFrames } from './backup/ledger-file.ts'
import { FrameQueue, LedgerFrames, type LedgerProgress } from './backup/ledger-frames.ts'
import { backupFrameBytes } from './backup/restore.ts'
import { unpackFiles } from './backup/unpack.ts'
import { importPrograms, listProgramUses } from './export-programs.ts'

const COMMAND = v.pipe(
  v.string(),
  v.parseJson(),
  v.object({
    binary: v.string(),
    binargs: v.optional(v.union([v.string(), v.array(v.string())]), []),
    binsettings: v.optional(v.array(v.string()), [])
  })
)

export interface AuditOrder extends LedgerProgress {
  files: string[]
  /** The full id. */
  network: string
  recoveries: Hash[]
  /** The secret keys of age, for encrypted backups. */
  identities: string[]
  /** Default: the first ledger of the exports, or without any the oldest whose state is there. */
  from?: number | undefined
  /** Default: the last ledger whose result is there. */
  to?: number | undefined
}

/** What an audit covers. */
export interface AuditPeriod {
  from: number
  to: number
  /** The times of these two ledgers, in ISO 8601. */
  fromTime: string
  toTime: string
  programs: (KeptRange & { hash: Hash; isOriginal: boolean })[]
  recoveries: Recovery[]
}

interface OpenedFile {
  path: string
  isBackup: boolean
  /** Holds its programs and its state. */
  dir: string
  stateSeq: number | null
  /** The original program's. */
  command: v.InferOutput<typeof COMMAND> | null
  frames: LedgerFrames
  /** Throws if anything follows an export's ledgers. */
  checkEnd(): Promise<void>
}

/** @param folder a new folder, in which the node directory is made @throws ArchiveError, ConfigError */
export async function openAudit(
  order: AuditOrder,
  folder: string
): Promise<{ config: NodeConfig; period: AuditPeriod }> {
  const id = parseNetworkId(order.network) as NetworkId & { named: NamedValidators }
  await using readers = new AsyncDisposableStack()
  const files: OpenedFile[] = []
  for (const [index, path] of order.files.entries()) {
    const file = await openFile(path, join(folder, `file-${index + 1}`), order, readers)
    const found = networkIdOf(file.frames.genesis)
    if (found !== id.bare) throw new ArchiveError('other-network', `${path} belongs to another network, ${found}`)
    files.push(file)
  }
  files.sort((a, b) => a.frames.first - b.frames.first)
  const dir = join(folder, 'node')
  const { config, originalHash } = await createNode(dir, files, order.recoveries)
  return await withLedgerStore(dir, async (store) => {
    for (const file of files) await addLedgers(store, file, order)
    const recoveries = await requireNamedSigners(store, id.named)
    const range = chooseRange(store, files, await addStates(dir, store, files), order)
    const { problem } = await verifyChain(store, { from: range.first, ...(order.signal && { signal: order.signal }) })
    if (problem !== null) throw new ArchiveError('not-proven', `ledger ${problem.seq} is not proven: ${problem.what}`)
    const programs = await addPrograms(dir, store, files, range, originalHash)
    for (const file of files) await removeAll(file.dir)
    const timeOf = async (seq: number) => new Date(((await store.header(seq)) as LedgerHeader).timeMs).toISOString()
    const times = { fromTime: await timeOf(range.first), toTime: await timeOf(range.last) }
    return { config, period: { from: range.first, to: range.last, ...times, programs, recoveries } }
  })
}

async function openFile(
  path: string,
  dir: string,
  order: AuditOrder,
  readers: AsyncDisposableStack
): Promise<OpenedFile> {
  const isBackup = await isBackupFile(path)
  const kind = isBackup ? 'backup' : 'ledgers'
  const archive = readers.use(await ArchiveReader.open(path, kind, order.signal, order.identities))
  const queue = readers.use(new FrameQueue(archive.frames(backupFrameBytes)))
  const stateSeq = await unpackFiles(archive, queue, dir)
  const text = await ifThere(readFile(contractPaths(dir).config, 'utf8'))
  // It may hold the node's key.
  await rm(contractPaths(dir).config, { force: true })
  const parsed = text === null ? null : v.safeParse(COMMAND, text)
  if (parsed?.success === false) throw archive.damaged("the original program's command is invalid")
  const frames = await LedgerFrames.open(archive, queue, new Set(order.recoveries))
  const checkEnd = async (): Promise<void> => {
    const left = isBackup ? null : await queue.peek()
    if (left !== null) throw archive.damaged(`a part of type ${left.type} is out of order`)
  }
  return { path, isBackup, dir, stateSeq, command: parsed?.output ?? null, frames, checkEnd }
}

/** The node has a throwaway key. The auditor's variables may grant what a program needs, except for the network. */
async function createNode(dir: string, files: OpenedFile[], recoveries: Hash[]) {
  const source = files.find(({ command }) => command !== null)
  const { binsettings = [], ...command } = source?.command ?? {}
  await createContractDir(dir, { ...command, extra: { binsettings, recoveries }, variables: {} })
  const granted = NEED_KEYS.filter((key) => key !== 'sandboxnetwork').map(variableOf)
  const variables = Object.fromEntries(Object.entries(ownVariables()).filter(([name]) => granted.includes(name)))
  const config = await loadConfig(dir, { checkFiles: false, variables })
  config.consensus = (files[0] as OpenedFile).frames.genesis.config
  if (source === undefined) return { config, originalHash: null }
  await rename(contractPaths(source.dir).bin, contractPaths(dir).bin)
  const original = commandOf(config)
  // The operator's interpreter may lie elsewhere on this machine.
  config.contract.binary = resolve(dir, (await chooseJoinedCommand(original)).command)
  return { config, originalHash: manifestHash({ ...original, files: await describeFiles(dir) }) }
}

async function addLedgers(
  store: LedgerStore,
  { path, frames, checkEnd }: OpenedFile,
  progress: LedgerProgress
): Promise<void> {
  const next = store.getGenesis() === null ? frames.first : store.tip().seq + 1
  if (frames.first > next) {
    const lack = `no file has the ledgers ${next} to ${frames.first - 1}`
    throw new ArchiveError('missing', `${lack}: ask for a \`ledger export --from ${next - 1 || 1}\``)
  }
  await importFrames(store, frames, path, progress)
  await checkEnd()
}

/**
 * Anybody who once had a quorum can certify a chain of their own from the genesis. So the validators whom the id names
 * must have signed the last ledger, or a change of the config after they took office (protocols/receipts.md).
 *
 * @returns the recoveries in the chain. The store has taken only accepted ones.
 */
async function requireNamedSigners(store: LedgerStore, named: NamedValidators): Promise<Recovery[]> {
  const isByNamed = (certificate: Certificate | null): boolean => {
    const signers = new Set(certificate?.signatures.map(({ validator }) => prefixOf(validator)))
    return signers.intersection(new Set(named.prefixes)).size >= named.needed
  }
  const recoveries: Recovery[] = []
  let isProven = false
  let { unl } = (store.getGenesis() as Genesis).config
  for await (const record of store.milestones()) {
    const { header, hash, config, certificate } = decodeLinkRecord(record)
    const isRecovery = config?.recoveredAt === header.seq
    if (isRecovery) recoveries.push({ seq: header.seq, hash })
    isProven ||= header.seq > named.since && (isRecovery || isByNamed(certificate(unl)))
    unl = config?.unl ?? unl
  }
  const tip = store.tip().seq
  // The signatures of a recovery are not verified.
  if (isProven || (recoveries.at(-1)?.seq !== tip && isByNamed(await store.certificate(tip)))) return recoveries
  const why =
    tip <= named.since
      ? `they end at ledger ${tip}: ask for an export that reaches beyond ledger ${named.since}`
      : 'they may be forged'
  throw new ArchiveError('not-proven', `the validators in the network's id have not signed these ledgers, and ${why}`)
}

/** Makes each file's state a checkpoint. Returns the ledgers at which a replay can start. */
async function addStates(dir: string, store: LedgerStore, files: OpenedFile[]): Promise<number[]> {
  const rootAt = async (seq: number) => (await store.header(seq))?.result.stateRoot
  const starts = new Set((await rootAt(store.first())) === EMPTY_ROOT ? [store.first()] : [])
  await makeDirs(checkpointsDir(dir))
  for (const { path, dir: unpacked, stateSeq } of files) {
    if (stateSeq === null) continue
    const seq = Math.max(stateSeq, store.first())
    const { state } = contractPaths(unpacked)
    if ((await hashState(state)).root !== (await rootAt(seq)))
      throw new ArchiveError('not-proven', `the state in ${path} is not the one on which ledger ${seq} ran`)
    if (!starts.has(seq)) await rename(state, checkpointAt(dir, seq, 0).path)
    starts.add(seq)
  }
  return [...starts]
}

/** A ledger that an export names is never left out silently, or the operator could choose what is audited. */
function chooseRange(store: LedgerStore, files: OpenedFile[], starts: number[], { from, to }: AuditOrder): KeptRange {
  const oldest = starts.length === 0 ? null : Math.min(...starts)
  const first = from ?? files.find(({ isBackup }) => !isBackup)?.frames.first ?? oldest ?? store.first()
  const newest = store.tip().seq - 1
  const last = to ?? newest
  if (Math.max(first, last) > newest) {
    const lack = `no file has the result of ledger ${Math.max(first, last)}, which the next ledger records`
    throw new ArchiveError('missing', `${lack}: ask for a later \`ledger export\``)
  }
  if (first > last) throw new ArchiveError('missing', `the files begin with ledger ${first}, after --to ${last}`)
  if (oldest === null || first < oldest) {
    const later = oldest === null ? '' : `, or begin with --from ${oldest}`
    throw new ArchiveError(
      'missing',
      `no file has the state of ledger ${first}: ask for a backup from then or before${later}`
    )
  }
  return { first, last }
}

async function addPrograms(
  dir: string,
  store: LedgerStore,
  files: OpenedFile[],
  range: KeptRange,
  originalHash: Hash | null
): Promise<AuditPeriod['programs']> {
  for (const file of files) await importPrograms(dir, file.dir, store)
  const kept = await new ProgramStore(dir).list()
  return (await listProgramUses(store, range)).map(({ deployed, first, last }) => {
    const hash = deployed === null ? originalHash : kept.find((each) => each === deployed)
    if (hash) return { first, last, hash, isOriginal: deployed === null }
    const lack = `no file has ${deployed === null ? 'the original program' : `program ${deployed}`} intact`
    const remedy = 'ask for a `ledger export` of this release, or a later backup'
    throw new ArchiveError('missing', `${lack}, which executed ledgers ${first} to ${last}: ${remedy}`)
  })
}
