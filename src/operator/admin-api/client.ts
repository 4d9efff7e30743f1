/**
 * The client of the admin API, through which the `hp-p2p` commands talk to a running node: JSON over HTTP on the Unix
 * socket in its directory. It turns connection failures into errors that say whether a node runs there.
 */

import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import { type IncomingMessage, request } from 'node:http'
import { resolve } from 'node:path'
import { addAbortSignal } from 'node:stream'
import { text } from 'node:stream/consumers'
import { holdsLock, readNodePid } from '../../base/system/directory-lock.js'
import { asOwnerOf, closedError } from '../../base/system/directory-owner.js'
import type { Send } from '../../base/util/send.js'
import { errorCodeOf, messageOf } from '../../base/util/thrown.js'
import { AdminError, type AdminErrorCode } from './errors.js'
import type { Health } from './health.js'
import type { IntegrationRow } from './integrations.js'
import type { ConfigView, UnlView } from './membership.js'
import type { StateRootView } from './operations.js'
import { type QueryReader, type QueryRequest, readQueryAnswer } from './query.js'
import type { AdminPosts } from './requests.js'
import type { DeploymentsView, GuestRow } from './rollout.js'
import { adminSocketPath, shortSocketPath } from './socket-path.js'
import type {
  DoctorReport,
  LedgerSummary,
  LedgerView,
  NodeId,
  NodeStatus,
  PeerRow,
  StateView,
  VerifyProgress,
  VerifyResult
} from './types.js'

/** This limit is far above the size of any real answer. */
const MAX_ANSWER_BYTES = 32 * 1024 * 1024
const DEFAULT_TIMEOUT_MS = 10_000
const GONE = new Set(['ENOENT', 'ECONNREFUSED', 'ENOTDIR', 'ENOTSOCK'])

/** The response type of each GET route. */
export interface AdminAnswers {
  '/healthz': Health
  '/readyz': Health
  '/v1/id': NodeId
  '/v1/status': NodeStatus
  '/v1/peers': PeerRow[]
  '/v1/verify': VerifyResult
  '/v1/verify/progress': VerifyProgress
  '/v1/unl': UnlView
  '/v1/guests': GuestRow[]
  '/v1/integrations': IntegrationRow[]
  '/v1/config': ConfigView
  '/v1/programs': DeploymentsView
  '/v1/state': StateView
  '/v1/doctor': DoctorReport
  '/v1/ledgers': LedgerSummary[]
  [key: `/v1/unl/removals/${string}`]: { notes: string[] }
  [root: `/v1/state/roots/${string}`]: StateRootView
  [ledger: `/v1/ledgers/${string}`]: LedgerView
  [list: `/v1/ledgers?${string}`]: LedgerSummary[]
}

interface CallOptions {
  timeoutMs?: number
  signal?: AbortSignal
}

interface Answer {
  status: number
  text: string
}

/** Finds the live process that holds the directory. It does not try the lock, which a starting node may need. */
async function findHolder(dir: string): Promise<number | null> {
  const pid = await readNodePid(dir)
  return pid !== null && (await holdsLock(dir, pid)) ? pid : null
}

async function explainSilence(dir: string, error: AdminError): Promise<AdminError> {
  const pid = await findHolder(dir)
  const status = pid === null ? '' : await readFile(`/proc/${pid}/status`, 'utf8').catch(() => '')
  if (/^State:\s+T/m.test(status))
    error.message = `the node's process is suspended, as by Ctrl-Z: resume it with \`fg\` or \`kill -CONT ${pid}\``
  return error
}

export const START_ADVICE = ': start it with `hp-p2p run`'

async function connectError(dir: string, error: unknown): Promise<AdminError> {
  if (error instanceof AdminError) return error.code === 'timeout' ? await explainSilence(dir, error) : error
  const code = errorCodeOf(error)
  const where = resolve(dir)
  if (GONE.has(code ?? '')) {
    const pid = await findHolder(dir)
    const words =
      pid === null
        ? `no node runs on ${where}${START_ADVICE}`
        : `the node on ${where} (process ${pid}) does not answer: it is starting or stopping, try again soon`
    return new AdminError('not-reachable', words)
  }
  if (code === 'EACCES' || code === 'EPERM') return new AdminError('not-reachable', (await closedError(dir)).message)
  return new AdminError('not-reachable', `the node on ${where} cannot be reached (${messageOf(error)})`)
}

function fetchAnswer(socketPath: string, path: string, body: string | null, options: CallOptions): Promise<Answer> {
  const { timeoutMs = DEFAULT_TIMEOUT_MS, signal } = options
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => {
      call.destroy(new AdminError('timeout', `the node did not answer within ${timeoutMs} ms`))
    }, timeoutMs)
    const posted = { 'content-type': 'application/json', 'content-length': Buffer.byteLength(body ?? '') }
    const how = body === null ? { method: 'GET' } : { method: 'POST', headers: posted }
    const call = request({ socketPath, path, agent: false, signal, ...how }, (response) => {
      const chunks: Buffer[] = []
      let size = 0
      response.on('data', (chunk: Buffer) => {
        size += chunk.length
        if (size > MAX_ANSWER_BYTES) call.destroy(new AdminError('bad-answer', 'the node\u2019s answer is too long'))
        else chunks.push(chunk)
      })
      response.on('error', reject)
      response.on('end', () => resolve({ status: response.statusCode ?? 0, text: Buffer.concat(chunks).toString() }))
    })
    call.on('error', reject)
    call.on('close', () => clearTimeout(timer))
    call.end(body ?? undefined)
  })
}

