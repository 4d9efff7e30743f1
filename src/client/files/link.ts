/**
 * Implements `client.link`: it signs a read, and puts the signature into an HTTP URL. Whoever has the URL can run that
 * one read as the user until it expires, for example in an `img` element. See protocols/http.md, "Reads".
 */
import { bytesToHex, concatBytes, hexToBytes } from '@noble/hashes/utils.js'
import type { Calls } from '../calls/calls.ts'
import type { CallLine } from '../calls/line.ts'
import { HotPocketClientError } from '../errors.ts'
import { copyMessage, encodeMessage, type Message } from '../frames.ts'
import type { KeyPair, KeyTools } from '../keys.ts'
import type { BatchMaker } from '../signed/batch.ts'
import { cannotSign, Terms } from '../signed/terms.ts'
import { type CallOptions, withDeadline } from '../waiting.ts'

/** The options of `link`. */
export interface LinkOptions extends CallOptions {
  /** How long the link works. The default is one hour, and the maximum is one day. */
  lifeMs?: number
}

const LIFE_MS = { usual: 3_600_000, most: 86_400_000 }

export async function makeLink(
  line: CallLine,
  { keyPair, keyTools, maker }: { keyPair: KeyPair; keyTools: KeyTools; maker: BatchMaker },
  message: Message,
  options: LinkOptions,
  trustedUrl?: string
): Promise<string> {
  const { lifeMs = LIFE_MS.usual } = options
  if (!Number.isInteger(lifeMs) || lifeMs < 1 || lifeMs > LIFE_MS.most)
    throw new RangeError(`lifeMs must be a whole number from 1 to ${LIFE_MS.most}`)
  const bytes = copyMessage(message)
  const calls = await connected(line, options)
  const url = calls.isUntrusted ? trustedUrl : calls.url
  if (url === undefined)
    throw new HotPocketClientError('unproven', 'a link needs a node in `trust`: use `download` or `read` instead')
  const terms = Terms.of(calls)
  if (terms === null) throw cannotSign(calls.url)
  await maker.clock.catchUp([calls], terms, lifeMs)
  const nodeMs = calls.isUntrusted ? maker.clock.nowMs(terms.network) : terms.nodeMs
  const { networkId, expiryMs: expiry, lagMs } = maker.scopeOf({ network: terms.network, nodeMs }, lifeMs)
  if (lagMs >= lifeMs) {
    const lag = `this machine's clock is ${Math.round(lagMs / 1000)} s behind the node's`
    throw new HotPocketClientError('wrong_clock', `the link would have expired, because ${lag}: set the clock`, {
      url: calls.url
    })
  }
  const facts = hexToBytes(`ff${networkId}${expiry.toString(16).padStart(16, '0')}`)
  const signature = await keyTools.sign(concatBytes(encodeMessage('hp-p2p/read/1'), facts, bytes), keyPair)
  const proof = `user=${keyPair.publicKey}&expiry=${expiry}&signature=${bytesToHex(signature)}`
  // Behind a development server, a client connects to /v1/, which is the API's own path and no proxy's prefix.
  const base = url
    .replace(/^ws/, 'http')
    // A link is passed on, so it must not give away a proxy's password.
    .replace(/^(\w+:\/\/)[^/?#]*@/, '$1')
    .replace(/\/*([?#].*)?$/, '')
    .replace(/([^/])\/v1$/, '$1')
  return `${base}/v1/read?message=${Array.from(bytes, escapeByte).join('')}&after=${line.seen.seq}&${proof}`
}

function escapeByte(byte: number): string {
  const character = String.fromCharCode(byte)
  return /[\w.-]/.test(character) ? character : `%${byte.toString(16).padStart(2, '0')}`
}

function connected(line: CallLine, options: CallOptions): Promise<Calls> {
  let unfollow = (): void => {}
  return withDeadline(
    options,
    (ending) =>
      new Promise<Calls>((up, ended) => {
        ending.addEventListener('abort', () => ended(ending.reason))
        unfollow = line.follow({ up, ended })
      })
  ).finally(() => unfollow())
}
