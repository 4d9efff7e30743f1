import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { WIRE } from '../../src/base/model/wire.ts'
import { STORAGE_FORMAT } from '../../src/base/util/storage-format.ts'
import { checkOneChain } from '../helpers/chain.ts'
import { Cluster, makeTempDir } from '../helpers/cluster.ts'
import { IS_LONG } from '../helpers/long.ts'
import { MAIN } from '../helpers/node-process.ts'
import { buildPreviousAhead, buildRelease, hasCommit, PREVIOUS_RELEASE } from '../helpers/old-release.ts'
import { HOST } from '../helpers/ports.ts'
import { lacking, PAUSE_MS, wireAt } from '../helpers/rolling-update.ts'
import { Talker } from '../helpers/talker.ts'
import { warningsOf } from '../helpers/warnings.ts'

buildPreviousAhead(await makeTempDir())

const USERS = 3
/** Busy users take the CPU from the node that is starting, and so prolong each update. */
const USER_PAUSE_MS = IS_LONG ? PAUSE_MS : 1500

const runOld = (args: string[]) => promisify(execFile)(process.execPath, args)

it('updates a network of the previous release node by node, while users send', { timeout: 600_000 }, async ({
  skip
}) => {
  const { wire, format: oldFormat, commit } = PREVIOUS_RELEASE
  skip(!hasCommit(commit), lacking(commit))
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
    // Requests that sleep leave the returning node CPU time.
    const connect = async (_: unknown, user: number) =>
      new Talker(await cluster.connect(userAt), `during-${index}-${user}`, USER_PAUSE_MS, 'slow')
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

  expect(await wireAt(first)).toBe(wire)
  const lagging = `${last.publicKey.slice(0, 16)}… (speaks ${wire})`
  const isWireOlder = wire < WIRE.newest
  if (isWireOlder)
    await first.waitFor('the old validator’s name', (status) => warningsOf(status).join().includes(lagging))
  // A message that the peer cannot read costs 25 points. A busy peer may lose a few to rate limits.
  for (const node of cluster.nodes) expect((await node.peers()).filter(({ score }) => score < -10)).toEqual([])

  await update(3, 2, async () => (await wireAt(first)) === WIRE.newest)
  if (isWireOlder) {
    const advice = `your protocol version ${wire} is too old for this network, which needs ${WIRE.newest}: update hp-p2p`
    await cluster.waitUntil('advice for the observer', () =>
      observer.warnings().some(({ msg }) => msg.includes(advice))
    )
    const joining = [old, 'join', join(cluster.dir, 'late'), `${HOST}:${first.ports.peerport}`, '--no-start']
    await expect(runOld(joining)).rejects.toThrow(advice)
  }

  if (IS_LONG) await update(4, 3)
  await cluster.stopAll()
  // Going back is refused before a repair could take the new ledgers for damage.
  const refusal = new RegExp(`has (layout|storage format) ${STORAGE_FORMAT}, .* (Run|install) the newer hp-p2p`)
  if (oldFormat === STORAGE_FORMAT) await runOld([old, 'ledger', 'verify', first.dir])
  else
    for (const words of [['run'], ['ledger', 'verify'], ['forget-votes']])
      await expect(runOld([old, ...words, first.dir])).rejects.toThrow(refusal)
  await checkOneChain(cluster.nodes.slice(0, IS_LONG ? 5 : 4), { isStateSettled: false })
})
