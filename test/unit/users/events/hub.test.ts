import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { CHUNK_BYTES } from '../../../../src/users/events/chunks.ts'
import { SUMMARIZED_LEDGERS } from '../../../../src/users/events/summaries.ts'
import { Random } from '../../../sim/random.ts'
import { MemoryArchive, pass, startNode, timeOf } from './rig.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

const cursorOf = (seq: number) => `${seq}-${timeOf(seq)}`
const quiet = (count: number) => new Array<string>(count).fill('')

describe('a subscriber', () => {
  it('gets the new events of its topics and prefixes, in order and once', async () => {
    const node = startNode(new MemoryArchive(['', 'a 0\n']))
    const [some, all] = [node.subscribe(['a', 'b/*', 'b/1', 'or*']), node.subscribe(['*'])]
    await pass()
    expect(some.heard).toEqual([{ type: 'progress', isLive: true, cursor: cursorOf(1) }])
    node.close('b/1 1\nab 2\na 3\nb 4\n')
    node.settle(2)
    node.close('order {"é": 5}\n')
    await pass()
    expect(some.values).toEqual([1, 3, { é: 5 }])
    expect(all.values).toEqual([1, 2, 3, 4, { é: 5 }])
    const place = { seq: 2, index: 2, timeMs: 2000, cursor: '2-2000-3' }
    expect(some.heard[2]).toEqual({ type: 'event', topic: 'a', value: 3, ...place })
  })

  it('goes on from the middle of a ledger at another node, or from a number', async () => {
    const node = startNode(new MemoryArchive(['', 'a 1\n', 'a 2\nb 0\na 3\n', '', 'a 4\n']))
    const listeners = ['2-2000-1', '2', '0'].map((cursor) => node.subscribe(['a'], cursor))
    await pass()
    expect(listeners.map(({ story }) => story)).toEqual([[3, 4], [4], [1, 2, 3, 4]])
  })

  it('gets nothing early when a later ledger is known to be empty', async () => {
    const node = startNode()
    const listener = node.subscribe(['a'])
    node.archive.lacking.add(node.store('a 1\n'))
    node.log.foundEmpty(node.store(), timeOf(2))
    await pass(20_000)
    expect(listener.cursor).toBe(cursorOf(0))
    node.settle(1)
    await pass(20_000)
    expect([listener.story, listener.cursor]).toEqual([[1], cursorOf(2)])
  })

  it('gets the events of ledgers that the node has passed over, from the store or from peers', async () => {
    const node = startNode()
    const listener = node.subscribe(['a'])
    await pass()
    node.store('a 1\n')
    node.archive.lacking.add(node.store('a 2\n'))
    node.close('a 3\n')
    await pass(3000)
    expect(listener.story).toEqual([1])
    node.archive.atPeers.add(2)
    await pass(3000)
    expect(listener.story).toEqual([1, 2, 3])
  })

  it('is told once of a run of ledgers whose outputs nobody has', async () => {
    const archive = new MemoryArchive(['', 'a 1\n', 'a 2\n', 'a 3\n', 'a 4\n'])
    archive.lacking.add(2).add(3)
    const listener = startNode(archive).subscribe(['a'], '0')
    await pass(12_000)
    expect(listener.story).toEqual([1, 'missing', 4])
    expect(listener.heard.find(({ type }) => type === 'gap')).toMatchObject({
      reason: 'neither this node nor its peers have the events of the ledgers 2 to 3',
      cursor: '3'
    })
  })

  it('waits for ledgers that the node is still fetching, and only then checks its cursor or hears of a gap', async () => {
    const node = startNode(new MemoryArchive(['', 'a 1\n', 'a 2\n', 'a 3\n', 'a 4\n']))
    Object.assign(node.archive, { firstSeq: 4, awaitsOlder: () => true })
    const listeners = ['0', cursorOf(1), cursorOf(1).replace('1000', '999')].map((at) => node.subscribe(['a'], at))
    const stories = () => listeners.map(({ story }) => story.filter((each) => each !== 'behind'))
    await pass(3000)
    expect(stories()).toEqual([[], [], []])
    expect(listeners[0]?.heard.at(-1)).toMatchObject({ type: 'behind', reason: expect.stringContaining('not yet') })
    node.archive.firstSeq = 2
    await pass(2000)
    expect(stories()).toEqual([[], [2, 3, 4], ['forked']])
    node.archive.awaitsOlder = () => false
    await pass(2000)
    expect(stories()[0]).toEqual(['pruned', 2, 3, 4])
  })

  it('waits for outputs that are still expected, and hears of a gap only for those that never come', async () => {
    const archive = new MemoryArchive(['', 'a 1\n', 'a 2\n', 'a 3\n', 'a 4\n'])
    archive.lacking.add(2).add(3)
    archive.awaitsOutputs = () => true
    const listener = startNode(archive).subscribe(['a'], '0')
    const story = () => listener.story.filter((each) => each !== 'behind')
    await pass(30_000)
    expect(story()).toEqual([1])
    expect(listener.heard.find(({ type }) => type === 'behind')?.reason).toContain('not yet')
    archive.lacking.delete(2)
    archive.awaitsOutputs = () => false
    await pass(20_000)
    expect(story()).toEqual([1, 2, 'missing', 4])
  })

  it('is told of pruned ledgers, unless the node knows that they had nothing for it', async () => {
    const node = startNode(new MemoryArchive(['', 'a 1\n', 'a 2\n']))
    for (const lines of ['', 'other 0\n', 'a 3\n']) node.close(lines)
    node.archive.firstSeq = 5
    const listeners = [cursorOf(1), cursorOf(2)].map((cursor) => node.subscribe(['a'], cursor))
    await pass()
    expect(listeners.map(({ story }) => story)).toEqual([['pruned', 3], [3]])
  })

  it('is told if its cursor is of another history, be it behind the node or ahead', async () => {
    const node = startNode(new MemoryArchive(['', 'a 1\n', 'a 2\n']))
    const listeners = ['1-999', '9-1500', '3-2999', '9-3500'].map((cursor) => node.subscribe(['a'], cursor))
    await pass()
    expect(listeners.map(({ story }) => story)).toEqual([['forked'], ['forked'], [], []])
    node.close()
    node.close()
    await pass(900)
    node.close('a 5\n')
    await pass()
    expect(listeners.map(({ story }) => story)).toEqual(listeners.map(() => ['forked', 5]))
  })

  it('is told that the node is behind its cursor, and gets nothing twice when it catches up', async () => {
    const node = startNode()
    const listener = node.subscribe(['a'], '2-2000-1')
    node.close('a 1\n')
    await pass(2500)
    node.close('a 2\na 3\n')
    await pass()
    expect(listener.story).toEqual(['behind', 3])
  })

  it('is told while the node lacks recent ledgers', async () => {
    let lag: string | null = null
    const listener = startNode(undefined, { findLag: () => lag }).subscribe(['a'])
    await pass()
    lag = 'cut off'
    await pass(16_000)
    lag = null
    await pass(16_000)
    const told = listener.heard.map(({ reason, isLive }) => reason ?? isLive)
    expect(told).toEqual([true, 'cut off', false, true])
  })

  it('gets a fresh cursor for a quiet topic, and sooner while ledgers close fast', async () => {
    const node = startNode()
    const listener = node.subscribe(['a'])
    await pass()
    node.close('other 1\n')
    await pass(16_000)
    expect(listener.cursor).toBe(cursorOf(1))
    for (const lines of quiet(64)) node.close(lines)
    await pass(6000)
    expect([listener.cursor, listener.heard.length]).toEqual([cursorOf(65), 3])
  })

  it('follows from the ledger of the state that its read saw, and reads again after a gap', async () => {
    const node = startNode(new MemoryArchive(['', 'a 1\n', 'a 2\n']))
    const seqs = [1, 3, 6]
    const readState = async () => ({ members: '"value":"all"', seq: seqs.shift() as number })
    const older = node.subscribe(['a'], undefined, { readState })
    const newer = node.subscribe(['a'], undefined, { readState })
    await pass()
    older.ending.abort()
    for (const lines of ['a 3\n', 'a 4\n']) node.close(lines)
    await pass()
    node.archive.firstSeq = node.store('a 5\n') + 1
    for (const lines of ['a 6\n', 'a 7\n']) node.close(lines)
    await pass()
    expect(older.story).toEqual(['state', 2])
    expect(newer.story).toEqual(['state', 4, 'pruned', 'state', 7])
    // A subscriber who is cut off between the gap and the state must come back to the gap.
    const gapAt = newer.heard.findIndex(({ type }) => type === 'gap')
    expect(newer.heard.slice(gapAt, gapAt + 2).map(({ cursor }) => cursor)).toEqual([undefined, cursorOf(6)])
  })
})

