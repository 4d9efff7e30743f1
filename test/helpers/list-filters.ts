/** Random filters for live lists, each with a predicate that shares no code with the client or the contract library. */
import type { Where } from '../../src/client/live/query.ts'
import type { Random } from '../sim/random.ts'
import type { Task } from './live-office.ts'

/** Each text with its folded form. There are several scripts, wildcards, and characters whose order differs in UTF-16. */
export const FOLDED = new Map([
  ...['', 'a', 'ab', '10', '9', '5%', '_', "'; --", '.*', '\\', '😀', '😁', '\uffee', '東京', 'कुल'].map(
    (text) => [text, text] as const
  ),
  ...Object.entries({ B: 'b', é: 'e', 'E\u0301': 'e', Ärzte: 'arzte', ZEISS: 'zeiss', Straße: 'strasse', ẞ: 'ss' }),
  ...Object.entries({
    Łódź: 'lodz',
    İı: 'ii',
    Việt: 'viet',
    'O’Neil': "o'neil",
    Ａ: 'a',
    North: 'north',
    South: 'south'
  }),
  ...Object.entries({ ΟΔΟΣ: 'οδοσ', οδός: 'οδοσ', Ёлка: 'елка', ЕЛ: 'ел', Հայ: 'հայ', שָׁלוֹם: 'שלום', أَحمد: 'احمد' }),
  ...Object.entries({ ガ: 'カ\u3099', ｶﾞ: 'カ\u3099', 한: '\u1112\u1161\u11ab' })
])
export const TITLES = [null, null, ...FOLDED.keys()]
export const RANKS = [null, -1, 0, 0, 1, 2.5, 10]

const quote = (text: string) => `'${text.replaceAll("'", "''")}'`
const cases = [...FOLDED].map(([text, folded]) => `WHEN ${quote(text)} THEN ${quote(folded)}`)
const FOLDED_TITLE = `CASE title COLLATE BINARY ${cases.join(' ')} END`

/** Each `sort` with its SQL. */
export const ORDERS = [
  [['-id'], 'id DESC'],
  [['id'], 'id'],
  [['title'], 'title COLLATE BINARY, id'],
  [['-rank'], 'rank DESC, id DESC'],
  [['rank', '-title'], 'rank, title COLLATE BINARY DESC, id DESC'],
  [['fold(title)'], `${FOLDED_TITLE}, id`],
  [['-fold(title)', 'fold(rank)'], `${FOLDED_TITLE} DESC, rank, id`]
] as const

type Value = string | number | boolean | null

/** NaN unless both are text, or both are numbers. */
function distance(a: Value, b: Value): number {
  if (typeof a === 'string' && typeof b === 'string') return Buffer.compare(Buffer.from(a), Buffer.from(b))
  return [a, b].some((value) => value === null || typeof value === 'string') ? Number.NaN : Number(a) - Number(b)
}

function drawCondition(random: Random, values: Value[]): [unknown, (value: Value) => boolean] {
  const draw = () => random.pick(random.chance(0.15) ? [true, false, '10', '1', 9, null] : values)
  const [a, b, some] = [draw() ?? 0, draw() ?? 'a', Array.from({ length: random.between(0, 9) }, draw)]
  const equals = (left: Value, right: Value) => left === right || distance(left, right) === 0
  const [text, folded] = random.pick([...FOLDED])
  return random.pick<[unknown, (value: Value) => boolean]>([
    [a, (value) => equals(value, a)],
    [null, (value) => value === null],
    [{ in: some }, (value) => some.some((each) => equals(value, each))],
    [{ gt: a, lt: undefined }, (value) => distance(value, a) > 0],
    [{ lte: a }, (value) => distance(value, a) <= 0],
    [{ gte: a, lt: b }, (value) => distance(value, a) >= 0 && distance(value, b) < 0],
    [{ contains: text }, (value) => text === '' || FOLDED.get(value as string)?.includes(folded) === true],
    [{ contains: 'É' }, (value) => FOLDED.get(value as string)?.includes('e') === true]
  ])
}

export function drawFilter(random: Random): { where: Where<Task>; matches(task: Task): boolean } {
  const keys = ['title', 'rank', 'title|firm'].filter(() => random.chance(0.35))
  const drawn = keys.map((key) => [key, ...drawCondition(random, key === 'rank' ? RANKS : TITLES)] as const)
  return {
    where: Object.fromEntries(drawn),
    matches: (task) =>
      drawn.every(([key, , passes]) => key.split('|').some((field) => passes(task[field as keyof Task])))
  }
}
