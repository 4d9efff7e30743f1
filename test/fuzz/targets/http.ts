import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { encodeRequestBatch } from '../../../src/base/codec/request-batch.ts'
import { toHex, verifySignature } from '../../../src/base/crypto/index.ts'
import { HttpCalls } from '../../../src/users/http/api/calls.ts'
import { parseCredentials, parseReadExpiry } from '../../../src/users/http/api/credentials.ts'
import { parseRetryKey } from '../../../src/users/http/api/one-time.ts'
import { createApiRoutes } from '../../../src/users/http/api/routes.ts'
import type { ApiNode } from '../../../src/users/http/api/types.ts'
import { HttpError } from '../../../src/users/http/errors.ts'
import { createPageFallbacks, mediaTypeOf, namesOf } from '../../../src/users/http/pages.ts'
import { parseQuery, parseTarget } from '../../../src/users/http/target.ts'
import { UserServer } from '../../../src/users/server/user-server.ts'
import { claim, target } from '../engine/target.ts'
import { NETWORK_ID } from './codec.ts'
import { SIGNERS, silent, UNL, utf8 } from './shared.ts'
import { exchange, LIMITS } from './users.ts'

const NOW_MS = 1_800_000_000_000
const PACKED = gzipSync('add 5')
const KEY = '1800000000-0123456789abcdef'
const PAGE = Buffer.from('0123456789')

/** Node.js hands targets and headers over in this encoding. */
const latin1 = (bytes: Uint8Array): string => Buffer.from(bytes).toString('latin1')

const ask = (line: string, headers: string[] = [], body: Uint8Array | string = ''): Buffer =>
  Buffer.concat([utf8([`${line} HTTP/1.1`, 'Host: localhost', ...headers, '', ''].join('\r\n')), Buffer.from(body)])

async function openServer(faults: string[]): Promise<UserServer> {
  const node: ApiNode = {
    networkId: NETWORK_ID,
    nodeKey: UNL[0]!,
    recoveries: [],
    requests: {
      submit: async ({ user, content, signature }) => {
        if (!verifySignature(user, content, signature)) faults.push('a batch without its signature was submitted')
        return { status: 'answered', seq: 1, answers: [{ kind: 'text', payload: utf8('<p>') }] }
      }
    },
    reads: {
      isEnabled: true,
      readWithSeq: async (user, content) => {
        if (UNL.includes(user)) faults.push('a read names a user who signed none')
        return { outputs: [content], seq: 1 }
      }
    },
    facts: () => ({
      fullNetworkId: '',
      ledger: { seq: 1, timeMs: NOW_MS },
      wireVersion: 6,
      takesRequests: true,
      signedOnly: false,
      inputBytes: LIMITS.messageBytes
    }),
    expiryOf: async () => NOW_MS + 1,
    invitesOneTimeUsers: () => false,
    readsFrames: async () => true,
    now: () => NOW_MS
  }
  const read = async (offset: number, length: number) => {
    if (offset < 0 || offset + length > PAGE.length) faults.push('a range lies outside its file')
    return PAGE.subarray(offset, offset + length)
  }
  const page = createPageFallbacks(async ([name]) => (name === 'a' ? { bytes: PAGE.length, hash: 'ab', read } : null))
  const server = new UserServer({
    host: '127.0.0.1',
    port: 0,
    networkId: NETWORK_ID,
    nodeKey: node.nodeKey,
    limits: { ...LIMITS, messagesPerMinute: 1e9 },
    log: silent,
    onInput: () => ({ taken: true }),
    http: { routes: createApiRoutes(node, new HttpCalls(node)), fallbacks: [page.files, page.deepLinks] }
  })
  await server.start()
  return server
}

