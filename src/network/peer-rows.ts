/**
 * Builds `PeerInfo`, the public description of one peer, from the peer table, the dialer, the scores and the address
 * book. `hp-p2p peers` shows it, and other parts of the node read it through `Network.peer`.
 */

import type { PublicKey } from '../base/model/index.ts'
import { relayKeyOf, transportName } from './addresses/addresses.ts'
import { toPeerId } from './addresses/peer-id.ts'
import type { Parts } from './assemble.ts'
import type { Dialer } from './dialing/dialer.ts'
import type { Peer } from './peers/link.ts'
import { newestOf } from './peers/versions.ts'
import type { PeerInfo } from './types.ts'

function describeConnection(peer: Peer) {
  const { connection, minLatencyMs } = peer.primary
  const address = connection.remoteAddr.toString()
  const { latencyMs, status } = peer
  return {
    role: status.role,
    ...(peer.hello.name && { claimedName: peer.hello.name }),
    address,
    relayed: peer.primary.relayed,
    relay: peer.primary.relayed ? relayKeyOf(address) : null,
    transport: transportName(address),
    direction: connection.direction,
    latencyMs,
    ...(minLatencyMs !== undefined && { minLatencyMs }),
    clockOffsetMs: Math.round(peer.clockOffsetMs + (latencyMs ?? 0) / 2),
    agent: status.agent,
    wireVersion: newestOf(peer.hello),
    nonVotingReasons: status.nonVotingReasons ?? null,
    fullHistory: status.fullHistory ?? null,
    ...(peer.hello.historyMs !== undefined && { historyMs: peer.hello.historyMs }),
    ...(status.lacksWorld && { lacksWorld: status.lacksWorld }),
    seq: status.seq,
    helloSeq: peer.hello.seq,
    lcl: status.lcl,
    offersRelay: status.relay,
    unreached: status.unreached,
    ...(status.relays && { relays: status.relays }),
    connectedSince: peer.connectedSinceMs
  }
}

function describeAbsence(key: PublicKey, dialer: Dialer) {
  return {
    role: null,
    address: dialer.addressOf(key),
    failedDials: dialer.failedDials(key),
    relayed: null,
    relay: null,
    transport: null,
    direction: null,
    latencyMs: null,
    clockOffsetMs: null,
    agent: null,
    wireVersion: null,
    nonVotingReasons: null,
    fullHistory: null,
    seq: null,
    lcl: null,
    offersRelay: null,
    unreached: [],
    connectedSince: null
  }
}

export function describePeer(key: PublicKey, parts: Parts): PeerInfo {
  const { peers, dialer, scores, contacts, members, sightings } = parts
  const peer = peers.get(key)
  const bytes = peers.notes.bytes(key)
  const noted = peers.notes.lastError(key)
  const errors = [noted, dialer.lastError(key)].filter((error) => error !== null)
  const error = peer !== undefined ? undefined : errors.sort((a, b) => b.atMs - a.atMs)[0]
  const ban = scores.banOf(key)
  return {
    publicKey: key,
    peerId: toPeerId(key).toString(),
    inUnl: members.isValidator(key),
    connected: peer !== undefined,
    isResponsive: peers.isResponsive(key),
    connections: peer?.links.length ?? 0,
    ...(peer === undefined ? { ...describeAbsence(key, dialer), ...sightings.get(key) } : describeConnection(peer)),
    lastWireVersion: peers.notes.wireVersions.get(key) ?? null,
    addresses: contacts.of(key),
    score: Math.round(scores.get(key)),
    bytesIn: bytes.in,
    bytesOut: bytes.out,
    lastError: error?.text ?? null,
    lastErrorAt: error?.atMs ?? null,
    // The dialer keeps the text of a refusal as its last error, until a dial fails for another reason.
    ...(noted?.refusal !== undefined && noted.text === error?.text && { refusal: noted.refusal }),
    bannedUntil: ban === null ? null : Date.now() + Math.round(ban.leftMs),
    banReason: ban?.reason ?? null
  }
}