function readAnswer(answer: Answer): unknown {
  let body: unknown
  try {
    body = JSON.parse(answer.text)
  } catch {
    throw new AdminError('bad-answer', 'the node\u2019s answer is not JSON')
  }
  if (answer.status === 200) return body
  const error = (body as { error?: { code?: unknown; message?: unknown } } | null)?.error
  const known: AdminErrorCode[] = ['not-found', 'bad-request', 'refused', 'not-ready', 'failed']
  const code = known.find((name) => name === error?.code) ?? 'bad-answer'
  throw new AdminError(code, typeof error?.message === 'string' ? error.message : `the node answered ${answer.status}`)
}

async function exchange(dir: string, path: string, body: string | null, options: CallOptions): Promise<unknown> {
  const short = await shortSocketPath(adminSocketPath(dir))
  return readAnswer(await fetchAnswer(short.path, path, body, options).finally(() => short.release()))
}

function ask(dir: string, path: string, body: string | null, options: CallOptions): Promise<unknown> {
  return asOwnerOf(dir, async () => {
    try {
      return await exchange(dir, path, body, options)
    } catch (error) {
      options.signal?.throwIfAborted()
      throw await connectError(dir, error)
    }
  })
}

/**
 * Asks the node that runs on a node directory. Throws `AdminError`: 'not-reachable' when none runs, 'timeout',
 * 'not-found', 'bad-request'.
 */
export async function adminRequest<P extends keyof AdminAnswers>(
  dir: string,
  path: P,
  options: { timeoutMs?: number } = {}
): Promise<AdminAnswers[P]> {
  return (await ask(dir, path, null, options)) as AdminAnswers[P]
}

/** Posts an operation to the running node. Throws like `adminRequest`, and also 'refused'. */
export async function adminPost<P extends keyof AdminPosts>(
  dir: string,
  path: P,
  body: AdminPosts[P]['body'],
  options: CallOptions = {}
): Promise<AdminPosts[P]['answer']> {
  return (await ask(dir, path, JSON.stringify(body), options)) as AdminPosts[P]['answer']
}

async function postForStream(dir: string, path: string, body: unknown, signal?: AbortSignal): Promise<IncomingMessage> {
  const short = await shortSocketPath(adminSocketPath(dir))
  const headers = { 'content-type': 'application/json' }
  const call = request({ socketPath: short.path, path, agent: false, method: 'POST', headers, signal })
  // After the response has begun, a broken connection is an error of the response too.
  call.on('error', () => {}).end(JSON.stringify(body))
  const [response] = (await once(call, 'response').finally(() => short.release())) as [IncomingMessage]
  if (response.statusCode !== 200) readAnswer({ status: response.statusCode ?? 0, text: await text(response) })
  return response
}

/** Asks the running node for its agreed state, which `importState` reads. Throws like `adminPost`. */
export async function adminExportState(dir: string, signal: AbortSignal): Promise<AsyncIterable<Uint8Array>> {
  try {
    return addAbortSignal(signal, await asOwnerOf(dir, () => postForStream(dir, '/v1/state/export', {})))
  } catch (error) {
    throw await connectError(dir, error)
  }
}

/**
 * Like `adminPost`, but the node streams the file to `send`. 'not-reachable' comes only before the first byte.
 */
export async function adminStreamFile<P extends '/v1/backup' | '/v1/export'>(
  dir: string,
  path: P,
  body: Omit<AdminPosts[P]['body'], 'path'>,
  send: Send,
  { timeoutMs = DEFAULT_TIMEOUT_MS, signal }: CallOptions
): Promise<AdminPosts[P]['answer']> {
  const { receiveFile } = await import('./file-stream.js')
  const overdue = new AbortController()
  const timer = setTimeout(
    () => overdue.abort(new AdminError('timeout', `the node did not finish within ${timeoutMs} ms`)),
    timeoutMs
  )
  const stop = AbortSignal.any([overdue.signal, ...(signal ? [signal] : [])])
  try {
    const response = await postForStream(dir, `${path}/stream`, body, stop).catch(async (error: unknown) => {
      throw await connectError(dir, error)
    })
    return (await receiveFile(response, send)) as AdminPosts[P]['answer']
  } catch (error) {
    throw stop.reason ?? error
  } finally {
    clearTimeout(timer)
  }
}

/**
 * Runs a query on the running node, which enforces its time limit. Returns whether `limit` has left rows out. Throws like
 * `adminPost`, and `QueryError`.
 */
export async function adminQuery(dir: string, query: QueryRequest, reader: QueryReader): Promise<boolean> {
  const response = await postForStream(dir, '/v1/state/query', query).catch(async (error: unknown) => {
    throw await connectError(dir, error)
  })
  return await readQueryAnswer(response, reader)
}
