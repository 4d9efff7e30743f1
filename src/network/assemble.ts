/**
 * The composition root of the network layer: builds all its components in dependency order, and registers the layer's
 * own protocols. `Network` in network.ts is the facade over the result.
 */

import { join } from 'node:path'
import type { Connection, PrivateKey } from '@libp2p/interface'
import { LevelDatastore } from 'datastore-level'
import type { LevelFileGuard } from '../base/leveldb/file-guard.ts'
import { messageOf } from '../base/util/thrown.ts'
import { AddressBook } from './addresses/address-book.ts'
import { toPrivateKey } from './addresses/peer-id.ts'
import { Admission } from './admission.ts'
import { type Context, createContext } from './context.ts'
import { createNode } from './create-node.ts'
import { Dialer } from './dialing/dialer.ts'
import { Liveness } from './dialing/liveness.ts'
import { Upgrades } from './dialing/upgrades.ts'
import { Endpoint } from './endpoint.ts'
import { NetworkError } from './errors.ts'
import { InboundSockets } from './fairness/inbound-sockets.ts'
import { TimeSharing } from './fairness/time-sharing.ts'
import { TrustedIps } from './fairness/trusted-ips.ts'
import { GossipMonitor } from './gossip/monitor.ts'
import { BanStore } from './peers/ban-store.ts'
import { Contacts } from './peers/contacts.ts'
import { openPeerStore } from './peers/database.ts'
import { Knocks } from './peers/knocks.ts'
import { Losses } from './peers/losses.ts'
import { Peers } from './peers/peers.ts'
import { isFromStranger } from './peers/restriction.ts'
import { trackSightings } from './peers/sightings.ts'
import { Greeter } from './protocols/greeter.ts'
import { ENTRY_PROTOCOL, INTRODUCE_PROTOCOL, Inviter, JOIN_PROTOCOL, KNOCK_PROTOCOL } from './protocols/invitation.ts'
import { PeerExchange } from './protocols/peer-exchange.ts'
import { StatusExchange } from './protocols/status-exchange.ts'
import { CommonRelays } from './reach/common-relays.ts'
import { NatStatus } from './reach/nat-status.ts'
import { PortMapper } from './reach/port-mapping.ts'
import { Reachability } from './reach/reachability.ts'
import { RelayReport } from './reach/relay-report.ts'
import { Relays } from './reach/relays.ts'
import { RequestClient } from './requests/client.ts'
import { RequestServer } from './requests/server.ts'
import { PeerScores } from './scores.ts'
import { SelfInfo } from './self-info.ts'
import type { NetworkOptions } from './types.ts'

export type Parts = Awaited<ReturnType<typeof buildParts>> & { files: LevelFileGuard }

/** Opens the peer store and builds the network on it. Nothing listens or dials yet, and a failure leaves nothing open. */
export async function assemble(options: NetworkOptions): Promise<Parts> {
  const { keyPair, dataDir, log } = options
  const privateKey = toPrivateKey(keyPair)
  const store = new LevelDatastore(join(dataDir, 'peers'))
  let files: LevelFileGuard | undefined
  try {
    files = await openPeerStore(store, log).catch((cause: unknown) => {
      const words = `cannot open the peer store in ${dataDir}: ${messageOf(cause)}`
      throw new NetworkError('store-failed', words, { cause })
    })
    return { ...(await buildParts(createContext(options), store, privateKey)), files }
  } catch (error) {
    await files?.close()
    await store.close().catch(() => {})
    throw error
  }
}

/** Each part calls the parts built before it and listens to their events. No part knows a later one. */
async function buildParts(context: Context, store: LevelDatastore, privateKey: PrivateKey) {
  const { options, limits, log } = context

  // What is known about peers.
  const scores = new PeerScores(limits)
  const bans = new BanStore(store, scores, log)
  const book = new AddressBook(store, limits, log)
  await book.load()
  await bans.load()
  const peers = new Peers({ ...context, scores })
  const contacts = new Contacts({ ...context, peers, book })
  const known = { ...context, scores, book, peers, contacts }

  // libp2p, with gossip as one of its services.
  const nat = new NatStatus(context)
  const relays = new Relays({ ...known, nat })
  const node = await createNode({ ...known, nat, relays }, privateKey)
  const { gossip } = node.services
  const gossipMonitor = new GossipMonitor({ ...known, gossip })
  const base = { ...known, nat, relays, gossip, endpoint: new Endpoint(context, node) }

  // Inbound sockets and requests, each within its share of the node's time.
  const time = new TimeSharing(base)
  const trustedIps = new TrustedIps(base)
  const sockets = new InboundSockets({ ...base, time, trustedIps })
  const client = new RequestClient({ ...base, time })
  const server = new RequestServer({ ...base, time })

  // Reaching other nodes, and being reached.
  const dialer = new Dialer({ ...base, sockets })
  const upgrades = new Upgrades(base)
  const liveness = new Liveness({ ...base, dialer })
  const portMapper = new PortMapper(base)
  const reachability = new Reachability({ ...base, client, server, portMapper, liveness })
  const connected = { ...base, client, server, dialer, upgrades, liveness, portMapper, reachability }

  // The protocols of the network layer itself.
  const relayReport = new RelayReport(connected)
  const selfInfo = new SelfInfo({ ...connected, relayReport })
  const admission = new Admission(connected)
  const peerExchange = new PeerExchange({ ...connected, commonRelays: new CommonRelays(connected) })
  const statusExchange = new StatusExchange({ ...connected, selfInfo })
  const greeter = new Greeter({ ...connected, selfInfo, admission })
  for (const part of [greeter, statusExchange, peerExchange, reachability]) await part.start()
  const knocks = new Knocks()
  if (options.node.invitation !== undefined) {
    const invitation = options.node.invitation.bind(options.node)
    const standingOf = (connection: Connection) => {
      if (!options.restrict) return 'anybody'
      return isFromStranger(context, connection) ? 'stranger' : 'admitted'
    }
    const inviter = new Inviter(invitation, standingOf, log)
    await node.handle(JOIN_PROTOCOL, inviter.onStream, { maxInboundStreams: 4 })
    if (options.restrict) await node.handle(KNOCK_PROTOCOL, inviter.knockFor(knocks), { maxInboundStreams: 1 })
    const enter = options.node.enter?.bind(options.node)
    if (options.restrict && enter !== undefined)
      await node.handle(ENTRY_PROTOCOL, inviter.entryFor(enter), { maxInboundStreams: 4 })
    const introduce = options.node.introduce?.bind(options.node)
    if (introduce !== undefined)
      await node.handle(INTRODUCE_PROTOCOL, inviter.introductionFor(introduce), { maxInboundStreams: 4 })
  }

  return {
    ...connected,
    store,
    bans,
    gossipMonitor,
    time,
    trustedIps,
    sockets,
    selfInfo,
    relayReport,
    losses: new Losses(known),
    sightings: await trackSightings(known, store),
    admission,
    knocks,
    peerExchange,
    statusExchange,
    greeter
  }
}
