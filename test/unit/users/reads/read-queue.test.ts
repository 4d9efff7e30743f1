import { getEventListeners } from 'node:events'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { READS_PER_USER, ReadError } from '../../../../src/users/index.ts'
import { OFFENDER_LIMITS } from '../../../../src/users/reads/service/offenders.ts'
import { QUEUE_LIMITS, ReadQueue, type Turn } from '../../../../src/users/reads/service/read-queue.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())
const settle = () => vi.advanceTimersByTimeAsync(0)

/** A queue whose reads run until the test ends them. */
function rig(concurrency: number, isLedgerUnderWay = false, groupSize = 1) {
  const turns: (Turn & { user: string; end(): void; fail(): void; crash(): void })[] = []
  const queue = new ReadQueue<string, string>({
    concurrency,
    isLedgerUnderWay: () => isLedgerUnderWay,
    groupSize: () => groupSize,
    serve: (users, turn) =>
      new Promise((resolve, reject) => {
        const crash = () => reject(new ReadError('failed', 'it crashed'))
        turns.push({ ...turn, user: users.join(''), end: () => resolve(users), fail: () => resolve(null), crash })
        turn.signal.addEventListener('abort', () => reject(turn.signal.reason))
      })
  })
  const answered: string[] = []
  const refused: string[] = []
  const ask = (user: string, { count = 1, bytes = 1, signal = new AbortController().signal } = {}) => {
    for (let asked = 0; asked < count; asked++) {
      queue.run(user, bytes, signal, user).then(
        (answer) => answered.push(user + answer),
        ({ code }: ReadError) => refused.push(`${user} ${code}`)
      )
    }
  }
  return { queue, turns, answered, refused, ask, order: (gap = '') => turns.map(({ user }) => user).join(gap) }
}

it('lets users take turns', async () => {
  const { ask, turns, order } = rig(1)
  ask('a', { count: 5 })
  ask('b', { count: 2 })
  ask('c')
  for (const turn of turns) {
    turn.end()
    await settle()
  }
  expect(order()).toBe('aabcabaa')
})

it('keeps the last place for a user who has none', () => {
  const { ask, order } = rig(4)
  for (const user of 'abc') ask(user, { count: 10 })
  expect(order()).toBe('aaab')
})

it('fills a group with the reads of all users in turn, and gives each its own answer', async () => {
  const { ask, turns, answered, order } = rig(1, false, 4)
  ask('a', { count: 4 })
  ask('b', { count: 2 })
  ask('c')
  ask('d', { bytes: QUEUE_LIMITS.groupBytes + 1 })
  await settle()
  for (const turn of turns) {
    turn.end()
    await settle()
  }
  expect(order(' ')).toBe('abc d abaa')
  expect(answered.join(' ')).toBe('aa bb cc dd aa bb aa aa')
})

it('repeats the reads of a failed group one by one, but not one that was cancelled', async () => {
  const { ask, turns, refused, order } = rig(2, false, 8)
  const connection = new AbortController()
  ask('a')
  ask('b', { signal: connection.signal })
  ask('c')
  await settle()
  connection.abort()
  expect(turns[0]?.signal.aborted).toBe(false)
  turns[0]?.fail()
  await vi.advanceTimersByTimeAsync(1 + QUEUE_LIMITS.patienceMs)
  expect([order(' '), refused]).toEqual(['abc a c', ['b unavailable']])
})

it('starts a further reader only for a full group, or beside a slow turn', async () => {
  const { ask, order } = rig(4, false, 2)
  for (const user of 'abcde') ask(user)
  await settle()
  expect(order(' ')).toBe('ab cd')
  await vi.advanceTimersByTimeAsync(QUEUE_LIMITS.patienceMs)
  expect(order(' ')).toBe('ab cd e')
})

it('spaces the starts while a ledger is under way', async () => {
  const { ask, order } = rig(4, true)
  for (const user of 'abc') ask(user)
  await vi.advanceTimersByTimeAsync(QUEUE_LIMITS.gapMs)
  expect(order()).toBe('ab')
})

it('refuses what one user asks beyond the limit', async () => {
  const { ask, refused } = rig(1)
  ask('a', { count: READS_PER_USER + 1 })
  ask('b')
  await settle()
  expect(refused).toEqual(['a busy'])
})

it.each([
  { users: QUEUE_LIMITS.reads / READS_PER_USER, count: READS_PER_USER, bytes: 1 },
  { users: 1, count: 2, bytes: QUEUE_LIMITS.bytes / 2 }
])('makes room at the cost of a user who holds most: %o', async ({ users, ...each }) => {
  const { ask, refused } = rig(1)
  ask('first')
  for (let user = 0; user < users; user++) ask(`greedy${user}`, each)
  ask('modest')
  await settle()
  expect(refused).toEqual([expect.stringMatching(/^greedy\d+ busy$/)])
})

it('ends the reads that wait too long, for a turn or for the state', async () => {
  const { ask, turns, refused } = rig(3)
  ask('a', { count: 3 })
  for (const turn of turns) turn.started()
  ask('b')
  await vi.advanceTimersByTimeAsync(QUEUE_LIMITS.waitMs)
  expect(refused).toEqual(['a busy', 'b unavailable'])
})

