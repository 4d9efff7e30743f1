/** Follows the advice that a node gives when it is open, cloned, removed or without its history, in each small network. */
import fs from 'node:fs'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { contractPaths } from '../../../src/config/index.ts'
import type { NodeStatus } from '../../../src/operator/admin-api/index.ts'
import { callCli, callJson } from '../../helpers/call-cli.ts'
import { Cluster } from '../../helpers/cluster.ts'
import { editConfig, onFreePorts } from '../../helpers/node-dir.ts'
import type { NodeProcess } from '../../helpers/node-process.ts'
import { HOST } from '../../helpers/ports.ts'
import { User } from '../../helpers/user.ts'

const remedyOf = ({ conditions }: NodeStatus, wanted: string) => conditions.find(({ code }) => code === wanted)?.remedy

async function awaitRemedy(node: NodeProcess, wanted: string): Promise<string | undefined> {
  return remedyOf(await node.waitFor(wanted, (status) => remedyOf(status, wanted) !== undefined), wanted)
}

describe.each([1, 2, 3, 4])('a network of %i', { timeout: 400_000 }, (size) => {
  let cluster: Cluster
  let node: NodeProcess
  /** For a lone validator, this is its observer. */
  let peer: NodeProcess
  let total = 0

  beforeAll(async () => {
    const observers = size === 1 ? 1 : 0
    cluster = await Cluster.create({ nodes: size, observers, contract: 'counter', config: { restrict: true } })
    node = cluster.node(0)
    peer = cluster.node(1)
  })
  afterAll(() => cluster.stopAll())

  async function count(index = 0): Promise<void> {
    const user = await cluster.connect(index)
    expect(await user.ask('add 1\n')).toBe(`${++total}\n`)
    await user.close()
  }

  it('closes its one open node', async () => {
    await editConfig(node.dir, { restrict: false })
    await cluster.startAll()
    expect(await awaitRemedy(peer, 'network-open')).toMatch(/"restrict": true.*restart.*peers admit/)
    if (size === 1) await callJson(['peers', 'admit', node.dir, peer.publicKey])
    else await awaitRemedy(node, 'network-open')
    await editConfig(node.dir, { restrict: true })
    await node.stop()
    await node.start()
    await cluster.waitUntilReady()
    for (const each of cluster.nodes)
      await each.waitFor('the end of the warning', (status) => remedyOf(status, 'network-open') === undefined)
    await count()
  })

  // The only validator cannot be removed.
  if (size > 1)
    it('takes a removed validator back', async () => {
      const dirs = cluster.nodes.map(({ dir }) => dir)
      // The others refuse the removal until they have seen each other vote.
      await cluster.waitUntil('the removal', async () => {
        await count(1)
        await callCli(['unl', 'remove', ...dirs, node.publicKey, '--wait'])
        return (await peer.status())?.quorum.validators === size - 1
      })
      const cutOff = await node.waitFor('its end', ({ peers, sync }) => peers === 0 && sync === 'waiting-for-quorum')
      expect(JSON.stringify(cutOff.conditions)).not.toContain('counts this node as neither')
      expect(await awaitRemedy(node, 'removed')).toMatch(/keep it running.*unl add/)
      await callJson(['unl', 'add', ...dirs.slice(1), node.publicKey, '--wait'])
      await node.waitFor('its return', ({ role, sync }) => role === 'validator' && sync === 'synced')
      await count()
    })

  it('takes a validator back that has lost its history', async () => {
    await cluster.waitUntilSettled()
    await node.stop()
    fs.rmSync(contractPaths(node.dir).hist, { recursive: true })
    await node.start()
    expect([await node.exited, node.tail()]).toEqual(['exit code 1', expect.stringContaining('hp-p2p join')])
    expect(await callCli(['join', node.dir, `${HOST}:${peer.ports.peerport}`, '--no-start'])).toMatchObject({ code: 0 })
    await node.start()
    if (size === 1) {
      await node.waitFor('its advice', ({ conditions }) => JSON.stringify(conditions).includes('forget-votes'))
      expect(await callJson(['forget-votes', node.dir])).toMatchObject({ outcome: 'votes' })
      // It holds the observer through which it has joined.
      expect(await awaitRemedy(peer, 'no-quorum')).toContain('peers admit')
      await callJson(['peers', 'admit', node.dir, peer.publicKey])
    }
    if (size === 4) {
      // It abstains for a minute. After that, the network must be able to do without another validator.
      await awaitRemedy(node, 'not-voting')
      await node.waitFor('its votes', (it) => it.sync === 'synced' && remedyOf(it, 'not-voting') === undefined, 200_000)
      await peer.stop()
    }
    await cluster.waitUntilReady()
    await count()
    if (!peer.isRunning) await peer.start()
  })

  // This comes last, because the observer of a lone validator may follow the clone.
  it('gives the clone of a validator a key of its own', async () => {
    const dir = `${node.dir}-clone`
    await cluster.waitUntilReady()
    await node.stop()
    fs.cpSync(node.dir, dir, { recursive: true, verbatimSymlinks: true })
    const clone = await onFreePorts(dir)
    try {
      await Promise.all([node.start(), clone.start()])
      expect(await awaitRemedy(peer, 'duplicate-key')).toMatch(/stop the copy.*rekey <dir> --force/)
      // The clone of a lone validator needs nobody to close ledgers of its own.
      if (size === 1) {
        await clone.waitFor('its start', ({ sync }) => sync === 'synced')
        const user = await User.connect([clone.userUrl], { reconnect: false })
        await user.ask('add 100\n')
        await user.close()
      }
      await clone.stop()
      const { stdout } = await callCli(['rekey', dir, '--force'])
      const key = /peers admit <dir> (\w{64})/.exec(stdout)?.[1] ?? ''
      await node.waitFor('a quorum', ({ sync, quorum }) => sync === 'synced' && quorum.present === size)
      await callJson(['peers', 'admit', node.dir, key])
      await count()
      await clone.start()
      if (size === 1) {
        expect(stdout).toContain('peers connect')
        await clone.waitFor('its start', () => true)
        await callCli(['peers', 'connect', dir, `${HOST}:${node.ports.peerport}`])
        expect(await awaitRemedy(clone, 'forked')).toContain('A node on another chain')
        await clone.stop()
        fs.renameSync(contractPaths(dir).ledgers, `${dir}.ledgers`)
        await clone.start()
      }
      const { seq } = await node.waitFor('an answer', () => true)
      await clone.waitFor('the ledgers', (it) => it.role === 'observer' && it.sync === 'synced' && it.seq >= seq)
    } finally {
      await clone.stop()
    }
  })
})
