import { expect, it } from 'vitest'
import { Cluster } from '../../helpers/cluster.ts'
import { editConfig } from '../../helpers/node-dir.ts'
import { HOST } from '../../helpers/ports.ts'
import { openSlowLink } from '../../helpers/slow-link.ts'

/** A forward is valid for 48 ledgers. */
const PAST_EXPIRY = 60

it('a forward passes a relay without waiting for a reply, and runs once although its connection is lost', async () => {
  const cluster = await Cluster.create({ nodes: 1, observers: 2, contract: 'obedient.sh' })
  const [validator, relay, observer] = [cluster.node(0), cluster.node(1), cluster.node(2)]
  const link = await openSlowLink(relay.ports.peerport, 1000)
  const addressOf = (port: number) => [`/ip4/${HOST}/tcp/${port}/ws`]
  const behind = (port: number) => ({ peerport: 0, tcpport: 0, peers: addressOf(port) })
  const changes = [behind(relay.ports.peerport), { peers: [], reachability: 'public', relay: 'on' }, behind(link.port)]
  for (const [index, { dir }] of cluster.nodes.entries()) await editConfig(dir, { ...changes[index] })
  await cluster.startAll()
  const [near, far] = [await cluster.connect(0), await cluster.connect(2)]
  expect(await far.ask('count\n')).toContain('0 notes')
  expect(await observer.peers()).toContainEqual(
    expect.objectContaining({ publicKey: validator.publicKey, relayed: true })
  )

  const { connections } = link
  link.holdsReplies = true
  far.send('note once\n')
  await cluster.waitUntil('the input has run', async () => (await near.ask('count\n')).includes('1 notes'))
  // The observer has neither found another way, nor heard what became of its forward.
  expect([link.connections, far.text.includes('noted')]).toEqual([connections, false])
  link.cut()
  link.holdsReplies = false
  await far.waitForText('noted once')
  await cluster.closeLedgers(PAST_EXPIRY, far, 'count\n')
  for (const user of [near, await cluster.connect(1), far]) expect(await user.ask('count\n')).toContain('1 notes')
}, 300_000)
