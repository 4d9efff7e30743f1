import { join } from 'node:path'
import { beforeAll, describe, expect, it } from 'vitest'
import { type Chain, checkOneChain, inputsOf } from '../helpers/chain.ts'
import { onCleanup } from '../helpers/cleanup.ts'
import { Cluster } from '../helpers/cluster.ts'
import { expectNoDoubleVotes } from '../helpers/double-votes.ts'
import { IS_LONG } from '../helpers/long.ts'
import { readState } from '../helpers/state-files.ts'
import { Talker } from '../helpers/talker.ts'
import { PATIENCE_MS } from '../helpers/wait.ts'
import { warningsOf } from '../helpers/warnings.ts'

/** The notes in the state are those of the chain, each once; whatever was answered is among them. */
function expectNotesKept(chain: Chain, talkers: Talker[]): void {
  const inLedgers = inputsOf(chain, 'executed').flatMap(({ text }) => /^note (.*)\n$/.exec(text)?.[1] ?? [])
  const inState = (chain.state.get('notes') ?? '').split('\n').slice(0, -1)
  expect([...inState].sort()).toEqual([...inLedgers].sort())
  expect(new Set(inState).size).toBe(inState.length)
  const known = new Set(inState)
  for (const talker of talkers) {
    expect([...talker.answered].filter((note) => !known.has(note))).toEqual([])
    expect(talker.answered.size).toBeGreaterThan(0)
  }
}

describe('a network that loses its quorum', async () => {
  const cluster = await Cluster.create({ contract: 'obedient.sh' })
  beforeAll(() => cluster.startAll(), 240_000)
  /** The notes of the tests so far. The last test stops the network and checks the whole chain. */
  const notes: string[] = []

  async function expectNotesEverywhere(): Promise<void> {
    for (const { dir } of cluster.nodes) {
      await expect
        .poll(() => [...readState(join(dir, 'state'))], { timeout: PATIENCE_MS })
        .toEqual([['notes', `${notes.join('\n')}\n`]])
    }
  }

  it('closes no ledger while two of four are dead, and goes on with what waited when one is back', async () => {
    const user = await cluster.connect(0)
    const curious = await cluster.connect(0, { notices: ['standstill'] })
    await user.ask('note before the outage\n')
    await Promise.all([cluster.node(2).kill(), cluster.node(3).kill()])
    const alive = [cluster.node(0), cluster.node(1)]
    const waiting = await Promise.all(
      alive.map((node) => node.waitFor('waiting for a quorum', ({ sync }) => sync === 'waiting-for-quorum'))
    )
    const seq = Math.max(...waiting.map((status) => status.seq))
    const missing = [cluster.node(2), cluster.node(3)].map(({ publicKey }) => publicKey).sort()
    expect(waiting[0]?.quorum.missing).toEqual(missing)
    user.send('note during the outage\n')
    await cluster.node(0).waitFor('the input to wait', ({ pendingInputs }) => pendingInputs === 1)
    for (const node of alive) {
      await cluster.waitUntil('the log to say so', () =>
        node.hasLogged(new RegExp(`not in touch: ${missing.join(', ')}`))
      )
    }
    // A standstill is reported only after many round times.
    for (const node of alive) {
      const status = await node.waitFor('waiting for a quorum', ({ sync }) => sync === 'waiting-for-quorum')
      expect(status.quorum).toMatchObject({ needed: 3, present: 2, validators: 4 })
      expect(status.seq).toBeLessThanOrEqual(seq + 1)
    }
    expect(user.text).toBe('noted before the outage\n')
    // The notice also reaches a user who connects during the standstill.
    const late = await cluster.connect(1, { notices: ['standstill'] })
    for (const waiter of [curious, late]) {
      expect(await waiter.waitForNotice('standstill')).toMatchObject({ status: 'began', needed: 3, missing })
    }
    await cluster.node(2).start()
    await user.waitForText('noted during the outage\n')
    for (const waiter of [curious, late]) {
      await cluster.waitUntil('the end of it', () => waiter.notices.some(({ status }) => status === 'over'))
    }
    for (const node of alive) await cluster.waitUntil('its end', () => node.hasLogged(/ledgers close again/))
    expect(user.notices).toEqual([])
    await cluster.node(3).start()
    await cluster.waitUntilReady()
    notes.push('before the outage', 'during the outage')
    expect(await (await cluster.connect(3)).ask('count\n')).toBe(`${notes.length} notes\n`)
    await expectNotesEverywhere()
    await expectNoDoubleVotes(cluster)
  })

  if (IS_LONG)
    it('says so when two of four are frozen, and goes on when they wake up', async () => {
      const user = await cluster.connect(0)
      await user.ask('note before the freeze\n')
      const frozen = [cluster.node(2), cluster.node(3)].map(({ pid }) => pid)
      for (const pid of frozen) process.kill(pid, 'SIGSTOP')
      onCleanup(async () => {
        for (const node of cluster.nodes) if (node.isRunning) process.kill(node.pid, 'SIGCONT')
      })
      user.send('note during the freeze\n')
      const keys = [cluster.node(2), cluster.node(3)].map(({ publicKey }) => publicKey).sort()
      const cause = `3 of 4 validators are needed to close one; in touch, but not voting: ${keys.join(', ')}`
      const found = await cluster
        .node(0)
        .waitFor('a warning', (status) => status.sync === 'stalled' && warningsOf(status).join().includes(cause))
      expect(warningsOf(found).join()).toContain('no ledger has closed for')
      expect(user.text).toBe('noted before the freeze\n')
      for (const pid of frozen) process.kill(pid, 'SIGCONT')
      await user.waitForText('noted during the freeze\n')
      await cluster.waitUntilReady()
      notes.push('before the freeze', 'during the freeze')
      expect(await (await cluster.connect(3)).ask('count\n')).toBe(`${notes.length} notes\n`)
      await expectNotesEverywhere()
      for (const node of cluster.nodes) {
        await node.waitFor('the end of the warning', (status) => !warningsOf(status).join().includes('no ledger'))
      }
      await expectNoDoubleVotes(cluster)
    })

  it('goes on with the same state when all four are killed at once', async () => {
    let expected = notes.length
    for (let round = 0; round < (IS_LONG ? 2 : 1); round++) {
      const users = await Promise.all([0, 1, 2, 3].map((index) => cluster.connect(index)))
      const talkers = users.map((user, index) => new Talker(user, `round${round}-${index}`))
      await cluster.waitUntil('notes', () => talkers.every(({ answered }) => answered.size >= 2))
      const before = await cluster.newestSeq()
      await Promise.all(cluster.nodes.map((node) => node.kill()))
      await Promise.all(talkers.map((talker) => talker.stop()))
      expected += talkers.reduce((sum, { answered }) => sum + answered.size, 0)
      await cluster.startAll()
      await cluster.waitForSeq(before + 1)
    }
    const user = await cluster.connect(1)
    const [, count] = /^(\d+) notes\n$/.exec(await user.ask('count\n')) ?? []
    expect(Number(count)).toBeGreaterThanOrEqual(expected)
    await cluster.waitUntilSettled()
    await expectNoDoubleVotes(cluster)
    await cluster.stopAll()
    const chain = await checkOneChain(cluster.nodes)
    expectNotesKept(chain, [])
    expect((chain.state.get('notes') ?? '').split('\n')).toHaveLength(Number(count) + 1)
  })
})
