/**
 * The work of `hp-p2p join`: builds a new node's directory from the address of one existing node. It asks that peer for
 * the genesis, connects as an observer, downloads the program, writes hp.cfg with a new key, and stores a verified
 * starting ledger. The remaining ledgers and the state are fetched later, when the node runs. The directory is built
 * under a temporary name and renamed at the end. protocols/join.md describes each step.
 */

import { rename } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import type { Logger } from 'pino'
import {
  CodecError,
  decodeCanonical,
  decodeGenesis,
  findWeakValidator,
  genesisLedger,
  networkIdOf
} from '../../base/codec/index.ts'
import * as pb from '../../base/codec/pb/join.ts'
import { createKeyPair, type KeyPair } from '../../base/crypto/index.ts'
import type { Duration, History } from '../../base/model/history.ts'
import type { Genesis, Hash, PublicKey } from '../../base/model/index.ts'
import { bareIdOf } from '../../base/model/network-id.ts'
import { acquireNodeLock } from '../../base/system/directory-lock.ts'
import { syncFolder, syncUpwards } from '../../base/util/durable-file.ts'
import { toDuration } from '../../base/util/duration.ts'
import { exists, removeAll, withOpen, withTempDir } from '../../base/util/files.ts'
import { formatCount } from '../../base/util/format.ts'
import { NodeError } from '../../base/util/node-error.ts'
import { VERSION } from '../../base/util/package.ts'
import { pause } from '../../base/util/pause.ts'
import {
  agreedKeysOf,
  ConfigError,
  type ConfigProblem,
  checkPorts,
  createContractDir,
  describeTaken,
  joiningPath,
  loadConfig,
  markNetwork,
  readGivenKey,
  WaitingKey
} from '../../config/index.ts'
import { describeJoinGap } from '../../engine/peers/gap.ts'
import { describeNetwork } from '../../engine/peers/genesis.ts'
import { askForOlder } from '../../engine/peers/holdings.ts'
import { wantedFor } from '../../engine/peers/start-records.ts'
import { beginVotes, createLedgerStore } from '../../engine/replication/stopped.ts'
import { type Network, NetworkError, RequestError } from '../../network/index.ts'
import { createNetwork } from '../../network/network.ts'
import { MAX_INVITATION_BYTES, NotAdmitted } from '../../network/protocols/invitation.ts'
import { RECENT_LEDGERS } from '../../storage/ledger/index.ts'
import { chooseJoinedCommand } from '../programs/command.ts'
import { type ContractManifest, manifestHash } from '../programs/manifest.ts'
import {
  type Claim,
  type ClaimStage,
  createClaim,
  type InvitationSecret,
  renewExpiry,
  saveClaim,
  sendClaim
} from './claims.ts'
import { FileFetch } from './fetch-files.ts'
import { askFirstHop, type FirstHop, findAccess } from './first-hop.ts'
import { saveInviter } from './guest-lists.ts'
import { checkNamedValidators } from './named-validators.ts'
import { mayStartQuickly } from './quick-start.ts'
import { askForSettings } from './settings.ts'
import { takeStart } from './take-start.ts'
import { PeerLost, type Waiting, waitForAdmission } from './waiting.ts'

const INVITATION_TIMEOUT_MS = 15_000
const HELLO_TIMEOUT_MS = 20_000
/** On a slow link, hello also gets this multiple of the time that the first contact took. A relay adds a handshake. */
const HELLO_FACTOR = 6
const HELLO_POLL_MS = 20
/** A peer that stops fails its requests a moment before its connection ends. */
const LOSS_NOTICED_MS = 1000
const ASSUMED_CLOSED =
  'the other node did not say whether its network is closed, so this node takes only validators and the nodes that they admit: if the network is open, set "restrict": false in hp.cfg'

