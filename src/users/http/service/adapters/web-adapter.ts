/**
 * The node's side of the http adapter, which runs an unmodified web server as the contract. This file routes an HTTP
 * request for a path outside the API:
 * - One with a safe method, such as GET, runs as a read (reads.ts). So does a POST to a path of the option `reads`.
 * - Any other unsigned request is signed by the node for a one-time user, and goes through consensus (requests.ts).
 * - A body that is too large for one message goes through several ledgers (uploads.ts).
 * - With an integration's token, these run as that user. The token stays at this node.
 * - A request with credentials has a signed batch as its body, which is submitted unchanged.
 *
 * Headers are filtered in both directions, since neither the caller nor the program is trusted. protocols/adapters.md
 * specifies this, and the program's side is in `src/adapters/http`.
 */

import { OVER_TLS } from '../../../../adapters/http/headers.ts'
import { isSafe } from '../../../../adapters/http/message.ts'
import { isMeantToRead } from '../../../../adapters/http/writing-paths.ts'
import { WIRE } from '../../../../base/model/wire.ts'
import { parseCredentials } from '../../api/credentials.ts'
import { hasBody } from '../../body.ts'
import type { HttpFallback } from '../../types.ts'
import { type AdapterParts, type Call, findRetryKey, NOTHING, targetOf, unpacks } from './messages.ts'
import { read } from './reads.ts'
import { request, requestSigned } from './requests.ts'
import { send } from './responses.ts'
import { explainLimit, readSmallBody, sendUpload } from './uploads.ts'

export function createAdapterFallback(parts: AdapterParts): HttpFallback {
  return async (exchange) => {
    const options = await parts.findOptions()
    if (options === null) return false
    const credentials = parseCredentials((name) => exchange.header(name))
    const route = [...(exchange.isOverTls ? [OVER_TLS] : []), ...parts.nameCaller(exchange.address)]
    const takesHash = options.hashkeys === true && parts.node.facts().wireVersion >= WIRE.hashedKeys
    const call = { exchange, options, credentials, key: findRetryKey(exchange, takesHash), route }
    await serve(parts, call).catch((error: unknown) => {
      throw explainLimit(error, call)
    })
    return true
  }
}

async function serve(parts: AdapterParts, call: Call): Promise<void> {
  const { exchange, credentials } = call
  const body = ignoresBody(call) ? NOTHING : await readSmallBody(parts, call)
  if (body === null) await sendUpload(parts, call)
  else if (isRead(call)) await read(parts, call, body)
  else if (credentials === null) await send(exchange, await request(parts, call, body))
  else await send(exchange, await requestSigned(parts, exchange, credentials, body))
}

/** HTTP gives the body of these methods no meaning. Some servers do, and get it unless the node may change bodies. */
const ignoresBody = (call: Call): boolean =>
  ['GET', 'HEAD', 'OPTIONS', 'TRACE'].includes(call.exchange.method) &&
  (unpacks(call) || !hasBody(call.exchange.request))

function isRead({ exchange, options, credentials, key }: Call): boolean {
  const { method } = exchange
  if (isSafe(method)) return true
  if (!isMeantToRead(options.reads, { method, target: targetOf(exchange) })) return false
  // A signed batch has its expiry inside.
  if (credentials !== null) return exchange.header('hp-expiry') !== undefined
  // A retry must get the recorded response. A read would see the first attempt's write, and might answer otherwise.
  return key === undefined
}
