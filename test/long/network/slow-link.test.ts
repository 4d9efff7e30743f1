import { connect, createServer } from 'node:net'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { onCleanup } from '../../helpers/cleanup.ts'
import { Cluster, makeTempDir } from '../../helpers/cluster.ts'
import { joinBy } from '../../helpers/join.ts'
import { NEEDS_PYTHON } from '../../helpers/needs.ts'
import { MAIN, type NodeProcess } from '../../helpers/node-process.ts'
import { buildRelease, PREVIOUS_RELEASE } from '../../helpers/old-release.ts'
import { findFreePort, HOST } from '../../helpers/ports.ts'

const BYTES_PER_MS = 500
const MISSED = 25
const LAST_RELEASE = PREVIOUS_RELEASE.commit

/** Passes on what the port `to()` sends at 4 Mbit/s, while `isSlow`. */
async function openLink(to: () => number) {
  const link = { port: await findFreePort(), isSlow: false }
  const server = createServer((near) => {
    const far = connect(to(), HOST)
    const end = () => [near, far].map((socket) => socket.destroy())
    for (const socket of [near, far]) socket.on('error', end).on('close', end)
    near.pipe(far)
    far.on('data', (bytes) => {
      near.write(bytes)
      if (!link.isSlow) return
      far.pause()
      setTimeout(() => far.resume(), bytes.length / BYTES_PER_MS)
    })
  })
  server.listen(link.port, HOST)
  onCleanup(async () => void server.close())
  return link
}

/** A lone validator that others reach only through a slow link. */
async function start(main = MAIN, observers = 0) {
  const link = await openLink(() => cluster.node(0).ports.peerport)
  const only = [`${HOST}:${link.port}`]
  const config = { roundtime: 400, announce: only, peers: only, mdns: false, upnp: 'off', wireversion: undefined }
  const cluster: Cluster = await Cluster.create({ nodes: 1, observers, contract: 'scattered.py', config })
  const validator = cluster.node(0)
  for (const node of cluster.nodes) node.main = main
  await cluster.startAll()
  const executed = async (node: NodeProcess) => (await node.status())?.lastExecution?.seq ?? 0
  const miss = async () => {
    const from = await executed(validator)
    await validator.waitFor('ledgers', ({ seq }) => seq > from + MISSED, 120_000)
  }
  const awaitInStep = async (node: NodeProcess) => {
    const from = await executed(validator)
    const isInStep = async () => (await executed(node)) >= Math.max(from, (await executed(validator)) - 2)
    await cluster.waitUntil('a node in step', isInStep, 240_000)
  }
  return { cluster, link, miss, awaitInStep }
}

it('gets in step on a slow link after a join and after a stop', { ...NEEDS_PYTHON, timeout: 600_000 }, async () => {
  const { cluster, link, miss, awaitInStep } = await start()
  link.isSlow = true
  await miss()
  const node = await joinBy(cluster, 'late')
  await node.start()
  await awaitInStep(node)
  process.kill(node.pid, 'SIGSTOP')
  await miss().finally(() => process.kill(node.pid, 'SIGCONT'))
  await awaitInStep(node)
  expect(node.warnings().filter(({ part }) => part === 'state' || part === 'execution')).toEqual([])
})

it('gets in step on a slow link after its update from the last release', {
  ...NEEDS_PYTHON,
  timeout: 600_000
}, async () => {
  const old = buildRelease(LAST_RELEASE, join(await makeTempDir(), 'release'))
  const { cluster, link, miss, awaitInStep } = await start(old, 1)
  const node = cluster.node(1)
  await awaitInStep(node)
  // A stop in the middle of an execution leaves writes behind, and the next start rightly warns when it undoes them.
  await cluster.node(0).stop()
  await node.waitFor('its rest', ({ quorum, seq, lastExecution }) => quorum.present === 0 && lastExecution?.seq === seq)
  await node.stop()
  await cluster.node(0).start()
  await cluster.node(0).waitFor('its return', ({ lastExecution }) => (lastExecution?.seq ?? 0) > 0)
  link.isSlow = true
  await miss()
  node.main = MAIN
  await node.start()
  await awaitInStep(node)
  expect(node.warnings().filter(({ part }) => part === 'state' || part === 'execution')).toEqual([])
})
