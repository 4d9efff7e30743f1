/**
 * Where a peer really is. Behind a reverse proxy or a forwarded port, every peer seems to come from the forwarder, often
 * from the loopback. It would get the rights of a neighbour on this machine, and could make the node call local ports.
 */

import type { Connection } from '@libp2p/interface'
import { isLoopback } from '../addresses/addresses.ts'
import { toPublicKey } from '../addresses/peer-id.ts'
import type { Context } from '../context.ts'
import { remoteOf, socketOf } from '../patches/socket.ts'
import { isForwarded } from '../patches/websockets.ts'

/** Like `remoteOf`, but empty if the connection's address is, or may be, that of a forwarder. */
export function originOf({ options, members }: Pick<Context, 'options' | 'members'>, connection: Connection): string {
  const remote = remoteOf(connection)
  if (connection.direction !== 'inbound') return remote
  const socket = socketOf(connection)
  // The address in the proxy's header is not used, because a proxy may pass on what its caller has written there.
  if (socket !== null && isForwarded(socket)) return ''
  // A forwarder of plain TCP leaves no trace. But peers find it only if the operator announces it.
  const mayBeForwarded = isLoopback(remote) && options.announce.some((address) => !isLoopback(address))
  return mayBeForwarded && !members.isTrusted(toPublicKey(connection.remotePeer) ?? '') ? '' : remote
}
