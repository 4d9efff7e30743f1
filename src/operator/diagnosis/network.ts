/**
 * The checks on a running node's connectivity: its ports, whether others can dial it, NAT and
 * relays, connections to validators, and bans.
 */

import { readProxy } from '../../base/net/proxy-settings.ts'
import { proxyRefusal } from '../../base/net/proxy-tunnel.ts'
import { abbreviate, formatCount } from '../../base/util/format.ts'
import { needsRelay } from '../../network/addresses/addresses.ts'
import { realmOf } from '../../network/addresses/realms.ts'
import type { PeerInfo, ReachabilityInfo } from '../../network/index.ts'
import type { DoctorCheck, Finding, NodeStatus } from '../admin-api/index.ts'
import type { NodeView } from '../node-view.ts'
import { check, raise } from './check.ts'
import { diagnose, explainMissing } from './missing-peers.ts'

const NAMED_MAX = 5

export function examineNetwork(node: NodeView, { notVoting }: Pick<NodeStatus, 'notVoting'>): DoctorCheck[] {
  const reach = node.network.reachability()
  const peers = node.network.peers()
  return [
    examinePorts(node),
    ...(isClaimed(reach) ? [] : [examineReach(reach, peers)]),
    ...examineProxy(),
    examineNat(reach),
    examineRelays(reach),
    examineValidators(peers, notVoting),
    examineBans(peers)
  ]
}

function examinePorts({ config }: NodeView): DoctorCheck {
  const { host, wsPort, tcpPort } = config.network
  const ports = [
    ...(wsPort === null ? [] : [`peers ${wsPort} (WebSocket)`]),
    ...(tcpPort === null ? [] : [`peers ${tcpPort} (TCP)`]),
    ...(config.users.port === null ? [] : [`users ${config.users.port}`]),
    ...(config.users.hpPort ? [`HotPocket clients ${config.users.hpPort}`] : [])
  ]
  const admin = config.admin === undefined ? '' : `; console and metrics ${config.admin.port} on ${config.admin.host}`
  const found = ports.length === 0 ? 'none are open' : `${ports.join(', ')} on ${host}${admin}`
  if (wsPort !== null || tcpPort !== null) return check('ports', 'ok', found)
  return raise('no-peer-port', `peerport and tcpport are off: no peer can dial this node (ports: ${found})`)
}

/** Peers can vouch only for the ways on which they have come themselves. */
function describeRealms({ observed, addresses }: ReachabilityInfo): string {
  const seen = observed.map((ip) => `/ip${ip.includes(':') ? 6 : 4}/${ip}`)
  const realms = (seen.length > 0 ? seen : addresses.filter((each) => !needsRelay(each))).map(realmOf)
  const families = (['IPv4', 'IPv6'] as const).filter((family) => realms.includes(family))
  if (families.length > 0) return `over ${families.join(' and ')}`
  return realms.includes('private') ? 'within its private network' : 'on this machine'
}

/** True if only the operator says that this node is public. announced.ts checks that. */
export const isClaimed = ({ state, source }: ReachabilityInfo): boolean => state === 'public' && source !== 'peers'

export function examineReach(reach: ReachabilityInfo, peers: PeerInfo[]): DoctorCheck {
  const { state, source, addresses, relays, portMappingError } = reach
  const how = { config: 'as hp.cfg says', announce: 'as announced', peers: 'as peers found' }[source]
  const at = addresses.length === 0 ? 'no address' : addresses.join(', ')
  if (state === 'public') {
    const others = relays.length === 0 ? '' : ', and otherwise through relays'
    return check('reachable', 'ok', `${describeRealms(reach)}, ${how}${others}: ${at}`)
  }
  if (state === 'unknown') {
    const isAlone = !peers.some(({ connected }) => connected)
    // Only a peer that has seen this node's IP address can dial it back, so waiting would not help.
    if (!isAlone && reach.observed.length === 0) {
      const found = `not known, because its peers are behind a reverse proxy or a relay, and do not see its address: ${at}`
      return check('reachable', 'note', found, 'if others can dial this node, set `announce`; otherwise it uses relays')
    }
    const why = isAlone
      ? 'no peer is connected that could try to dial this node'
      : 'peers have not tried to dial this node yet'
    return check('reachable', 'note', `not known, ${why}: ${at}`, 'wait a minute, or set `reachability` or `announce`')
  }
  if (source === 'peers' && reach.natKind === 'none') {
    const found = "peers see this machine's own address, but cannot dial it, so a firewall blocks its peer port"
    const advice = 'open that port in the firewall of this machine or of its provider'
    return relays.length === 0
      ? raise('unreachable', found, advice)
      : check('reachable', 'note', `through relays only: ${found}`, advice)
  }
  const mapping = portMappingError === null ? '' : '; the router forwards no port by UPnP or NAT-PMP'
  if (relays.length === 0) return raise('unreachable', `others cannot dial this node, ${how}${mapping}`)
  const advice =
    'no action is needed; for direct links, forward the port for peers and set `announce`. `hp-p2p id` shows the addresses'
  return check('reachable', 'note', `through relays only, ${how}${mapping}`, advice)
}

