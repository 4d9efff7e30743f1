import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'
import { onCleanup } from './cleanup.ts'
import { findFreePort } from './ports.ts'

const BAD_GATEWAY = 'HTTP/1.1 502 Bad Gateway\r\nContent-Length: 0\r\nConnection: close\r\n\r\n'

/** A proxy before a server's port, which can go down or fall silent. It answers 502 if the server is down. */
export async function startFront(serverPort: number, chosenPort?: number) {
  const port = chosenPort ?? (await findFreePort())
  const sockets: Socket[] = []
  let isSilent = false
  const server = createServer((near) => {
    sockets.push(near.on('error', () => {}))
    if (isSilent) return
    const refuse = () => near.once('data', () => near.end(BAD_GATEWAY))
    const far = connect(serverPort, '127.0.0.1', () => {
      far.off('error', refuse).on('error', () => near.destroy())
      near.pipe(far).pipe(near)
    })
    sockets.push(far.on('error', refuse))
  })
  const up = () => once(server.listen(port, '127.0.0.1'), 'listening')
  function down(): void {
    isSilent = false
    server.close()
    for (const each of sockets.splice(0)) each.destroy()
  }
  function silence(): void {
    isSilent = true
    for (const each of sockets) each.unpipe()
  }
  onCleanup(async () => down())
  await up()
  return { port, up, down, silence }
}
