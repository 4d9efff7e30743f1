import { expect, it } from 'vitest'
import { HotPocketClient } from '../../src/client/node.js'
import { Cluster } from '../helpers/cluster.js'

it('a new node answers the requests that come before the ledger which raises its wire version', async () => {
  // The shortest round keeps that ledger away for a while.
  const config = { wireversion: undefined, minroundtime: 2000, roundtime: 600_000 }
  const node = (await Cluster.create({ nodes: 1, contract: 'echo.sh', config })).node(0)
  await node.start()
  await node.waitFor('an answer', () => true)
  const url = `${node.userUrl.replace('ws', 'http')}/v1/request?raw`
  const posting = fetch(url, { method: 'POST', body: 'by HTTP\n' })
  const client = await HotPocketClient.connect(node.userUrl, { sign: true })
  const answer = await client.requestRaw('signed\n').finally(() => client.close())
  expect(answer.text).toContain('signed')
  const response = await posting
  expect([response.status, await response.text()]).toEqual([200, expect.stringContaining('by HTTP')])
}, 300_000)
