/**
 * Authenticates an HTTP caller by an integration's token, on every path and before any handler.
 *
 * An adapted server's requests go into the ledgers with their headers, where every peer reads them. So a request that
 * holds a token anywhere in its head either runs as that integration, without the header, or is refused. That covers
 * the tokens of other nodes too, which a misdirected call would bring. Without its prefix, only a token of this node
 * can be told from the values that an adapted server has issued.
 */
import { badRequest, HttpError } from '../http/errors.ts'
import type { Exchange } from '../http/exchange.ts'
import { API_PREFIX } from '../http/types.ts'
import type { IntegrationStore } from './store.ts'
import { holdsTokenForm, holdsWholeToken, TOKEN_PREFIX } from './token-form.ts'
import type { Integration } from './types.ts'

/** A damaged prefix may end with hex digits, as `hpt%5F` does, so the last 64 of a run count. */
const HEX_RUN = /(?<![0-9a-f])[0-9a-f]{64,}/gi
/** Also a token that is cut off, quoted, or sent with another scheme. */
const MEANS_TOKEN = new RegExp(`(^|[\\s"'<])${TOKEN_PREFIX}`, 'i')
/** A browser adds these to every call once its user has logged in at a proxy. */
const FOR_PROXY = /^(basic|digest|negotiate) /i
const FORM = 'send it once, and only as "Authorization: Bearer TOKEN"'

export function badToken(reason: string): HttpError {
  return new HttpError(401, 'bad_token', reason, { headers: { 'WWW-Authenticate': 'Bearer error="invalid_token"' } })
}

/** `curl -u` and many tools put a token into Basic authentication. */
function decodeBasic(value: string): string {
  const [, encoded] = /^basic +(\S+)$/i.exec(value) ?? []
  return encoded === undefined ? value : Buffer.from(encoded, 'base64').toString('latin1')
}

export class Tokens {
  private readonly store: Pick<IntegrationStore, 'findByToken' | 'list' | 'onChange'>
  /** The exchanges that are being served for an integration. */
  readonly #open = new Set<Exchange>()

  constructor(store: Pick<IntegrationStore, 'findByToken' | 'list' | 'onChange'>) {
    this.store = store
    store.onChange(({ before, after }) => {
      if (before === undefined || before.tokenHash === after?.tokenHash) return
      for (const exchange of this.#open)
        if (exchange.integration?.tokenHash === before.tokenHash)
          exchange.interrupt(badToken('this token has just been revoked'))
    })
  }

  /** Runs `serve` with the exchange's integration set, if it has a token. Rejects with an HttpError. */
  async admit(exchange: Exchange, serve: () => Promise<void>): Promise<void> {
    exchange.integration = this.#authenticate(exchange)
    if (exchange.integration === undefined) return await serve()
    this.#open.add(exchange)
    await serve().finally(() => this.#open.delete(exchange))
  }

  #authenticate(exchange: Exchange): Integration | undefined {
    const { rawHeaders, url = '' } = exchange.request
    const given = exchange.header('authorization')
    const isMeant = given !== undefined && this.#meansToken(given)
    // Of several Authorization lines, `header` gives only the first, while an adapted server would get all.
    const lines = exchange.request.headersDistinct.authorization ?? []
    const holders = rawHeaders.filter((value) => this.#holdsToken(decodeBasic(value))).length
    const isMisplaced = isMeant
      ? lines.length > 1 || holders > 1
      : holders > 0 || lines.some((line) => this.#meansToken(line))
    if (isMisplaced || this.#holdsToken(url))
      throw badToken(
        `this request has an integration's token in the wrong place, or without its prefix ${TOKEN_PREFIX}: ${FORM}`
      )
    if (!isMeant) {
      // Outside the API, an adapted server has tokens of its own.
      if (given === undefined || !exchange.path.startsWith(API_PREFIX) || FOR_PROXY.test(given)) return undefined
      throw badToken(
        `Authorization has no token of an integration, which begins with ${TOKEN_PREFIX}: correct it, or leave the header out`
      )
    }
    const [, token] = /^bearer +(\w+)$/i.exec(given) ?? []
    if (token === undefined) throw badToken(`this is an integration's token in the wrong form: ${FORM}`)
    const integration = this.store.findByToken(token)
    if (integration === undefined)
      throw badToken(
        'this node knows no such token. A token works only at the node that has made or imported it, until it is renewed or removed: see `hp-p2p integration ls` there'
      )
    if (integration.isHeld)
      throw badToken('this node was restored from a backup, and its operator has yet to confirm this token')
    if (exchange.header('hp-user') !== undefined || exchange.header('hp-signature') !== undefined)
      throw badRequest('a request has one user: send either the token, or HP-User and HP-Signature')
    return integration
  }

  /** Only a node with integrations claims the prefix, which an adapted server may use too. */
  #meansToken(authorization: string): boolean {
    return MEANS_TOKEN.test(authorization) && (this.store.list().length > 0 || holdsWholeToken(authorization))
  }

  #holdsToken(text: string): boolean {
    if (this.store.list().length === 0) return holdsWholeToken(text)
    // With the checksum, any reader of a ledger could correct a mistyped token.
    if (holdsTokenForm(text)) return true
    const isOwn = (run: string) => this.store.findByToken(TOKEN_PREFIX + run.slice(-64).toLowerCase()) !== undefined
    return text.match(HEX_RUN)?.some(isOwn) ?? false
  }
}
