/** Releases before 0.9 cannot run beside this one, so their networks are stopped and upgraded together. */
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { OUTDATED_REMEDY, WIRE } from '../../../src/base/model/wire.js'
import { callCli } from '../../helpers/call-cli.js'
import { Cluster } from '../../helpers/cluster.js'
import { MAIN } from '../../helpers/node-process.js'
import { buildRelease, hasCommit, OLD_RELEASES } from '../../helpers/old-release.js'
import { lacking, PAUSE_MS, wireAt } from '../../helpers/rolling-update.js'
import { Talker } from '../../helpers/talker.js'

const releaseOf = (version: string) => OLD_RELEASES.find(({ name }) => name === `release ${version}`)!

it.for(['0.3', '0.8'])(
  'refuses a node of %s, and raises its network’s wire version beside 0.9 and 0.10',
  { timeout: 600_000 },
  async (version, { skip }) => {
    const { commit, wire } = releaseOf(version)
    skip(!hasCommit(commit), lacking(commit))
    const config = { wireversion: wire, roundtime: 5000 }
    const cluster = await Cluster.create({ nodes: 3, contract: 'obedient.sh', config })
    const build = (name: string) => buildRelease(releaseOf(name).commit, join(cluster.dir, name))
    const say = async (index: number, note: string): Promise<void> => {
      const talker = new Talker(await cluster.connect(index), note, PAUSE_MS)
      await talker.user.waitForText(`noted ${note}-${talker.sent.length}\n`)
      await talker.stop()
    }
    const old = build(version)
    for (const node of cluster.nodes) node.main = old
    await cluster.startAll()
    await say(0, 'before')

    const [first, second, third] = [cluster.node(0), cluster.node(1), cluster.node(2)]
    expect(await callCli(['status', first.dir])).toMatchObject({ code: 1, stderr: expect.stringContaining('restart') })
    expect(await callCli(['stop', first.dir])).toMatchObject({ code: 0 })
    await first.stop()
    first.main = MAIN
    await first.start()
    await cluster.waitUntil('the remedy', () => second.warnings().some(({ msg }) => msg.includes(OUTDATED_REMEDY)))
    await first.waitFor('the remedy', ({ notVoting }) =>
      notVoting.some(({ remedy }) => remedy.includes(OUTDATED_REMEDY))
    )
    expect(await wireAt(first)).toBe(wire)

    await cluster.stopAll()
    second.main = build('0.9')
    third.main = build('0.10')
    await cluster.startAll()
    for (const [index, node] of cluster.nodes.entries()) {
      await cluster.waitUntil('the new version', async () => (await wireAt(node)) === WIRE.oldestPeer)
      await say(index, `after-${index}`)
    }
    await cluster.stopAll()
    const { stdout } = await callCli(['replay', first.dir, '--from', '1', '--json'])
    expect(JSON.parse(stdout)).toMatchObject({ ok: true, findings: [] })
  }
)