export interface JoinOptions {
  /** The directory to be made. */
  dir: string
  /** Multiaddr of one node of the network. */
  address: string
  /** The node's key, in place of a new one. Unless it is sure to be unused, the node counts as having lost its journal. */
  key?: Omit<OwnKey, 'isNew'>
  /** The expected network id, full or bare, or null to accept any network. */
  network: string | null
  /** The hashes of the recoveries that the operator accepts. */
  recoveries?: Hash[] | undefined
  /** Unless the invitation is for an observer, the node asks to become a validator once it has caught up. */
  invitation?: (InvitationSecret & { networkId: Hash; isForObserver?: boolean }) | undefined
  /** Makes a node without an invitation wait until a closed network admits it, and any node for a peer that restarts. */
  waiting?: Waiting | undefined
  /** The ledgers to fetch, as far as the peer has them, and to keep. */
  history: History
  /** If the peer limits its history to a time, that takes the place of `history`. */
  takesPeersHistory?: boolean
  /** Starts from the genesis even if the peer lacks the first ledgers. The node then searches other peers for them. */
  isFromGenesis?: boolean
  /** Further keys of hp.cfg. */
  config: Record<string, unknown>
  /** Is called with the program's command before any file is fetched. Returns further keys of hp.cfg, or throws. */
  decide?: (program: ContractManifest) => Record<string, unknown>
  /** True if the node starts right afterwards, so that its ports must be free. */
  willStart?: boolean
  log: Logger
  signal: AbortSignal
  /** Receives a sentence of progress for each step. */
  onStep: (what: string) => void
}

export interface Joined {
  publicKey: PublicKey
  networkId: Hash
  contractId: string
  /** The contract's hash, which is equal on all nodes that run the same contract. */
  contractHash: Hash
  contract: ContractManifest
  /** As written into hp.cfg. */
  history: History
  /** The time to which the peer limits its history, if it says so. */
  peersHistory: Duration | null
  /** The ledger to begin after; 0 for the genesis. */
  base: number
  /** The node fetches older ledgers in the background, at most down to this one. */
  awaitedFrom?: number | undefined
  /** The time between idle ledgers, as of that ledger. */
  roundtimeMs: number
  /** The new node admits no strangers, because its peer does not, or did not say. */
  isClosed: boolean
  warnings: string[]
}

/**
 * Creates a new node's directory from what one peer provides: genesis, config, contract and starting ledger. The
 * ledger's certificates are verified from the genesis on. A failure leaves nothing behind, except the key of a node
 * that has knocked.
 *
 * @throws NodeError, NetworkError, LedgerStoreError or ConfigError, with a message for the operator
 */
export async function prepareJoin(options: JoinOptions): Promise<Joined> {
  const dir = resolve(options.dir)
  if (await exists(dir)) throw new NodeError(await describeTaken(dir))
  // All attempts use the same name, so each clears what a killed attempt left. The lock excludes concurrent attempts.
  const place = joiningPath(dir)
  const lock = await acquireNodeLock(place, 'command')
  const waitingKey = new WaitingKey(place)
  const draft = join(place, 'node')
  try {
    await removeAll(draft)
    // The new node has no WebRTC yet, and the same relay carries a plain connection too.
    const address = options.address.replace('/p2p-circuit/webrtc/', '/p2p-circuit/')
    const joined = await prepareOnceAdmitted(draft, waitingKey, { ...options, address })
    await syncFolder(draft)
    await waitingKey.remove()
    await rename(draft, dir)
    await syncUpwards(dirname(dir))
    return joined
  } finally {
    await removeAll((await waitingKey.isStored()) ? draft : place)
    await lock.release()
  }
}

interface OwnKey {
  pair: KeyPair
  /** It cannot have signed a vote. */
  isUnused: boolean
  /** The new hp.cfg must not get it, because only the directory's ledgers and program will be used. */
  isKeptElsewhere?: boolean
  /** No closed node can know it. */
  isNew: boolean
}

async function chooseKey(dir: string, waitingKey: WaitingKey, { key }: JoinOptions): Promise<OwnKey> {
  if (key !== undefined) return { ...key, isNew: false }
  const given = await readGivenKey(dir)
  if (given !== null) return { pair: given, isUnused: false, isNew: false }
  const kept = await waitingKey.read()
  return { pair: kept ?? createKeyPair(), isUnused: true, isNew: kept === null }
}

