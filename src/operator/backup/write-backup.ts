/**
 * Implements `hp-p2p backup`, also while the node runs. It pins the last agreed state and the stored ledgers, so that
 * neither commits nor pruning change them while they are written. restore.ts reads the file. See protocols/backup.md.
 *
 * A backup shows the moment at which its state was pinned. Ledgers that close later are left out, because only an
 * execution with the same result could bring the state up to them, and an execution need not be repeatable.
 */

import { randomUUID } from 'node:crypto'
import { open, readdir, readlink, stat } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { hasWork } from '../../base/codec/index.ts'
import type { Hash, LedgerHeader, PublicKey } from '../../base/model/index.ts'
import { WEBHOOKS_META } from '../../base/model/webhook.ts'
import { listIfThere, readPieces, withOpen } from '../../base/util/files.ts'
import { VERSION } from '../../base/util/package.ts'
import { errorCodeOf, messageOf } from '../../base/util/thrown.ts'
import { contractPaths, findOriginalRoot, type NodeConfig } from '../../config/index.ts'
import { readDefaultName } from '../../config/names.ts'
import type { SavedPeers } from '../../network/peers/saved-peers.ts'
import { type KeptRange, type Pending, readHeld, type SharedLedgers } from '../../storage/ledger/index.ts'
import { checkLinkTarget, type PinnedState, type SharedState, StateError } from '../../storage/state/index.ts'
import { describeAwaited } from '../admin-api/history-words.ts'
import type { BackupRequest, BackupResult } from '../admin-api/index.ts'
import { type ArchiveTarget, type ArchiveWriter, VERSIONS, writeArchive } from './archive.ts'
import { BACKUP_FRAMES, checkEntryPath, PIECE_BYTES_MAX, PROGRAMS, writeEntry, writeFileEntry } from './entries.ts'
import { ArchiveError, toArchiveError } from './errors.ts'
import { formatHashes, formatLabel, formatPair, LACKS } from './label.ts'
import { findLastSound, type LedgerProgress, writeLedgerFrames } from './ledger-frames.ts'
import { OBSERVERS_MAX, savedMetas } from './metas.ts'
import { type ProgramCheck, requireProgram } from './needed-programs.ts'
import { outlineOriginal } from './original-outline.ts'
import { checkBackupFolder } from './place.ts'
import { PrivateFiles } from './private-files.ts'
import type { Contents } from './retention.ts'
import { saveCertificate } from './saved-certificate.ts'
import { readSavedSettings } from './saved-settings.ts'
import { hashRecipients, hashSecrets } from './secrets.ts'
import { writeState } from './state-entries.ts'

/** This many ledgers below the tip are searched for the state's root. */
const ROOTS_TRIED = 10_000
const POLL_MS = 25
const INTEGRATIONS = 'cfg/integrations.json'
const NO_AGREED_STATE =
  'there is no agreed state of a kept ledger here: run the node until it is in sync, and try again'
const DEPLOYED_MEANWHILE = 'a program was deployed during the backup: try again'

/** The open parts of a node, which may stay in use during the backup. */
export interface BackupParts {
  /** The node directory. */
  dir: string
  ledgers: SharedLedgers
  state: SharedState
  savePeers?(): Promise<SavedPeers>
  /** What a running node has in memory. Its files may have lost that. */
  running?: { config: NodeConfig; integrations: string | null; absentAtStart: string[] }
}

export interface BackupOptions
  extends LedgerProgress,
    ProgramCheck,
    Pick<BackupRequest, 'keys' | 'recipients' | 'allowMissingProgram'> {
  /** How long a running node may take to commit what it has answered so far. The default is 0. */
  patienceMs?: number | undefined
  /** The observers that are connected to a running node. */
  observers?: PublicKey[] | undefined
  /** Is called even if the backup then turns out not to fit on its disk. */
  onContents?(contents: Contents): void
}

/** JSON of the manifest frame. */
export interface Manifest {
  /** Random, because two backups of one ledger can have different outputs. Older backups lack the field. */
  id?: string | undefined
  /** The version of the program that wrote the backup. */
  version: string
  networkId: Hash
  /** The ledger that agreed on the state. */
  seq: number
  stateRoot: Hash
  keys: boolean
  /** See label.ts, which expects it right after `keys`. Older backups lack the field. */
  ledgers?: string
  /** True if the private files were saved, even if there were none. Older backups lack the field. */
  privateFiles: boolean
  /** Present if the program in force was missing or damaged. */
  lacksProgram?: true
  /** These nodes may have a newer backup. */
  observers: PublicKey[]
  /** Present if the node was still to fetch older ledgers. The restored node goes on with that. */
  awaited?: Pending
  /** Backups of release 0.13 lack these three. */
  peers?: SavedPeers | undefined
  /** The name that the node announces unless hp.cfg gives one. */
  defaultName?: string | undefined
  /** The guests that an earlier restore still held. */
  heldGuests?: PublicKey[] | undefined
  /** See `PrivateFiles.tlsLinks`. */
  tlsLinks?: Record<string, string> | undefined
}