export const httpTargets = [
  target(
    'http-target',
    "a request's path names nothing outside the page, and its query decodes as a form does",
    () => ({
      shape: 'text',
      errors: [HttpError],
      words: ['/..', '%2e', '%2f', '%5c', '%00', '%c0%ae', '//', '?', '&', '=', '+', '%', 'message=', '.constructor'],
      seeds: ['/a/b%20c.js', '/docs/', '/v1/read?message=a+b%ff&raw', 'http://host/a?raw=1', '/%2e%2e/a'].map(utf8),
      run: (input) => {
        const { path, query } = parseTarget(latin1(input))
        const names = namesOf(path)
        if (names !== null) {
          claim(join('/page', ...names) === `/page/${names.join('/')}`, 'a name changes when it is joined')
          claim(!/\/\.|\0/.test(`/${names.join('/')}`), 'a hidden name passes')
          claim(/^[\w.+-]+\/[\w.+-]+(; charset=utf-8)?$/.test(mediaTypeOf(names.at(-1)!)), 'that is no media type')
        }
        const message = parseQuery(query, ['message', 'raw']).get('message')
        if (message !== undefined && /^[ -~]*$/.test(query + latin1(message)))
          claim(new URLSearchParams(query).get('message') === latin1(message), 'URLSearchParams reads another message')
        return `${names === null} ${message === undefined}`
      }
    })
  ),
  target('http-headers', 'credentials, expiries and keys are refused in words, or have their form', () => ({
    shape: 'text',
    errors: [HttpError],
    words: ['\n', '.line', '"', '-', '1e3', '0x10', String(NOW_MS + 300_000)],
    seeds: [`${KEY}\n${NOW_MS}\n${UNL[0]}\n${'aB'.repeat(64)}`, `"${KEY}.line"\n${NOW_MS + 1}`].map(utf8),
    run: (input) => {
      const [header = '', expiry, user, signature] = latin1(input).split('\n')
      const key = parseRetryKey(header)
      claim(
        /^[\w.-]+$/.test(key.text) && Number.isSafeInteger(key.expiryMs ?? 0),
        'a key does not fit a header or a batch'
      )
      claim(Math.abs(parseReadExpiry(expiry, NOW_MS) - NOW_MS - 150_000) <= 150_000, 'a read lives at another time')
      const credentials = parseCredentials((name) => (name === 'hp-user' ? user : signature))
      if (credentials === null) return 'nobody'
      claim(/^[0-9a-f]{64}$/.test(credentials.user) && credentials.signature.length === 64, 'another length')
      return 'user'
    }
  })),
  target(
    'http-socket',
    'bytes on a port with HTTP never fail the node, pass for a user, or come back as a page',
    async () => {
      const faults: string[] = []
      const server = await openServer(faults)
      const nonce = new Uint8Array(16)
      const messages = [utf8('add 5')]
      const batch = encodeRequestBatch({ networkId: NETWORK_ID, expiryMs: NOW_MS, nonce, isRaw: false, messages })
      const proof = [`HP-User: ${SIGNERS[0]!.publicKey}`, `HP-Signature: ${toHex(SIGNERS[0]!.sign(batch))}`]
      return {
        shape: 'bytes',
        errors: [],
        words: ['\r\n', 'HEAD', 'OPTIONS', 'CONNECT', 'HTTP/1.0', '?receipt', '?raw', 'Origin: null\r\n', 'bytes=-'],
        seeds: [
          ask('POST /v1/request', ['Content-Length: 5', `Idempotency-Key: ${KEY}`], 'add 5'),
          ask('POST /v1/request', [`Content-Length: ${batch.length}`, ...proof], batch),
          ask('POST /v1/read', ['Transfer-Encoding: chunked', 'Expect: 100-continue'], '3\r\n<p>\r\n0\r\n\r\n'),
          ask('GET /v1/read?message=a', [`HP-Expiry: ${NOW_MS}`, ...proof]),
          ask('GET /v1/info', ['Connection: Upgrade', 'Upgrade: h2c'], ask('HEAD /a')),
          ask('GET /a', [], ask('GET /v1/info', ['Connection: Upgrade', 'Upgrade: h2c'])),
          ask('POST /v1/request', ['Content-Encoding: gzip', `Content-Length: ${PACKED.length}`], PACKED),
          ask('GET /b', ['Accept: text/html', 'Accept-Encoding: br;q=0.5, *']),
          ask('GET /a', ['Range: bytes=2-4', 'If-Range: "ab"', 'If-None-Match: W/"cd", "ef"'])
        ],
        run: async (input) => {
          const answer = latin1(await exchange(server.address()!.port, input))
          claim(faults.length === 0, faults.splice(0).join())
          claim(!/^HTTP\/1.1 500/m.test(answer), 'the node failed')
          claim(!/^content-type: text\/html/im.test(answer.split('\r\n\r\n')[0]!), 'an answer is a page')
          return answer.slice(0, 12)
        },
        close: () => server.stop()
      }
    },
    0.01
  )
]
