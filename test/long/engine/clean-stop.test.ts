import { existsSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { HotPocketClient } from '../../../src/client/node.ts'
import { Cluster } from '../../helpers/cluster.ts'
import { HotPocketUser } from '../../helpers/hotpocket-user.ts'
import { findFreePort, HOST } from '../../helpers/ports.ts'

it('a stopping node answers the inputs that it has, and refuses new ones, on both ports', async () => {
  const hpport = await findFreePort()
  const cluster = await Cluster.start({ contract: 'gated.sh', nodes: 1, config: { hpport } })
  const node = cluster.node(0)
  const [user, signer] = await Promise.all([cluster.connect(0), HotPocketUser.connect(`ws://${HOST}:${hpport}`)])
  user.send('first\n')
  await cluster.waitUntil('the contract to run', () => existsSync(join(node.dir, 'state', 'begun')))
  const signed = signer.ask('second\n')
  await node.waitFor('the second input', ({ pendingInputs }) => pendingInputs === 1)

  process.kill(node.pid, 'SIGTERM')
  await node.waitFor('the stop to begin', ({ sync }) => sync === 'stopping')
  user.send('too late\n')
  expect(await user.waitForNotice('input_refused')).toMatchObject({
    input: 1,
    reason: expect.stringContaining('stopping')
  })
  expect(await signer.submit('too late\n')).toMatchObject({ status: 'rejected', reason: 'node_stopping' })
  await expect(HotPocketClient.connect(node.userUrl)).rejects.toThrow()

  await writeFile(join(node.dir, 'bin', 'open'), '')
  expect(await node.exited).toBe('exit code 0')
  await user.waitForText('first\n')
  expect((await signed).outputs.join()).toContain('second')
})

it('without a quorum, a stopping node refuses what it has not proposed or not read', async () => {
  const cluster = await Cluster.start({ contract: 'echo', nodes: 2, config: { pubmaxcpm: 2 } })
  const node = cluster.node(0)
  await cluster.node(1).stop()
  const client = await HotPocketClient.connect(node.userUrl, { notices: ['standstill'], sign: false })
  // The standstill shows that the node has made its proposal.
  await new Promise<void>((resolve) => client.on('notice', ({ notice }) => notice === 'standstill' && resolve()))
  const unproposed = client.request('never proposed').catch((error: unknown) => error)
  const hasty = await cluster.connect(0, { notices: ['inputs_unread'] })
  for (let count = 0; count < 10; count++) hasty.send('more than its rate')
  await node.waitFor('the inputs', ({ pendingInputs }) => pendingInputs >= 3)

  expect(await node.stop()).toBe('exit code 0')
  expect(await unproposed).toMatchObject({ code: 'input_refused' })
  const { input: unread } = await hasty.waitForNotice('inputs_unread')
  expect(unread).toBeLessThan(10)
  expect(hasty.notices.filter(({ notice }) => notice === 'input_dropped')).toHaveLength(unread as number)
  await client.close()
})
