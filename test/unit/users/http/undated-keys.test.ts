import { expect, it } from 'vitest'
import { REQUEST_BATCH } from '../../../../src/base/codec/index.ts'
import type { Ledger } from '../../../../src/base/model/index.ts'
import { UNDATED_KEYS, UndatedKeys } from '../../../../src/users/http/service/undated-keys.ts'
import type { SearchedLedgers } from '../../../../src/users/requests/service/old-batches.ts'
import { NOW_MS } from './helpers.ts'

/** A chain that takes idempotent batches by the rule of protocols/requests.md. */
function makeChain() {
  const chain = [
    { header: { seq: 0, timeMs: NOW_MS } as { seq: number; timeMs: number; taken?: object }, inputs: [] as object[] }
  ]
  const claims = new Set<string>()
  const runs: string[] = []
  const close = (afterMs: number, ...offers: [user: string, expiryMs: number][]): void => {
    const last = chain.at(-1)!.header
    const [seq, timeMs] = [last.seq + 1, last.timeMs + afterMs]
    const inputs = offers.flatMap(([user, expiryMs]) => {
      const claim = `${user} ${expiryMs}`
      if (expiryMs < timeMs || expiryMs > timeMs + REQUEST_BATCH.lifeMs || claims.has(claim)) return []
      claims.add(claim)
      runs.push(user)
      return { kind: 'batch', user, batch: { claim, expiryMs } }
    })
    const taken = inputs.length > 0 ? { hash: String(seq) } : last.taken
    chain.push({ header: { seq, timeMs, ...(taken && { taken }) }, inputs })
  }
  /** @param view may be changed, to let the node fall behind */
  const startNode = (view = { first: 0, lag: 0 }, limits = {}) => {
    const at = (seq: number) => (seq < view.first ? undefined : chain[seq])
    const ledgers = {
      tip: () => ({ seq: Math.max(0, chain.length - 1 - view.lag) }),
      header: async (seq: number) => at(seq)?.header ?? null,
      get: async (seq: number) => (at(seq) ? { ledger: at(seq) } : null)
    }
    return new UndatedKeys(ledgers as unknown as SearchedLedgers, { ...UNDATED_KEYS, ...limits })
  }
  return { close, startNode, runs, tip: () => chain.at(-1) as unknown as Ledger }
}

it('runs a request once that is repeated for an hour, at current, lagging and restarted nodes, and across a halt', async () => {
  const { close, startNode, runs } = makeChain()
  const [current, lagging] = [startNode(), startNode({ first: 0, lag: 3 })]
  const users: string[] = []
  for (let seq = 1; seq <= 70; seq++) {
    if (seq <= 30) users.push(`user${seq}`)
    const offers: [string, number][] = []
    for (const node of [lagging, current, startNode()])
      for (const user of users) offers.push([user, await node.expiryOf(user)])
    close(seq === 20 ? 86_400_000 : 49_999, ...offers)
  }
  expect(runs.toSorted()).toEqual(users.toSorted())
})

it('takes no new key at a node that lacks ledgers of the last hour, or has had to forget keys of it', async () => {
  const { close, startNode } = makeChain()
  close(1000)
  expect(await startNode({ first: 1, lag: 0 }).expiryOf('a')).toBeGreaterThan(NOW_MS)
  const expiryMs = await startNode().expiryOf('a')
  for (const user of ['a', 'b', 'c']) close(1000, [user, expiryMs])
  const unable = () => [startNode({ first: 3, lag: 0 }), startNode(undefined, { count: 2 })]
  for (const node of unable()) await expect(node.expiryOf('a')).rejects.toMatchObject({ status: 503 })
  for (let minute = 0; minute < 66; minute++) close(60_000)
  for (const node of unable()) expect(await node.expiryOf('d')).toBeGreaterThan(expiryMs)
})

it('remembers the ledgers that it has followed, and trusts that only an hour after a gap', async () => {
  const { close, startNode, tip } = makeChain()
  const view = { first: 0, lag: 0 }
  const [steady, restarted] = [startNode(view), startNode(view)]
  const expiryMs = await steady.expiryOf('a')
  const pass = (minutes: number, ...nodes: UndatedKeys[]) => {
    for (let minute = 0; minute < minutes; minute++) {
      close(minute === 0 ? 1 : 60_000, ['a', expiryMs])
      for (const node of nodes) node.follow(tip())
      view.first = tip().header.seq - 1
    }
  }
  pass(10, steady)
  expect([await steady.expiryOf('a'), (await steady.find('b')).expiryMs]).toEqual([expiryMs, undefined])
  for (const minutes of [55, 10]) {
    await expect(restarted.find('b')).rejects.toMatchObject({ status: 503 })
    pass(minutes, restarted)
  }
  expect((await restarted.find('b')).expiryMs).toBeUndefined()
})

it('finds the keys of ledgers that it has fetched since', async () => {
  const { close, startNode } = makeChain()
  const expiryMs = await startNode().expiryOf('a')
  for (const user of ['a', 'b', 'c']) close(1, [user, expiryMs])
  const view = { first: 3, lag: 0 }
  const node = startNode(view)
  await expect(node.find('a')).rejects.toMatchObject({ status: 503 })
  view.first = 0
  expect(await node.find('a')).toMatchObject({ expiryMs })
})