describe('a node', () => {
  it('reads an old ledger once for all subscribers who want nothing of it', async () => {
    const node = startNode(new MemoryArchive(['', ...quiet(1000).map((_, seq) => (seq % 2 ? '' : 'b/1 0\n')), 'a 1\n']))
    const first = [node.subscribe(['a'], '0'), node.subscribe(['a'], '0')]
    await pass()
    // New events push the old ones out of the cache.
    for (const _ of quiet(1024)) node.close('c 0\n')
    const second = node.subscribe(['a', 'd/*'], '0')
    await pass()
    expect([...first, second].map(({ story }) => story)).toEqual([[1], [1], [1]])
    expect(node.archive.reads).toBe(1002)
  })

  it("gives a second subscriber the old events that the first one's search has passed", async () => {
    const node = startNode(new MemoryArchive(['', '', 'b 2\n', '', 'a 4\n', 'b 5\n', 'c 6\n']))
    for (const [topic, story] of Object.entries({ a: [4], b: [2, 5], c: [6] })) {
      const listener = node.subscribe([topic], '0')
      await pass()
      expect([listener.story, listener.cursor]).toEqual([story, cursorOf(6)])
    }
  })

  it('spends at most half of its time on old ledgers', async () => {
    const archive = new MemoryArchive(quiet(1000))
    const read = archive.read.bind(archive)
    archive.runLedgers = 1
    archive.read = (...args) => new Promise((resolve) => setTimeout(() => resolve(read(...args)), 5))
    startNode(archive).subscribe(['a'], '0')
    await pass(1000)
    expect(archive.reads).toBeGreaterThan(80)
    expect(archive.reads).toBeLessThanOrEqual(102)
  })

  it('serves events that are older than its summaries', async () => {
    const archive = new MemoryArchive(['', 'a 1\n', '', 'a 3\n'])
    archive.ledgers.length = SUMMARIZED_LEDGERS + 5000
    const node = startNode(archive)
    node.close()
    const listener = node.subscribe(['a'], '0')
    await pass(5)
    listener.ending.abort()
    expect(listener.story).toEqual([1, 3])
  })

  it('loses no event when a summary is dropped while a run passes its ledger', async () => {
    const archive = new MemoryArchive()
    archive.ledgers[2050] = 'a 1\n'
    archive.ledgers.length = 2 * SUMMARIZED_LEDGERS
    const node = startNode(archive)
    node.close()
    const read = async (seq: number, topic: string) => {
      const listener = node.subscribe([topic], String(seq))
      await pass(1)
      listener.ending.abort()
      await pass(10)
      return listener.story
    }
    await read(2049, 'b')
    // Any further block of summaries now displaces that of ledger 2050.
    for (let block = 100; block < 227; block++) node.log.summaries.add(block * 1024, 0, 0)
    await read(2040, 'b')
    expect(await read(2049, 'a')).toEqual([1])
  })

  it('serves a run of old ledgers that is larger than its cache', async () => {
    const many = 'b 0\n'.repeat(60_000)
    const node = startNode(new MemoryArchive(['', ...[1, 2, 3, 4, 5, 6].map((seq) => `a ${seq}\n${many}`), '']))
    const listener = node.subscribe(['a'], '0')
    await pass(5)
    expect(listener.story).toEqual([1, 2, 3, 4, 5, 6])
  })

  it('reads few idle ledgers, and still reports a missing one among them', async () => {
    const archive = new MemoryArchive()
    for (const seq of [3, 1024, 40_000]) archive.ledgers[seq] = `a ${seq}\n`
    archive.isIndexed = true
    archive.lacking.add(5000)
    const node = startNode(archive)
    for (const cursor of ['0', `${cursorOf(2)}-1`]) {
      const listener = node.subscribe(['a'], cursor)
      await pass(20_000)
      expect(listener.story).toEqual([3, 1024, 'missing', 40_000])
      expect(listener.cursor).toBe(cursorOf(40_000))
    }
    expect(archive.reads).toBeLessThan(20)
  })

  it('gives a slow subscriber one chunk, serves the others, and lets it catch up', async () => {
    const node = startNode()
    const [slow, quick] = [node.subscribe(['a']), node.subscribe(['a'])]
    await pass()
    slow.stalled = []
    const values = quiet(1200).map((_, index) => index)
    for (const part of [values.slice(0, 700), values.slice(700)])
      node.close(part.map((value) => `a ${value}\n`).join(''))
    await pass(20_000)
    expect(quick.values).toEqual(values)
    expect(slow.bytes).toBeLessThan(CHUNK_BYTES + 300)
    slow.resume()
    await pass()
    expect(slow.story).toEqual(values)
  })

  it('bounds the subscriptions of an address and of all, frees their places, and ends them at its stop', async () => {
    const node = startNode(undefined, { limits: { connections: 2, connectionsPerAddress: 1 } })
    const nine = [...'abcdefghi']
    const at = (address: string, patterns: string[]) => node.subscribe(patterns, undefined, { address })
    const listeners = [at('x', nine), at('x', nine), at('y', nine), at('z', nine), at('z', ['a'])]
    const reasons = listeners.map(({ refusal }) => refusal?.reason.split(' has ')[0])
    expect(reasons).toEqual([undefined, 'this address', undefined, 'this node', undefined])
    listeners[0]?.ending.abort()
    const next = at('x', nine)
    expect(next.refusal).toBe(null)
    await node.hub.stop()
    expect([next.refusal?.code, at('x', ['a']).refusal?.code, node.hub.size]).toEqual(['stopping', 'stopping', 0])
  })
})

