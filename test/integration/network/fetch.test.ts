import { describe, expect, it } from 'vitest'
import { CodecError } from '../../../src/base/codec/index.ts'
import { Demotions, Fetch, optionsOf } from '../../../src/network/fetch/fetch.ts'
import type { Ask } from '../../../src/network/fetch/race.ts'
import { SlowSources, type Source } from '../../helpers/slow-sources.ts'

const { signal } = new AbortController()
const KB = 1000
const MB = 1000 * KB

function setUp(sources: Record<string, Source>, pieceBytes: number, link?: number) {
  const piece = new Uint8Array(pieceBytes)
  const peers = new SlowSources(sources, () => [piece], link)
  const ask: Ask<string> = async (turn) => {
    const answer = await peers.network.request(turn.source, 'piece', new Uint8Array(0), optionsOf(turn, Infinity))
    if (answer !== piece) throw new CodecError('malformed', 'rubbish')
    return turn.source
  }
  const demotions = new Demotions()
  const createFetch = () => new Fetch({ sources: () => peers.names, demotions })
  /** The value lists the source of each piece. */
  const fetchPieces = (count: number) => {
    const run = async (): Promise<(string | null)[]> => {
      const [fetch, from] = [createFetch(), [] as (string | null)[]]
      while (from.length < count) from.push(await fetch.get('a piece', ask, signal))
      return from
    }
    return peers.time(run())
  }
  return { peers, ask, createFetch, fetchPieces }
}

const several = (count: number, source: Source): Record<string, Source> =>
  Object.fromEntries(Array.from({ length: count }, (_, index) => [`peer ${index}`, source]))

describe('a slow source is replaced', () => {
  it.each<[string, Source]>([
    ['answers just inside its timeout', { delayMs: 9900 }],
    ['answers just before a rival would be asked', { delayMs: 490 }],
    ['answers just after a rival was asked', { delayMs: 505 }],
    ['is only ten times as slow', { delayMs: 100 }],
    ['trickles bytes', { bytesPerSecond: 20 }]
  ])('if it %s', async (_, slow) => {
    const { value, ms } = await setUp({ slow, good: {} }, KB).fetchPieces(200)
    expect(ms).toBeLessThan(200 * 10 + 1100)
    expect(value.slice(6)).toEqual(Array(194).fill('good'))
  })

  it('if it is quick at first and slow later, however rare the trials have become', async () => {
    const turncoat = { delayMs: (request: number) => (request < 400 ? 100 : 9000) }
    const { value, ms } = await setUp({ turncoat, good: { delayMs: 150 } }, 10 * KB).fetchPieces(420)
    expect(value).toEqual([...Array(400).fill('turncoat'), ...Array(20).fill('good')])
    expect(ms).toBeLessThan(400 * 100 + 20 * 150 + 600)
  })

  it('in the middle of one large piece', async () => {
    const { peers, fetchPieces } = setUp({ slow: { bytesPerSecond: 200 * KB }, good: { bytesPerSecond: MB } }, 20 * MB)
    const { value, ms } = await fetchPieces(1)
    expect(value).toEqual(['good'])
    expect(ms).toBeLessThan(21_000)
    expect(peers.traffic).toBeLessThan(22 * MB)
  })

  it('by a rival that needs many laps to overtake it', async () => {
    const sources = { ...several(4, { bytesPerSecond: 200 * KB }), good: { bytesPerSecond: 600 * KB } }
    const { peers, fetchPieces } = setUp(sources, 20 * MB)
    expect((await fetchPieces(1)).value).toEqual(['good'])
    expect(peers.asked.filter((name) => name === 'good')).toHaveLength(1)
  })

  it.each<[string, Source, number]>([
    ['silent', { delayMs: 9900 }, 3500],
    ['trickling', { bytesPerSecond: 100 }, 3500],
    ['steadily slow', { bytesPerSecond: 50 * KB }, 15_000]
  ])('behind five others that are %s', async (_, slow, withinMs) => {
    const { value, ms } = await setUp({ ...several(6, slow), good: {} }, 500 * KB).fetchPieces(20)
    expect(value.at(-1)).toBe('good')
    expect(ms).toBeLessThan(withinMs)
  })

  it('if it stays ahead with rubbish that does not end', async () => {
    const liar = { bytesPerSecond: MB, answers: () => [new Uint8Array(170 * MB)] }
    const { value, ms } = await setUp({ liar, good: { bytesPerSecond: MB } }, MB).fetchPieces(1)
    expect(value).toEqual(['good'])
    expect(ms).toBeLessThan(20_000)
  })

  it('immediately in the next fetch', async () => {
    const { fetchPieces } = setUp({ slow: { delayMs: 9000 }, good: {} }, KB)
    expect([(await fetchPieces(1)).ms, (await fetchPieces(1)).ms]).toEqual([510, 10])
  })
})

