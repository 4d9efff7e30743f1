/** How fresh an HTTP caller needs the state of its read to be. */
import { badRequest } from '../errors.ts'
import type { Exchange } from '../exchange.ts'
import { isSwitchedOn } from '../target.ts'

/**
 * Parses `HP-After` or `?after`, which give a caller monotonic reads across nodes: the read waits until the state
 * includes that ledger. Returns 0 if neither is given.
 *
 * @throws HttpError
 */
export function afterOf(exchange: Pick<Exchange, 'header' | 'parameters'>): number {
  const text = exchange.header('hp-after') ?? exchange.parameters.get('after')?.toString() ?? '0'
  if (/^\d{1,15}$/.test(text)) return Number(text)
  throw badRequest('HP-After must be the number of a ledger: send the highest HP-Ledger that you have received')
}

/**
 * Parses `HP-Accept-Stale` or `?stale`, with which a node that is cut off answers a read.
 *
 * @throws HttpError
 */
export function acceptsStale(exchange: Pick<Exchange, 'header' | 'parameters'>): boolean {
  const text = exchange.header('hp-accept-stale')
  if (text === undefined) return isSwitchedOn(exchange.parameters, 'stale')
  if (text === 'true' || text === 'false') return text === 'true'
  throw badRequest('HP-Accept-Stale must be true or false')
}
