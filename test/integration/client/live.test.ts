import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { HotPocketClientError } from '../../../src/client/errors.ts'
import { type LiveHost, withRereads } from '../../../src/client/live/host.ts'
import { LiveValue, type ValueSnapshot } from '../../../src/client/live/value.ts'
import { drawFilter, ORDERS, RANKS, TITLES } from '../../helpers/list-filters.ts'
import { LiveOffice, type Task } from '../../helpers/live-office.ts'
import { FIRST_SEED, IS_LONG } from '../../helpers/long.ts'
import { Random } from '../../sim/random.ts'
import { startNode } from '../../unit/users/events/rig.ts'

const ADA = 'a'.repeat(64)
const USERS = [ADA, 'b'.repeat(64), 'c'.repeat(64)]
const FIRMS = ['North', 'South']

beforeEach(() => void vi.useFakeTimers())
afterEach(() => {
  vi.useRealTimers()
  vi.unstubAllGlobals()
  vi.restoreAllMocks()
})

const taskOf = (id: number): Task => ({ id, firm: 'North', title: 'a', rank: 0 })

async function startWith(count: number): Promise<LiveOffice> {
  const office = new LiveOffice(new Random(1))
  for (let id = 1; id <= count; id++) office.put(taskOf(id))
  office.setFirm(ADA, 'North')
  await office.commit()
  return office
}

