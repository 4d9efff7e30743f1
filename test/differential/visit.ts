/** The steps of a visit. They depend only on the seed. */
import type { Random } from '../sim/random.ts'
import type { Program } from './programs.ts'

/** What the server does with a request, and the status with which it answers. */
export const STATUS_OF = {
  list: 200,
  put: 200,
  /** Vacuums and checkpoints a database, or syncs a mapping. */
  tidy: 200,
  rollback: 409,
  /** Commits, and then reports an error. The write stays. */
  error: 500,
  /** The adapter must undo these three: an exit after the commit, an exit before it, and too large a response. */
  crash: 502,
  abort: 502,
  flood: 502
}
export type Action = keyof typeof STATUS_OF

export interface Call {
  method: 'GET' | 'POST'
  action: Action
  target: string
  /** Counts from 0, modulo the number of nodes. */
  node: number
}

export type Step =
  /** Several calls are sent at once, so that they often share a ledger. */
  | { kind: 'calls'; calls: Call[] }
  | { kind: 'kill server' | 'restart node'; node: number }
  /** The node is killed while the call is under way, and the caller repeats it with the same key. */
  | { kind: 'kill node'; node: number; call: Call; afterMs: number }

export const isUndone = ({ action }: Call): boolean => STATUS_OF[action] === 502

/** A GET that writes, and that no setting names. The adapter must notice its write. */
export const isPage = ({ target }: Call): boolean => target.startsWith('/page/')
export const isRead = ({ method, target }: Call): boolean => method === 'GET' && !target.startsWith('/ledger/')

const UNDONE: Action[] = ['crash', 'abort', 'flood']
/** A size of 0 deletes the key. The largest makes SQLite checkpoint by itself. */
const SIZES = [0, 0, 8, 8, 8, 300, 300, 300, 5000, 5000, 70_000, 400_000]
const LARGEST = 4_500_000

const calls = (...list: Call[]): Step => ({ kind: 'calls', calls: list })

export function drawVisit(random: Random, length: number): Step[] {
  const drawNode = () => random.between(0, 59)
  const draw = (action: Action, method: Call['method'] = 'POST', prefix = ''): Call => {
    const size = random.chance(0.01) ? LARGEST : random.pick(SIZES)
    const write = `&via=${random.between(0, 839)}&key=${random.between(1, 15)}&size=${size}&tag=${random.between(0, 1e6)}`
    const target = `${prefix}/${action}?look=${random.between(0, 839)}${action === 'list' ? '' : write}`
    return { method, action, target, node: drawNode() }
  }
  const puts = () => Array.from({ length: random.between(2, 4) }, () => draw('put'))
  // Faults are rare, because each gives the server new connections, and so hides what old ones get wrong.
  const mix: [number, () => Step][] = [
    [11, () => calls(draw('put'))],
    [2, () => calls(draw('put', 'GET', '/page'))],
    [1, () => calls(draw('put', 'GET', '/ledger'))],
    [11, () => calls(draw('list', 'GET'))],
    [2, () => calls(draw('list'))],
    [1, () => calls(draw('list', 'GET', '/ledger'))],
    [1, () => calls(draw('tidy'))],
    [2, () => calls(draw('rollback'))],
    [1, () => calls(draw('error'))],
    [2, () => calls(...puts())],
    [1, () => calls(draw(random.pick(UNDONE)))],
    [1, () => calls(...random.shuffle([...puts(), draw(random.pick(UNDONE))]))],
    [2, () => ({ kind: 'kill server', node: drawNode() })],
    [1, () => ({ kind: 'restart node', node: drawNode() })],
    [1, () => ({ kind: 'kill node', node: drawNode(), call: draw('put'), afterMs: random.between(0, 80) })]
  ]
  // Steps are dealt from a shuffled deck, so that even a visit of 40 steps has every kind.
  const deck = mix.flatMap(([count, make]) => Array.from({ length: count }, () => make))
  const steps: Step[] = []
  while (steps.length < length) steps.push(...random.shuffle(deck).map((make) => make()))
  return steps.slice(0, length)
}

/** A read server cannot show a write that a timer has yet to make, so such a program gets its pages through ledgers. */
export function fitVisit({ period, linger }: Program, steps: Step[]): Step[] {
  if (period === undefined && linger === undefined) return steps
  const fit = (call: Call): Call => ({ ...call, target: call.target.replace(/^\/page\//, '/ledger/') })
  return steps.map((step) => (step.kind === 'calls' ? calls(...step.calls.map(fit)) : step))
}