function examineProxy(): DoctorCheck[] {
  const refusal = proxyRefusal()
  if (refusal !== null) return [raise('proxy-refused', refusal)]
  const proxy = readProxy()
  if (proxy instanceof Error) return [raise('proxy-invalid', proxy.message)]
  return proxy === null ? [] : [check('proxy', 'ok', `${proxy.origin} is used where a direct connection fails`)]
}

function examineNat({ natKind, observed, portMappings }: ReachabilityInfo): DoctorCheck {
  const seen = observed.length === 0 ? '' : `, peers see ${observed.join(', ')}`
  const mapped = portMappings.map(
    ({ protocol, externalHost, externalPort, internalPort }) =>
      `${externalHost}:${externalPort} to ${internalPort} by ${protocol}`
  )
  const ports = mapped.length === 0 ? '' : `; forwarded: ${mapped.join(', ')}`
  const found = `${natKind}${seen}${ports}`
  if (natKind !== 'symmetric') return check('NAT', natKind === 'unknown' ? 'note' : 'ok', found)
  const advice = 'direct connections to nodes behind other NATs will not work: keep relays, or forward a port'
  return check('NAT', 'note', found, advice)
}

function examineRelays({ state, relays, offersRelay }: ReachabilityInfo): DoctorCheck {
  const offer = offersRelay ? '; this node serves others as relay' : ''
  if (relays.length > 0) {
    const names = relays.map(({ publicKey }) => `${abbreviate(publicKey)}`).join(', ')
    const one =
      relays.length === 1 && state !== 'public'
        ? 'add a second relay, so that this node stays reachable if the first one fails'
        : null
    return check(
      'relays',
      one === null ? 'ok' : 'note',
      `uses ${formatCount(relays.length, 'relay')}: ${names}${offer}`,
      one
    )
  }
  if (state === 'unknown') return check('relays', 'note', `none, and it is not known yet whether one is needed${offer}`)
  if (state === 'public') return check('relays', 'ok', `none, so peers need a direct path to this node${offer}`)
  return raise('unreachable', 'none', 'connect to nodes that can be dialled and offer relaying, or set `relays`', {
    name: 'relays',
    isDetail: true
  })
}

function examineValidators(peers: PeerInfo[], notVoting: Finding[]): DoctorCheck {
  const validators = peers.filter(({ inUnl }) => inUnl)
  const absent = validators.filter(({ connected }) => !connected)
  const relayed = validators.filter((peer) => peer.relayed === true)
  const through = relayed.length === 0 ? '' : `, ${relayed.length} through relays`
  const connected = validators.length - absent.length
  const found = `${connected} of ${validators.length} others connected${through}`
  if (absent.length === 0) return check('validators', 'ok', found)
  const named = absent.slice(0, NAMED_MAX).map((peer) => {
    const why =
      explainMissing([peer])[peer.publicKey] ?? (peer.address === null ? 'no address is known' : 'not dialled yet')
    return `${abbreviate(peer.publicKey)}: ${why}`
  })
  const more = absent.length > NAMED_MAX ? `; and ${absent.length - NAMED_MAX} more` : ''
  const [remedy, ...otherRemedies] = new Set(absent.map((peer) => diagnose(peer, peers).remedy))
  const advice = otherRemedies.length === 0 ? `${remedy}; \`hp-p2p peers\` shows what was tried` : null
  const isDetail = absent.every((peer) => notVoting.some(({ publicKey }) => publicKey === peer.publicKey))
  return raise('validator-unreached', `${found}; missing ${named.join('; ')}${more}`, advice, { isDetail })
}

function examineBans(peers: PeerInfo[]): DoctorCheck {
  const banned = peers.filter(({ bannedUntil }) => bannedUntil !== null)
  if (banned.length === 0) return check('bans', 'ok', 'nobody is banned')
  const names = banned.slice(0, NAMED_MAX).map(({ publicKey, banReason }) => `${abbreviate(publicKey)} (${banReason})`)
  const isMember = banned.some(({ inUnl }) => inUnl)
  const found = `${banned.length} banned: ${names.join(', ')}`
  return isMember
    ? raise('validator-banned', found)
    : check('bans', 'note', found, '`hp-p2p peers unban` lets a peer in again')
}
