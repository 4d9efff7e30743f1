import { rm } from 'node:fs/promises'
import { expect, it } from 'vitest'
import { playTopology } from '../../../scripts/nat-lab/play.ts'
import type { Story } from '../../../scripts/nat-lab/story.ts'
import type { Machine } from '../../../scripts/nat-lab/topology.ts'
import { describeLab } from '../../netns/setup.ts'

const V4 = { ip4: 'public', ip6: false } as const
const OPEN = { isClosed: false, delayMs: 0 }

describeLab('where a path exists', () => {
  it('a validator behind NAT invites, and its printed address can be joined', async () => {
    const machines: Machine[] = [
      { name: 'a', ...V4 },
      { name: 'b', ip4: 'cone', ip6: false, inviter: 'a' },
      { name: 'c', ...V4, inviter: 'b' },
      { name: 'd', ip4: 'symmetric', ip6: false, inviter: 'b', isObserver: true }
    ]
    await playTopology({ ...OPEN, machines })
  })

  it.each([
    ['over IPv6', { ip6: true }],
    ['within its private network', { ip6: false, sentry: 'a' }]
  ])('a node that is reachable only %s meets one with only IPv4', async (where, place) => {
    const machines: Machine[] = [
      { name: 'b', ...V4 },
      { name: 'a', ip4: 'public', ip6: true, inviter: 'b', isObserver: true },
      { name: 'c', ip4: null, ...place, inviter: 'a', isObserver: true }
    ]
    const whenFormed = (story: Story) =>
      expect
        .poll(async () => (await story.type('c', 'doctor', 'c')).printed, { interval: 3000, timeout: 60_000 })
        .toContain(`${where}, as peers found, and otherwise through relays`)
    await playTopology({ ...OPEN, machines }, { whenFormed })
  })

  it('the guest of a closed network relays for an inviter and its new node', async () => {
    const machines: Machine[] = [
      { name: 'a', ...V4 },
      { name: 'b', ip4: 'public', ip6: true, inviter: 'a', isObserver: true },
      { name: 'c', ip4: null, ip6: true, inviter: 'a', isObserver: true }
    ]
    await playTopology({ isClosed: true, delayMs: 0, machines, event: { kind: 'restart', name: 'c' } })
  })

  it('a guest that is the only relay still links the validators after its host is restored', async () => {
    const host: Machine = { name: 'a', ...V4 }
    const other: Machine = { name: 'c', ip4: null, ip6: true, inviter: 'a', isObserver: true }
    const machines: Machine[] = [host, { name: 'b', ip4: 'public', ip6: true, inviter: 'a', isObserver: true }, other]
    const whenFormed = async (story: Story): Promise<void> => {
      await story.succeed(host, 'unl', 'add', 'a', story.keyOf(other), '--wait')
      await story.waitFor('an answer of both validators', () => story.isAnswered('c'))
      await story.succeed(host, 'backup', 'a', 'a.hpb')
      await story.stop(host)
      await rm(story.dirOf(host), { recursive: true })
      await story.succeed(host, 'restore', 'a.hpb', 'a')
      await story.start(host, 'run', 'a')
      await story.waitFor('an answer after the restore', () => story.isAnswered('c'))
      const seq = (await story.status(host))?.seq ?? 0
      await story.waitFor(
        'more ledgers',
        async () => (await story.isAnswered('a')) && ((await story.status(host))?.seq ?? 0) > seq + 20
      )
      await story.checkPaths()
      expect(await story.succeed(host, 'peers', 'guests', 'a')).toContain('held')
    }
    await playTopology({ isClosed: true, delayMs: 0, machines }, { whenFormed })
  })
})
