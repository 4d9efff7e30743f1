import { badRequest } from '../errors.js'
import type { Exchange } from '../exchange.js'

/** The ledger that the state of a caller's read must include, or 0. @throws HttpError */
export function afterOf(exchange: Pick<Exchange, 'header' | 'parameters'>): number {
  const text = exchange.header('hp-after') ?? exchange.parameters.get('after')?.toString() ?? '0'
  if (/^\d{1,15}$/.test(text)) return Number(text)
  throw badRequest('HP-After must be the number of a ledger: send the highest HP-Ledger that you have got')
}
