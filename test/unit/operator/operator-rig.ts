import { pino } from 'pino'
import { Holdings } from '../../../src/base/codec/pb/sync.ts'
import type { ConfigApproval, ConsensusConfig, PublicKey } from '../../../src/base/model/index.ts'
import { quorumOf } from '../../../src/consensus/quorum.ts'
import { holdingsOf } from '../../../src/engine/peers/holdings.ts'
import { Approvals } from '../../../src/governance/approvals.ts'
import { type NonVotingReason, type PeerInfo, type RelayUse, RequestError } from '../../../src/network/index.ts'
import { Gathering } from '../../../src/operator/gathering.ts'
import type { NodeView } from '../../../src/operator/node-view.ts'
import { checkProposalSafety } from '../../../src/operator/quorum-guard.ts'
import type { Hole } from '../../../src/storage/ledger/activity.ts'

export const TIP = 100
export const key = (index: number): PublicKey => index.toString(16).repeat(64)
export const SELF = key(0)
export const unlOf = (size: number): PublicKey[] => Array.from({ length: size }, (_, index) => key(index))
export const synced = (...indexes: number[]) => Object.fromEntries(indexes.map((index) => [key(index), TIP]))
export const add = (index: number): ConfigApproval => ({ kind: 'add-validator', key: key(index) })
export const remove = (index: number): ConfigApproval => ({ kind: 'remove-validator', key: key(index) })

export interface Setting {
  unl: PublicKey[]
  /** Connected, with the ledger that each has told. */
  peers?: Record<PublicKey, number | null>
  threshold?: number
}

/** A node as far as guards and diagnoses look at it. Its peers are well and long connected, until a test says otherwise. */
export async function createRig({ unl, peers = {}, threshold = 67 }: Setting) {
  const agreed: ConsensusConfig = {
    unl,
    threshold,
    roundtimeMs: 1000,
    minRoundtimeMs: 0,
    ledgerInputBytes: 1000,
    userOutputBytes: 1000,
    ledgerOutputBytes: 1000,
    nplBytes: 1000,
    execTimeoutMs: 1000,
    listeners: 4096,
    wireVersion: 5
  }
  const metas = new Map<string, Uint8Array>()
  const store = {
    getMeta: async (name: string) => metas.get(name) ?? null,
    putMeta: async (name: string, value: Uint8Array) => void metas.set(name, value)
  }
  /** What sets a peer apart. `heardAgoMs` is the age of its last message about the current ledger. */
  const facts: Record<PublicKey, Partial<PeerInfo> & { heardAgoMs?: number }> = {}
  const peer = (publicKey: PublicKey) => {
    const connected = publicKey in peers
    return {
      ...{ publicKey, connected, isResponsive: connected, inUnl: agreed.unl.includes(publicKey) },
      ...{
        seq: peers[publicKey] ?? null,
        nonVotingReasons: connected ? [] : null,
        connectedSince: Date.now() - 600_000
      },
      ...{ lastError: null, lastWireVersion: null, bannedUntil: null, relayed: false, latencyMs: 2 },
      ...{ relay: null, relays: [], addresses: [] },
      unreached: agreed.unl.filter((other) => other !== SELF && !(other in peers)),
      ...facts[publicKey]
    }
  }
  const validators = () => Object.keys(peers).filter((each) => agreed.unl.includes(each))
  const holes = { list: [] as Hole[], knownUntil: TIP, areExpected: false }
  const status = {
    nonVotingReasons: [] as NonVotingReason[],
    isValidator: unl.includes(SELF),
    quorum: quorumOf(unl.length, threshold),
    tip: { seq: TIP, timeMs: Date.now() },
    slowValidators: [] as PublicKey[],
    hasSpentPauses: (_peer: PublicKey): boolean => false,
    heardWithin: (ms: number) => validators().filter((each) => (facts[each]?.heardAgoMs ?? 0) < ms),
    ...{ isCatchingUp: false, diverged: null, oldestSyncedSeq: TIP, silenceMs: 500, lastLedgerMs: 1000 },
    get connectedValidators() {
      return validators()
    },
    get holdings(): Holdings {
      return holdingsOf(parts.ledgers as never, holes)
    }
  }
  const candidates = new Set<PublicKey>()
  const parts = {
    chain: { agreed, isValidator: (each: PublicKey) => agreed.unl.includes(each) },
    publicKey: SELF,
    engine: { status },
    network: {
      connected: () => Object.keys(peers),
      peer,
      request: async (from: PublicKey) => {
        if (!(from in peers)) throw new RequestError('not-connected', from)
        return Holdings.encode({ ledgers: [{ first: 1, last: TIP }], holes: [], checkedUntil: TIP, isPruning: false })
      },
      peers: () => Object.keys(peers).map(peer),
      relayUses: () => [] as RelayUse[],
      sinceLossMs: (_validator?: PublicKey): number => 0,
      reachability: () => ({ state: 'public', source: 'peers' })
    },
    config: { dir: '/srv/node', network: { restrict: false, observers: [] as PublicKey[] } },
    heldGuests: { own: [], hosted: [], others: [], confirm: async () => {}, expel: async () => false },
    guests: {
      holders: new Set<PublicKey>(),
      lists: { list: () => [] as { key: PublicKey; host: PublicKey }[], hasRoomFor: () => true },
      setCandidates: async (keys: PublicKey[], areGuests: boolean) => {
        for (const each of keys) candidates[areGuests ? 'add' : 'delete'](each)
      }
    },
    ledgers: {
      ...{ history: 'full', tip: () => ({ seq: TIP }), tipLink: () => ({ header: { timeMs: Date.now() } }) },
      ...{ first: () => 1, earlier: () => [], older: { awaited: null }, firstSince: async () => TIP }
    },
    invitations: { revoke: async () => 0 },
    lateness: { persists: (): boolean => true },
    startedAtMs: 0,
    log: pino({ level: 'silent' })
  }
  const restart = async (): Promise<NodeView> => {
    const node = {
      ...parts,
      approvals: await Approvals.load(store, agreed)
    } as unknown as NodeView
    const gathering = new Gathering(node)
    node.approvals.guardWith(
      (approval, carried) => gathering.check(approval) ?? checkProposalSafety(node, approval, carried)
    )
    return node
  }
  return { ...parts, status, holes, node: await restart(), restart, agreed, peers, facts, candidates }
}
