import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { decodeRequestBatch } from '../../../src/base/codec/request-batch.ts'
import { CLOCK_ID, signedBytesOf, type TimeProof } from '../../../src/base/model/no-effect-proof.ts'
import { HotPocketClient, QuorumClient } from '../../../src/client/node.ts'
import { CLOCK_LIMITS } from '../../../src/client/signed/proven-clock.ts'
import { LedgerProofs } from '../../../src/users/requests/service/ledger-proofs.ts'
import type { Submission } from '../../../src/users/requests/types.ts'
import { SIGNERS } from '../storage/ledger/chain.ts'
import { configOf, PaperNetwork } from '../users/requests/rig.ts'
import { connect, PaperNodes, silence } from './paper-nodes.ts'

const LAG_MS = 600_000
const LIFE_MS = 45_000

async function proofOf(paper: PaperNetwork, timeMs: number, signers = 3, id = CLOCK_ID): Promise<TimeProof> {
  const bytes = signedBytesOf(paper.id, { id, expiryMs: timeMs, recoveredAt: 0 })
  const signatures = paper.config.unl.map((key, index) => {
    const signer = index < signers ? SIGNERS.find(({ publicKey }) => publicKey === key) : undefined
    return Buffer.from(signer?.sign(bytes) ?? []).toString('base64')
  })
  return { timeMs, verdict: { ...(await new LedgerProofs(paper).proveValidators(paper.config)), signatures } }
}

/** How far the batch's life begins after this machine's clock, in whole multiples of the lag. */
const correctionOf = ({ content }: Submission) =>
  Math.round((decodeRequestBatch(content).expiryMs - LIFE_MS - Date.now()) / LAG_MS) + 0

describe('a client that insists on signatures, and whose clock is behind', () => {
  it.each(['sign', 'network'])('with `%s`, asks once for a proof, and keeps the order', async (option) => {
    const nodes = new PaperNodes()
    const timeMs = Date.now() + LAG_MS
    const prove = vi.fn(() => proofOf(nodes.network, timeMs))
    const node = await nodes.start(undefined, { timeMs }, prove)
    const client = await connect([node], option === 'sign' ? { sign: true } : { network: nodes.network.firstId })
    await Promise.all([client.request('a'), client.requestRaw('b')])
    await client.request('c')
    expect([nodes.executed, node.got.map(correctionOf)]).toEqual([
      [['a'], ['b'], ['c']],
      [1, 1, 1]
    ])
    expect(prove).toHaveBeenCalledOnce()
  })

  type Forge = (paper: PaperNetwork, timeMs: number) => Promise<TimeProof | null>
  it.each<[string, Forge]>([
    ['nothing', async () => null],
    ['nonsense', async (_, timeMs) => ({ timeMs }) as TimeProof],
    ['less than a quorum', (paper, timeMs) => proofOf(paper, timeMs, 2)],
    ['signatures of an earlier time', async (paper, timeMs) => ({ ...(await proofOf(paper, Date.now())), timeMs })],
    ['an old proof', (paper) => proofOf(paper, Date.now() - LAG_MS)],
    ['the verdict on a batch', (paper, timeMs) => proofOf(paper, timeMs, 4, 'ab'.repeat(32))],
    ['a network of its own', (_, timeMs) => proofOf(new PaperNetwork(configOf(SIGNERS.slice(0, 1))), timeMs)],
    ['a time beyond the limit', (paper, timeMs) => proofOf(paper, timeMs + CLOCK_LIMITS.correctionMs)]
  ])('keeps its own clock if the node shows %s', async (_, forge) => {
    const nodes = new PaperNodes()
    const timeMs = Date.now() + LAG_MS
    const node = await nodes.start(undefined, { timeMs }, () => forge(nodes.network, timeMs))
    await (await connect([node], { sign: true })).request('a')
    expect(node.got.map(correctionOf)).toEqual([0])
  })

  it('goes as far as the proof, and not as far as the node says', async () => {
    const nodes = new PaperNodes()
    const prove = () => proofOf(nodes.network, Date.now() + LAG_MS)
    const node = await nodes.start(undefined, { timeMs: Date.now() + 5 * LAG_MS }, prove)
    const client = await connect([node], { sign: true })
    await client.request('a')
    // The user sets the clock, which must not add the lag a second time.
    const setMs = Date.now() + LAG_MS
    const clock = vi.spyOn(Date, 'now').mockReturnValue(setMs)
    await client.request('b').finally(() => clock.mockRestore())
    expect(node.got.map(correctionOf)).toEqual([1, 1])
  })

  it("does not carry the time of a liar's own network over to the real one", async () => {
    const [real, forged] = [new PaperNodes(), new PaperNodes(new PaperNetwork(configOf(SIGNERS.slice(0, 1))))]
    const timeMs = Date.now() + LAG_MS
    const first = await forged.start(undefined, { timeMs }, () => proofOf(forged.network, timeMs))
    const second = await real.start(undefined, { timeMs })
    const client = await connect([first, second], { sign: true })
    await client.request('a')
    const moved = new Promise((resolve) => client.on('open', ({ url }) => url === second.url && resolve(url)))
    await first.server.stop()
    await moved
    await client.request('b')
    expect([...first.got, ...second.got].map(correctionOf)).toEqual([1, 0])
  })

  it('as a QuorumClient, takes the proof of any node', async () => {
    const nodes = new PaperNodes()
    const timeMs = Date.now() + LAG_MS
    const provers = [silence, async () => null, () => proofOf(nodes.network, timeMs)]
    const started = await Promise.all(provers.map((prove) => nodes.start(undefined, { timeMs }, prove)))
    const client = await QuorumClient.connect(
      started.map(({ url }) => url),
      { sign: true, agree: 3 }
    )
    onTestFinished(() => client.close())
    expect(await client.request('a')).toBe('A')
    expect(started.flatMap(({ got }) => got.map(correctionOf))).toEqual([1, 1, 1])
  })
})

