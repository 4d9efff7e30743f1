import { existsSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { ATTEMPTS_MAX } from '../../../src/storage/ledger/index.ts'
import { Cluster } from '../../helpers/cluster.ts'

const config = { sandbox: 'off', exectimeout: 120_000 }

describe('an execution', { timeout: 480_000 }, () => {
  it('that is stopped with its node again and again has not failed', async () => {
    const cluster = await Cluster.start({ nodes: 1, contract: 'node-killer.sh', config })
    const node = cluster.node(0)
    const [waiting, go] = ['waiting', 'go'].map((name) => join(node.dir, name)) as [string, string]
    const user = await cluster.connect(0, { reconnect: true })
    user.send('wait\n')
    for (let stop = 0; stop <= ATTEMPTS_MAX; stop++) {
      await cluster.waitUntil('the contract to wait', () => existsSync(waiting))
      expect(await node.stop()).toBe('exit code 0')
      rmSync(waiting)
      await node.start()
    }
    // An output reaches only the users who are connected at that moment.
    await node.waitFor('the user to reconnect', ({ users }) => users > 0)
    writeFileSync(go, '')
    await user.waitForText('waited\n')
  })
})
