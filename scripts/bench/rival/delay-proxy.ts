/**
 * A process that passes TCP connections on, and holds their bytes back in both directions. It is apart from the users,
 * whose work would make it late.
 *
 * Its arguments are the delay in ms, and pairs of `PORT:TARGET_PORT`. It tells its parent once it listens, and ends with it.
 * With `ask` in place of the delay, the parent gives one for each connection, or null to refuse it.
 */
import { on, once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'
import { HOST } from '../../../src/cli/devnet/ports.ts'

const [delay, ...routes] = process.argv.slice(2)

async function askDelay(callerPort: number | undefined, target: number): Promise<number | null> {
  process.send?.({ callerPort, target })
  for await (const [reply] of on(process, 'message'))
    if (reply.callerPort === callerPort && reply.target === target) return reply.delayMs
  throw new Error('the parent has ended')
}

/** Timers of one duration fire in the order in which they were set, so the bytes keep their order. */
function pass(from: Socket, to: Socket, delayMs: number): void {
  from.on('data', (bytes) => setTimeout(() => to.write(bytes), delayMs))
  from.on('close', () => setTimeout(() => to.destroySoon(), delayMs))
  // A node that is not up yet, or is killed, ends the connection like any other close.
  from.on('error', () => {})
}

async function listen(route: string): Promise<void> {
  const [port, target] = route.split(':').map(Number) as [number, number]
  const server = createServer({ noDelay: true }, async (caller) => {
    caller.on('error', () => {})
    const delayMs = delay === 'ask' ? await askDelay(caller.remotePort, target) : Number(delay)
    if (delayMs === null || caller.destroyed) return void caller.destroy()
    const callee = connect({ host: HOST, port: target, noDelay: true })
    pass(caller, callee, delayMs)
    pass(callee, caller, delayMs)
  })
  await once(server.listen(port, HOST), 'listening')
}

process.setMaxListeners(0).on('disconnect', () => process.exit())
await Promise.all(routes.map(listen))
process.send?.('listening')
