/** Says what is wrong with an address that a person has typed, from the way in which its dial has failed. */
import { peerIdFromString } from '@libp2p/peer-id'
import { classifyDialError } from '../dial-outcome.ts'
import { parseAddress } from './addresses.ts'
import { realmOf } from './realms.ts'

const SHOWN_BY = '`hp-p2p id` on that node prints the address to share'

function hasDamagedId(address: string): boolean {
  try {
    for (const [, id = ''] of address.matchAll(/\/p2p\/([^/]+)/g)) peerIdFromString(id)
    return false
  } catch {
    return true
  }
}

export function adviseOnAddress(address: string, failure: string): string {
  if (hasDamagedId(address)) return 'the peer id after /p2p/ is cut short or mistyped, so copy the whole address again'
  const { transport } = parseAddress(address)
  const instead = (corrected: string): string => `${corrected}${/\/p2p\/[^/]+$/.exec(address)?.[0] ?? ''}`
  const outcome = classifyDialError(failure)
  const realm = realmOf(transport)
  const gotThrough = outcome === 'broken-off' || outcome === 'not-a-node'
  if (outcome === 'wrong-node') return `a node with another key answers there. ${SHOWN_BY}`
  if (outcome === 'unknown-name') return 'the name does not resolve, so check its spelling and its DNS record'
  if (outcome === 'certificate') return 'its TLS certificate must be valid for that name, and trusted by this machine'
  if (gotThrough && /\/tcp\/443(\/ws)?$/.test(transport))
    return `port 443 usually needs TLS, so try ${instead(transport.replace(/(\/ws)?$/, '/wss'))}`
  if (gotThrough && /\/tcp\/\d+$/.test(transport))
    return `the address lacks /ws, which a node's usual port needs, so try ${instead(`${transport}/ws`)}`
  if (gotThrough && /EPROTO|before secure TLS/.test(failure))
    return `that port does not answer with TLS, so try ${instead(transport.replace(/\/(wss|tls\/ws)$/, '/ws'))}`
  // A node that is very busy ends a handshake that takes too long.
  if (outcome === 'broken-off')
    return `the connection broke off, so try again. If that stays so, is this the node's port for peers? ${SHOWN_BY}`
  if (gotThrough) return `something answers, but not as a node's port for peers, which is 22860 by default. ${SHOWN_BY}`
  if (realm === 'loopback')
    return `this address means your own machine, where no node listens on that port. ${SHOWN_BY}`
  if (outcome === 'port-closed') return `is that node running, and is this its port for peers? ${SHOWN_BY}`
  if (realm === 'private') return `this private address works only within that node's own network. ${SHOWN_BY}`
  return `is that node running, and does its firewall let this port through? ${SHOWN_BY}`
}
