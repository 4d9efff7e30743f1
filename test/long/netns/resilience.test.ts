import { expect, it } from 'vitest'
import { playTopology } from '../../../scripts/nat-lab/play.ts'
import type { Story } from '../../../scripts/nat-lab/story.ts'
import type { Machine } from '../../../scripts/nat-lab/topology.ts'
import { describeLab } from '../../netns/setup.ts'

const PUBLIC: Machine = { name: 'a', ip4: 'public', ip6: false }
const atHome = (name: string): Machine => ({ name, ip4: 'symmetric', ip6: false, inviter: 'a' })
const PATIENCE = { interval: 3000, timeout: 120_000 }

async function read(story: Story, name: string, command: string): Promise<string> {
  return (await story.type(name, command, name)).printed.replace(/\s+/g, ' ')
}

describeLab('a network with one public node', () => {
  it('says that it depends on that relay, and refuses to shut it out', async () => {
    const machines = [PUBLIC, ...['b', 'c', 'd'].map(atHome)]
    const whenFormed = async (story: Story): Promise<void> => {
      const words = new RegExp(
        `survives no failure of (\\S+ .)?${story.keyOf(PUBLIC)?.slice(0, 16)}….?, the only relay.* -> run a second node`
      )
      for (const command of ['status', 'doctor'])
        await expect.poll(() => read(story, 'b', command), PATIENCE).toMatch(words)
    }
    const tally = await playTopology({ isClosed: true, delayMs: 0, machines }, { whenFormed, checksPredictions: true })
    expect(tally).toMatchObject({ trials: 8, halts: 2, unknown: 0 })
  }, 1_200_000)

  it('names `peers connect` when that node has moved, which mends it, and never a restore', async () => {
    const whenFormed = async (story: Story): Promise<void> => {
      await story.stop(PUBLIC)
      await story.move(PUBLIC)
      await story.start(PUBLIC, 'run', 'a')
      for (const name of ['a', 'b']) {
        await expect.poll(() => read(story, name, 'status'), PATIENCE).toContain('no ledger has closed for')
        for (const command of ['status', 'peers', 'doctor']) {
          const printed = await read(story, name, command)
          expect(printed).toMatch(/peers connect.*DNS name/)
          expect(printed).not.toMatch(/hp-p2p (restore|recover)/)
        }
      }
      const [address] = /\/ip4\/11\.\S+/.exec(await read(story, 'a', 'id')) ?? ['']
      expect(await story.type('b', 'peers', 'connect', 'b', address)).toMatchObject({ code: 0 })
      expect(await story.isAnswered('b')).toBe(true)
    }
    await playTopology({ isClosed: false, delayMs: 0, machines: [PUBLIC, atHome('b')] }, { whenFormed })
  }, 600_000)
})