it.for([1, 2, 3])('a subscriber who moves among nodes at random gets each event once (seed %i)', async (seed) => {
  const random = new Random(seed)
  const below = (bound: number) => Math.floor(random.fraction() * bound)
  const nodes = [startNode(), startNode(), startNode()]
  const [chain, wanted, got]: [string[], number[], unknown[]] = [[''], [], []]
  const patterns = ['t/1*', 't/2']
  let listener = nodes[0]!.subscribe(patterns, '0')
  const grow = (node: (typeof nodes)[number], isFastForwarded: boolean): void => {
    const lines = chain[node.archive.ledgers.length]
    if (lines !== undefined && isFastForwarded) node.store(lines)
    else if (lines !== undefined) node.close(lines)
  }
  for (let round = 0, value = 0; round < 120; round++) {
    const topics = quiet([0, 1, 5, 300][below(below(8) === 0 ? 4 : 3)] as number).map(() => [1, 2, 3, 12, 21][below(5)])
    chain.push(topics.map((topic, index) => `t/${topic} ${value + index}\n`).join(''))
    for (const topic of topics) (topic === 3 || topic === 21 ? [] : wanted).push(value++)
    for (const node of nodes) for (let steps = below(3); steps > 0; steps--) grow(node, below(4) === 0)
    if (below(5) === 0) listener.stalled ??= []
    else listener.resume()
    await pass(below(4))
    if (below(3) > 0) continue
    // The connection is lost with some messages on their way.
    listener.ending.abort()
    listener.heard.length = Math.min(listener.heard.length, 1 + below(2 * listener.heard.length))
    got.push(...listener.story)
    const cursor = listener.cursor ?? '0'
    listener = nodes[below(3)]!.subscribe(patterns, cursor)
    listener.heard.push({ type: 'progress', cursor })
  }
  chain.push('')
  listener.resume()
  for (const node of nodes) for (const _ of chain) grow(node, false)
  await pass(500)
  expect([...got, ...listener.story].filter((each) => each !== 'behind')).toEqual(wanted)
  expect(wanted.length).toBeGreaterThan(200)
})

it('a crowd that comes back after a restart shares the reads of the store, and their pauses', async () => {
  const node = startNode(new MemoryArchive(['', 'a 1\n', 'a 2\n']))
  const readTime = vi.spyOn(node.archive, 'timeOf')
  const crowd = Array.from({ length: 500 }, () => node.subscribe(['a'], '1-1000'))
  await pass(50)
  expect(crowd.flatMap(({ values }) => values)).toEqual(Array(500).fill(2))
  expect(readTime).toHaveBeenCalledTimes(1)
})