async function prepareOnceAdmitted(dir: string, waitingKey: WaitingKey, options: JoinOptions): Promise<Joined> {
  const { waiting, invitation, signal } = options
  const key = await chooseKey(dir, waitingKey, options)
  if (waiting === undefined) return await prepareIn(dir, key, options)
  const attempt = async (isRepeated: boolean): Promise<Joined> => {
    await removeAll(dir)
    return await prepareIn(dir, { ...key, isNew: key.isNew && !isRepeated }, options)
  }
  const keep = async () => (key.isNew ? await waitingKey.store(key.pair) : undefined)
  const joiner = { key: key.pair.publicKey, keep: invitation === undefined ? keep : null, signal }
  return await waitForAdmission(attempt, joiner, waiting)
}

async function prepareIn(dir: string, key: OwnKey, options: JoinOptions): Promise<Joined> {
  const { pair: keyPair } = key
  const { address, invitation, waiting, signal, onStep } = options
  const claim = invitation && createClaim(invitation, invitation.networkId, keyPair.publicKey)
  const asking = { keyPair, knockAs: waiting?.name, timeoutMs: INVITATION_TIMEOUT_MS, signal }
  const invited = await askFirstHop(address, claim, asking)
  const genesis = readInvitation(invited.invitation, address)
  const networkId = networkIdOf(genesis)
  if (options.network !== null && bareIdOf(options.network) !== networkId) {
    throw new NodeError(
      `${address} belongs to network ${networkId}, not to ${bareIdOf(options.network)}: is it the right node, and the right --network?`
    )
  }
  return await withPeer(invited, keyPair, genesis, options, async (network) => {
    onStep('found the network')
    const access = await findAccess(network, invited, { isKeyNew: key.isNew, signal })
    const isClosed = access !== 'open'
    const peersHistory = toDuration(network.peer(invited.peer).historyMs ?? 0)
    const history = (options.takesPeersHistory ? peersHistory : null) ?? options.history
    const fetched = await fetchAll({ ...invited, network, isClosed, dir, genesis, key, claim }, { ...options, history })
    if (access === 'unknown') fetched.warnings.push(ASSUMED_CLOSED)
    const { contractId } = genesis
    return { publicKey: keyPair.publicKey, networkId, contractId, isClosed, history, peersHistory, ...fetched }
  })
}

type Contact = Pick<JoinOptions, 'address' | 'recoveries' | 'log' | 'signal'>

/** Runs `use` once the peer has accepted this node's hello. */
async function withPeer<T>(
  hop: FirstHop,
  keyPair: KeyPair,
  genesis: Genesis,
  contact: Contact,
  use: (network: Network) => Promise<T>
): Promise<T> {
  // This peer store is temporary, because the node discovers its peers again when it runs.
  return await withTempDir(join(tmpdir(), 'hp-p2p-join-'), async (peerStore) => {
    const branch = new AbortController()
    const network = await connect(peerStore, keyPair, genesis, contact, (peer, words) => {
      if (peer === hop.peer || peer === hop.relay) branch.abort(new NodeError(words))
    })
    try {
      await waitForPeer(network, hop, contact.address, AbortSignal.any([contact.signal, branch.signal]))
      const lost = new AbortController()
      network.on('peer:disconnect', ({ publicKey }) => {
        if (publicKey === hop.peer) lost.abort()
      })
      return await use(network).catch(async (error: unknown) => {
        await pause(LOSS_NOTICED_MS, AbortSignal.any([contact.signal, lost.signal]))
        throw lost.signal.aborted && !contact.signal.aborted ? new PeerLost(contact.address, error) : error
      })
    } finally {
      await network.stop()
    }
  })
}

interface Parts extends FirstHop {
  network: Network
  isClosed: boolean
  dir: string
  genesis: Genesis
  key: OwnKey
  claim: Claim | undefined
}

