import { beforeAll, describe, expect, it } from 'vitest'
import type { PeerRow } from '../../src/operator/admin-api/index.ts'
import { checkOneChain } from '../helpers/chain.ts'
import { runJson } from '../helpers/cli.ts'
import { Cluster } from '../helpers/cluster.ts'
import { HotPocketUser } from '../helpers/hotpocket-user.ts'
import { editConfig } from '../helpers/node-dir.ts'
import { findFreePort, HOST } from '../helpers/ports.ts'

const cluster = await Cluster.create({ contract: 'counter' })
const hpport = await findFreePort()

// Each test goes on with the count that the one before has left.
describe('a counter on four validators', () => {
  beforeAll(async () => {
    const { dir } = cluster.node(0)
    await editConfig(dir, { hpport })
    await cluster.startAll()
    return async () => void (await cluster.stopAll())
  })

  const askAt = async (index: number, input: string) => (await cluster.connect(index)).ask(input)

  it('answers inputs at different nodes from one state', async () => {
    expect(await askAt(0, 'add 5\n')).toBe('5\n')
    expect(await askAt(1, 'add 2\n')).toBe('7\n')
  })

  it('`peers` shows the other validators', async () => {
    const rows = await runJson<PeerRow[]>(['peers', cluster.node(0).dir])
    for (const { publicKey } of cluster.nodes.slice(1)) {
      expect(rows).toContainEqual(expect.objectContaining({ publicKey, role: 'validator', connected: true }))
    }
  })

  it("answers HotPocket's own client", async () => {
    const user = await HotPocketUser.connect(`wss://${HOST}:${hpport}`)
    expect((await user.ask('add 1\n')).outputs.map(String)).toEqual(['8\n'])
  })

  it('goes on without a killed validator, which then catches up', async () => {
    await cluster.node(3).kill()
    expect(await askAt(0, 'add 10\n')).toBe('18\n')
    await cluster.waitUntilSettled()
    await cluster.node(3).start()
    await cluster.waitUntilReady()
    expect(await askAt(3, 'add 1\n')).toBe('19\n')
  })

  it('leaves one chain and one state on all four', async () => {
    await cluster.waitUntilSettled()
    await cluster.stopAll()
    expect((await checkOneChain(cluster.nodes)).state.get('counter')).toBe('19\n')
  })
})
