/**
 * Implements the actions of the admin API on a running node. Connecting, banning and pinging peers, backups and exports
 * are here; the others are delegated. Errors that the operator can act on are translated into `AdminError`.
 */

import { peerIdFromString } from '@libp2p/peer-id'
import type { PublicKey } from '../base/model/index.ts'
import { APPROVAL_DIGITS_MIN } from '../base/model/node-name.ts'
import { ReserveError } from '../base/system/disk-reserve.ts'
import { errorCodeOf, orElse } from '../base/util/thrown.ts'
import { peerToMultiaddr } from '../config/index.ts'
import { isProgramWhole } from '../governance/deploy/store.ts'
import { NetworkError, toPublicKey } from '../network/index.ts'
import {
  AdminError,
  type AdminOperations,
  type BackupRequest,
  type BackupResult,
  type BanRequest,
  type ExportRequest,
  type ExportView,
  type PingResult
} from './admin-api/index.ts'
import type { ArchiveTarget } from './backup/archive.ts'
import { ArchiveError, backUp, exportLedgers as exportChain } from './backup/index.ts'
import { listAbsentFiles } from './backup/needed-programs.ts'
import { describeBelongings } from './belongings.ts'
import { describeProgram, viewDeployments } from './deploys.ts'
import { attachPrograms } from './export-programs.ts'
import { forgetVotes } from './forget-votes.ts'
import { admitGuest, expelGuest, viewGuests } from './guests.ts'
import { judgeLastCopies } from './last-copy.ts'
import { addValidators, approve, approveInvitation } from './membership.ts'
import type { NodeView } from './node-view.ts'
import { compareStates } from './state-diff.ts'
import { exportState } from './state-export.ts'

const DAY_S = 24 * 3600
/** A healthy network commits an answered write within a second. */
const BACKUP_PATIENCE_MS = 10_000
/** Digits of a key that name a known peer. */
const PREFIX = /^[0-9a-f]{6,63}$/
const WHOLE_KEY = "the start of a key can be forged: give the whole key, as the node's owner has sent it to you"

export function createOperations(node: NodeView): AdminOperations {
  const absentAtStart = listAbsentFiles(node.config).catch(() => [])
  return {
    previewRemoval: async (key) => ({
      notes: [...(await judgeLastCopies(node, key)).notes, ...(await describeBelongings(node, key))]
    }),
    approve: (request) => approve(node, request),
    addValidators: (request) => addValidators(node, request),
    deployments: () => viewDeployments(node),
    describeProgram: (hash, signal, fetch) => describeProgram(node, hash, signal, fetch),
    approveInvitation: (request) => approveInvitation(node, request),
    revokeInvitations: async () => ({ revoked: await node.invitations.revoke() }),
    guests: () => viewGuests(node),
    admitGuest: (peer) => admitGuest(node, findAdmitted(node, peer)),
    expelGuest: (peer) => expelGuest(node, findPeer(node, peer)),
    connectPeer: (address) => connectPeer(node, address),
    banPeer: (request) => banPeer(node, request),
    unbanPeer: (peer) => {
      const publicKey = findPeer(node, peer)
      return { publicKey, wasBanned: node.network.unban(publicKey) }
    },
    backup: ({ path, ...request }, signal) => backup(node, absentAtStart, request, path, signal),
    streamBackup: (request, send, signal) => backup(node, absentAtStart, request, send, signal),
    exportLedgers: ({ path, ...request }, signal) => exportLedgers(node, request, path, signal),
    streamExport: (request, send, signal) => exportLedgers(node, request, send, signal),
    forgetVotes: (force) => forgetVotes(node, force),
    exportState: () => exportState(node.state),
    stateDiff: ({ peer, files }) => compareStates(node, findPeer(node, peer), files),
    ping: (peer, count) => ping(node, findPeer(node, peer), count)
  }
}

/** Finds a peer by its public key, its peer id, or a prefix of a known key. */
function findPeer(node: NodeView, text: string): PublicKey {
  const name = text.toLowerCase()
  if (/^[0-9a-f]{64}$/.test(name)) return notSelf(node, name)
  if (PREFIX.test(name)) {
    const known = new Set([...node.network.peers(), ...viewGuests(node)].map(({ publicKey }) => publicKey))
    const found = [...known].filter((key) => key.startsWith(name))
    const [first] = found
    if (first !== undefined && found.length === 1) return first
    const why = found.length === 0 ? 'no known peer has a key' : `${found.length} peers have keys`
    throw new AdminError('bad-request', `${why} that begins with ${name}: \`hp-p2p peers\` shows them`)
  }
  const key = orElse(() => toPublicKey(peerIdFromString(text)), null)
  if (key !== null) return notSelf(node, key)
  throw new AdminError(
    'bad-request',
    'a peer is named by its public key, by a key prefix of at least 6 digits, by its peer id, or by the name that you gave it with `hp-p2p peers name`; the name that it announces is only a claim'
  )
}

