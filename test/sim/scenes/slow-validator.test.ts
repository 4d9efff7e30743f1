import { describe, expect, test } from 'vitest'
import { useCachedVerification } from '../../helpers/cached-verification.ts'
import { TestUser } from '../../unit/engine/replication/forwarding/helpers.ts'
import { DELAY_MS, type Member, VirtualNet } from './virtual-net.ts'

useCachedVerification()

/** An answer takes four message delays with everybody, and seven with a validator down. */
const ALL_UP_MS = 4 * DELAY_MS
const ONE_DOWN_MS = 7 * DELAY_MS

type Handicap = (net: VirtualNet, slow: Member) => void

const executesIn =
  (ms: number): Handicap =>
  (_net, slow) => {
    slow.executionMs = ms
  }
const sends =
  (delayOf: (type: string, to: number) => number | null): Handicap =>
  (net, slow) => {
    net.link = (from, to, { type }) => (from === slow ? delayOf(type, net.members.indexOf(to)) : 0)
  }

const NON_VOTING_REASONS: Record<string, Handicap> = {
  'is down': sends(() => null),
  'executes in 60 ms': executesIn(60),
  'executes in 200 ms': executesIn(200),
  'executes in 450 ms': executesIn(450),
  'has a link of 60 ms': sends(() => 50),
  'has a link of 300 ms': sends(() => 290),
  'sends only proposals, and those late': sends((type) => (type === 'proposal' ? 470 : null)),
  'sends only proposals, in time to one validator': sends((type, to) =>
    type !== 'proposal' ? null : to === 1 ? 0 : 550
  ),
  'withholds its votes': sends((type) => (type === 'vote' ? null : 0)),
  'withholds its attestations': sends((type) => (type === 'attestation' ? null : 0))
}

async function startWith(handicap: Handicap, n = 4, settings = {}) {
  const net = new VirtualNet(n, settings)
  const [asked, slow] = [net.members[0]!, net.members[n - 1]!]
  handicap(net, slow)
  await net.start()
  return { net, asked, slow }
}

const meanOf = (times: number[]): number => times.reduce((sum, ms) => sum + ms) / times.length

test.each([
  ...[4, 5, 6, 7, 8].map((n) => [n, 4, {}] as const),
  ...[5, 6, 8].map((n) => [n, 5, { strictAnswers: 1 }] as const)
])('%i validators answer in %i message delays with %j', async (n, delays, settings) => {
  const { asked } = await startWith(() => {}, n, settings)
  expect(await asked.measure(5)).toEqual(Array(5).fill(delays * DELAY_MS))
})

describe('a validator costs little more than a dead one if it', () => {
  test.each(Object.keys(NON_VOTING_REASONS))('%s', async (name) => {
    const { asked } = await startWith(NON_VOTING_REASONS[name]!)
    // These are ten ledgers at most.
    await asked.measure(5)
    const times = await asked.measure(40)
    // One that is punctual while it is left out gets another chance, less and less often.
    const worstMs = name.startsWith('withholds') ? meanOf(times) : Math.max(...times)
    expect(worstMs, times.join()).toBeLessThanOrEqual(1.25 * ONE_DOWN_MS)
  })

  test('is one of two slow ones among seven', async () => {
    const { net, asked } = await startWith(NON_VOTING_REASONS['has a link of 300 ms']!, 7)
    net.members[3]!.executionMs = 200
    await asked.measure(5)
    expect(Math.max(...(await asked.measure(10)))).toBeLessThanOrEqual(1.25 * ONE_DOWN_MS)
  })

  test('is late for one validator, and votes against the others', async () => {
    const { net, asked, slow } = await startWith(() => {})
    net.link = (from, to, message) => {
      if (from !== slow) return 0
      if (message.type !== 'vote') return message.type === 'proposal' && to === net.members[1] ? 400 : 0
      if (message.hash === 'ee'.repeat(32)) return 0
      slow.sendVote({ ...message, hash: 'ee'.repeat(32) }, [to])
      return null
    }
    await asked.measure(5)
    const times = await asked.measure(40)
    expect(meanOf(times), times.join()).toBeLessThanOrEqual(1.25 * ONE_DOWN_MS)
  })
})

test.each(['proposal', 'vote', 'attestation'].flatMap((type) => [0, 1, 2].map((reached) => [type, reached] as const)))(
  'the first answer is quick after a validator dies while it sends its %s to %i others',
  async (last, reached) => {
    for (const before of [3, 4, 5, 6]) {
      const { net, asked, slow } = await startWith(() => {})
      await asked.measure(before)
      let left: number | null = null
      net.link = (from, _to, { type }) => {
        if (from !== slow) return 0
        if (type === last) left ??= reached
        return left === null || left-- > 0 ? 0 : null
      }
      const times = await asked.measure(3)
      // A message that reaches only some validators splits their votes, which costs a round or a fetch.
      expect(Math.max(...times), times.join()).toBeLessThanOrEqual((reached === 0 ? 4 : 5) * ONE_DOWN_MS)
    }
  }
)