async function fetchAll(parts: Parts, options: JoinOptions) {
  const { network, peer, dir, genesis, key } = parts
  await presentClaim(parts, 'check', options.signal)
  // Nothing proves the manifest, so it must come from the peer that the operator named. Its hashes prove the files.
  const contract = await new FileFetch({ ...options, network, sources: () => [peer] }).manifest()
  const contractHash = manifestHash(contract)
  const granted = options.decide?.({ ...contract, settings: await askForSettings(network, peer, options.signal) })
  // The agreed keys name the program of a `hotpocket` network, and replace this command.
  const { command, warnings } =
    genesis.config.interface === 'hotpocket'
      ? { command: contract.binary, warnings: [] }
      : await chooseJoinedCommand(contract)
  await createContractDir(dir, {
    keys: key.isKeptElsewhere ? createKeyPair() : key.pair,
    unl: genesis.config.unl,
    binary: command,
    binargs: contract.args,
    extra: {
      contractid: genesis.contractId,
      ...agreedKeysOf(genesis.config),
      ...(contract.settings && { binsettings: contract.settings }),
      ...granted,
      ...options.config,
      history: options.history,
      restrict: parts.isClosed,
      ...(options.recoveries !== undefined && { recoveries: options.recoveries }),
      peers: [options.address]
    }
  })
  if (options.willStart) await requireFreePorts(dir)
  await new FileFetch({ ...options, network, sources: () => [peer, ...network.connected()] }).files(contract.files, dir)
  options.onStep(`fetched the contract: ${describeContract(contract)}`)
  const start = await storeStart(parts, options)
  // The invitation is taken last, so that a failed attempt does not use it up.
  await presentClaim(parts, 'take', options.signal)
  return { contract, contractHash, ...start, warnings }
}

/** The error names the options of `join`, because a failed attempt leaves no hp.cfg to edit. */
async function requireFreePorts(dir: string): Promise<void> {
  const config = await loadConfig(dir, { checkFiles: false })
  try {
    await checkPorts(config)
  } catch (error) {
    const hasFlag = ({ code, key }: ConfigProblem) => code === 'port-taken' && !config.overridden?.includes(key ?? '')
    if (!(error instanceof ConfigError) || !error.problems.every(hasFlag)) throw error
    const flags = error.problems.map(({ key }) => `--${key} <free port>`).join(' ')
    throw new NodeError(`another program uses a port that this node needs: repeat the command with ${flags}`)
  }
}

async function presentClaim({ network, peer, claim }: Parts, stage: ClaimStage, signal: AbortSignal): Promise<void> {
  try {
    if (claim !== undefined) await sendClaim(network, peer, claim, stage, signal)
  } catch (error) {
    signal.throwIfAborted()
    if (!(error instanceof RequestError)) throw error
    if (error.code === 'timeout')
      throw new NodeError(`the inviting node does not answer (${error.message}): check it, and repeat the command`)
    throw new NodeError(`the invitation is not accepted (${error.message}): \`hp-p2p invite\` makes a new one`)
  }
}

/** Decodes the genesis in the invitation from `address`. @throws NodeError */
export function readInvitation(bytes: Uint8Array, address: string): Genesis {
  try {
    const message = decodeCanonical(pb.Invitation, bytes, { maxBytes: MAX_INVITATION_BYTES, name: 'invitation' })
    const genesis = decodeGenesis(message.genesis)
    const weak = findWeakValidator(genesis.config)
    if (weak === null) return genesis
    throw new NodeError(
      `${address} describes a network that nobody can join safely: it began with the validator ${weak.key}, whose key ${weak.fault}; its operators must begin another one without it`
    )
  } catch (error) {
    if (!(error instanceof CodecError)) throw error
    throw new NodeError(`${address} describes a network that this program cannot read: ${error.message}`)
  }
}

/**
 * Starts a temporary network layer that dials the given address and does not listen.
 *
 * @param onOtherBranch is called if a peer accepts other recoveries than this operator
 */
function connect(
  dataDir: string,
  keyPair: KeyPair,
  genesis: Genesis,
  { address, log, recoveries: accepted = [] }: Contact,
  onOtherBranch: (peer: PublicKey, words: string) => void
): Promise<Network> {
  const zero = genesisLedger(genesis)
  const standing = { seq: 0, recoveries: accepted.map((hash) => ({ hash, seq: 0 })) }
  return createNetwork({
    keyPair,
    networkId: zero.header.networkId,
    node: {
      validators: () => genesis.config.unl,
      // Validators may have approved this key already, and must not take the command for a node that could vote.
      describe: () => ({
        ...describeNetwork(genesis),
        ...standing,
        role: 'observer',
        lcl: zero.hash,
        nonVotingReasons: ['no-state']
      }),
      judgeBranch: (theirs) => {
        const words = describeJoinGap(theirs, accepted)
        if (words !== null) onOtherBranch(theirs.publicKey, words)
        return words === null ? null : 'this joining node accepts other recoveries than you'
      }
    },
    listen: { host: '127.0.0.1', wsPort: null, tcpPort: null },
    peers: [address],
    relayCount: 0,
    dataDir,
    agentVersion: `hp-p2p/${VERSION}`,
    log
  })
}

