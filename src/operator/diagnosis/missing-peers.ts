/**
 * Explains why a peer is not connected, for `peers` and `doctor`: each address that was dialled, what came of it, and
 * the remedy. Apart from addresses no text comes from a peer, so a hostile peer cannot give the operator instructions.
 */

import { needsRelay } from '../../network/addresses/addresses.ts'
import { ownAddresses } from '../../network/addresses/local-address.ts'
import { realmOf } from '../../network/addresses/realms.ts'
import type { DialOutcome, FailedDial, Network, PeerInfo } from '../../network/index.ts'
import type { PeerDiagnosis } from '../admin-api/index.ts'

const FOUND: Record<Exclude<DialOutcome, 'no-route'>, string> = {
  self: 'the address leads to this node itself',
  'wrong-node': 'a node with another key answers',
  'no-reservation': 'the relay runs, but that node is not using it',
  'relay-refused': 'the relay does not pass the connection on',
  'unknown-name': 'the name cannot be resolved',
  'port-closed': 'refused: nothing listens on that port, or a firewall rejects it',
  'no-answer': 'no answer: the machine is off, or a firewall or NAT is in the way',
  certificate: 'its TLS certificate is not accepted',
  'not-a-node': 'another service answers on that port',
  'proxy-failed': 'there is no direct path, and none through the proxy in HTTPS_PROXY',
  'broken-off': 'the connection failed before the handshake was complete'
}

const CONNECT = '`hp-p2p peers connect <dir> <host:port>`'
const MAKE_PATH = 'open the peer port of either node to the other, or run a node that both can dial, which then relays'
/** A node that has moved calls the others, but cannot call one behind NAT. */
export const IF_MOVED = `if either node has a new address, give it to the other one with ${CONNECT}, and \`announce\` a DNS name for the future`

const IF_REPLACED = `compare \`hp-p2p id\` on both machines: if another network runs there now, \`hp-p2p join\` it in a new directory; if the node has moved, give its address with ${CONNECT}`
const ASK_OTHERS = "check this machine's connection and firewall, and ask the other operators whether their nodes run"
/** A node needs this long to dial its peers. */
const DIALLING_S = 10

/** Remedies for a single address, with the most telling outcome first. */
const REMEDIES: [DialOutcome, string][] = [
  ['certificate', 'renew the certificate of its proxy, and check that it covers that name'],
  ['not-a-node', `its peer port is "peerport" in its hp.cfg: try that one with ${CONNECT}`],
  ['unknown-name', `check the name and this machine's DNS, or try its IP address with ${CONNECT}`],
  ['wrong-node', IF_REPLACED],
  [
    'port-closed',
    `start it with \`hp-p2p run\`; if it runs, it has another port or a firewall: ${MAKE_PATH}; ${IF_MOVED}`
  ],
  ['proxy-failed', 'check that it runs, and that the proxy allows its host and port: many allow only port 443'],
  ['broken-off', 'read its log with `hp-p2p logs`: it may be overloaded, or have banned this node']
]

/** @param all the peers of this node, whose reports tell a stopped validator from one that only this node misses */
export function diagnose(peer: PeerInfo, all: readonly PeerInfo[]): PeerDiagnosis {
  const dials = peer.failedDials ?? []
  return {
    tried: dials.map((dial) => ({ ...dial, found: describeDial(dial) })),
    isDialError: isDialError(peer),
    remedy: advise(peer, dials, all)
  }
}

const isDialError = ({ failedDials = [], refusal, bannedUntil, lastError }: PeerInfo): boolean =>
  failedDials.length > 0 && refusal === undefined && bannedUntil === null && !lastError?.startsWith('hello failed')

/** Many homes use the same private addresses, so another node at one of those says nothing about the peer. */
const isTelling = ({ address, outcome }: FailedDial): boolean =>
  !needsRelay(address) && !(outcome === 'wrong-node' && realmOf(address) === 'private')

function findTellingDial({ failedDials = [] }: PeerInfo): FailedDial | undefined {
  const telling = failedDials.filter(isTelling)
  return REMEDIES.flatMap(([outcome]) => telling.filter((dial) => dial.outcome === outcome))[0]
}

/** Says in a few words why each absent validator is not connected, without libp2p's errors. */
export function explainMissing(peers: readonly PeerInfo[]): Record<string, string> {
  const reasons: Record<string, string> = {}
  for (const peer of peers.filter(({ inUnl, connected }) => inUnl && !connected)) {
    const dial = findTellingDial(peer)
    const reason = isDialError(peer) ? (dial ? describeDial(dial) : 'no answer at any address') : peer.lastError
    if (reason !== null) reasons[peer.publicKey] = reason
  }
  return reasons
}

