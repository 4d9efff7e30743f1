/**
 * Parses, validates and classifies libp2p multiaddrs. Only the few forms that this node can dial are accepted, since
 * addresses also come from untrusted peers. Throughout the network layer, a "transport" is a multiaddr without its
 * final /p2p part, such as /ip4/192.0.2.1/tcp/22860/ws.
 */

import { isIP } from 'node:net'
import { peerIdFromString } from '@libp2p/peer-id'
import { type Component, type Multiaddr, multiaddr } from '@multiformats/multiaddr'
import type { Logger } from 'pino'
import type { PublicKey } from '../../base/model/index.ts'
import { isLoopbackIp, isPublicIp } from '../../base/net/ip.ts'
import { BoundedMap } from '../../base/util/collections/index.ts'
import { NetworkError } from '../errors.ts'
import { DEFAULT_LIMITS } from '../limits.ts'
import type { TransportName } from '../types.ts'
import { toPeerId, toPublicKey } from './peer-id.ts'

/** How a node can be reached: a multiaddr without its last /p2p part, and the peer id that part named, if any. */
export interface DialAddress {
  readonly transport: string
  readonly peerId: string | null
}

const HOSTS = new Set(['ip4', 'ip6', 'dns', 'dns4', 'dns6'])
const STACKS = new Set(['tcp', 'tcp/ws', 'tcp/wss', 'tcp/tls/ws'])
const CIRCUIT = '/p2p-circuit'
const MAX_LENGTH = 256

/** Every peer reports the same addresses again and again, and parsing them is slow. */
const parsed = new BoundedMap<string, DialAddress>(DEFAULT_LIMITS.maxKnownPeers)

function describeParts(parts: readonly Component[]): string {
  return parts.map(({ name, value }) => `/${name}${value === undefined ? '' : `/${value}`}`).join('')
}

/** What is wrong with the host and the protocols of a direct address, or null. */
function checkDirect(parts: readonly Component[]): string | null {
  const [host, ...stack] = parts
  if (host?.name === 'dnsaddr') return stack.length === 0 ? null : 'after /dnsaddr/NAME it may have /p2p only'
  if (host === undefined || !HOSTS.has(host.name)) return 'it must begin with /ip4, /ip6, /dns or /dnsaddr'
  if (!STACKS.has(stack.map((part) => part.name).join('/'))) {
    return 'after the host it must have /tcp/PORT, then /ws or nothing'
  }
  const port = Number(stack[0]?.value)
  if (!(port >= 1 && port <= 65535)) return 'its port must be 1 to 65535'
  return host.value === '0.0.0.0' || host.value === '::' ? 'it names no host' : null
}

/** What is wrong with an address without its last /p2p part, or null. */
function checkParts(parts: readonly Component[], peerId: string | null): string | null {
  const circuit = parts.findIndex(({ name }) => name === 'p2p-circuit')
  if (circuit === -1) return checkDirect(parts)
  const after = parts.slice(circuit + 1).map(({ name }) => name)
  if (parts[circuit - 1]?.name !== 'p2p') return 'before /p2p-circuit it must have /p2p with the id of the relay'
  if (after.length > 0 && after.join('/') !== 'webrtc') return 'after /p2p-circuit it may have /p2p only'
  if (peerId === null) return 'after /p2p-circuit it must have /p2p with the id of the node behind the relay'
  return checkDirect(parts.slice(0, circuit - 1))
}

/**
 * Parses an address of one of these forms:
 * - `/(ip4|ip6|dns|dns4|dns6)/HOST/tcp/PORT[/ws|/wss|/tls/ws][/p2p/ID]`
 * - `/dnsaddr/NAME[/p2p/ID]`
 * - `<direct address of a relay>/p2p/RELAY/p2p-circuit[/webrtc]/p2p/ID`
 *
 * Throws NetworkError 'bad-address' with the reason.
 */
