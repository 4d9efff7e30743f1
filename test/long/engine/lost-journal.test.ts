import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { adminRequest } from '../../../src/operator/admin-api/index.ts'
import { checkOneChain } from '../../helpers/chain.ts'
import { Cluster } from '../../helpers/cluster.ts'
import { expectNoDoubleVotes } from '../../helpers/double-votes.ts'
import type { User } from '../../helpers/user.ts'
import { warningsOf } from '../../helpers/warnings.ts'

/** A validator that lost its journal is silent for about a minute, and never for less than this. */
const SILENT_MS = 50_000

describe('a validator without its journal', () => {
  /** Four nodes, of which the last one has lost its journal: it says that it does not vote, and hands its users' inputs on. */
  async function loseJournal(): Promise<{ cluster: Cluster; user: User; own: User }> {
    const cluster = await Cluster.start({ contract: 'obedient.sh' })
    const user = await cluster.connect(0)
    await user.ask('note before\n')
    const node = cluster.node(3)
    await node.kill()
    await rm(join(node.dir, 'hist', 'journal'))
    const lostMs = Date.now()
    await node.start()
    await node.waitFor('its silence', (status) => /does not vote/.test(warningsOf(status).join()))
    await cluster.waitUntilReady()
    expect(node.hasLogged(/does not vote until .* a minute or more: .* journal is gone/)).toBe(true)
    // A second start does not make it forget that it has forgotten.
    await node.kill()
    await node.start()
    await cluster.waitUntilReady()
    expect(await user.ask('note meanwhile\n')).toBe('noted meanwhile\n')
    const own = await cluster.connect(3)
    expect(await own.ask('note handed on\n')).toBe('noted handed on\n')
    // On a starved machine the silence may rightly be over by now.
    if (node.hasLogged(/this validator votes again/)) expect(Date.now() - lostMs).toBeGreaterThan(SILENT_MS)
    return { cluster, user, own }
  }

  async function expectNotes(cluster: Cluster, notes: string): Promise<void> {
    await cluster.waitUntilSettled()
    await expectNoDoubleVotes(cluster)
    await cluster.stopAll()
    expect((await checkOneChain(cluster.nodes)).state.get('notes')).toBe(notes)
  }

  it('leaves the next ledgers to the others, and votes again a minute after the loss', async () => {
    const { cluster, user, own } = await loseJournal()
    // What is still handed on when the one who has it is killed, nobody may have in full.
    await own.close()
    await cluster.waitUntil('its votes', () => cluster.node(3).hasLogged(/this validator votes again/), 150_000)
    // It votes again: with another one dead, its votes are needed.
    await cluster.node(2).kill()
    expect(await user.ask('note after\n')).toBe('noted after\n')
    expect(await (await cluster.connect(3)).ask('note own after\n')).toBe('noted own after\n')
    await cluster.node(2).start()
    await expectNotes(cluster, 'before\nmeanwhile\nhanded on\nafter\nown after\n')
  })

  it('votes again soon after its journal was lost, where the clocks ran a month ahead and were corrected', {
    timeout: 400_000
  }, async () => {
    const cluster = await Cluster.create({ contract: 'obedient.sh' })
    const ahead = 'const now = Date.now; Date.now = () => now() + 30 * 86400000'
    const flags = ['--import', `data:text/javascript,${encodeURIComponent(ahead)}`]
    for (const node of cluster.nodes) node.nodeFlags = flags
    await cluster.startAll()
    await cluster.waitForSeq(1)
    await Promise.all(cluster.nodes.map((node) => node.kill()))
    const node = cluster.node(3)
    await rm(join(node.dir, 'hist', 'journal'))
    for (const of of cluster.nodes) of.nodeFlags = []
    await cluster.startAll()
    const found = await node.waitFor('the clocks to be noticed', (status) => status.timeAheadMs > 0)
    expect(found.timeAheadMs).toBeGreaterThan(29 * 86_400_000)
    expect(warningsOf(found).join()).toMatch(/agreed time is (29|30) days.* ahead of the clocks/)
    const { checks } = await adminRequest(node.dir, '/v1/doctor', { timeoutMs: 60_000 })
    expect(checks).toContainEqual(expect.objectContaining({ name: 'agreed time', state: 'warning' }))
    await cluster.waitUntil('its votes', () => node.hasLogged(/this validator votes again/))
    await cluster.waitUntil('the words in its log', () => node.hasLogged(/agreed time is \d+ days.* ahead/))
    // With another one dead, its votes are needed.
    await cluster.node(2).kill()
    expect(await (await cluster.connect(0)).ask('note after\n')).toBe('noted after\n')
    await expectNoDoubleVotes(cluster)
  })
})
