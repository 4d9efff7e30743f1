import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { onTestFinished } from 'vitest'

const TICK_MS = 20

/**
 * A TCP proxy to a port of the loopback. It takes all bytes at once, as a large buffer does, and passes them on slowly.
 * The returned settings can be changed at any time. With `holdsReplies`, nothing reaches the dialler.
 */
export async function openSlowLink(port: number, bytesPerMs: number, delayMs = 0) {
  const sockets: Socket[] = []
  /** Ends all connections, and loses the bytes that are on their way. */
  const cut = (): void => {
    for (const socket of sockets.splice(0)) socket.destroy()
  }
  const link = { port: 0, bytesPerMs, delayMs, connections: 0, holdsReplies: false, cut }
  const carry = (from: Socket, to: Socket, isReply = false): void => {
    const queue: { dueMs: number; bytes: Buffer }[] = []
    from
      .on('error', () => {})
      .on('data', (bytes: Buffer) => queue.push({ dueMs: performance.now() + link.delayMs, bytes }))
    const timer = setInterval(() => {
      let room = isReply && link.holdsReplies ? 0 : link.bytesPerMs * TICK_MS
      for (let [next] = queue; room > 0 && next !== undefined && next.dueMs <= performance.now(); [next] = queue) {
        const part = next.bytes.subarray(0, room)
        to.write(part)
        room -= part.length
        next.bytes = next.bytes.subarray(part.length)
        if (next.bytes.length === 0) queue.shift()
      }
      if (from.destroyed && (queue.length === 0 || link.bytesPerMs === 0)) to.destroySoon()
    }, TICK_MS)
    to.on('close', () => clearInterval(timer))
  }
  const server = createServer({ noDelay: true }, (near) => {
    const far = connect({ port, host: '127.0.0.1', noDelay: true })
    link.connections++
    sockets.push(near, far)
    carry(near, far)
    carry(far, near, true)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  link.port = (server.address() as AddressInfo).port
  return link
}