/** Explains why no validator answers this node. Returns null if one does, if only by a refusal, or if a ban is the cause. */
export function explainIsolation(
  peers: readonly PeerInfo[],
  uptimeS: number,
  ownIps = ownAddresses()
): { found: string; remedy: string } | null {
  const validators = peers.filter(({ inUnl }) => inUnl)
  const isExplained = validators.some(({ refusal, bannedUntil }) => refusal !== undefined || bannedUntil !== null)
  // An observer nearby may be cut off together with this node.
  const answering = peers.filter(({ isResponsive }) => isResponsive)
  const hasPath = answering.some(
    ({ inUnl, unreached }) => inUnl || validators.some((each) => !unreached.includes(each.publicKey))
  )
  if (validators.length === 0 || isExplained || hasPath) return null
  const areRemote = validators.some(({ addresses }) => addresses.some((each) => realmOf(each) !== 'loopback'))
  if (areRemote && ownIps.every((ip) => /^(127\.|::1$|fe80:|169\.254\.)/.test(ip)))
    return {
      found: 'this machine has no network connection',
      remedy: 'reconnect it; the node then finds its peers by itself'
    }
  const reasons = [...new Set(Object.values(explainMissing(validators)))].join('; ')
  if (reasons === '' && uptimeS < DIALLING_S)
    return { found: 'this node has just started, and is dialling its peers', remedy: 'wait a few seconds' }
  const found = `this node reaches none of ${answering.length === 0 ? 'its peers' : 'the validators'}${reasons && ` (${reasons})`}, and cannot tell whether they run`
  const outcomes = validators.map((peer) => findTellingDial(peer)?.outcome)
  // A closed port may be this machine's own firewall.
  const shared = REMEDIES.find(([outcome]) => outcome !== 'port-closed' && outcomes.every((each) => each === outcome))
  return { found, remedy: `${ASK_OTHERS}; ${shared?.[1] ?? IF_MOVED}` }
}

function describeDial({ address, outcome }: FailedDial): string {
  if (outcome !== 'no-route') return FOUND[outcome]
  const realm = realmOf(address)
  if (realm === 'private') return 'the address is private, and this machine is not in that network'
  return `this machine has no route to it${realm === 'IPv4' || realm === 'IPv6' ? ` over ${realm}` : ''}`
}

function advise(peer: PeerInfo, dials: FailedDial[], all: readonly PeerInfo[]): string {
  if (peer.bannedUntil !== null) return '`hp-p2p peers unban` lets it in again'
  if (peer.refusal !== undefined) {
    if (peer.refusal.code !== 'restricted')
      return 'it runs and can be reached: remove the cause of the refusal, and the nodes connect within a minute'
    const who = peer.refusal.by === 'us' ? 'that' : 'this'
    return `the network is closed: a validator can let ${who} node in with \`hp-p2p peers admit\``
  }
  const isRunning = peer.inUnl && all.some((each) => each.connected && !each.unreached.includes(peer.publicKey))
  if (isRunning) return `other nodes reach it, but no path leads there from this one: ${MAKE_PATH}`
  if (dials.length === 0)
    return peer.address === null
      ? `start it; if it runs, give its address with ${CONNECT}, or in "peers" of hp.cfg`
      : 'wait a moment: it is being dialled'
  const remedy = REMEDIES.find(([outcome]) => outcome === findTellingDial(peer)?.outcome)
  return remedy?.[1] ?? `check that it runs; if it does, no path leads there: ${MAKE_PATH}; ${IF_MOVED}`
}

/**
 * True if a peer that is not connected may well run. Its absence shows that it does not only if it would have called
 * this node from any new address, and needs no relay, or if its port on this very machine is closed.
 */
export function mayLackPath(peer: PeerInfo, network: Pick<Network, 'reachability' | 'peers'>): boolean {
  const isClosedHere = ({ address, outcome }: FailedDial): boolean =>
    outcome === 'port-closed' && !needsRelay(address) && realmOf(address) === 'loopback'
  if (peer.failedDials?.some(isClosedHere)) return false
  const { state, source } = network.reachability()
  const isDialled = source === 'peers' || network.peers().some((each) => each.direction === 'inbound' && !each.relayed)
  return state !== 'public' || !isDialled || peer.addresses.some(needsRelay)
}
