/**
 * The client of the admin API, through which the `hp-p2p` commands talk to a running node: JSON over HTTP on the Unix
 * socket in its directory. It turns connection failures into errors that say whether a node runs there.
 */

import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import { type IncomingMessage, request } from 'node:http'
import { resolve } from 'node:path'
import { addAbortSignal } from 'node:stream'
import { holdsLock, readNodePid } from '../../base/system/directory-lock.ts'
import { asOwnerOf, closedError } from '../../base/system/directory-owner.ts'
import type { Send } from '../../base/util/send.ts'
import { errorCodeOf, messageOf } from '../../base/util/thrown.ts'
import { AdminError, type AdminErrorCode } from './errors.ts'
import { type QueryReader, type QueryRequest, readQueryAnswer } from './query.ts'
import type { AdminPosts } from './requests.ts'
import type { AdminAnswers } from './routes.ts'
import { adminSocketPath, shortSocketPath } from './socket-path.ts'
import type { NodeStatus } from './types.ts'

/** This limit is far above the size of any real answer. */
const MAX_ANSWER_BYTES = 32 * 1024 * 1024
const DEFAULT_TIMEOUT_MS = 10_000
const GONE = new Set(['ENOENT', 'ECONNREFUSED', 'ENOTDIR', 'ENOTSOCK'])

interface CallOptions {
  timeoutMs?: number
  signal?: AbortSignal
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

/** Aborts `work` with the caller's reason, or after the timeout with an error that says that the node did not `verb`. */
async function inTime<T>(verb: string, options: CallOptions, work: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const { timeoutMs = DEFAULT_TIMEOUT_MS, signal } = options
  const overdue = new AbortController()
  const expire = () => overdue.abort(new AdminError('timeout', `the node did not ${verb} within ${timeoutMs} ms`))
  using _timer = setTimeout(expire, timeoutMs)
  try {
    return await work(signal ? AbortSignal.any([overdue.signal, signal]) : overdue.signal)
  } catch (error) {
    throw signal?.reason ?? overdue.signal.reason ?? error
  }
}

async function readJson(response: IncomingMessage): Promise<unknown> {
  const chunks: Buffer[] = []
  let size = 0
  for await (const chunk of response as AsyncIterable<Buffer>) {
    size += chunk.length
    if (size > MAX_ANSWER_BYTES) throw new AdminError('bad-answer', 'the node\u2019s answer is too long')
    chunks.push(chunk)
  }
  try {
    return JSON.parse(Buffer.concat(chunks).toString())
  } catch {
    throw new AdminError('bad-answer', 'the node\u2019s answer is not JSON')
  }
}

/** Sends a POST, or a GET if there is no body. Returns only a successful response, and throws the node's error. */
async function call(dir: string, path: string, body: unknown, signal?: AbortSignal): Promise<IncomingMessage> {
  const short = await shortSocketPath(adminSocketPath(dir))
  const how = body === undefined ? {} : { method: 'POST', headers: { 'content-type': 'application/json' } }
  const sent = request({ socketPath: short.path, path, agent: false, signal, ...how })
  // After the response has begun, a broken connection is an error of the response too.
  sent.on('error', () => {}).end(JSON.stringify(body))
  const [response] = (await once(sent, 'response').finally(() => short.release())) as [IncomingMessage]
  if (response.statusCode === 200) return response
  const error = ((await readJson(response)) as { error?: { code?: unknown; message?: unknown } } | null)?.error
  const known: AdminErrorCode[] = ['not-found', 'bad-request', 'refused', 'not-ready', 'failed']
  const message = typeof error?.message === 'string' ? error.message : `the node answered ${response.statusCode}`
  throw new AdminError(known.find((name) => name === error?.code) ?? 'bad-answer', message)
}

function ask(dir: string, path: string, body: unknown, options: CallOptions): Promise<unknown> {
  return asOwnerOf(dir, async () => {
    try {
      return await inTime('answer', options, async (signal) => readJson(await call(dir, path, body, signal)))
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
  return (await ask(dir, path, undefined, options)) as AdminAnswers[P]
}

/** Returns null if the node gives no status, for a caller that can do without it. */
export function findStatus(dir: string, options: { timeoutMs?: number } = {}): Promise<NodeStatus | null> {
  return adminRequest(dir, '/v1/status', options).catch((error: unknown) => {
    if (error instanceof AdminError) return null
    throw error
  })
}

/** Posts an operation to the running node. Throws like `adminRequest`, and also 'refused'. */
export async function adminPost<P extends keyof AdminPosts>(
  dir: string,
  path: P,
  body: AdminPosts[P]['body'],
  options: CallOptions = {}
): Promise<AdminPosts[P]['answer']> {
  return (await ask(dir, path, body, options)) as AdminPosts[P]['answer']
}

function openStream(dir: string, path: string, body: unknown, signal?: AbortSignal): Promise<IncomingMessage> {
  return call(dir, path, body, signal).catch(async (error: unknown) => {
    throw await connectError(dir, error)
  })
}

/** Asks the running node for its agreed state, which `importState` reads. Throws like `adminPost`. */
export async function adminExportState(dir: string, signal: AbortSignal): Promise<AsyncIterable<Uint8Array>> {
  return addAbortSignal(signal, await asOwnerOf(dir, () => openStream(dir, '/v1/state/export', {})))
}

/**
 * Like `adminPost`, but the node streams the file to `send`. 'not-reachable' comes only before the first byte.
 */
export async function adminStreamFile<P extends '/v1/backup' | '/v1/export'>(
  dir: string,
  path: P,
  body: Omit<AdminPosts[P]['body'], 'path'>,
  send: Send,
  options: CallOptions
): Promise<AdminPosts[P]['answer']> {
  const { receiveFile } = await import('./file-stream.ts')
  const receive = async (signal: AbortSignal) =>
    receiveFile(await openStream(dir, `${path}/stream`, body, signal), send)
  return (await inTime('finish', options, receive)) as AdminPosts[P]['answer']
}

/**
 * Runs a query on the running node, which enforces its time limit. Returns whether `limit` has left rows out. Throws like
 * `adminPost`, and `QueryError`.
 */
export async function adminQuery(dir: string, query: QueryRequest, reader: QueryReader): Promise<boolean> {
  return await readQueryAnswer(await openStream(dir, '/v1/state/query', query), reader)
}
