import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { describe, expect, it, onTestFinished } from 'vitest'
import { Outsiders } from '../../../src/network/fairness/outsiders.ts'
import { fakeParts, until } from './helpers.ts'

/** A server whose sockets are outsiders' while it is busy; what comes is counted by the port of the other side. */
async function startServer(share: number) {
  const state = { isBusy: true }
  const outsiders = new Outsiders(
    fakeParts({ limits: { outsiderShare: share, outsiderBurstMs: 0 }, isBusy: () => state.isBusy }, {})
  )
  const bytes = new Map<number, number>()
  const sockets = new Map<number, Socket>()
  const server = createServer((socket) => {
    const port = socket.remotePort as number
    socket.on('data', (chunk) => {
      bytes.set(port, (bytes.get(port) ?? 0) + chunk.length)
      // Work that follows from it.
      for (const endMs = performance.now() + 5; performance.now() < endMs;);
    })
    sockets.set(port, socket)
    outsiders.add(socket)
  })
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  const join = async (): Promise<{ socket: Socket; port: number; got: () => number }> => {
    const socket = connect((server.address() as AddressInfo).port, '127.0.0.1')
    onTestFinished(() => void socket.destroy())
    await once(socket, 'connect')
    const { localPort: port = 0 } = socket
    return { socket, port, got: () => bytes.get(port) ?? 0 }
  }
  onTestFinished(() => {
    outsiders.end()
    server.close()
  })
  const countPaused = () => [...sockets.values()].filter((socket) => socket.isPaused()).length
  return { outsiders, state, join, sockets, countPaused }
}

const MORE = Buffer.alloc(9000)

describe('outsiders', { timeout: 60_000 }, () => {
  it('wait together while the node is busy; a member does not, nor who has only come', async () => {
    // 5 ms of work cost years.
    const { outsiders, join, sockets, countPaused } = await startServer(1e-9)
    const [flooder, member, newcomer] = [await join(), await join(), await join()]
    member.socket.write(MORE)
    await until('what the member says', () => member.got() === MORE.length && countPaused() > 0)
    flooder.socket.write(MORE)
    newcomer.socket.write('hello')
    await until('the newcomer is heard', () => newcomer.got() === 5)
    outsiders.release(sockets.get(member.port) as Socket)
    for (let sent = 1; sent <= 10; sent++) {
      member.socket.write(MORE)
      await until('what the member says', () => member.got() === (sent + 1) * MORE.length)
    }
    flooder.socket.write(MORE)
    newcomer.socket.write('!')
    await until('the newcomer is heard again', () => newcomer.got() === 6)
    expect(flooder.got()).toBeLessThanOrEqual(MORE.length)
  })

  it('are read as fast as they go while nobody else needs the node', async () => {
    const { state, join, countPaused } = await startServer(1e-9)
    state.isBusy = false
    const { socket, got } = await join()
    for (let sent = 1; sent <= 20; sent++) {
      socket.write(MORE)
      await until('all of it', () => got() === sent * MORE.length)
      expect(countPaused()).toBe(0)
    }
  })

  it('are read again after a while', async () => {
    const { join, countPaused } = await startServer(0.5)
    const { socket, got } = await join()
    for (let sent = 1; sent <= 10; sent++) {
      socket.write(MORE)
      await until('all of it', () => got() === sent * MORE.length)
    }
    await until('nobody waits', () => countPaused() === 0)
  })
})
