import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { adminRequest } from '../../src/admin/index.js'
import { WIRE, wireOf } from '../../src/model/wire.js'
import { callCli } from '../helpers/call-cli.js'
import { checkOneChain } from '../helpers/chain.js'
import { Cluster } from '../helpers/cluster.js'
import { IS_LONG } from '../helpers/long.js'
import { MAIN, type NodeProcess } from '../helpers/node-process.js'
import { buildRelease, hasCommit, OLD_RELEASES } from '../helpers/old-release.js'
import { HOST } from '../helpers/ports.js'
import { Talker } from '../helpers/talker.js'

const USERS = 3
const PAUSE_MS = 100

const runOld = (args: string[]) => promisify(execFile)(process.execPath, args)
const wireAt = async ({ dir }: NodeProcess) => wireOf((await adminRequest(dir, '/v1/config')).agreed)

// Each run takes minutes, so the releases before the last one belong to the long tests.
it.for(IS_LONG ? OLD_RELEASES : OLD_RELEASES.slice(-1))(
  'updates a network of $name node by node, while users send',
  { timeout: 600_000 },
  async ({ wire, commit }, { skip }) => {
    skip(!hasCommit(commit), `this clone lacks commit ${commit}: \`git fetch --unshallow\` brings it`)
    const cluster = await Cluster.create({
      contract: 'obedient.sh',
      observers: 1,
      config: { wireversion: undefined, roundtime: 5000 }
    })
    const old = buildRelease(commit, join(cluster.dir, 'release'))
    for (const node of cluster.nodes) node.main = old
    await cluster.startAll()
    const [first, last, observer] = [cluster.node(0), cluster.node(3), cluster.node(4)]

    /** Returns once the users of another node have had answers during the node's absence, and after `isDone`. */
    const update = async (index: number, userAt: number, isDone = async () => true): Promise<void> => {
      const connect = async (_: unknown, user: number) =>
        new Talker(await cluster.connect(userAt), `during-${index}-${user}`, PAUSE_MS)
      const talkers = await Promise.all(Array.from({ length: USERS }, connect))
      const awaitAnswers = () =>
        Promise.all(talkers.map(({ user, name, sent }) => user.waitForText(`noted ${name}-${sent.length}\n`)))
      const node = cluster.node(index)
      await node.stop()
      await awaitAnswers()
      node.main = MAIN
      await node.start()
      await node.waitFor('its return', ({ sync, quorum }) => sync === 'synced' && quorum.present === 4, 180_000)
      await cluster.waitUntil('the end of the update', isDone)
      await awaitAnswers()
      await Promise.all(talkers.map((talker) => talker.stop()))
      for (const { user, sent } of talkers) expect(user.text).toBe(sent.map((note) => `noted ${note}\n`).join(''))
    }
    await update(0, 1)
    await update(1, 0)
    await update(2, 4)

    const inForce = wire < WIRE.upgrades ? WIRE.oldest : wire
    expect(await wireAt(first)).toBe(inForce)
    const lagging = `${last.publicKey.slice(0, 16)}… (speaks ${wire})`
    await first.waitFor('the old validator’s name', ({ warnings }) => warnings.join().includes(lagging))
    if (inForce < WIRE.programs)
      expect((await callCli(['deploy', first.dir, 'original'])).stderr).toContain('stays at wire version 2')
    // A message that the peer cannot read costs 25 points. A busy peer may lose a few to rate limits.
    for (const node of cluster.nodes) expect((await node.peers()).filter(({ score }) => score < -10)).toEqual([])

    await update(3, 2, async () => (await wireAt(first)) === WIRE.newest)
    const advice = `your protocol version ${wire} is too old for this network, which needs ${WIRE.newest}: update hp-p2p`
    await cluster.waitUntil('advice for the observer', () =>
      observer.warnings().some(({ msg }) => msg.includes(advice))
    )
    const joining = [old, 'join', join(cluster.dir, 'late'), `${HOST}:${first.ports.peerport}`, '--no-start']
    await expect(runOld(joining)).rejects.toThrow(advice)

    if (IS_LONG) await update(4, 3)
    await cluster.stopAll()
    // Going back is refused before a repair could take the new ledgers for damage.
    for (const words of [['run'], ['ledger', 'verify'], ['forget-votes']]) {
      await expect(runOld([old, ...words, first.dir])).rejects.toThrow(
        /has layout 4, .* Run the newer hp-p2p|has storage format 4, .* install the newer hp-p2p/
      )
    }
    await checkOneChain(cluster.nodes.slice(0, IS_LONG ? 5 : 4), { isStateSettled: false })
  }
)
