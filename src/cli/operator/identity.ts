import { publicKeyFromRaw } from '@libp2p/crypto/keys'
import { peerIdFromPublicKey } from '@libp2p/peer-id'
import type { NodeId } from '../../admin/index.js'
import type { NodeConfig } from '../../config/index.js'
import type { PublicKey } from '../../model/index.js'

function addressesOf(config: NodeConfig): string[] {
  const { host, wsPort, tcpPort, announce } = config.network
  if (announce.length > 0) return announce
  const base = `/${host.includes(':') ? 'ip6' : 'ip4'}/${host}`
  return [
    ...(tcpPort === null ? [] : [`${base}/tcp/${tcpPort}`]),
    ...(wsPort === null ? [] : [`${base}/tcp/${wsPort}/ws`])
  ]
}

export function peerIdOf(publicKey: PublicKey): string {
  return peerIdFromPublicKey(publicKeyFromRaw(Buffer.from(publicKey, 'hex'))).toString()
}

/** Derives a node's identity from its configuration alone. */
export function identify(config: NodeConfig): Omit<NodeId, 'networkId'> {
  const publicKey = config.keys.publicKey
  const peerId = peerIdOf(publicKey)
  const multiaddrs = addressesOf(config).map((address) =>
    address.includes('/p2p/') ? address : `${address}/p2p/${peerId}`
  )
  return { publicKey, peerId, contractId: config.contractId, multiaddrs }
}