export function parseAddress(text: string): DialAddress {
  const fail = (why: string): never => {
    throw new NetworkError('bad-address', `${JSON.stringify(text.slice(0, 100))} is not a valid peer address: ${why}`)
  }
  if (text.length > MAX_LENGTH) fail(`it is longer than ${MAX_LENGTH} characters`)
  const known = parsed.get(text)
  if (known !== undefined) return known
  // Other characters take up to three bytes, which could push our list of peers over the receiver's size limit.
  if (!/^[\x21-\x7e]*$/.test(text)) fail('it has non-ASCII characters; write the name in Punycode (xn--)')
  let address: Multiaddr
  try {
    address = multiaddr(text)
  } catch (error) {
    return fail(error instanceof Error ? error.message : 'it is not a multiaddr')
  }
  const all = address.getComponents()
  const last = all.at(-1)
  const peerId = last?.name === 'p2p' ? (last.value ?? null) : null
  const parts = peerId === null ? all : all.slice(0, -1)
  const fault = checkParts(parts, peerId)
  if (fault !== null) fail(fault)
  return parsed.touch(text, () => ({ transport: describeParts(parts), peerId }))
}

export function withPeerId(transport: string, publicKey: PublicKey): Multiaddr {
  return multiaddr(`${transport}/p2p/${toPeerId(publicKey).toString()}`)
}

/** The address of a node behind a relay, without the node's own /p2p part. */
export function throughRelay(relayTransport: string, relay: PublicKey): string {
  return `${relayTransport}/p2p/${toPeerId(relay).toString()}${CIRCUIT}`
}

/** Whether all bytes of a connection to or from this address pass through a relay. */
export function isRelayed(address: string): boolean {
  return address.includes(CIRCUIT) && !address.includes('/webrtc')
}

/** Whether dialling the address needs a relay, if only for WebRTC signalling. */
export function needsRelay(address: string): boolean {
  return address.includes(CIRCUIT)
}

/** The peer id of the relay in a relayed address, or null. */
export function relayOf(address: string): string | null {
  return /\/p2p\/([^/]+)\/p2p-circuit/.exec(address)?.[1] ?? null
}

export function relayKeyOf(address: string): PublicKey | null {
  const peerId = relayOf(address)
  return peerId === null ? null : toPublicKey(peerIdFromString(peerId))
}

/** For a relayed address, this is the transport to the relay. */
export function transportName(address: string): TransportName {
  const direct = address.split('/p2p/')[0] as string
  if (address.includes('/webrtc')) return 'webrtc'
  if (direct.endsWith('/wss') || direct.endsWith('/tls/ws')) return 'wss'
  return direct.endsWith('/ws') ? 'ws' : 'tcp'
}

function hostOf(address: string): { name: string; value: string } {
  const [, name = '', value = ''] = address.split('/')
  return { name, value }
}

/** Whether the host is a way to write "this machine". Other names may resolve to it too. */
export function isLoopback(address: string): boolean {
  const { value } = hostOf(address)
  return isLoopbackIp(value) || /^(.+\.)?localhost\.?$/i.test(value)
}

/** The IP address in a multiaddr, of the relay in a relayed one, or null. */
export function ipOf(address: string): string | null {
  const { value } = hostOf(address)
  return isIP(value) === 0 ? null : value.replace(/^::ffff:/, '')
}

/**
 * Orders the addresses of a machine's interfaces for lists that get cut off. Only one public IPv6 address is kept, because
 * a machine may have many temporary ones, which would crowd out its relays.
 */
export function publicFirst(addresses: readonly string[]): string[] {
  const isPublic = (address: string): boolean => isPublicIp(ipOf(address) ?? '')
  const publicOf = (family: string): string[] => addresses.filter((each) => each.startsWith(family) && isPublic(each))
  const ip6 = publicOf('/ip6/').filter((address, _, [first = '']) => ipOf(address) === ipOf(first))
  return [...publicOf('/ip4/'), ...ip6, ...addresses.filter((address) => !isPublic(address))]
}

export function listenAddress(host: string, port: number, kind: 'ws' | 'tcp'): string {
  const family = isIP(host)
  if (family === 0) throw new NetworkError('bad-address', `${JSON.stringify(host)} is not an IP address to listen on`)
  return `/ip${family}/${host}/tcp/${port}${kind === 'ws' ? '/ws' : ''}`
}

/** Parses the configured addresses. An invalid address is logged and skipped. */
export function parseConfigured(addresses: readonly string[], log: Logger): DialAddress[] {
  return addresses.flatMap((text) => {
    try {
      return [parseAddress(text)]
    } catch (error) {
      log.warn((error as Error).message)
      return []
    }
  })
}

/** Cuts a relayed address down to the address of the relay. */
export function withoutCircuit(address: string): string {
  return address.split('/p2p-circuit')[0] as string
}
