import { createHash } from 'node:crypto'
import { describe, expect, it } from 'vitest'
import { Query } from '../../../src/client/live/query.ts'
import { Refusal } from '../../../src/sdk/node/api.ts'
import { fold } from '../../../src/sdk/node/lists/fold.ts'
import { checkPage, selectPage } from '../../../src/sdk/node/lists/select.ts'
import { drawFilter, FOLDED, ORDERS, RANKS, TITLES } from '../../helpers/list-filters.ts'
import { LiveOffice, type Task } from '../../helpers/live-office.ts'
import { IS_LONG } from '../../helpers/long.ts'
import { Random } from '../../sim/random.ts'

describe('folding', () => {
  const characters = Array.from({ length: 0x20000 }, (_, code) => String.fromCodePoint(code))

  it('ignores case and accents in several scripts', () => {
    expect([...FOLDED.keys()].map(fold)).toEqual([...FOLDED.values()])
  })

  it('gives the same for composed and decomposed letters', () => {
    const letters = characters.slice(0, 0x2000).filter((each) => /[\p{Lu}\p{Ll}]/u.test(each))
    expect(letters.filter((each) => fold(each) !== fold(each.normalize('NFD')))).toEqual([])
  })

  // A page of one release must agree with a contract of another, so this hash must never change.
  it('is the same in every release and version of Unicode', () => {
    const hash = createHash('sha256').update(fold(characters.join(' ')))
    expect(hash.digest('hex')).toMatchInlineSnapshot(
      `"49fc9b5a69220e3c11d975b09998c095f1fabd296e7c01a88e7e34d0e3b520a5"`
    )
  })
})

describe('a page', () => {
  it('has the same rows in SQLite and in the client, for random filters', () => {
    const random = new Random(1)
    const office = new LiveOffice(random)
    for (let id = 1; id <= 90; id++)
      office.put({ id, firm: random.pick(['North', 'South']), title: random.pick(TITLES), rank: random.pick(RANKS) })
    const sorted = ORDERS.map(
      ([sort, orderBy]) => [sort, office.sql(`SELECT * FROM tasks ORDER BY ${orderBy}`)] as const
    )
    const all = office.sql('SELECT * FROM tasks')
    for (let round = 0; round < (IS_LONG ? 10_000 : 600); round++) {
      const [{ where, matches }, [sort, rows]] = [drawFilter(random), random.pick(sorted)]
      const query = new Query(sort, where)
      const skipped = random.between(0, 40)
      const page = JSON.stringify(query.request(rows[skipped - 1], 20))
      const selected = selectPage<Task>(office.ledger, JSON.parse(page), 'SELECT * FROM tasks')
      expect(selected, page).toEqual(rows.slice(skipped).filter(matches).slice(0, 20))
      expect(all.filter(query.matches).sort(query.compare), page).toEqual(rows.filter(matches))
    }
  })

  it.for([
    [{ words: 'acme ' }, [1]],
    [{ words: 'cafe catering' }, [2]],
    [{ words: '\tCATERING\u00a0müller\u3000caf\r\n' }, [2]],
    [{ words: 'north acme' }, [1]],
    [{ words: 'acme cafe' }, []],
    [{ words: '% _' }, []],
    [{ words: ' ' }, [1, 2, 3]],
    [{ words: 'north', contains: 'cme' }, [1]],
    [{ contains: 'acme ' }, []],
    [{ contains: 'cafe catering' }, []]
  ] as const)('finds for %j the rows %j, in SQLite and in the client', ([condition, ids]) => {
    const office = new LiveOffice(new Random(1))
    for (const [at, title] of ['Acme', 'Café Müller Catering', null].entries())
      office.put({ id: at + 1, firm: 'North', title, rank: 0 })
    const query = new Query('id', { 'title|firm': condition })
    const selected = selectPage<Task>(office.ledger, query.request(undefined, 9), 'SELECT * FROM tasks')
    expect(selected.map(({ id }) => id)).toEqual(ids)
    expect(office.sql('SELECT * FROM tasks').filter(query.matches)).toEqual(selected)
  })

  it('compares a date as the text that the contract gets', () => {
    const { matches } = new Query(undefined, { day: { gte: new Date(0) } })
    expect([{ day: '1969-12-31' }, { day: '2026-01-05' }].map(matches)).toEqual([false, true])
  })

  it('compares the text of a DATE column as text', () => {
    const office = new LiveOffice(new Random(1))
    office.sql('CREATE TABLE days (id, day DATE)')
    office.sql("INSERT INTO days VALUES (1, '2025-12-31'), (2, '2026-01-05'), (3, '2027-01-01')")
    const where = { day: { gte: '2026', lt: '2027' } }
    expect(selectPage(office.ledger, { where }, 'SELECT * FROM days')).toEqual([{ id: 2, day: '2026-01-05' }])
  })

  it.for([';', ';\n  ', ' -- all of them', " WHERE title <> ';'"])('takes a SELECT that ends with %j', (end) => {
    const office = new LiveOffice(new Random(1))
    office.put({ id: 1, firm: 'North', title: 'a', rank: 0 })
    expect(selectPage(office.ledger, {}, `SELECT id FROM tasks${end}`)).toEqual([{ id: 1 }])
  })

  it.for([{ sort: ['-fold(größe)'] }, { where: { 'title|größe': 1 } }])('names the unknown field in %j', (page) => {
    const { ledger } = new LiveOffice(new Random(1))
    const read = (select: string) => () => selectPage(ledger, page, select)
    expect(read('SELECT * FROM tasks')).toThrow(new Refusal('the list has no field "größe"'))
    expect(read('SELECT id, größe FROM tasks')).toThrow('no such column')
  })

  it('takes a single sort field without an array', () => {
    expect(new Query('-title').request(undefined, 1).sort).toEqual(['-title', '-id'])
  })

  it.for([
    [null, 'must be an object'],
    [{ sort: ['id]; --'] }, "a field's name"],
    [{ sort: ['fold(a])'] }, "a field's name"],
    [{ sort: [7] }, 'sort:'],
    [{ where: { 'a|b] OR [c': 1 } }, "a field's name"],
    [{ where: { [Array(17).fill('a').join('|')]: 1 } }, 'at most 16'],
    [{ where: { a: { constructor: 1 } } }, 'a condition takes'],
    [{ where: { a: [1] } }, 'a value must'],
    [{ where: { a: { contains: '\ud83d' } } }, 'a value must'],
    [{ where: { a: { contains: 'a'.repeat(1001) } } }, '1000 characters'],
    [{ where: { a: { in: Array(1001).fill(1) } } }, '1000 values'],
    [{ where: { a: { words: 7 } } }, 'a condition takes'],
    [{ where: { a: { words: [...Array(33).keys()].join(' ') } } }, '32 words'],
    [{ after: { id: {} } }, 'a value must'],
    [{ where: { a: { lt: null } } }, 'leave it out'],
    [{ limit: -1 }, 'limit:']
  ] as const)('is refused if it is malformed, case %#', ([page, rule]) => {
    expect(() => checkPage(page)).toThrow(Refusal)
    expect(() => checkPage(page)).toThrow(rule)
  })
})
