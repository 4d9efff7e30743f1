import { once } from 'node:events'
import { type IncomingHttpHeaders, type OutgoingHttpHeaders, request } from 'node:http'
import { request as requestTls } from 'node:https'
import { connect } from 'node:net'
import { onTestFinished } from 'vitest'
import { decodeRequestBatch, encodeRequestBatch } from '../../../../src/base/codec/request-batch.ts'
import { createKeyPair, Signer, toHex } from '../../../../src/base/crypto/index.ts'
import { toAbortSignal } from '../../../../src/base/util/light-signal.ts'
import { HttpCalls } from '../../../../src/users/http/api/calls.ts'
import { createApiRoutes } from '../../../../src/users/http/api/routes.ts'
import type { ApiNode, NetworkFacts } from '../../../../src/users/http/api/types.ts'
import type { HttpFallback } from '../../../../src/users/http/types.ts'
import type { ReadOptions } from '../../../../src/users/reads/types.ts'
import type { Outcome, Submission } from '../../../../src/users/requests/types.ts'
import { waitUntil } from '../../../helpers/wait.ts'
import { NETWORK_ID, startServer } from '../helpers.ts'

export const NOW_MS = 1_800_000_000_000

export interface Reply {
  status: number
  headers: IncomingHttpHeaders
  text: string
  bytes: Buffer
}

export interface Ask {
  method?: string
  headers?: OutgoingHttpHeaders
  body?: string | Uint8Array
}

/** A node whose contract repeats each message, and which notes what reaches it. */
export class FakeNode implements ApiNode {
  networkId = NETWORK_ID
  nodeKey = '0a'.repeat(32)
  recoveries = []
  submitted: Submission[] = []
  readers: { user: string; input: string }[] = []
  hasLibrary = true
  changedFacts: Partial<NetworkFacts> = {}
  now = () => NOW_MS
  expiryOf = async (_user: string) => NOW_MS + 1
  decide = async ({ content }: Submission): Promise<Outcome> => {
    const answers = decodeRequestBatch(content).messages.map((payload) => ({ kind: 'text' as const, payload }))
    return { status: 'answered', seq: 7, answers }
  }
  readOutput = async (): Promise<Uint8Array[]> => [Buffer.from('\x1e- json {"a":1}\n')]
  requests = {
    submit: (submission: Submission) => {
      this.submitted.push(submission)
      return this.decide(submission)
    }
  }
  reads = {
    isEnabled: true,
    readWithSeq: async (user: string, content: Uint8Array, _signal: AbortSignal, { after = 0 }: ReadOptions = {}) => {
      this.readers.push({ user, input: Buffer.from(content).toString('latin1') })
      return { outputs: await this.readOutput(), seq: Math.max(5, after) }
    }
  }
  invitesOneTimeUsers = () => false
  readsFrames = async () => this.hasLibrary
  facts = (): NetworkFacts => ({
    fullNetworkId: `${this.networkId}-0-1-${this.nodeKey.slice(0, 24)}`,
    ledger: { seq: 6, timeMs: NOW_MS },
    wireVersion: 6,
    takesRequests: true,
    signedOnly: false,
    inputBytes: 65_536,
    ...this.changedFacts
  })

  /** No request is answered until the front stops waiting. */
  stall(): void {
    this.decide = async ({ signal }) => {
      await once(toAbortSignal(signal), 'abort')
      return { status: 'unknown', code: 'cancelled', reason: 'cancelled' }
    }
  }
}

/** A real server with a frozen clock, so that no rate refills. */
export async function startHttp(options: Parameters<typeof startServer>[0] = {}, fallbacks: HttpFallback[] = []) {
  const node = new FakeNode()
  const routes = createApiRoutes(node, new HttpCalls(node))
  const started = await startServer({ now: node.now, http: { routes, fallbacks }, ...options })
  onTestFinished(() => started.server.stop())
  const port = started.server.address()?.port as number
  const ask = (path: string, { body, headers, method = body === undefined ? 'GET' : 'POST' }: Ask = {}) =>
    new Promise<Reply>((resolve, reject) => {
      const target = { host: '127.0.0.1', port, path, method, headers, agent: false, ca: options.tls?.cert }
      const sent = (options.tls === undefined ? request : requestTls)(target, (response) => {
        const reply = { status: response.statusCode as number, headers: response.headers }
        response
          .toArray()
          .then((parts) => Buffer.concat(parts))
          .then((bytes) => resolve({ ...reply, bytes, text: String(bytes) }), reject)
      })
      sent.on('error', reject).end(body)
    })
  /** A connection that says only what the test writes. */
  const open = (first = '') => {
    const socket = connect(port, '127.0.0.1').on('error', () => {})
    onTestFinished(() => void socket.destroy())
    let text = ''
    socket.on('data', (piece) => {
      text += piece.toString('latin1')
    })
    socket.write(first)
    const closed = new Promise<string>((resolve) => socket.once('close', () => resolve(text)))
    const hear = (pattern: RegExp) => waitUntil(String(pattern), () => (pattern.test(text) ? text : null))
    return { socket, closed, hear }
  }
  const opened = (count: number) => waitUntil('open requests', () => started.server.status().http?.open === count)
  return { ...started, node, routes, ask, open, opened }
}

export const head = (line: string, ...headers: string[]): string =>
  [`${line} HTTP/1.1`, 'Host: localhost', ...headers, '', ''].join('\r\n')

/** The status, code and effect of an error. */
export function faultOf({ status, text }: Reply): string {
  const { error, effect } = JSON.parse(text)
  return `${status} ${error} ${effect}`
}

export function signedAsk(messages: string[], signer = new Signer(createKeyPair()), expiryMs = NOW_MS + 1000) {
  const batch = { networkId: NETWORK_ID, expiryMs, nonce: new Uint8Array(16), isRaw: false }
  const body = encodeRequestBatch({ ...batch, messages: messages.map((each) => Buffer.from(each, 'latin1')) })
  return { body, headers: { 'HP-User': signer.publicKey, 'HP-Signature': toHex(signer.sign(body)) } }
}