test('every validator names the slow one, and takes it back when it recovers', async () => {
  const { net, asked, slow } = await startWith(executesIn(200))
  await asked.measure(8)
  expect(net.members.slice(0, 3).map(({ driver }) => driver?.slowValidators)).toEqual(Array(3).fill([slow.key]))
  expect([slow.driver?.slowValidators, slow.driver?.isLeftOut]).toEqual([[slow.key], true])
  slow.executionMs = 0
  await asked.measure(6)
  expect(await asked.measure(3)).toEqual(Array(3).fill(ALL_UP_MS))
  expect(net.members.flatMap(({ driver }) => driver?.slowValidators)).toEqual([])
})

test('a dead validator is not called slow', async () => {
  const { asked, slow } = await startWith(() => {})
  await asked.measure(2)
  slow.kill()
  for (let answers = 0; answers < 6; answers++) {
    await asked.measure(1)
    expect(asked.driver?.slowValidators).toEqual([])
  }
})

test('a validator that relapses whenever it is taken back costs less and less', async () => {
  const { net, asked, slow } = await startWith(() => {})
  net.link = (from) => (from === slow && !slow.driver?.isLeftOut ? 400 : 0)
  await asked.measure(40)
  const times = await asked.measure(70)
  expect(meanOf(times), times.join()).toBeLessThanOrEqual(1.25 * ONE_DOWN_MS)
})

test('a liar cannot have another validator left out', async () => {
  const { net, asked, slow: liar } = await startWith(() => {})
  const create = liar.pool.create.bind(liar.pool)
  liar.pool.create = (draft) => create({ ...draft, slow: [asked.key] })
  expect(await asked.measure(5)).toEqual(Array(5).fill(ALL_UP_MS))
  expect(net.members[1]?.ledgers.at(-1)?.ledger.header.proposals).toHaveLength(4)
})

test('validators that are all far apart, one a little more, wait for each other', async () => {
  const { asked } = await startWith((net, far) => {
    net.link = (from) => (from === far ? 120 : 90)
    net.roundTripMs = 200
  })
  await asked.measure(20)
  expect(asked.ledgers.map(({ ledger }) => ledger.header.proposals.length)).toEqual(Array(asked.ledgers.length).fill(4))
})

test('a validator is not slow because its users send much', async () => {
  const { net, asked } = await startWith(() => {})
  net.fetchMs = 300
  // The others propose at the same time, and so have a quorum of proposals while the large one is on its way.
  net.link = (from, to, { type }) => {
    if (from === asked && type === 'proposal') to.driver?.inputsWaiting()
    return 0
  }
  const times = await asked.measure(4, 600_000)
  expect(Math.max(...times)).toBeLessThanOrEqual(net.fetchMs + ALL_UP_MS + DELAY_MS)
  expect(asked.ledgers.map(({ ledger }) => ledger.header.proposals.length)).toEqual([4, 4, 4, 4])
})

test('a validator is slow if the parts of its small proposals are', async () => {
  const { net, asked, slow } = await startWith(() => {})
  net.fetchMs = 400
  const { entry } = new TestUser(slow.key, net.networkId)
  const create = slow.pool.create.bind(slow.pool)
  slow.pool.create = (draft) => {
    const own = create({ ...draft, selection: { users: [entry], inputs: [] } })
    return { ...own, gossip: { ...own.gossip, parts: [] } }
  }
  await asked.measure(5)
  expect(Math.max(...(await asked.measure(5)))).toBeLessThanOrEqual(ONE_DOWN_MS)
})

test.each([6, 7])('an approval passes that needs the slow validator, at wire version %i', async (wireVersion) => {
  const { net, asked, slow } = await startWith(NON_VOTING_REASONS['has a link of 300 ms']!, 4, { wireVersion })
  await asked.measure(5)
  for (const member of [asked, net.members[1]!, slow]) member.approvals = [{ kind: 'set', name: 'listeners', value: 7 }]
  await asked.measure(10)
  expect(asked.config.listeners).toBe(7)
})

test('before wire version 6 no proposal names a slow validator, and yet none is awaited', async () => {
  const net = new VirtualNet(4, { wireVersion: 5 })
  const names: unknown[] = []
  net.link = (from, _to, message) => {
    if (message.type === 'proposal') names.push(...(message.slow ?? []))
    return from === net.members[3] ? 290 : 0
  }
  await net.start()
  await net.members[0]!.measure(5)
  expect(await net.members[0]!.measure(5)).toEqual(Array(5).fill(ONE_DOWN_MS))
  expect(names).toEqual([])
})
