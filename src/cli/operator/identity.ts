/** Derives a node's public key, peer id and addresses from its hp.cfg, for commands that run while it is stopped. */
import { publicKeyFromRaw } from '@libp2p/crypto/keys'
import { peerIdFromPublicKey } from '@libp2p/peer-id'
import type { PublicKey } from '../../base/model/index.ts'
import type { NodeConfig } from '../../config/index.ts'
import { publicFirst } from '../../network/addresses/addresses.ts'
import { ownAddresses } from '../../network/addresses/local-address.ts'
import type { NodeId } from '../../operator/admin-api/index.ts'

/** Nobody can dial a wildcard, so it stands for the machine's addresses. Link-local ones need a zone. */
function expandHost(host: string): string[] {
  if (host !== '0.0.0.0' && host !== '::') return [host]
  return ownAddresses().filter((ip) => (host === '::' || !ip.includes(':')) && !ip.startsWith('fe80:'))
}

function addressesOf(config: NodeConfig): string[] {
  const { host, wsPort, tcpPort, announce } = config.network
  if (announce.length > 0) return announce
  const ports = [...(tcpPort === null ? [] : [`tcp/${tcpPort}`]), ...(wsPort === null ? [] : [`tcp/${wsPort}/ws`])]
  return publicFirst(
    expandHost(host).flatMap((ip) => ports.map((port) => `/ip${ip.includes(':') ? 6 : 4}/${ip}/${port}`))
  )
}

export function peerIdOf(publicKey: PublicKey): string {
  return peerIdFromPublicKey(publicKeyFromRaw(Buffer.from(publicKey, 'hex'))).toString()
}

/** Derives a node's identity without asking the node. */
export function identify(config: NodeConfig): Omit<NodeId, 'networkId' | 'fullNetworkId'> {
  const publicKey = config.keys.publicKey
  const peerId = peerIdOf(publicKey)
  const multiaddrs = addressesOf(config).map((address) =>
    address.includes('/p2p/') ? address : `${address}/p2p/${peerId}`
  )
  return { publicKey, peerId, contractId: config.contractId, multiaddrs }
}
