/**
 * Implements `hp-p2p restore`. It reads what write-backup.ts wrote, and trusts none of it: the ledgers must be
 * certified from the genesis on, and the state must hash to the root that one of them agreed on.
 *
 * The restored chain ends with the ledger that builds on the saved state. A later ledger names a state that only a
 * repeated execution could bring back, and a node whose execution came out otherwise could never go on.
 */

import { randomBytes } from 'node:crypto'
import { access, chmod, constants, lstat, mkdir, readdir, realpath, rename, rmdir, stat } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import * as v from 'valibot'
import { CodecError, decodeApprovals, hasWork, networkIdOf } from '../../base/codec/index.ts'
import * as pb from '../../base/codec/pb/consensus.ts'
import type { ConfigApproval, Hash, LedgerHeader, PublicKey } from '../../base/model/index.ts'
import { isNodeName } from '../../base/model/node-name.ts'
import { RESTORED_MS_META } from '../../base/model/webhook.ts'
import { inDraftFolder } from '../../base/system/drafts.ts'
import { replaceFile, syncDir, syncFolder, syncUpwards } from '../../base/util/durable-file.ts'
import { makeDirs, removeAll, statOrNull } from '../../base/util/files.ts'
import { errorCodeOf } from '../../base/util/thrown.ts'
import {
  ConfigError,
  contractPaths,
  ensureContractDirs,
  isContractDir,
  loadConfig,
  markNetwork,
  NODE_DIR_MODE,
  settleRestoredKey
} from '../../config/index.ts'
import { withLedgerStore, withStateStore } from '../../engine/replication/stopped.ts'
import { restorePeers, SAVED_PEERS } from '../../network/peers/saved-peers.ts'
import {
  fullNetworkIdOf,
  HELD_MAX,
  type LedgerStore,
  PENDING,
  RECENT_LEDGERS,
  RESTORED_META,
  verifyChain,
  writeHeld,
  writeStored
} from '../../storage/ledger/index.ts'
import { StateError } from '../../storage/state/index.ts'
import { describeAwaited } from '../admin-api/history-words.ts'
import { ArchiveReader, type ArchiveSource } from './archive.ts'
import { BACKUP_FRAMES, EntryWriter, JSON_BYTES_MAX, PIECE_BYTES_MAX, readEntry, readJson } from './entries.ts'
import { ArchiveError, toArchiveError } from './errors.ts'
import { type Holds, holdIntegrations, readGuestKeys } from './holds.ts'
import { importFrames } from './ledger-file.ts'
import { FrameQueue, LedgerFrames, type LedgerProgress, ledgerFrameBytes } from './ledger-frames.ts'
import { APPROVALS_META, GUESTS_META, isSavedMeta, OBSERVERS_MAX, OF_VALIDATOR } from './metas.ts'
import { type ProgramCheck, requireProgram } from './needed-programs.ts'
import { restorePrivateFiles } from './private-files.ts'
import { settleCertificate } from './saved-certificate.ts'
import { requireRefetchable, skipLedgers } from './skip-ledgers.ts'
import type { Manifest } from './write-backup.ts'

const KEYLESS =
  'a backup without keys holds no private files and no integrations: copy them from the old directory before the first start'
const NO_PRIVATE_FILES =
  'the release that made this backup saved no private files: if the contract keeps any beside state/, such as a key, copy them from the old directory before the first start'
const LACKS_PROGRAM =
  'a file of the program is missing in the backup: compare bin/ with that of another node or backup before the first start'

/** What a killed restore has left in a prepared folder. */
const INNER_DRAFT = /^restore\.[0-9a-f]{12}\.part$/

export interface RestoreOptions extends LedgerProgress, ProgramCheck {
  /** Also restores the ledgers beyond the saved state. The node must then execute them with their agreed results. */
  replay?: boolean | undefined
  /** Restores only the newest ledgers, and leaves the others to the backfill or an import. */
  quick?: boolean | undefined
  /** The secret keys of age, for an encrypted backup. */
  identities?: string[] | undefined
}

