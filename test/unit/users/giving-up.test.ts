import { once } from 'node:events'
import { connect } from 'node:net'
import { expect, it, onTestFinished } from 'vitest'
import { HALF_UPGRADE } from '../../helpers/hostile-user.ts'
import { RawUser, startServer } from './helpers.ts'

it('closes the sockets of users who give up while the node is busy, so that their address can come again', async () => {
  const { server, url } = await startServer({ isBusy: () => true, limits: { connectionsPerAddress: 100 } })
  onTestFinished(() => server.stop())
  const sockets = Array.from({ length: 80 }, () =>
    connect(Number(server.address()?.port), '127.0.0.1').end(`${HALF_UPGRADE}\r\n`).resume()
  )
  // A socket closes only when the node has closed its side too.
  await Promise.all(sockets.map((socket) => once(socket, 'close')))
  const user = await RawUser.join(url)
  await expect.poll(() => server.users().map(({ key }) => key), { timeout: 20_000 }).toEqual([user.keyPair.publicKey])
})