it('cancels the reads of a closed connection, and all reads at a stop', async () => {
  const { queue, ask, refused, order } = rig(1)
  const connection = new AbortController()
  ask('a', { count: 2, signal: connection.signal })
  ask('b', { count: 2 })
  connection.abort()
  await settle()
  expect(refused).toEqual(['a unavailable', 'a unavailable'])
  expect(getEventListeners(connection.signal, 'abort')).toEqual([])
  await queue.stop()
  ask('c')
  await settle()
  expect([order(), refused.length, vi.getTimerCount()]).toEqual(['ab', 5, 0])
})

it('lets a read wait for a ledger without a turn, and says what it lacked', async () => {
  let reached = 1
  const queue = new ReadQueue<number, number>({
    concurrency: 1,
    isLedgerUnderWay: () => false,
    groupSize: () => 1,
    checkReady: (after) => (after > reached ? `it lacks ${after}` : null),
    serve: async (jobs) => jobs.map(() => reached)
  })
  const ask = (after: number) => queue.run('a', 1, new AbortController().signal, after).catch((error) => error)
  const [never, soon, now] = [ask(99), ask(2), ask(1)]
  expect(await now).toBe(1)
  await settle()
  reached = 2
  queue.wake()
  expect(await soon).toBe(2)
  await vi.advanceTimersByTimeAsync(QUEUE_LIMITS.waitMs)
  expect(await never).toMatchObject({ code: 'unavailable', message: 'it lacks 99' })
})

it('keeps the last place from new keys of an address whose reads hang', async () => {
  const { queue, ask, turns, order } = rig(2, false, 4)
  for (const user of 'abc') queue.arrived(user, '10.0.0.1')
  queue.arrived('z', '10.0.0.2')
  ask('a')
  await settle()
  turns[0]?.started()
  await vi.advanceTimersByTimeAsync(2000)
  turns[0]?.end()
  await settle()
  for (const user of 'bcz') ask(user)
  await vi.advanceTimersByTimeAsync(100)
  expect(order(' ')).toBe('a b z')
})

/** The users a to g share one address, and z has another. */
function rigWithAddresses(concurrency = 4, groupSize = 1) {
  const made = rig(concurrency, false, groupSize)
  for (const user of 'abcdefg') made.queue.arrived(user, '10.0.0.1')
  made.queue.arrived('z', '10.0.0.2')
  const serve = async (user: string, how: 'end' | 'crash') => {
    made.ask(user)
    await settle()
    const turn = made.turns.at(-1)
    turn?.started()
    await vi.advanceTimersByTimeAsync(10)
    turn?.[how]()
    await settle()
    return turn?.isApart
  }
  return { ...made, serve }
}

it('runs the new keys of an address whose reads crash apart, one at a time and with rests', async () => {
  const { ask, serve, turns, order } = rigWithAddresses(4, 8)
  expect([await serve('a', 'crash'), await serve('b', 'crash')]).toEqual([false, false])
  for (const user of 'cdz') ask(user)
  await settle()
  expect([order(' '), turns[2]?.isApart, turns[3]?.isApart]).toEqual(['a b c z', true, false])
  turns[2]?.started()
  await vi.advanceTimersByTimeAsync(100)
  turns[2]?.crash()
  await vi.advanceTimersByTimeAsync(90)
  expect(order(' ')).toBe('a b c z')
  await vi.advanceTimersByTimeAsync(20)
  expect(order(' ')).toBe('a b c z d')
})

it('spares a key that has read before, until two such keys of its address have failed, and forgives', async () => {
  const { serve } = rigWithAddresses()
  for (const user of 'abc') await serve(user, 'end')
  for (const user of 'de') await serve(user, 'crash')
  expect([await serve('f', 'end'), await serve('f', 'end')]).toEqual([true, true])
  expect([await serve('a', 'crash'), await serve('b', 'crash'), await serve('c', 'end')]).toEqual([false, false, true])
  await vi.advanceTimersByTimeAsync(OFFENDER_LIMITS.debtMsMax)
  expect(await serve('g', 'end')).toBe(false)
})

it('counts reads that are abandoned while their group runs as failed', async () => {
  const { ask, serve, turns } = rigWithAddresses(4, 8)
  const connection = new AbortController()
  ask('a', { count: 2, signal: connection.signal })
  await settle()
  turns[0]?.started()
  connection.abort()
  await settle()
  expect(await serve('b', 'end')).toBe(true)
})

it('keeps the last place from the new keys of one address before any of their reads has ended', () => {
  const { ask, order } = rigWithAddresses()
  for (const user of 'abcdz') ask(user)
  expect(order()).toBe('abcz')
})

it('lets no read wait for the runner of a turn that hangs', async () => {
  const { ask, serve, order } = rigWithAddresses(4, 8)
  ask('a')
  await vi.advanceTimersByTimeAsync(100)
  await serve('z', 'end')
  ask('z')
  await settle()
  expect(order()).toBe('azz')
})

it('lets a group finish that starts just before its reads have waited too long', async () => {
  const { ask, turns, answered } = rig(1, false, 2)
  for (const user of 'ab') ask(user)
  await vi.advanceTimersByTimeAsync(QUEUE_LIMITS.waitMs - 10)
  turns[0]?.started()
  await vi.advanceTimersByTimeAsync(200)
  turns[0]?.end()
  await settle()
  expect(answered).toEqual(['aa', 'bb'])
})