export interface RestoreReport {
  /** The directory, absolute. */
  dir: string
  publicKey: PublicKey
  /** The backup had no keys: the node has a new pair. */
  isNewKey: boolean
  /** True if the node is in the UNL of the last ledger. */
  isValidator: boolean
  /** Validators in that UNL. */
  validators: number
  /** Present if observers were connected at the time of the backup. */
  hasObservers?: true
  networkId: Hash
  /** Also names the validators after the last ledger. */
  fullNetworkId: string
  /** The newest ledger that agreed on the state. The state has the effects of all earlier ledgers. */
  seq: number
  timeMs: number
  /** True if that ledger has inputs, which the node executes anew. */
  hasOpenInputs: boolean
  stateRoot: Hash
  /** Ledgers restored. */
  first: number
  tip: number
  /** What the operator had approved when the backup was made. The restored node approves none of it. */
  approvals: ConfigApproval[]
  /** Who had access when the backup was made, and gets none until the operator confirms it. */
  holds: Holds
  /** Warnings, for example about missing files that hp.cfg names. */
  notes: string[]
}

/**
 * Creates a node directory from a backup. The ledgers, the state and hp.cfg are verified in a temporary directory,
 * which is then renamed into place. A failure leaves nothing behind.
 *
 * @throws ArchiveError 'exists' if `dir` has content or is a mount point; 'no-archive', 'key', 'damaged', 'not-proven' or 'io'
 * @throws ConfigError for an invalid hp.cfg
 */
export async function restoreBackup(
  source: ArchiveSource,
  dir: string,
  options: RestoreOptions = {}
): Promise<RestoreReport> {
  const place = await findPlace(resolve(dir))
  await checkPlace(place)
  await using archive = await ArchiveReader.open(source, 'backup', options.signal, options.identities)
  await using frames = new FrameQueue(archive.frames(backupFrameBytes))
  const isInside = await isPrepared(place)
  const draft = `${isInside ? join(place, 'restore') : place}.${randomBytes(6).toString('hex')}.part`
  try {
    // Nothing is created for a stream that is no backup.
    await frames.peek()
    await makeDirs(dirname(draft))
    await mkdir(draft, NODE_DIR_MODE)
    return await inDraftFolder(draft, async () => {
      await mkdir(contractPaths(draft).cfg)
      await ensureContractDirs(draft)
      const report = await new Restore(archive, frames, draft, options).run(place)
      await archive.checkRest()
      options.signal?.throwIfAborted()
      await (isInside ? moveUp(draft, place) : putInPlace(draft, place))
      return { ...report, dir: place }
    })
  } catch (error) {
    await removeAll(draft)
    // Only the digest at its end tells a stream that was damaged on its way from a backup that was written wrongly.
    const isOfContent = error instanceof ArchiveError && ['damaged', 'not-proven'].includes(error.code)
    if (isOfContent || error instanceof ConfigError) await archive.checkRest()
    throw toArchiveError(error, `${place} cannot be restored`)
  }
}

/** Resolves a link to its target, because a directory cannot be renamed onto a link. */
async function findPlace(dir: string): Promise<string> {
  return await realpath(dir).catch(async (error: unknown) => {
    const isLink = (await lstat(dir).catch(() => null)) !== null
    if (errorCodeOf(error) !== 'ENOENT' || !isLink) return dir
    throw new ArchiveError('exists', `${dir} is a dangling link: make that directory or remove the link`)
  })
}

function mountPointError(place: string): ArchiveError {
  return new ArchiveError('exists', `${place} is a mount point: name a directory in it`)
}

async function isMountPoint(place: string): Promise<boolean> {
  const found = await statOrNull(place)
  return found !== null && found.dev !== (await stat(dirname(place))).dev
}