/**
 * Writes hp.cfg, the contract's programs, the last agreed state, the private files, the ledgers, the approvals, the
 * guests and the known peers into a stream, or into one new file that only its owner can read.
 *
 * @throws ArchiveError 'exists', 'io', 'missing'
 */
export async function writeBackup(
  parts: BackupParts,
  target: ArchiveTarget,
  options: BackupOptions = {}
): Promise<BackupResult> {
  const { ledgers, state } = parts
  const ofPlace =
    options.keys === false || typeof target !== 'string' ? [] : await checkBackupFolder(parts.dir, dirname(target))
  using _pin = await ledgers.pin()
  try {
    // A cursor that is read later would be beyond the saved ledgers, and a restored node would take that for a fork.
    const webhooks = await ledgers.getMeta(WEBHOOKS_META)
    const tip = ledgers.tipLink().header
    await awaitCommit(parts, hasWork(tip) ? tip.seq + 1 : tip.seq, options)
    using pinned = await state.pin()
    if (pinned === undefined) throw new ArchiveError('missing', NO_AGREED_STATE)
    const result = await writePinned(parts, target, options, pinned, tip.seq, webhooks)
    return { ...result, notes: [...(result.sha256 ? [] : ofPlace), ...result.notes] }
  } catch (error) {
    if (!(error instanceof StateError)) throw error
    if (error.code !== 'snapshot-damaged') throw new ArchiveError('io', error.message, { cause: error })
    throw new ArchiveError('missing', `${error.message}, so ${NO_AGREED_STATE}`, { cause: error })
  }
}

/** Returns the newest ledger from `oldest` on that agreed on this state. */
async function findLedger(ledgers: SharedLedgers, root: Hash, oldest: number): Promise<LedgerHeader | null> {
  for (let seq = ledgers.tip().seq; seq >= oldest; seq--) {
    const header = await ledgers.header(seq)
    if (header === null || header.result.stateRoot === root) return header
  }
  return null
}

/**
 * Users are answered before the next ledger commits their writes. This waits until the state of ledger `seq` is
 * committed. A node that is behind, or whose network has halted, is backed up as it is.
 */
async function awaitCommit({ ledgers, state }: BackupParts, seq: number, options: BackupOptions): Promise<void> {
  const endMs = performance.now() + (options.patienceMs ?? 0)
  while (performance.now() < endMs && (await findLedger(ledgers, state.committedRoot, seq)) === null) {
    await delay(POLL_MS)
    options.signal?.throwIfAborted()
  }
}

