/** Each exchange here takes longer than the deadlines that it must outlast. */
import { expect, it } from 'vitest'
import type { NetworkLimits } from '../../../src/network/limits.ts'
import { openSlowLink } from '../../helpers/slow-link.ts'
import { createKeyPairs, startNode, waitReady } from '../../unit/network/helpers.ts'

/** The near node does not listen, so the link is the only path. */
async function connectPair(delayMs: number, limits: Partial<NetworkLimits>, answerBytes: number) {
  const [one, other] = createKeyPairs(2)
  const common = { validators: () => [one!.publicKey, other!.publicKey], limits }
  const far = await startNode(other!, common)
  await far.network.handle('bulk', 1, {}, async () => new Uint8Array(answerBytes))
  const link = await openSlowLink(far.wsPort, 1000, delayMs)
  const peers = [`/ip4/127.0.0.1/tcp/${link.port}/ws`]
  const near = await startNode(one!, { ...common, peers, listen: { wsPort: null, tcpPort: null } })
  await waitReady(near.network, [other!.publicKey])
  const losses: unknown[] = []
  for (const { network } of [near, far]) network.on('peer:disconnect', (loss) => losses.push(loss))
  const ask = (ms: number) =>
    near.network.request(other!.publicKey, 'bulk', new Uint8Array(), {
      timeouts: { dialMs: ms, firstByteMs: ms, totalMs: ms }
    })
  return { link, ask, losses }
}

it('dials and asks a distant peer', async () => {
  const { ask } = await connectPair(300, { dialTimeoutMs: 1500 }, 1)
  expect(await ask(500)).toHaveLength(1)
})

it('keeps a connection and a request while one frame fills the link, and ends both when nothing moves', async () => {
  const limits = { pingIntervalMs: 200, quietPeerAfterMs: 500, silentPeerTimeoutMs: 4000 }
  const { link, ask, losses } = await connectPair(0, limits, 60_000)
  link.bytesPerMs = 8
  expect(await ask(3500)).toHaveLength(60_000)
  expect(losses).toEqual([])
  link.bytesPerMs = 1000
  for (let count = 0; count < 3; count++) await ask(3500)
  link.bytesPerMs = 0
  await expect(ask(100)).rejects.toMatchObject({ code: expect.stringMatching(/timeout|closed/) })
  await expect.poll(() => losses.length, { timeout: 40_000 }).toBeGreaterThan(0)
})
