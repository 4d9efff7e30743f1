import { expect, it } from 'vitest'
import { playTopology } from '../../../scripts/nat-lab/play.ts'
import type { Story } from '../../../scripts/nat-lab/story.ts'
import { drawTopology } from '../../../scripts/nat-lab/topology.ts'
import { describeLab } from '../../netns/setup.ts'

async function joinWithRevokedLine(story: Story): Promise<void> {
  const [line = ''] = /hpinvite1_\S+/.exec((await story.type('b', 'invite', 'b')).printed) ?? []
  await story.type('b', 'invite', 'b', '--revoke')
  expect(await story.type('c', 'join', 'late', line, '--no-start')).toMatchObject({
    code: 3,
    printed: expect.stringContaining('is the relay of a closed network, and does not accept the invitation')
  })
}

describeLab('a drawn topology', () => {
  it('in a closed network, a node with only IPv6 invites one behind NAT, and their relay restarts', async () => {
    const topology = drawTopology(16)
    // If the drawing changes, choose a seed that shows as much.
    expect(topology).toMatchObject({
      isClosed: true,
      machines: [{ name: 'a' }, { ip4: null }, { ip4: 'symmetric', ip6: false, inviter: 'b' }],
      event: { kind: 'restart', name: 'a' }
    })
    await playTopology(topology, { whenFormed: joinWithRevokedLine })
  }, 600_000)
})