describe('a live list', () => {
  it.for(Array.from({ length: IS_LONG ? 60 : 4 }, (_, at) => FIRST_SEED - 1 + at))(
    'equals a fresh read, seed %i',
    async (seed) => {
      const random = new Random(seed)
      vi.spyOn(Math, 'random').mockImplementation(() => random.fraction())
      const office = new LiveOffice(random)
      const put = (id = random.between(1, 160)) =>
        office.put({ id, firm: random.pick(FIRMS), title: random.pick(TITLES), rank: random.pick(RANKS) })
      for (let id = 1; id <= 140; id++) put(id)
      for (const user of USERS) office.setFirm(user, random.pick([...FIRMS, null]))
      await office.commit()
      const falseAlarms: string[] = []
      const pages = [...ORDERS, ...ORDERS.slice(-3)].map(([sort, orderBy], at) => {
        const [user, pageSize] = [random.pick(USERS), random.between(1, 25)]
        const { where, matches } = drawFilter(random)
        // The check also repairs a list, so most lists go without it.
        const onMismatch = at % 4 === 0 ? (text: string) => falseAlarms.push(text) : undefined
        // This list does not know its filter, as with a query beyond the language.
        const opaque = {
          where: {},
          read: (page: object) => JSON.stringify({ ...page, where }),
          rereadOn: ['account', 'tasks/*']
        }
        const page = office.open(user, {
          sort,
          where,
          pageSize,
          onMismatch,
          ...(at === 7 && { read: 'all' }),
          ...(at === 9 && opaque)
        })
        return { ...page, user, matches, orderBy, pageSize, wanted: pageSize }
      })
      const showMore = (page = random.pick(pages)): void => {
        const { rows = [], hasMore } = page.shown()
        if (hasMore) page.wanted = Math.max(page.wanted, rows.length + page.pageSize)
        page.list.showMore()
      }
      const usual = [put, put, put, put, showMore, () => office.remove(random.between(1, 160))]
      const rare = [
        () => office.setFirm(random.pick(USERS), random.pick([...FIRMS, ...FIRMS, null])),
        () => office.reconnect(),
        () => Array.from({ length: 101 }, () => put()),
        () => office.loseEvents(random.pick(['pruned', 'forked'] as const)),
        () => office.ledger.emit('tasks:reread'),
        () =>
          random
            .pick(pages)
            .shown()
            .rows?.slice(0, 25)
            .map(({ id }) => office.remove(id))
      ]
      for (let round = 0; round < 12; round++) {
        office.busyChance = random.pick([0, 0, 0.1])
        for (let ledger = 0; ledger < 12; ledger++) {
          for (let step = 0; step < 4; step++) office.request(random.pick(random.chance(0.07) ? rare : usual))
          await office.commit(random.pick([0, 10, 30, 30, 400]))
        }
        office.busyChance = 0
        await office.commit(13_000)
        for (const { shown, user, matches, orderBy, wanted } of pages) {
          const firm = office.firms.get(user)
          const all = office.sql(`SELECT * FROM tasks WHERE firm = ? ORDER BY ${orderBy}`, firm).filter(matches)
          const fresh = firm
            ? { rows: all.slice(0, wanted), hasMore: all.length > wanted }
            : { hasMore: false, error: 'Only members' }
          expect({ ...shown(), error: shown().error?.message }, `round ${round}, ${orderBy}`).toEqual(fresh)
        }
      }
      expect(falseAlarms).toEqual([])
      const errors = pages.flatMap(({ history }) => history.flatMap(({ error }) => error?.message ?? []))
      expect(errors.filter((message) => message !== 'Only members')).toEqual([])
    }
  )

  it('reads once for changes and reconnects, and once for each further page, up to the last row', async () => {
    const office = await startWith(600)
    const { list, shown } = office.open(ADA)
    await office.commit()
    for (let id = 601; id <= 700; id++) office.put(taskOf(id))
    await office.commit()
    office.reconnect()
    office.remove(700)
    await office.commit()
    expect([office.reads, shown().rows?.length, shown().rows?.[0]?.id]).toEqual([1, 50, 699])
    while (shown().hasMore) {
      list.showMore()
      await office.commit()
    }
    expect([office.reads, shown().rows?.length, shown().rows?.at(-1)?.id]).toEqual([14, 699, 1])
  })

  it('reads once for an import, as does all that follows its topics', async () => {
    const office = await startWith(1)
    const { shown } = office.open(ADA)
    const onChange = vi.fn()
    new LiveValue(office.connect(ADA), 'all', { topics: ['tasks/changed'], onChange })
    await office.commit()
    for (let id = 2; id <= 300; id++) office.put(taskOf(id))
    await office.commit()
    expect([office.reads, shown().rows?.[0]?.id, onChange.mock.lastCall?.[0].value.length]).toEqual([4, 300, 300])
  })

  it('follows the signal of a bulk change if its name has a colon', () => {
    expect(withRereads(['shop:orders/*', 'shop:orders:*'])).toContain('shop:reread')
  })

  it('takes a filter that is too long for a subscription', async () => {
    const office = await startWith(3)
    const { shown } = office.open(ADA, { where: { id: { in: Array.from({ length: 1000 }, (_, at) => 2 * at) } } })
    await office.commit()
    office.put(taskOf(4))
    await office.commit()
    expect(shown().rows?.map(({ id }) => id)).toEqual([4, 2])
  })

  it('gets a row that is too large for an event', async () => {
    const office = await startWith(1)
    const { shown } = office.open(ADA)
    await office.commit()
    office.put({ ...taskOf(2), title: 'é'.repeat(40_000) })
    await office.commit()
    expect(shown().rows?.[0]?.title).toHaveLength(40_000)
  })

  it.for([
    ["INSERT INTO tasks (firm) VALUES ('North')", 'row 4 of the list "tasks" was added'],
    ["UPDATE tasks SET title = 'b' WHERE id = 2", 'row 2 of the list "tasks" has changed in title'],
    ['DELETE FROM tasks WHERE id = 1', 'row 1 of the list "tasks" was removed']
  ] as const)('names the unannounced %s', async ([sql, description]) => {
    const office = await startWith(3)
    const onMismatch = vi.fn()
    const { shown } = office.open(ADA, { onMismatch })
    await office.commit()
    office.sql(sql)
    await office.commit(10_000)
    expect(onMismatch.mock.calls).toEqual([[expect.stringContaining(description)]])
    expect(shown().rows).toEqual(office.sql('SELECT * FROM tasks ORDER BY id DESC'))
  })

  it.for([
    ['sort', 'is not sorted by id'],
    ['after', 'ignores `after`'],
    ['where', 'does not match `where`']
  ] as const)('reports a contract that ignores %s', async ([ignored, fault]) => {
    const office = await startWith(200)
    office.sql('UPDATE tasks SET rank = 1 WHERE id = 5')
    const read = (page: object) => JSON.stringify({ ...page, [ignored]: undefined })
    const { list, shown } = office.open(ADA, { read, sort: ['id'], where: { rank: 0 } })
    await office.commit()
    list.showMore()
    await office.commit()
    expect(shown().error?.message).toContain(fault)
  })

  it('shows a busy node only after half a minute, keeps its rows, and recovers', async () => {
    const office = await startWith(1)
    const old = office.open(ADA)
    await office.commit()
    office.busyChance = 1
    old.list.reread()
    const pages = [old, office.open(ADA)]
    const states = () =>
      pages.map(({ shown }) => `${shown().rows?.length ?? 'no'} row${shown().error ? ', error' : ''}`)
    await office.commit(25_000)
    expect(states()).toEqual(['1 row', 'no row'])
    await office.commit(25_000)
    expect(states()).toEqual(['1 row, error', 'no row, error'])
    office.busyChance = 0
    await office.commit(15_000)
    expect(states()).toEqual(['1 row', '1 row'])
  })
})

