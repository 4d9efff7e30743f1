/**
 * A read that has written something that a later request may need is *promoted*: it runs again, through a ledger. The
 * read server only marks its answer, and whoever has sent the read acts on that mark. The node and `check` both do so by
 * this file, so that they judge a GET alike. A node that does not know the mark sends the read's answer.
 */
import type { Header, HttpResponse } from './message.js'

export interface Promotion {
  /** `state` for a write to a file, and `cookie` if only a new cookie points to something in the server's memory. */
  cause: 'state' | 'cookie'
  /** The caller's cookies in which the read has replaced one id by another, which only the read server knows. */
  replaced: string[]
  /** Names what the state has where the read has written, if it has only overwritten. It stays until a ledger writes there. */
  stamp?: string
}

const MARK = /^wrote (state|cookie)(?::([\da-f]{32}))?((?: [!-~]+)*)$/

export const encodePromotion = ({ cause, replaced, stamp }: Promotion): Header => [
  'hp-adapter',
  ['wrote', stamp === undefined ? cause : `${cause}:${stamp}`, ...replaced].join(' ')
]

/** Returns null for the answer of a read that stays one. */
export function findPromotion({ headers }: Pick<HttpResponse, 'headers'>): Promotion | null {
  const [, cause, stamp, names = ''] = MARK.exec(headers.find(([name]) => name === 'hp-adapter')?.[1] ?? '') ?? []
  if (cause !== 'state' && cause !== 'cookie') return null
  return { cause, replaced: names.split(' ').slice(1), ...(stamp !== undefined && { stamp }) }
}

/** A failure in the ledger, be it the adapter's or the server's, gives way to the read's answer. */
export const isServed = ({ status }: Pick<HttpResponse, 'status'>): boolean => status < 500

/** The read's answer for a caller whose request no ledger has served. It must not end the caller's session. */
export function withoutLedger(read: HttpResponse): HttpResponse {
  const replaced = findPromotion(read)?.replaced ?? []
  const isLost = ([name, value]: Header) =>
    name === 'set-cookie' && replaced.includes(value.split('=')[0]?.trim() ?? '')
  return { ...read, headers: read.headers.filter((header) => !isLost(header)) }
}