describe('on a slow link of this node', () => {
  it.each([
    [3, 20, 500 * KB],
    [30, 20, 500 * KB],
    [3, 1, 10 * MB],
    [30, 1, 10 * MB]
  ])('%i sources deliver %i pieces of %i bytes with little extra traffic', async (sources, count, bytes) => {
    const { peers, fetchPieces } = setUp(several(sources, {}), bytes, 100 * KB)
    expect((await fetchPieces(count)).value).not.toContain(null)
    expect(peers.traffic).toBeLessThan(1.2 * count * bytes)
  })

  it('trials become rare, since each may leave data in flight', async () => {
    const { peers, fetchPieces } = setUp(several(3, {}), 500 * KB, 100 * KB)
    await fetchPieces(20)
    expect(peers.asked.length - 20).toBeLessThanOrEqual(10)
  })
})

it('waits for a single source, and asks it once for each piece', async () => {
  const { peers, fetchPieces } = setUp({ only: { bytesPerSecond: KB } }, 100 * KB)
  expect((await fetchPieces(2)).value).toEqual(['only', 'only'])
  expect(peers.asked).toHaveLength(2)
})

it('asks a source again that lacked the piece while a slow one holds the fetch open', async () => {
  const late: Source = { messages: 0 }
  const { peers, fetchPieces } = setUp({ slow: { bytesPerSecond: 10 }, late }, KB)
  setTimeout(() => Object.assign(late, { messages: 1 }), 2000)
  expect(await fetchPieces(1)).toEqual({ value: ['late'], ms: 2510 })
  expect(peers.asked).toEqual(['slow', 'late', 'late'])
})

it('ends when every source has failed, and does not ask a liar again', async () => {
  const { peers, ask, createFetch } = setUp({ liar: { answers: () => [new Uint8Array(1)] }, poor: { messages: 0 } }, KB)
  const fetch = createFetch()
  expect((await peers.time(fetch.get('a piece', ask, signal))).value).toBeNull()
  expect(fetch.failure?.source).toBe('liar')
  await peers.time(fetch.get('a piece', ask, signal))
  expect(peers.asked).toEqual(['liar', 'poor', 'poor'])
})

it('ends all its requests immediately when it is aborted', async () => {
  const { peers, ask, createFetch } = setUp(several(3, { delayMs: 9000 }), KB)
  const stopping = new AbortController()
  setTimeout(() => stopping.abort(), 1250)
  expect(await peers.time(createFetch().get('a piece', ask, stopping.signal))).toEqual({ value: null, ms: 1250 })
})

it("holds this node's slow or failing disk against no source", async () => {
  const { peers, ask, createFetch } = setUp(several(2, {}), KB)
  const write = () => new Promise((_, reject) => setTimeout(reject, 5000, new Error('the disk is full')))
  const fetching = createFetch().get('a piece', (turn) => ask(turn).then(() => turn.locally(write())), signal)
  await expect(peers.time(fetching)).rejects.toThrow('the disk is full')
  expect(peers.asked).toEqual(['peer 0'])
})
