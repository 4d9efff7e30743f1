import { createHash } from 'node:crypto'
import { setImmediate as turn } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { createKeyPair } from '../../../../src/base/crypto/index.ts'
import { LightSignal } from '../../../../src/base/util/light-signal.ts'
import type { IntegrationRequests } from '../../../../src/users/integrations/batches.ts'
import type { Outcome, Submission } from '../../../../src/users/requests/types.ts'
import { NOW_MS } from '../http/helpers.ts'
import { ModelChain } from './helpers.ts'

const seed = Buffer.alloc(32, 7)
const { publicKey } = createKeyPair(seed)
const integration = { name: 'erp', publicKey, seed: seed.toString('hex'), tokenHash: '', addedMs: NOW_MS + 1500 }
const store = { list: () => [integration] }

const send = (node: IntegrationRequests, text: string, expiryMs: number | null, message = text) =>
  node.send(integration, {
    message: Buffer.from(message),
    isRaw: false,
    key: { text, expiryMs },
    origin: '',
    signal: new LightSignal()
  })

it('runs each key once while attempts collide, get lost and expire at lagging and restarted nodes', async () => {
  let draws = 0
  const draw = () => createHash('sha256').update(`${draws++}`).digest().readUInt8() / 256
  const chain = new ModelChain()
  const runs: string[] = []
  chain.contract = async (_, payload) => {
    runs.push(String(Buffer.from(payload)))
    return { kind: 'text', payload }
  }
  /** A batch stays on its way to a ledger, even if its caller has given up. */
  let underWay: { submission: Submission; end(outcome: Outcome): void }[] = []
  const seen = new Set<string>()
  const requests = {
    submit: async (submission: Submission) => {
      const outcome =
        chain.outcomeOf(submission) ?? (await new Promise<Outcome>((end) => underWay.push({ submission, end })))
      seen.add(`${outcome.status === 'answered' ? outcome.status : outcome.code}`)
      return outcome
    }
  }
  const nodes = [chain.startNode(store, requests), chain.startNode(store, requests, { first: 0, lag: 2 })]
  const keys = Array.from({ length: 320 }, (_, index) => ({
    text: `key ${index}`,
    expiryMs: index < 220 ? NOW_MS + 120_000 : null
  }))
  const wrong: unknown[] = []
  const attempts: Promise<unknown>[] = []
  const attempt = async (node: IntegrationRequests, { text, expiryMs }: (typeof keys)[number]) => {
    // A node that lags behind a halt may run out of attempts.
    const outcome = await send(node, text, expiryMs).catch((error) =>
      node === nodes[1] ? null : Promise.reject(error)
    )
    if (outcome === null) return
    const isRight =
      outcome.status === 'answered'
        ? String(Buffer.from(outcome.answers[0]!.payload)) === text
        : outcome.code === 'cancelled' || (outcome.code === 'expired' && expiryMs !== null && !runs.includes(text))
    if (!isRight) wrong.push([text, outcome])
  }
  for (let round = 0; round < 9 || underWay.length > 0; round++) {
    nodes[2] = chain.startNode(store, requests)
    for (const key of round < 9 ? keys : [])
      if (draw() < 0.3 || round === 8) attempts.push(attempt(nodes[round === 8 ? 2 : Math.floor(draw() * 3)]!, key))
    await turn()
    const offered = underWay.filter(() => draw() < 0.7).map(({ submission }) => submission)
    await chain.close(round === 4 ? 600_000 : 25_000, offered)
    underWay = underWay.filter(({ submission, end }) => {
      const outcome = chain.outcomeOf(submission)
      if (outcome !== null || (round < 8 && draw() < 0.3))
        end(outcome ?? { status: 'unknown', code: 'cancelled', reason: '' })
      return outcome === null
    })
    await turn()
  }
  await Promise.all(attempts)
  expect(wrong).toEqual([])
  expect(runs).toHaveLength(new Set(runs).size)
  expect(keys.filter(({ text, expiryMs }) => expiryMs === null && !runs.includes(text))).toEqual([])
  expect([...seen].sort()).toEqual(['answered', 'cancelled', 'expired', 'key_reused'])
})

it.each([NOW_MS + 120_000, null])(
  'refuses another message with a key that has run, of the expiry %s',
  async (expiryMs) => {
    const chain = new ModelChain()
    await send(chain.startNode(store, chain), 'key', expiryMs)
    expect(await send(chain.startNode(store, chain), 'key', expiryMs, 'other')).toMatchObject({ code: 'key_reused' })
  }
)

it('needs only the ledgers since the integration was added', async () => {
  const chain = new ModelChain()
  for (let count = 0; count < 3; count++) await chain.close(1000, [])
  const sendAt = (first: number) => send(chain.startNode(store, chain, { first, lag: 0 }), `key ${first}`, null)
  expect(await sendAt(1)).toMatchObject({ status: 'answered' })
  await expect(sendAt(2)).rejects.toMatchObject({ status: 503, code: 'not_ready' })
})