/** @param closed the last ledger when the backup was asked for */
async function writePinned(
  { dir, ledgers, state, running, savePeers }: BackupParts,
  target: ArchiveTarget,
  options: BackupOptions,
  pinned: PinnedState,
  closed: number,
  webhooks: Uint8Array | null
): Promise<BackupResult> {
  const { root } = pinned
  // Of the ledger before the first, only the header is kept, so a restored node could not execute it.
  const oldest = ledgers.first() > 1 ? ledgers.first() : 0
  const header = await findLedger(ledgers, root, Math.max(oldest, ledgers.tip().seq - ROOTS_TRIED))
  if (header === null) throw new ArchiveError('missing', NO_AGREED_STATE)
  const { seq, timeMs } = header
  // Ledgers that the node has not executed are saved all the same, because it may have their last copy.
  const last = Math.max(seq, closed)
  const keys = options.keys ?? true
  const awaitedBefore = ledgers.older.incompleteBefore
  const { lacksOutputs, wanted, pending } = ledgers.older
  const first = Math.min(ledgers.first(), last + 1)
  const earlier = await findEarlier(ledgers, options.signal)
  const ranges = [...earlier.ranges, ...(first <= last ? [{ first, last }] : [])]
  const originalProgram = await outlineOriginal(dir)
  const contents: Contents = {
    originalProgram,
    ledgers: { ranges, prunedBefore: await ledgers.older.findPrunedBefore(), lacksOutputs },
    ...(awaitedBefore && { awaitedBefore })
  }
  const networkId = (await ledgers.header(0))?.networkId as Hash
  const settings = await readSavedSettings(dir, keys, running?.config)
  const { config } = settings
  const ofProgram = await requireProgram(config, ledgers, seq, options, running?.absentAtStart)
  if (!ofProgram.isWhole) contents.lacksProgram = true
  // They are listed before the file exists, which may come to lie among them.
  const privateFiles = await PrivateFiles.list(config, options.signal)
  if (running?.integrations) privateFiles.replace(INTEGRATIONS, Buffer.from(running.integrations))
  if (keys) await saveCertificate(config, privateFiles)
  // A backup without keys is for outsiders, who must not learn where the nodes are.
  const peers = await (keys ? savePeers?.() : undefined)?.catch((error: unknown) => {
    privateFiles.lack("the peers' addresses and the bans", `they cannot be read: ${messageOf(error)}`)
    return undefined
  })
  const { recipients = [] } = options
  const { secretKey } = (running?.config ?? config).keys
  const own = keys ? await hashSecrets(dir, privateFiles, secretKey) : { has: [], sum: [] }
  const secrets = { for: hashRecipients(recipients), ...own }
  contents.secrets = secrets
  const hashes = formatHashes('for', secrets.for) + formatHashes('has', secrets.has) + formatHashes('sum', secrets.sum)
  const end = formatPair('end', (await ledgers.link(last))?.hash ?? '', last)
  const bin = formatPair('bin', originalProgram.digest, originalProgram.bytes)
  const isLacking = !ofProgram.isWhole || (keys && privateFiles.describeLacking().length > 0)
  const label = formatLabel(ranges) + end + bin + hashes + (isLacking ? LACKS : '')
  const write = async (archive: ArchiveWriter): Promise<string[]> => {
    const observers = (options.observers ?? []).slice(0, OBSERVERS_MAX)
    const notes = [...settings.notes]
    const manifest: Manifest = {
      version: VERSION,
      id: randomUUID(),
      networkId,
      seq,
      stateRoot: root,
      keys,
      ledgers: label,
      privateFiles: keys,
      observers,
      ...(!ofProgram.isWhole && { lacksProgram: true }),
      ...((awaitedBefore || wanted) && { awaited: pending }),
      peers,
      ...(keys && { tlsLinks: privateFiles.tlsLinks }),
      defaultName: await readDefaultName(dir),
      heldGuests: (await readHeld(ledgers)).own
    }
    await archive.write(BACKUP_FRAMES.manifest, Buffer.from(JSON.stringify(manifest)))
    const bytes = Buffer.from(settings.text)
    await writeFileEntry(archive, { path: 'cfg/hp.cfg', bytes: bytes.length, executable: false }, [bytes])
    const lacking = describeAwaited(wanted === null ? 1 : ledgers.first())
    if (awaitedBefore) notes.push(`it lacks ${lacking}: keep the backups that have them`)
    if (last > seq) {
      notes.push(
        `this node has ledgers up to ${last}, but its state has only reached ledger ${seq}: a restore ends there, so make another backup when \`hp-p2p status\` says synced`
      )
    }
    notes.push(...ofProgram.notes)
    const left = await writePrograms(archive, dir).catch((error: unknown) => {
      throw toArchiveError(error, 'bin/ cannot be read')
    })
    notes.push(...left)
    await writeState(archive, { pinned, snapshotDir: state.snapshotDir, signal: options.signal })
    // Release the state before the slow writing of ledgers, so that commits need not preserve its old blocks any
    // longer.
    pinned.release()
    notes.push(...(keys ? await privateFiles.write(archive) : privateFiles.describeAbsence()))
    const lackedFiles = keys ? privateFiles.describeLacking() : []
    if (lackedFiles.length > 0) contents.lacksFiles = lackedFiles.join('; ')
    notes.unshift(...(await findProgramOutside(config, privateFiles)))
    notes.push(...earlier.notes)
    for (const range of earlier.ranges) {
      await archive.write(BACKUP_FRAMES.earlier, new Uint8Array())
      await writeLedgerFrames(archive, await ledgers.rangeOf(range.last), range, options)
    }
    await writeLedgerFrames(archive, ledgers, { first, last }, options)
    options.onContents?.(contents)
    for (const name of savedMetas((await ledgers.configAt(seq + 1))?.unl ?? [])) {
      const value = name === WEBHOOKS_META ? webhooks : await ledgers.getMeta(name)
      if (value === null) continue
      const text = JSON.stringify({ name, value: Buffer.from(value).toString('base64') })
      await archive.write(BACKUP_FRAMES.meta, Buffer.from(text))
    }
    return notes
  }
  const privateEntries = keys ? privateFiles.count : 0
  const version = privateEntries > 0 ? VERSIONS.privateFiles : VERSIONS.plain
  const encryption = recipients.length > 0 ? { recipients, holdsKeys: keys, label } : undefined
  const { sha256, ...written } = await writeArchive(target, 'backup', write, { nodeDir: dir, version, encryption })
  const place = { seq, timeMs, hasOpenInputs: hasWork(header), tip: last }
  return {
    path: written.path,
    bytes: written.bytes,
    ...place,
    stateRoot: root,
    notes: written.result,
    ...contents,
    ...(!keys && { lacksKeys: true }),
    ...(privateEntries > 0 && { privateEntries }),
    ...(sha256 && { sha256 })
  }
}