async function waitForPeer(
  network: Network,
  { peer, relay, tookMs }: FirstHop,
  address: string,
  signal: AbortSignal
): Promise<void> {
  const endMs = performance.now() + HELLO_TIMEOUT_MS + HELLO_FACTOR * tookMs
  for (;;) {
    await pause(HELLO_POLL_MS, signal)
    signal.throwIfAborted()
    if (network.connected().includes(peer)) return
    const why = network.peers().find(({ publicKey }) => publicKey === peer)?.lastError ?? 'no answer'
    if (why.startsWith('refused by the peer')) {
      if (network.peer(peer).refusal?.code === 'restricted') throw new NotAdmitted(address, false)
      throw new NodeError(`that node refuses the new node: ${why}. The new node's key was ${network.publicKey}.`)
    }
    if (performance.now() <= endMs) continue
    if (relay === undefined) throw new NodeError(`the node was reached and did not complete the handshake: ${why}`)
    const cause = network.peer(relay).lastError ?? why
    throw new NetworkError(
      'unreachable',
      `the relay answers, but the node behind it does not (${cause}): is that node running? \`hp-p2p id\` prints its addresses there`
    )
  }
}

function describeContract({ binary, args, files }: ContractManifest): string {
  const bytes = files.reduce((sum, { bytes: size }) => sum + size, 0)
  return `${[binary, ...args].join(' ')}, ${formatCount(files.length, 'file')} in bin/, ${bytes} bytes`
}

/** Fetches the starting ledger, verifies it from the genesis on, and stores it. */
async function storeStart(parts: Parts, options: JoinOptions) {
  const { history, recoveries, log, signal, onStep } = options
  const { dir, genesis, network, peer } = parts
  const isCandidate = parts.claim !== undefined && !options.invitation?.isForObserver
  return await withOpen(createLedgerStore(dir, { log, recoveries }), async (store) => {
    await store.putGenesis(genesis)
    await markNetwork(dir, networkIdOf(genesis))
    if (parts.claim !== undefined && isCandidate)
      await saveClaim(store, { ...parts.claim, expiresMs: renewExpiry(parts.claim.expiresMs) })
    if (parts.isClosed) await saveInviter(store, parts.peer, parts.network.peer(parts.peer).seq ?? 0, parts.relay)
    // A key that was not made here may have voted before, so its node must count as having lost the journal.
    if (parts.key.isUnused) await beginVotes(dir, store, parts.key.pair.publicKey)
    const wanted = options.isFromGenesis ? { ledgers: Number.POSITIVE_INFINITY } : wantedFor(history)
    const needsAllFirst = options.isFromGenesis || (history === 'full' && !options.takesPeersHistory)
    const mayBeQuick = (isCandidate || options.takesPeersHistory === true) && !needsAllFirst
    const isQuick = mayBeQuick && (await mayStartQuickly(network, peer, wanted, signal))
    const { isFetching, ...offer } = await askForOlder(network, peer, signal)
    const start = await takeStart(store, { ...parts, ...(isQuick ? { ledgers: RECENT_LEDGERS } : wanted), log, signal })
    await (isQuick || isFetching !== false ? store.older.expect(history, offer) : store.older.noteSetting(history))
    const awaitedFrom = store.older.awaited?.first
    if (isCandidate && !isQuick && isFetching && awaitedFrom !== undefined)
      throw new NodeError(
        'the inviter is still fetching old ledgers that this node needs before it votes: wait for that, or let another validator invite it'
      )
    const note = await checkNamedValidators(store, options.network)
    if (note !== null) onStep(note)
    const { seq } = store.tip()
    const { roundtimeMs } = (await store.configAt(seq + 1)) ?? genesis.config
    if (start === null) return { base: 0, awaitedFrom, roundtimeMs }
    onStep(`ledger ${seq} is proven, with ${formatCount(start.milestones.length, 'change')} of the config before it`)
    return { base: seq, awaitedFrom, roundtimeMs }
  })
}