describe('a live value', () => {
  function watch(host: LiveHost) {
    const history: ValueSnapshot<Task[]>[] = []
    new LiveValue<Task[]>(host, 'all', { topics: ['tasks*'], onChange: (now) => history.push(now) })
    return () => history.map(({ value, error }) => error?.message ?? value?.length)
  }

  it('reads again for its topics and after a gap, but not in a hidden tab', async () => {
    const tab = Object.assign(new EventTarget(), { hidden: true })
    vi.stubGlobal('document', tab)
    const office = await startWith(1)
    const story = watch(office.connect(ADA))
    await office.commit()
    office.put(taskOf(2))
    await office.commit()
    expect(story()).toEqual([1])
    tab.hidden = false
    tab.dispatchEvent(new Event('visibilitychange'))
    await office.commit()
    office.ledger.emit('other')
    await office.commit()
    office.put(taskOf(3))
    office.loseEvents('pruned')
    await office.commit()
    expect([story(), office.reads]).toEqual([[1, 2, 3], 3])
  })

  it('backs off while reads are slow, and ends with the newest answer', async () => {
    const office = await startWith(0)
    office.readMs = 1000
    const story = watch(office.connect(ADA))
    for (let id = 1; id <= 60; id++) {
      office.put(taskOf(id))
      await office.commit(500)
    }
    expect(office.reads).toBeLessThan(14)
    await office.commit(10_000)
    expect(story().at(-1)).toBe(60)
  })

  it.for([
    ['the state is not migrated yet: read again after the next ledger', 0],
    ['Only members can do this.', 'Only members can do this.']
  ] as const)('after the refusal "%s", shows %s', async ([refusal, shown]) => {
    const office = await startWith(0)
    const read = vi
      .fn()
      .mockRejectedValueOnce(new HotPocketClientError('contract_error', refusal))
      .mockResolvedValue([])
    const story = watch({ ...office.connect(ADA), read })
    await office.commit(20_000)
    expect(story()).toEqual([shown])
  })
})

