/**
 * Every inbound stream passes this gate before its handler, whichever library registered that. A stream waits unread
 * until its peer has passed hello, unless its protocol is listed here. A new protocol is therefore closed by default.
 */

import type { Connection, Libp2p, Stream } from '@libp2p/interface'
import type { Context } from '../context.ts'
import { NewStreams, offerOnly } from '../patches/negotiation.ts'
import { HELLO_PROTOCOL } from '../peers/hello.ts'
import type { Peers } from '../peers/peers.ts'
import { isFromStranger, RESTRICTED } from '../peers/restriction.ts'
import { resumeReading } from '../wire/frames.ts'
import { ENTRY_PROTOCOL, INTRODUCE_PROTOCOL, JOIN_PROTOCOL, KNOCK_PROTOCOL } from './invitation.ts'

/** A node needs these to be admitted. In a closed network, they tell a stranger only that it is refused. */
const FOR_ANYBODY = [HELLO_PROTOCOL, JOIN_PROTOCOL, ENTRY_PROTOCOL, INTRODUCE_PROTOCOL, KNOCK_PROTOCOL]
/** Stock libp2p peers use these as soon as they connect. They are not for those whom `restrict` keeps out. */
const BEFORE_HELLO = [...FOR_ANYBODY, '/ipfs/id/1.0.0', '/ipfs/ping/1.0.0']

export function gateStreams(parts: Context & { peers: Peers }, node: Libp2p): void {
  const { peers } = parts
  const newStreams = new NewStreams()

  const admit = async (stream: Stream, connection: Connection): Promise<void> => {
    // WebRTC names a stream's protocol without asking whether it is offered.
    if (!isForAnybody(stream.protocol) && isFromStranger(parts, connection)) throw new Error(RESTRICTED.reason)
    if (BEFORE_HELLO.includes(stream.protocol) || peers.isAdmitted(connection)) return
    if (stream.readStatus === 'readable') stream.pause()
    if ((await peers.admit(connection)) === null) throw new Error('the peer has not passed hello')
    if (stream.readStatus === 'paused') resumeReading(stream)
  }

  node.addEventListener('connection:open', ({ detail: connection }) => {
    newStreams.watch(connection, () => peers.hearOn(connection))
    if (!parts.options.restrict) return
    offerOnly(connection, (all) => (isFromStranger(parts, connection) ? all.filter(isForAnybody) : all))
  })
  // libp2p aborts the stream if this rejects.
  node.use(async (stream, connection, next) => {
    if (stream.direction === 'inbound') {
      await admit(stream, connection)
      newStreams.release(stream)
    }
    next(stream, connection)
  })
}

function isForAnybody(protocol: string): boolean {
  return FOR_ANYBODY.includes(protocol)
}
