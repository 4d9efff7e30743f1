/**
 * The server of the admin API: JSON over HTTP on a Unix socket in the node's directory. The socket's file mode is the
 * only authentication. This file has the transport, with its limits and error responses. The routes are in routes.ts
 * (GET) and requests.ts (POST).
 */

import { once } from 'node:events'
import { chmod, lstat, unlink } from 'node:fs/promises'
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import { resolve } from 'node:path'
import { pipeline } from 'node:stream/promises'
import type { Logger } from 'pino'
import { acquireNodeLock, type NodeLock } from '../../base/system/directory-lock.ts'
import { isReachable } from '../../base/util/files.ts'
import { parseJson } from '../../base/util/json.ts'
import { PATIENCE_MS } from '../../base/util/send.ts'
import { errorCodeOf, messageOf } from '../../base/util/thrown.ts'
import { AdminError } from './errors.ts'
import { FileLines } from './file-stream.ts'
import { QUERY_SECONDS } from './query.ts'
import { answerOperation } from './requests.ts'
import { answerRequest } from './routes.ts'
import { adminSocketPath, shortSocketPath } from './socket-path.ts'
import type { AdminSource } from './types.ts'

const MAX_HEADER_BYTES = 8 * 1024
const MAX_CONNECTIONS = 64
const MAX_URL_LENGTH = 1024
const MAX_BODY_BYTES = 16 * 1024
const REQUEST_TIMEOUT_MS = 10_000
const RENEW_MS = 2000
const IDLE_TIMEOUT_MS = 30_000
export const HTTP_STATUS: Partial<Record<AdminError['code'], number>> = {
  'bad-request': 400,
  'not-found': 404,
  refused: 409,
  'not-ready': 503
}

export interface AdminServerOptions {
  /** The node directory. */
  dir: string
  source: AdminSource
  log: Logger
  /** The directory's lock, if the caller already holds it. Otherwise the server acquires and releases the lock. */
  lock?: NodeLock
  /** An idle client is disconnected after this time. */
  idleMs?: number
}

export interface AdminServer {
  /** The socket's real path. */
  path: string
  stop(): Promise<void>
}

function send(response: ServerResponse, status: number, body: unknown): void {
  const text = JSON.stringify(body)
  response.writeHead(status, {
    'content-type': 'application/json',
    'content-length': Buffer.byteLength(text),
    'cache-control': 'no-store',
    ...(status >= 400 ? { connection: 'close' } : {})
  })
  response.end(text)
}

/** True for an answer that is sent as it is made, and not as one JSON value. */
export const isStream = (answer: unknown): answer is AsyncIterable<Uint8Array> => Symbol.asyncIterator in Object(answer)

/** Sends JSON lines. A client that leaves early is no error, and one that misses the last line knows it. */
export async function sendLines(
  response: ServerResponse,
  lines: AsyncIterable<Uint8Array>,
  headers = {}
): Promise<void> {
  response.writeHead(200, { 'cache-control': 'no-store', ...headers, 'content-type': 'application/x-ndjson' })
  await pipeline(lines, response).catch(() => {})
}

function sendError(response: ServerResponse, status: number, code: string, message: string): void {
  send(response, status, { error: { code, message } })
}

/** Parses a request's body as JSON. */
export async function readBody(request: IncomingMessage): Promise<unknown> {
  const type = request.headers['content-type'] ?? ''
  // An HTML form cannot send this content type.
  if (!/^application\/json\s*(;|$)/i.test(type)) {
    throw new AdminError('bad-request', 'the body must have the content type application/json')
  }
  const text = await readText(request)
  try {
    return parseJson(text)
  } catch {
    throw new AdminError('bad-request', 'the body is not JSON')
  }
}

/** This avoids `for await`, because leaving that loop early would close the connection before the answer. */
function readText(request: IncomingMessage): Promise<string> {
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = []
    let size = 0
    const take = (chunk: Buffer): void => {
      size += chunk.length
      chunks.push(chunk)
      if (size <= MAX_BODY_BYTES) return
      request.off('data', take)
      request.resume()
      reject(new AdminError('bad-request', `the body is longer than ${MAX_BODY_BYTES} bytes`))
    }
    request.on('data', take)
    request.once('end', () => resolve(Buffer.concat(chunks).toString()))
    request.once('error', reject)
    request.once('close', () => reject(new AdminError('bad-request', 'the body was truncated')))
  })
}

async function answer(
  source: AdminSource,
  request: IncomingMessage,
  target: string,
  signal: AbortSignal
): Promise<unknown> {
  if (request.method === 'GET') {
    request.resume()
    return answerRequest(source, target)
  }
  const body = await readBody(request)
  request.socket.setTimeout(0)
  return answerOperation(source, target, body, signal)
}

