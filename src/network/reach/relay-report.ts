/**
 * The part of a status that says which validators a node reaches only through a relay, and which other relays could
 * take over. With `unreached`, it gives every node the map from which src/operator/resilience judges the network.
 *
 * Only deviations from direct links are reported. So a network in which all reach all has empty reports that never
 * change, and pays nothing for them.
 */

import { bytesToHex, CodecError } from '../../base/codec/canonical.ts'
import type * as pb from '../../base/codec/pb/network.ts'
import type { PublicKey } from '../../base/model/index.ts'
import { relayKeyOf } from '../addresses/addresses.ts'
import type { Context } from '../context.ts'
import type { Peers } from '../peers/peers.ts'
import type { RelayUse } from '../types.ts'
import { fromHex } from '../wire/decode.ts'
import type { Relays } from './relays.ts'

export const MAX_REPORTED_RELAYS = 32
/** In all entries together. */
export const MAX_RELAYED = 128

export function encodeRelayUses(uses: readonly RelayUse[]): pb.RelayUse[] {
  return uses.map(({ relay, carries, isUsable }) => ({
    relay: fromHex(relay),
    carries: carries.map(fromHex),
    isUsable
  }))
}

/** @throws CodecError */
export function decodeRelayUses(uses: readonly pb.RelayUse[]): RelayUse[] {
  if (uses.reduce((sum, { carries }) => sum + carries.length, 0) > MAX_RELAYED)
    throw new CodecError('too-large', `relays: more than ${MAX_RELAYED} links`)
  return uses.map(({ relay, carries, isUsable }) => ({
    relay: bytesToHex(relay, 32, 'relay'),
    carries: carries.map((key) => bytesToHex(key, 32, 'relayed validator')),
    isUsable
  }))
}

export interface RelayReportParts extends Context {
  peers: Peers
  relays: Relays
}

/** Keeps this node's own report. */
export class RelayReport {
  readonly #parts: RelayReportParts
  /** Undefined if the links go through more relays than a status can name. Peers then treat them as unknown. */
  current: RelayUse[] | undefined = []

  constructor(parts: RelayReportParts) {
    this.#parts = parts
  }

  /** Runs every second. Returns true if the report has changed. */
  check(): boolean {
    const before = JSON.stringify(this.current)
    this.current = this.#build()
    return JSON.stringify(this.current) !== before
  }

  #build(): RelayUse[] | undefined {
    const { peers, members, relays } = this.#parts
    const all = peers.all().sort((a, b) => (a.publicKey < b.publicKey ? -1 : 1))
    const carried = new Map<PublicKey, PublicKey[]>()
    for (const peer of all.filter(({ publicKey, primary }) => primary.relayed && members.isValidator(publicKey))) {
      const relay = relayKeyOf(peer.primary.connection.remoteAddr.toString())
      if (relay === null) return undefined
      carried.getOrInsert(relay, []).push(peer.publicKey)
    }
    if (carried.size === 0) return []
    if (carried.size > MAX_REPORTED_RELAYS) return undefined
    // A validator needs no entry as a spare, because it forwards the messages of its neighbours anyway.
    const spares = all
      .filter(({ publicKey, primary, status }) => status.relay && !primary.relayed && !members.isValidator(publicKey))
      .map(({ publicKey }) => publicKey)
    return [...new Set([...carried.keys(), ...spares])]
      .slice(0, MAX_REPORTED_RELAYS)
      .map((relay) => ({ relay, carries: carried.get(relay) ?? [], isUsable: relays.mayUse(relay) }))
  }
}
