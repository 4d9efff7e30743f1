/**
 * mDNS discovery on the local network, and the WebRTC transport. Both run only if the operator enables them in hp.cfg.
 */

import { compileFunction, constants } from 'node:vm'
import type { PeerDiscovery } from '@libp2p/interface'
import { type MulticastDNSComponents, mdns } from '@libp2p/mdns'
import { errorCodeOf, messageOf } from '../base/util/thrown.ts'
import { isLoopback } from './addresses/addresses.ts'
import { toPublicKey } from './addresses/peer-id.ts'
import type { Context } from './context.ts'
import { NetworkError } from './errors.ts'
import { skipFailedUpdates } from './patches/interfaces.ts'

/**
 * Finds nodes of this network by mDNS. libp2p's own discovery event is no use, as it fires for every stranger that
 * connects.
 */
export function createLocalDiscovery({
  options,
  events
}: Context): (components: MulticastDNSComponents) => PeerDiscovery {
  const create = mdns({ serviceTag: `_hp-${options.networkId.slice(0, 16)}._udp.local`, interval: 20_000 })
  return (components) => {
    const discovery = create(components)
    skipFailedUpdates(discovery)
    discovery.addEventListener('peer', ({ detail }) => {
      const publicKey = toPublicKey(detail.id)
      const addresses = detail.multiaddrs.map(String).filter((address) => !isLoopback(address))
      if (publicKey !== null) events.emit('peer:discovered', { publicKey, addresses })
    })
    return discovery
  }
}

type TransportFactory = (components: never) => unknown

interface WebRtcModule {
  webRTC(init: { rtcConfiguration: { iceServers: { urls: string[] }[] } }): TransportFactory
}

const WEBRTC_PACKAGE = '@libp2p/webrtc'

/**
 * The call is compiled here, because the program's bundle runs as a script of `node:vm`, which has no loader. Nor must
 * the bundler of a host program search for the optional package.
 */
function importPackage(name: string): Promise<unknown> {
  const options = { filename: import.meta.url, importModuleDynamically: constants.USE_MAIN_CONTEXT_DEFAULT_LOADER }
  return compileFunction('return import(name)', ['name'], options)(name)
}

/** Loads the WebRTC transport, whose large native package is optional. Throws NetworkError 'not-installed'. */
export async function createWebRtc(stun: readonly string[]): Promise<TransportFactory> {
  let loaded: WebRtcModule
  try {
    loaded = (await importPackage(WEBRTC_PACKAGE)) as WebRtcModule
  } catch (error) {
    const cause = `${errorCodeOf(error) ?? 'error'}: ${messageOf(error).split('\n')[0]}`
    throw new NetworkError(
      'not-installed',
      `webrtc is true, and the package @libp2p/webrtc cannot be loaded (${cause}). Set webrtc to false, or install it beside ` +
        'hp-p2p with npm install @libp2p/webrtc@8.0.6 (docs/operation.md#behind-a-nat has the commands)',
      { cause: error }
    )
  }
  const urls = stun.map((server) => `stun:${server}`)
  return loaded.webRTC({ rtcConfiguration: { iceServers: urls.length > 0 ? [{ urls }] : [] } })
}