describe('a link of such a client', () => {
  const expiryOf = (link: string) => Number(new URL(link).searchParams.get('expiry'))

  it('lives no longer for a node that names a later time', async () => {
    const node = await new PaperNodes().start(undefined, { timeMs: Date.now() + LAG_MS })
    const client = await connect([node], { sign: true })
    expect(expiryOf(await client.link('a'))).toBeLessThanOrEqual(Date.now() + 3_600_000)
    await expect(client.link('a', { lifeMs: LIFE_MS })).rejects.toMatchObject({ code: 'wrong_clock' })
  })

  it.each([
    ['/v1/', '/v1/read'],
    ['/v1?a=b', '/v1/read'],
    ['/app/v1/', '/app/v1/read'],
    ['/appv1', '/appv1/v1/read']
  ])('leads from the address %s to %s', async (path, expected) => {
    const node = await new PaperNodes().start()
    const client = await HotPocketClient.connect(node.url.replace(/\/$/, '') + path, { sign: true })
    const link = await client.link('a').finally(() => client.close())
    expect(new URL(link).pathname).toBe(expected)
  })

  it('counts from a proven time', async () => {
    const nodes = new PaperNodes()
    const timeMs = Date.now() + LAG_MS
    const node = await nodes.start(undefined, { timeMs }, () => proofOf(nodes.network, timeMs))
    const link = await (await connect([node], { sign: true })).link('a', { lifeMs: LIFE_MS })
    expect(expiryOf(link)).toBeGreaterThanOrEqual(timeMs + LIFE_MS)
  })
})

it('a client whose clock is right or ahead asks for no proof', async () => {
  const prove = vi.fn(silence)
  const nodes = new PaperNodes()
  for (const lags of [0, -1]) {
    const node = await nodes.start(undefined, { timeMs: Date.now() + lags * LAG_MS }, prove)
    await (await connect([node], { sign: true })).request('a')
    expect(node.got.map(correctionOf)).toEqual([lags])
  }
  expect(prove).not.toHaveBeenCalled()
})