async function handle(options: AdminServerOptions, request: IncomingMessage, response: ServerResponse): Promise<void> {
  if (request.method !== 'GET' && request.method !== 'POST') {
    return sendError(response, 405, 'bad-request', 'only GET and POST are supported')
  }
  // Only the socket's owner can connect. An Origin header reveals a browser that was tricked into the request.
  if (request.headers.origin !== undefined) return sendError(response, 403, 'bad-request', 'not for web pages')
  const target = request.url ?? ''
  if (target.length > MAX_URL_LENGTH) return sendError(response, 414, 'bad-request', 'the path is too long')
  // The idle timeout is meant for a silent client, and must not limit the node's own work.
  if (request.method === 'GET') request.socket.setTimeout(0)
  const leaving = new AbortController()
  response.once('close', () => leaving.abort(new AdminError('refused', 'the client has disconnected')))
  try {
    const answered = answer(options.source, request, target, leaving.signal)
    // The idle timeout applies again, because the client may never read the answer.
    const idleMs = options.idleMs ?? IDLE_TIMEOUT_MS
    const body = await answered.finally(() => request.socket.setTimeout(idleMs))
    if (!isStream(body)) return send(response, 200, body)
    // The reader of a file may pause for hours, and a query may be silent until its deadline.
    request.socket.setTimeout(idleMs + (body instanceof FileLines ? PATIENCE_MS : QUERY_SECONDS.most * 1000))
    await sendLines(response, body)
  } catch (error) {
    if (error instanceof AdminError) {
      return sendError(response, HTTP_STATUS[error.code] ?? 500, error.code, error.message)
    }
    if (request.destroyed && !request.complete) return
    options.log.error({ err: error, target }, 'an admin request failed')
    sendError(response, 500, 'failed', 'the node could not answer; its log says why')
  }
}

function createHttpServer(options: AdminServerOptions): Server {
  const server = createServer(
    { maxHeaderSize: MAX_HEADER_BYTES, requestTimeout: REQUEST_TIMEOUT_MS, headersTimeout: REQUEST_TIMEOUT_MS },
    (request, response) => {
      if (dropIfPipelined(request, response)) return
      handle(options, request, response).catch((error) => {
        options.log.debug({ err: error }, 'an admin connection broke')
        response.destroy()
      })
    }
  )
  server.maxConnections = MAX_CONNECTIONS
  server.maxHeadersCount = 64
  server.setTimeout(options.idleMs ?? IDLE_TIMEOUT_MS, (socket) => socket.destroy())
  return server
}

/** Removes the socket of a killed node. The caller must hold the directory's lock. */
async function removeOldSocket(path: string): Promise<void> {
  try {
    const found = await lstat(path)
    if (found.isDirectory()) throw new AdminError('failed', `${path} is a folder: remove it`)
    await unlink(path)
  } catch (error) {
    if (errorCodeOf(error) !== 'ENOENT') throw error
  }
}

async function listen(server: Server, path: string): Promise<void> {
  const short = await shortSocketPath(path)
  try {
    await once(server.listen(short.path), 'listening')
  } finally {
    await short.release()
  }
  // The socket's own mode protects it even if an operator has widened the mode of hist/.
  await chmod(path, 0o600)
}

/**
 * Brings back the pid file and the socket if a cleanup deletes them. Without them, every command would take the node
 * for stopped. Returns a function that ends this.
 */
function keepReachable(server: Server, path: string, lock: NodeLock, log: Logger): () => Promise<void> {
  const renew = async () => {
    if (!(await lock.renew()) || (await isReachable(path))) return
    // Requests in progress, such as a backup, keep their connections.
    server.close()
    await listen(server, path)
    log.warn(`${path} was deleted, and the node has created it again`)
  }
  let renewing: Promise<void> | null = null
  const timer = setInterval(() => {
    renewing ??= renew()
      .catch((error) => log.debug({ err: error }, 'the pid file or the admin socket could not be renewed'))
      .finally(() => {
        renewing = null
      })
  }, RENEW_MS).unref()
  return async () => {
    clearInterval(timer)
    await renewing
  }
}

/**
 * Only a pipelined request has no socket yet. Its connection is dropped, because one read may hold thousands of requests,
 * whose responses would pile up in memory.
 */
export function dropIfPipelined(request: IncomingMessage, response: ServerResponse): boolean {
  if (response.socket === null) request.socket.destroy()
  return response.socket === null
}

export async function closeServer(server: Server): Promise<void> {
  await new Promise<void>((resolve) => {
    server.close(() => resolve())
    server.closeAllConnections()
  })
}

/**
 * Serves the admin API as HTTP on <dir>/hist/admin.sock (0600). Throws `DirectoryError` when another node
 * holds the directory.
 */
export async function createAdminServer(options: AdminServerOptions): Promise<AdminServer> {
  const lock = options.lock ?? (await acquireNodeLock(options.dir))
  const path = adminSocketPath(resolve(options.dir))
  const server = createHttpServer(options)
  const releaseOwn = async () => {
    if (options.lock === undefined) await lock.release()
  }
  try {
    await removeOldSocket(path)
    await listen(server, path)
  } catch (error) {
    if (server.listening) await closeServer(server)
    await releaseOwn()
    throw error instanceof AdminError
      ? error
      : new AdminError('failed', `the admin socket ${path} cannot be opened (${messageOf(error)})`)
  }
  server.on('error', (error) => options.log.warn({ err: error }, 'the admin server had an error'))
  const stopRenewing = keepReachable(server, path, lock, options.log)
  let stopped: Promise<void> | null = null
  const stop = async () => {
    await stopRenewing()
    await closeServer(server)
    await removeOldSocket(path)
    await releaseOwn()
  }
  return { path, stop: () => (stopped ??= stop()) }
}
