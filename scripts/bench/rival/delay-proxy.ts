/**
 * A process that passes TCP connections on, and holds their bytes back in both directions. It is apart from the users,
 * whose work would make it late.
 *
 * Its arguments are the delay in ms, and pairs of `PORT:TARGET_PORT`. It tells its parent once it listens, and ends with it.
 */
import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'
import { HOST } from '../../../src/cli/devnet/ports.js'

const [delay, ...routes] = process.argv.slice(2)
const delayMs = Number(delay)

/** Timers of one duration fire in the order in which they were set, so the bytes keep their order. */
function pass(from: Socket, to: Socket): void {
  from.on('data', (bytes) => setTimeout(() => to.write(bytes), delayMs))
  from.on('close', () => setTimeout(() => to.destroySoon(), delayMs))
  // A node that is not up yet, or is killed, ends the connection like any other close.
  from.on('error', () => {})
}

async function listen(route: string): Promise<void> {
  const [port, target] = route.split(':').map(Number) as [number, number]
  const server = createServer({ noDelay: true }, (caller) => {
    const callee = connect({ host: HOST, port: target, noDelay: true })
    pass(caller, callee)
    pass(callee, caller)
  })
  await once(server.listen(port, HOST), 'listening')
}

process.on('disconnect', () => process.exit())
await Promise.all(routes.map(listen))
process.send?.('listening')