/** Finds the sound ledgers before gaps. No peer can repair them, so damage there must not prevent all backups. */
async function findEarlier(ledgers: SharedLedgers, signal: AbortSignal | undefined) {
  const ranges: KeptRange[] = []
  const notes: string[] = []
  for (const { first, last } of ledgers.earlier()) {
    const range = await ledgers.rangeOf(last)
    const sound = await findLastSound(range, first, signal)
    if (sound < last)
      notes.push(
        `ledgers ${Math.max(first, sound + 1)} to ${last} are not in it: \`hp-p2p ledger verify\` shows the damage`
      )
    if (sound >= first) ranges.push({ first, last: sound })
  }
  return { ranges, notes }
}

/** Names an executable that must be installed on the new machine. */
async function findProgramOutside(config: NodeConfig, saved: PrivateFiles): Promise<string[]> {
  const { bin, state } = contractPaths(config.dir)
  const { binary } = config.contract
  const isSaved = [bin, state].some((place) => binary.startsWith(`${place}/`)) || (await saved.holds(binary))
  if (config.consensus.interface === 'hotpocket' || isSaved) return []
  // A bare name may be a program in PATH.
  const written = String(config.settings?.binary)
  return [`the contract's executable, ${written.includes('/') ? binary : written}, is not in it`]
}

/** Writes the original program as bin/, and the deployed programs. The restored node installs the program in force. */
async function writePrograms(archive: ArchiveWriter, dir: string): Promise<string[]> {
  const root = await findOriginalRoot(dir)
  const notes = await writeFolder(archive, join(root, 'bin'), 'bin')
  if (root !== (await findOriginalRoot(dir))) throw new ArchiveError('io', DEPLOYED_MEANWHILE)
  const names = await listIfThere(contractPaths(dir).programs)
  const paths = names.map((name) => `${PROGRAMS}/${name}`).filter((path) => checkEntryPath(path) === null)
  if (paths.length > 0) await writeEntry(archive, { kind: 'dir', path: PROGRAMS })
  for (const path of paths.sort()) {
    await writeEntry(archive, { kind: 'dir', path })
    await writeFolder(archive, join(contractPaths(dir).dir, path), path, notes)
  }
  return notes
}

/** Writes a folder without following links. Entries that cannot be restored elsewhere are skipped and reported. */
export async function writeFolder(
  archive: ArchiveWriter,
  place: string,
  path: string,
  notes: string[] = []
): Promise<string[]> {
  const entries = await readdir(place, { withFileTypes: true }).catch((error: unknown) => {
    if (errorCodeOf(error) === 'ENOENT') return []
    throw toArchiveError(error, `${place} cannot be read`)
  })
  for (const entry of entries.sort((a, b) => (a.name < b.name ? -1 : 1))) {
    const name = `${path}/${entry.name}`
    // U+FFFD replaces invalid UTF-8, so the decoded name does not lead to the file.
    const problem = entry.name.includes('\uFFFD') ? 'it is not UTF-8' : checkEntryPath(name)
    if (problem !== null) {
      notes.push(`${name} is not in it, because of its name: ${problem}`)
      continue
    }
    const target = entry.isSymbolicLink() ? await readlink(join(place, entry.name)) : ''
    const isLink = entry.isSymbolicLink() && checkLinkTarget(target, path.split('/').length - 1) === undefined
    if (!(entry.isDirectory() || entry.isFile() || isLink)) {
      notes.push(`${name} is not in it: only directories, files and links within bin/ are`)
    } else if (isLink) await writeEntry(archive, { kind: 'link', path: name, target })
    else if (entry.isFile()) await writeBinary(archive, join(place, entry.name), name)
    else {
      await writeEntry(archive, { kind: 'dir', path: name })
      await writeFolder(archive, join(place, entry.name), name, notes)
    }
  }
  return notes
}

async function writeBinary(archive: ArchiveWriter, place: string, path: string): Promise<void> {
  const { size, mode } = await stat(place)
  const entry = { path, bytes: size, executable: (mode & 0o111) !== 0 }
  await withOpen(open(place, 'r'), (file) => writeFileEntry(archive, entry, readPieces(file, size, PIECE_BYTES_MAX)))
}