describe.for(['list', 'value'])('a live %s that may be out of date', (kind) => {
  function watch(office: LiveOffice) {
    const page = { reasons: [] as (string | null)[], shown: [] as string[] }
    const onStale = (reason: string | null) => page.reasons.push(reason)
    const show = (rows?: Task[], error?: Error) => page.shown.push(`${rows?.length ?? 'none'}${error ? ', error' : ''}`)
    const { close } =
      kind === 'list'
        ? office.open(ADA, { onStale, onChange: ({ rows, error }) => show(rows, error) }).list
        : new LiveValue<Task[]>(office.connect(ADA), 'all', { onStale, onChange: (now) => show(now.value, now.error) })
    return { ...page, close }
  }

  async function start() {
    const office = await startWith(1)
    const page = watch(office)
    await office.commit()
    return { office, ...page }
  }

  it('says so within 5 s of a closed connection, adds an error after 30 s, and keeps its data', async () => {
    const { office, reasons, shown } = await start()
    office.disconnect()
    office.put(taskOf(2))
    await office.commit(5000)
    expect([reasons, shown]).toEqual([['lost'], ['1']])
    await office.commit(26_000)
    expect(shown).toEqual(['1', '1, error'])
    office.reconnect()
    await office.commit()
    expect([reasons, shown.at(-1)]).toEqual([['lost', null], '2'])
  })

  it('says nothing of a quick reconnect, a quiet or a busy stream, or after its close', async () => {
    const { office, reasons, shown, close } = await start()
    office.disconnect()
    await office.commit(3000)
    office.reconnect()
    await office.commit(120_000)
    for (let id = 2; id < 20; id++) {
      office.put(taskOf(id))
      await office.commit(5000)
    }
    office.disconnect()
    close()
    await office.commit(60_000)
    expect([reasons, shown.filter((each) => each.includes('error'))]).toEqual([[], []])
  })

  it('says so within 30 s of silence, until the stream goes on', async () => {
    const { office, reasons, shown } = await start()
    const thaw = office.freeze()
    office.put(taskOf(2))
    await office.commit(30_000)
    expect([reasons, shown.at(-1)]).toEqual([['the node is silent'], '1, error'])
    thaw()
    await office.commit()
    expect([reasons.at(-1), shown.at(-1)]).toEqual([null, '2'])
  })

  it('says so at once after a sleep, in which no timer has run', async () => {
    const { office, reasons, shown } = await start()
    const thaw = office.freeze()
    vi.setSystemTime(Date.now() + 3_600_000)
    await office.commit(1100)
    expect([reasons, shown]).toEqual([['the node is silent'], ['1']])
    // The device takes a while to find its network again, which is not an error.
    await office.commit(12_000)
    thaw()
    office.reconnect()
    await office.commit()
    expect([reasons.at(-1), shown]).toEqual([null, ['1']])
  })

  it('says so if its events come, but the read that they call for does not', async () => {
    const { office, reasons, shown } = await start()
    office.readMs = 50_000
    office.sql('DELETE FROM tasks')
    office.ledger.emit('tasks:reread')
    await office.commit(26_000)
    expect([reasons, shown]).toEqual([['the node does not answer a read'], ['1']])
    await office.commit(23_000)
    expect(reasons).toHaveLength(1)
    await office.commit(2000)
    expect([reasons.at(-1), ...shown]).toEqual([null, '1', '0'])
  })

  it('shows no error while slow reads succeed, but still does for a connection that is lost meanwhile', async () => {
    const { office, shown } = await start()
    office.readMs = 14_000
    for (let count = 0; count < 40; count++) {
      office.ledger.emit('tasks:reread')
      await office.commit(3000)
    }
    expect(shown).not.toContain('1, error')
    office.readMs = 200_000
    office.ledger.emit('tasks:reread')
    await office.commit(60_000)
    office.disconnect()
    await office.commit(31_000)
    expect(shown.at(-1)).toBe('1, error')
  })

  it('says so while the node is behind, whatever else it sends', async () => {
    const { office, reasons } = await start()
    office.behind = 'cut off'
    await office.commit(6000)
    const late = watch(office)
    office.put(taskOf(2))
    office.reconnect()
    await office.commit(50_000)
    expect([reasons, late.reasons]).toEqual([['cut off'], ['cut off']])
    office.behind = null
    await office.commit(2000)
    expect([reasons.at(-1), late.reasons.at(-1)]).toEqual([null, null])
  })

  it.for([false, true])('says so until it has read what it has missed (with a gap: %s)', async (hasGap) => {
    const { office, reasons, shown } = await start()
    office.disconnect()
    office.sql('DELETE FROM tasks')
    office.ledger.emit('tasks:reread')
    await office.commit(5000)
    office.busyChance = 1
    office.reconnect()
    await office.commit(3000)
    if (hasGap) office.loseEvents('pruned')
    await office.commit(3000)
    expect([reasons, shown]).toEqual([['lost'], ['1']])
    office.busyChance = 0
    await office.commit(15_000)
    expect([reasons, shown.at(-1)]).toEqual([['lost', null], '0'])
  })

  it('says so if it starts offline', async () => {
    const office = await startWith(1)
    office.disconnect()
    const { reasons, shown } = watch(office)
    await office.commit(5000)
    expect([reasons, shown]).toEqual([['no node is connected'], []])
    await office.commit(26_000)
    expect(shown.at(-1)).toBe('none, error')
    office.reconnect()
    await office.commit()
    expect([reasons.at(-1), shown.at(-1), shown.includes('none')]).toEqual([null, '1', false])
  })
})