async function checkPlace(place: string): Promise<void> {
  if (await isMountPoint(place)) throw mountPointError(place)
  const names = await readdir(place).catch((error: unknown) => {
    if (errorCodeOf(error) === 'ENOENT') return []
    if (errorCodeOf(error) === 'ENOTDIR') throw new ArchiveError('exists', `${place} is a file: name a new directory`)
    throw toArchiveError(error, `${place} cannot be read`)
  })
  if (names.some((name) => !INNER_DRAFT.test(name))) {
    throw new ArchiveError('exists', `${place} already exists and is not empty: restore into a new directory`)
  }
}

/** True for a folder that this user cannot replace, such as one that root has made for it in /var/lib. */
async function isPrepared(place: string): Promise<boolean> {
  if ((await statOrNull(place)) === null) return false
  return await access(dirname(place), constants.W_OK).then(
    () => false,
    () => true
  )
}

/** hist/ comes first, which fails if another restore was quicker. cfg/ comes last, because it makes the folder a node's. */
async function moveUp(draft: string, place: string): Promise<void> {
  await syncFolder(draft)
  await chmod(place, NODE_DIR_MODE)
  const others = (await readdir(draft)).filter((name) => name !== 'hist' && name !== 'cfg')
  for (const name of ['hist', ...others]) await rename(join(draft, name), join(place, name))
  await syncDir(place)
  await rename(join(draft, 'cfg'), join(place, 'cfg'))
  await rmdir(draft)
  await syncDir(place)
}

async function putInPlace(draft: string, place: string): Promise<void> {
  await syncFolder(draft)
  try {
    await rename(draft, place)
  } catch (error) {
    const code = errorCodeOf(error)
    // A mount point within the same file system is detected only by the rename.
    if (code === 'EBUSY') throw mountPointError(place)
    if (code === 'ENOTEMPTY' || code === 'EEXIST' || code === 'ENOTDIR') {
      throw new ArchiveError(
        'exists',
        `${place} was created by another process in the meantime: restore into a new directory`
      )
    }
    throw error
  }
  await syncUpwards(dirname(place))
}

export function backupFrameBytes(type: number): number | undefined {
  if (type === BACKUP_FRAMES.piece) return PIECE_BYTES_MAX
  if (type === BACKUP_FRAMES.earlier) return 0
  return Object.values<number>(BACKUP_FRAMES).includes(type) ? JSON_BYTES_MAX : ledgerFrameBytes(type)
}

/** Returns the fields of a backup's first frame, which are not validated yet. */
export async function takeManifest(archive: ArchiveReader, frames: FrameQueue): Promise<Record<string, unknown>> {
  const frame = await frames.take(BACKUP_FRAMES.manifest)
  if (frame === null) throw archive.damaged('its description is missing')
  return readJson(archive, frame.payload)
}

function describeLater(first: number, last: number, isRestored: boolean): string {
  const later = `the backup holds ${first === last ? `ledger ${last}` : `ledgers ${first} to ${last}`} beyond its state`
  return isRestored
    ? `${later}, which the node must execute again: if \`hp-p2p status\` then stays at diverged, restore without --replay`
    : `${later}: that is left out, and the node fetches it if a peer has it. If none does, and the program always repeats its results, restore with --replay to get those writes back`
}

function readApprovals(bytes: Buffer, notes: string[]): ConfigApproval[] {
  try {
    return decodeApprovals(pb.Proposal.decode(bytes).approvals)
  } catch {
    notes.push(
      "the backup's list of approvals is damaged: repeat any `unl`, `config set` or `deploy` that is still wanted"
    )
    return []
  }
}

class Restore {
  readonly #archive: ArchiveReader
  readonly #frames: FrameQueue
  readonly #dir: string
  readonly #options: RestoreOptions