/** Any stranger can get a key onto the list of known peers, and can search for one that begins like another. */
function findAdmitted(node: NodeView, text: string): PublicKey {
  const key = findPeer(node, text)
  const isInside = node.network.peer(key).connected || node.guests.has(key)
  if (!PREFIX.test(text.toLowerCase()) || (isInside && text.length >= APPROVAL_DIGITS_MIN)) return key
  throw new AdminError('bad-request', WHOLE_KEY)
}

function notSelf(node: NodeView, key: PublicKey): PublicKey {
  if (key === node.publicKey) throw new AdminError('bad-request', 'that is this node itself')
  return key
}

async function connectPeer(node: NodeView, address: string): Promise<{ publicKey: PublicKey }> {
  try {
    return { publicKey: await node.network.connect(peerToMultiaddr(address) ?? address) }
  } catch (error) {
    throw toAdminError(error)
  }
}

function banPeer(
  node: NodeView,
  { peer, reason, seconds = DAY_S }: BanRequest
): { publicKey: PublicKey; untilMs: number } {
  const publicKey = findPeer(node, peer)
  try {
    node.network.ban(publicKey, reason, seconds * 1000)
  } catch (error) {
    throw toAdminError(error)
  }
  return { publicKey, untilMs: Date.now() + seconds * 1000 }
}

async function ping(node: NodeView, publicKey: PublicKey, count: number): Promise<PingResult> {
  const roundTripsMs: (number | null)[] = []
  let failure: string | null = null
  for (let sent = 0; sent < count && !node.signal.aborted; sent++) {
    try {
      roundTripsMs.push(await node.network.ping(publicKey))
    } catch (error) {
      if (!(error instanceof NetworkError)) throw error
      if (error.code === 'not-connected') throw toAdminError(error)
      roundTripsMs.push(null)
      failure = error.message
    }
  }
  return { publicKey, roundTripsMs, error: failure }
}

async function backup(
  node: NodeView,
  absentAtStart: Promise<string[]>,
  { keys = true, ...order }: Omit<BackupRequest, 'path'>,
  target: ArchiveTarget,
  asking: AbortSignal
): Promise<BackupResult> {
  const { config, ledgers, state, engine } = node
  return await writeFile(node, target, asking, async (signal) => {
    if (engine.status.contract.serverMemory !== 'none') await engine.saveServer()
    const observers = node.network.connected().filter((peer) => !node.chain.isValidator(peer))
    const options = { ...order, keys, observers, signal, patienceMs: BACKUP_PATIENCE_MS, isProgramWhole }
    const running = { config, integrations: node.integrations.format(), absentAtStart: await absentAtStart }
    const savePeers = () => node.network.savePeers()
    const result = await backUp({ dir: config.dir, ledgers, state, running, savePeers }, target, options)
    node.log.info({ path: result.path, bytes: result.bytes, seq: result.seq }, 'a backup is written')
    return result
  })
}

async function exportLedgers(
  node: NodeView,
  { from, to, replayable }: Omit<ExportRequest, 'path'>,
  target: ArchiveTarget,
  asking: AbortSignal
): Promise<ExportView> {
  const { ledgers, config } = node
  const attach = replayable ? attachPrograms(config.dir, config) : undefined
  return await writeFile(node, target, asking, async (signal) => {
    const result = await exportChain(ledgers, target, { from, to, attach, signal, nodeDir: config.dir })
    node.log.info(
      { path: result.path, bytes: result.bytes, first: result.first, last: result.last },
      'ledgers are exported'
    )
    return result
  })
}

/** @param asking aborted when the command that asked for the file has exited, for example on Ctrl-C */
async function writeFile<T>(
  node: NodeView,
  target: ArchiveTarget,
  asking: AbortSignal,
  write: (signal: AbortSignal) => Promise<T>
): Promise<T> {
  try {
    return await write(AbortSignal.any([node.signal, asking]))
  } catch (error) {
    const path = typeof target === 'string' ? target : '-'
    if (asking.aborted) node.log.info({ path }, 'the file was not completed: the command that asked for it has ended')
    if (asking.aborted) throw asking.reason
    if (error instanceof ArchiveError) throw new AdminError('refused', `${error.message}${adviceOf(error)}`)
    if (error instanceof ReserveError) throw new AdminError('refused', error.message)
    if (node.signal.aborted) throw new AdminError('refused', 'the node stops')
    throw error
  }
}

/** The operator may have rights that the node's user lacks. */
function adviceOf({ cause }: ArchiveError): string {
  if (errorCodeOf(cause) === 'EROFS')
    return '; the node writes it: if it runs as a service, add that folder to `ReadWritePaths=` of its unit, and restart it'
  if (errorCodeOf(cause) !== 'EACCES') return ''
  return `; the node writes it, as user ${process.geteuid?.()}: name a place where that user may write`
}

function toAdminError(error: unknown): unknown {
  if (!(error instanceof NetworkError)) return error
  const isMistake = error.code === 'bad-address' || error.code === 'bad-key'
  return new AdminError(isMistake ? 'bad-request' : 'refused', error.message)
}