describe('in a closed network without public topics', () => {
  const NONE = { id: 'none', patterns: [] }

  async function startClosed(): Promise<LiveOffice> {
    const office = await startWith(1)
    office.node = startNode(office.node.archive, { findPublicTopics: () => NONE })
    return office
  }

  async function addWithheld(office: LiveOffice): Promise<void> {
    office.sql("INSERT INTO tasks VALUES (2, 'North', 'a', 0)")
    office.ledger.emit('tasks/changed')
    await office.commit(1000)
  }

  it.for([false, true])('a list gets a withheld row and an error, also across a reconnect: %s', async (isLost) => {
    const office = await startClosed()
    const { shown } = office.open(ADA)
    await office.commit()
    if (isLost) office.disconnect()
    await addWithheld(office)
    if (isLost) office.reconnect()
    await office.commit(20_000)
    expect(shown().rows?.map(({ id }) => id)).toEqual([2, 1])
    expect(shown().error?.message).toMatch(/row 2 of the list "tasks".*publicevents/)
    office.put(taskOf(3))
    await office.commit()
    expect([shown().rows?.length, shown().error]).toEqual([3, undefined])
  })

  it('a list that is never quiet gets a withheld row and an error too', async () => {
    const office = await startClosed()
    const { shown, history } = office.open(ADA)
    await office.commit()
    await addWithheld(office)
    for (let rank = 1; rank <= 20; rank++) {
      office.put({ ...taskOf(1), rank })
      await office.commit(1000)
    }
    expect(shown().rows?.map(({ id }) => id)).toEqual([2, 1])
    expect(history.map(({ error }) => error?.message).join()).toContain('row 2 of the list "tasks"')
  })

  it('a value is read again after a withheld event', async () => {
    const office = await startClosed()
    const onChange = vi.fn()
    const value = new LiveValue(office.connect(ADA), 'all', { onChange })
    await office.commit()
    await addWithheld(office)
    await office.commit(20_000)
    expect(onChange.mock.lastCall?.[0].value).toHaveLength(2)
    value.close()
  })

  it('events for integrations cost a list one read for each heartbeat, and show no error', async () => {
    const office = await startClosed()
    const { history } = office.open(ADA)
    await office.commit(60_000)
    expect(office.reads).toBe(1)
    for (let ledger = 0; ledger < 10; ledger++) {
      office.ledger.emit('payments/due')
      await office.commit(10)
    }
    await office.commit(60_000)
    expect(office.reads).toBe(2)
    expect(history).toEqual([{ rows: [taskOf(1)], hasMore: false }])
  })
})