  constructor(archive: ArchiveReader, frames: FrameQueue, dir: string, options: RestoreOptions) {
    this.#archive = archive
    this.#frames = frames
    this.#dir = dir
    this.#options = options
  }

  /** @param place where the directory will be */
  async run(place: string): Promise<Omit<RestoreReport, 'dir'>> {
    const manifest = await this.#readManifest()
    await this.#restoreFiles(manifest)
    const { publicKey, isNewKey, notes } = await this.#restoreConfig(manifest)
    return await withLedgerStore(this.#dir, async (store) => {
      const { first, tip, agreeing, warnings, skippedFrom } = await this.#restoreLedgers(store, manifest)
      await this.#restoreState(manifest)
      const config = await loadConfig(this.#dir, { checkFiles: false })
      const { history } = config
      const { awaited } = manifest
      const backupFrom = awaited?.backupFrom ?? skippedFrom
      // A backup is complete if its node awaited only ledgers that it had pruned.
      const isComplete = !awaited || (!awaited.lacksOutputs && awaited.prunedBefore === (skippedFrom ?? first))
      const restoredFrom = !isComplete && skippedFrom ? first : awaited?.restoredFrom
      const backupId = isComplete ? manifest.id : undefined
      await (awaited || backupFrom
        ? store.older.expect(history, {
            ...awaited,
            from: awaited?.from ?? skippedFrom,
            backupFrom,
            backupId,
            restoredFrom
          })
        : store.older.noteSetting(history))
      if (store.older.awaited !== null)
        notes.push(
          `missing here: ${describeAwaited(first)}. Keep the backup that has them: if no peer does, give it to \`hp-p2p ledger import\``
        )
      else if (skippedFrom) notes.push(`the ledgers before ${first} are left out: \`history\` no longer covers them`)
      const { approvals, guests, ofOthers } = await this.#restoreMetas(store, notes)
      // An open node may be closed later, and its hp.cfg then admits these.
      const { observers: listed, restrict } = config.network
      // A node with a new key was nobody's host.
      const hosted = isNewKey ? [] : [...guests, ...(manifest.heldGuests ?? [])]
      const others = [...manifest.observers, ...ofOthers]
      await writeHeld(store, { own: hosted, listed, others, sinceMs: Date.now(), seq: tip })
      const own = [...new Set([...(restrict ? listed : []), ...hosted])]
      const holds = { guests: own, integrations: await holdIntegrations(this.#dir, notes) }
      const paths = contractPaths(this.#dir)
      await restorePeers(paths.hist, manifest.peers ?? {})
      if (!restrict) await replaceFile(paths.restoredOpen, '')
      if (!isNewKey && manifest.defaultName) await replaceFile(paths.defaultName, manifest.defaultName, { mode: 0o644 })
      if (skippedFrom) await requireRefetchable(store, history)
      await writeStored(store, RESTORED_META, manifest.observers)
      await writeStored(store, RESTORED_MS_META, 0)
      const unl = (await store.configAt(store.tip().seq + 1))?.unl ?? []
      const { networkId, stateRoot } = manifest
      await markNetwork(this.#dir, networkId)
      const { seq, timeMs } = agreeing
      const program = await requireProgram(config, store, seq, this.#options)
      // Only the running node could tell that an argument names a file of the program.
      if (program.isWhole && manifest.lacksProgram) program.notes.push(LACKS_PROGRAM)
      notes.push(...warnings, ...program.notes)
      notes.push(...(await settleCertificate(this.#dir, place, manifest.tlsLinks ?? {})))
      await loadConfig(this.#dir).catch((error: Error) => {
        notes.push(error.message.replaceAll(this.#dir, '<dir>'))
      })
      const position = { seq, timeMs, hasOpenInputs: hasWork(agreeing), stateRoot, first, tip }
      const role = {
        isValidator: unl.includes(publicKey),
        validators: unl.length,
        isNewKey,
        ...(manifest.observers.length > 0 && { hasObservers: true as const })
      }
      const fullNetworkId = (await fullNetworkIdOf(store)) ?? networkId
      return { publicKey, ...role, networkId, fullNetworkId, ...position, approvals, holds, notes }
    })
  }

  async #readManifest(): Promise<Manifest> {
    const fields = await takeManifest(this.#archive, this.#frames)
    const { version, networkId, seq, stateRoot, observers = [] } = fields
    const isHash = (value: unknown): value is Hash => typeof value === 'string' && /^[0-9a-f]{64}$/.test(value)
    if (!isHash(networkId) || !isHash(stateRoot) || !Number.isSafeInteger(seq) || (seq as number) < 0) {
      throw this.#archive.damaged('its description is invalid')
    }
    if (!Array.isArray(observers) || observers.length > OBSERVERS_MAX || !observers.every(isHash))
      throw this.#archive.damaged('its list of observers is invalid')
    const { peers = {}, heldGuests = [], defaultName } = fields
    if (
      !v.is(SAVED_PEERS, peers) ||
      !Array.isArray(heldGuests) ||
      heldGuests.length > HELD_MAX ||
      !heldGuests.every(isHash)
    )
      throw this.#archive.damaged('its list of peers is invalid')
    const holds = { keys: fields.keys === true, privateFiles: fields.privateFiles === true }
    const lacks = fields.lacksProgram === true && { lacksProgram: true as const }
    const awaited = v.is(PENDING, fields.awaited) && { awaited: fields.awaited }
    const id = typeof fields.id === 'string' ? fields.id : undefined
    return {
      id,
      version: String(version),
      networkId,
      seq: seq as number,
      stateRoot,
      ...holds,
      ...lacks,
      observers,
      peers,
      heldGuests,
      tlsLinks: v.is(v.record(v.string(), v.string()), fields.tlsLinks) ? fields.tlsLinks : undefined,
      defaultName: typeof defaultName === 'string' && isNodeName(defaultName) ? defaultName : undefined,
      ...awaited
    }
  }

  async #restoreFiles({ keys }: Manifest): Promise<void> {
    const writer = new EntryWriter(this.#dir, this.#archive, this.#frames)
    for await (const payload of this.#frames.takeAll(BACKUP_FRAMES.entry)) {
      await writer.write(readEntry(this.#archive, payload))
    }
    if (!(await isContractDir(this.#dir))) throw this.#archive.damaged('it has no hp.cfg')
    if (keys) await restorePrivateFiles(this.#dir, this.#archive, this.#frames)
  }

  /** The backup's hp.cfg must load. A backup without keys gets the environment's key, or else a new one. */
  async #restoreConfig({ keys, privateFiles }: Manifest) {
    const isNewKey = await settleRestoredKey(this.#dir, keys)
    const config = await loadConfig(this.#dir, { checkFiles: false })
    const notes = keys && !privateFiles ? [NO_PRIVATE_FILES] : []
    // With a new key, the command's advice says so.
    if (!keys && !isNewKey) notes.push(KEYLESS)
    return { publicKey: config.keys.publicKey, isNewKey, notes }
  }

  async #openLedgers(store: LedgerStore, networkId: Hash): Promise<LedgerFrames> {
    const ledgers = await LedgerFrames.open(this.#archive, this.#frames, store.recoveries)
    if (networkIdOf(ledgers.genesis) !== networkId) throw this.#archive.damaged('its ledgers belong to another network')
    return ledgers
  }

  /**
   * Of the result, `agreeing` is the newest ledger that builds on the saved state, and `skippedFrom` the first that a
   * quick restore has left in the backup.
   */
  async #restoreLedgers(store: LedgerStore, { networkId, seq, stateRoot }: Manifest) {
    const onProgress = (reached: number) => this.#options.onProgress?.(reached, Math.max(reached, seq))
    const options = { ...this.#options, onProgress, isBehindGap: false }
    while ((await this.#frames.take(BACKUP_FRAMES.earlier)) !== null) {
      await importFrames(store, await this.#openLedgers(store, networkId), this.#archive.path, options)
      options.isBehindGap = true
    }
    const skipping = this.#options.quick ? skipLedgers(this.#frames, seq - RECENT_LEDGERS) : undefined
    const skippedFrom = await skipping?.catch((error: unknown) => {
      throw error instanceof CodecError ? this.#archive.damaged(error.message) : error
    })
    const ledgers = await this.#openLedgers(store, networkId)
    let newest = seq
    const isWanted = (header: LedgerHeader): boolean => {
      // Ledgers that have left the state as it was need no execution.
      if (header.seq === newest + 1 && header.result.stateRoot === stateRoot) newest = header.seq
      return header.seq <= newest || this.#options.replay === true
    }
    const { tip, last } = await importFrames(store, ledgers, this.#archive.path, options, isWanted)
    const { ok, problem } = await verifyChain(store, { from: Math.max(1, tip), signal: this.#options.signal })
    if (!ok) throw this.#archive.damaged(`ledger ${problem?.seq}: ${problem?.what}`)
    const agreeing = await store.header(newest)
    if (agreeing?.result.stateRoot !== stateRoot) {
      throw this.#archive.damaged(`ledger ${seq} did not agree on the state that it holds`)
    }
    const warnings = last > newest ? [describeLater(newest + 1, last, tip === last)] : []
    if ((await store.configAt(tip + 1))?.unl.join() !== ledgers.config.unl.join()) {
      warnings.push('those ledgers change the validators: let this node fetch them from a peer, if any is left')
    }
    if (newest > 0 && newest < store.first()) {
      warnings.push(`the backup has only the header of ledger ${newest}: the node must copy a newer state from a peer`)
    }
    return { first: store.first(), tip, agreeing, warnings, skippedFrom }
  }

  /** The state must have the root that its ledger agreed on. */
  async #restoreState({ seq, stateRoot }: Manifest): Promise<void> {
    await withStateStore(this.#dir, async (state) => {
      try {
        const { root } = await state.scan()
        this.#options.signal?.throwIfAborted()
        if (root !== stateRoot) {
          throw this.#archive.damaged(`its state has root ${root}, ledger ${seq} agreed on ${stateRoot}`)
        }
        await state.commit(root)
      } catch (error) {
        if (!(error instanceof StateError) || ['disk-full', 'io', 'not-kept'].includes(error.code)) throw error
        throw this.#archive.damaged(`its state is invalid: ${error.message}`)
      }
    })
  }

  /** Returns the approvals and the guests, which it does not store. */
  async #restoreMetas(store: LedgerStore, notes: string[]) {
    let approvals: ConfigApproval[] = []
    let guests: PublicKey[] = []
    const ofOthers = new Set<PublicKey>()
    for await (const payload of this.#frames.takeAll(BACKUP_FRAMES.meta)) {
      const { name, value } = readJson(this.#archive, payload)
      if (typeof name !== 'string' || !isSavedMeta(name) || typeof value !== 'string') {
        throw this.#archive.damaged('it holds a value that no node keeps')
      }
      const bytes = Buffer.from(value, 'base64')
      if (bytes.length > 64 * 1024) throw this.#archive.damaged('it holds a value that is too large')
      if (name === APPROVALS_META) approvals = readApprovals(bytes, notes)
      else if (name === GUESTS_META) guests = readGuestKeys(bytes)
      else if (!OF_VALIDATOR.test(name)) await store.putMeta(name, bytes)
      else if (ofOthers.size < HELD_MAX) for (const key of readGuestKeys(bytes)) ofOthers.add(key)
    }
    const left = await this.#frames.peek()
    if (left !== null) throw this.#archive.damaged(`a part of type ${left.type} is out of order`)
    return { approvals, guests, ofOthers }
  }
}
