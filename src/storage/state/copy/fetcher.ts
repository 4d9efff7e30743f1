/**
 * Downloads the chunks of a state from untrusted peers. A chunk is a block of content or a list of hashes, and a "want"
 * is a request for one chunk whose hash and length are already known, so every answer can be verified. A "source" is a
 * peer that answers.
 *
 * Wants are batched into a few concurrent requests. Missing or wrong chunks are retried, and the size and number of
 * requests adapt to the link by additive increase and multiplicative decrease. The caller chooses the peers.
 */

import { setMaxListeners } from 'node:events'
import { pipe } from 'it-pipe'
import { toError } from '../../../base/util/thrown.ts'
import { StateError } from '../disk/errors.ts'
import { type ChunkWant, isChunk } from '../tree/chunks.ts'

/** A source's answer. `chunks[i]` belongs to `wants[i]`, and is undefined if the source does not have that chunk. */
export interface ChunkAnswer {
  /** The peer that answered, which is blamed for wrong chunks. */
  source: string
  chunks: (Uint8Array | undefined)[]
}

/**
 * Requests chunks from peers of the caller's choice. `attempt` counts the earlier failures of these wants. It rejects
 * if no peer answers, and must settle when `signal` is aborted.
 */
export type FetchChunks = (wants: ChunkWant[], attempt: number, signal: AbortSignal) => Promise<ChunkAnswer>

export interface FetcherOptions {
  fetchChunks: FetchChunks
  /** Called when a source has sent wrong data. It should not be asked again. */
  onBadSource: (source: string, error: StateError) => void
  /** Called when a source has sent correct chunks. */
  onGoodSource?: (source: string) => void
  /** The maximum number of concurrent requests. */
  parallel: number
  /** The timeout for one answer. */
  timeoutMs: number
  /** How many times a chunk is requested before the copy fails. */
  attempts: number
  signal: AbortSignal
}

/**
 * Limits the chunks and bytes of a request, which may exceed the bytes by one chunk. Requests are large because a
 * stream costs as much as 100 KiB of content. They are few because bytes in flight cause major garbage collections.
 */
export const REQUEST_CHUNKS_MAX = 64
export const REQUEST_BYTES_MAX = 2 * 1024 * 1024
/** Timeouts shrink requests down to this size. */
const REQUEST_BYTES_MIN = 64 * 1024

export interface Fetched {
  want: ChunkWant
  bytes: Uint8Array
}

/** Fetches what `next` gives and hands it to `accept`, both as for `fetchAll`. */
export type FetchMany = (
  next: () => Promise<ChunkWant | undefined>,
  accept: (fetched: Fetched[]) => Promise<void>
) => Promise<void>

interface Job {
  wants: ChunkWant[]
  attempt: number
}

interface Answered {
  job: Job
  answer: ChunkAnswer | Error
}

/** The current limits on the size and the number of requests. */
interface Throttle {
  requestBytes: number
  parallel: number
}

/**
 * Fetches the chunks that `next` yields, and hands each answer's verified chunks to `accept`, which may cause further
 * wants. The two never run at the same time. Returns when `next` has nothing and no request is in flight.
 */
export async function fetchAll(
  options: FetcherOptions,
  next: () => Promise<ChunkWant | undefined>,
  accept: (fetched: Fetched[]) => Promise<void>
): Promise<void> {
  const retries: Job[] = []
  await pipe(
    requestChunks(options, next, retries),
    (answers) => verifyChunks(answers, options, retries),
    async (verified) => {
      for await (const fetched of verified) await accept(fetched)
    }
  )
}

/**
 * Keeps several requests in flight, and yields their answers as they come. A request keeps its place until the later
 * stages are done with its answer, so a slow disk slows the requests down and few answers wait in memory.
 */
async function* requestChunks(
  options: FetcherOptions,
  next: () => Promise<ChunkWant | undefined>,
  retries: Job[]
): AsyncGenerator<Answered> {
  const controller = new AbortController()
  const { signal } = controller
  // Each running request adds a listener.
  setMaxListeners(0, signal)
  const abort = () => controller.abort(options.signal.reason)
  options.signal.addEventListener('abort', abort, { once: true })
  if (options.signal.aborted) abort()
  const throttle: Throttle = { requestBytes: REQUEST_BYTES_MAX, parallel: options.parallel }
  // The answers bypass the race below, whose every result would stay in memory until the slowest request has ended.
  const answers: Answered[] = []
  const request = async (job: Job): Promise<void> => {
    const startMs = performance.now()
    const answer = await ask(options, job, signal)
    adaptThrottle(throttle, options, answer instanceof Error ? undefined : performance.now() - startMs)
    answers.push({ job, answer })
  }
  const running = new Map<Job, Promise<void>>()
  try {
    for (;;) {
      while (running.size < throttle.parallel) {
        const job = takeJob(retries, throttle) ?? (await collectJob(next, throttle))
        signal.throwIfAborted()
        if (job === undefined) break
        running.set(job, request(job))
      }
      if (running.size === 0) return
      await Promise.race(running.values())
      signal.throwIfAborted()
      const answered = answers.shift()!
      running.delete(answered.job)
      yield answered
    }
  } finally {
    options.signal.removeEventListener('abort', abort)
    controller.abort()
  }
}

async function collectJob(next: () => Promise<ChunkWant | undefined>, throttle: Throttle): Promise<Job | undefined> {
  const wants: ChunkWant[] = []
  let bytes = 0
  while (wants.length < REQUEST_CHUNKS_MAX && bytes < throttle.requestBytes) {
    const want = await next()
    if (want === undefined) break
    wants.push(want)
    bytes += want.bytes
  }
  return wants.length === 0 ? undefined : { wants, attempt: 0 }
}

/** Returns the next job to retry. The job shrinks with each failed attempt. */
function takeJob(retries: Job[], throttle: Throttle): Job | undefined {
  const job = retries[0]
  if (job === undefined) return undefined
  const maxBytes = Math.min(throttle.requestBytes, Math.max(REQUEST_BYTES_MIN, REQUEST_BYTES_MAX / 4 ** job.attempt))
  let count = 0
  for (let bytes = 0; count < job.wants.length && bytes < maxBytes; count++) bytes += job.wants[count]!.bytes
  if (count === job.wants.length) return retries.shift()
  return { wants: job.wants.splice(0, count), attempt: job.attempt }
}

/** Yields the correct chunks of each answer, and queues the others for a retry. */
async function* verifyChunks(
  answers: AsyncIterable<Answered>,
  options: FetcherOptions,
  retries: Job[]
): AsyncGenerator<Fetched[]> {
  for await (const { job, answer } of answers) {
    const { fetched, missing, error } = verifyAnswer(job.wants, answer instanceof Error ? [] : answer.chunks)
    if (!(answer instanceof Error)) {
      if (error !== undefined) options.onBadSource(answer.source, error)
      else if (fetched.length > 0) options.onGoodSource?.(answer.source)
    }
    if (fetched.length > 0) yield fetched
    if (missing.length === 0) continue
    const attempt = job.attempt + 1
    if (attempt >= options.attempts) throw unavailable(missing[0]!, answer instanceof Error ? answer : error)
    retries.push({ wants: missing, attempt })
  }
}

/** Splits the wants into verified and missing ones. Everything after a wrong chunk counts as missing. */
function verifyAnswer(wants: readonly ChunkWant[], chunks: ChunkAnswer['chunks']) {
  const missing: ChunkWant[] = []
  const fetched: Fetched[] = []
  let error: StateError | undefined
  for (const [i, want] of wants.entries()) {
    const bytes = chunks[i]
    if (error !== undefined || !(bytes instanceof Uint8Array)) missing.push(want)
    else if (isChunk(want, bytes)) fetched.push({ want, bytes })
    else {
      missing.push(want)
      const what = `${bytes.length} bytes that are not chunk ${want.index} of level ${want.level}`
      error = new StateError('bad-chunk', `a source sent ${what} of ${JSON.stringify(want.path)}`, { path: want.path })
    }
  }
  if (chunks.length > wants.length) error ??= new StateError('bad-chunk', 'a source sent more than was asked for')
  return { fetched, missing, error }
}

function unavailable({ path }: ChunkWant, cause: Error | undefined): StateError {
  const why = cause === undefined ? '' : ` (${cause.message})`
  return new StateError('unavailable', `no source has ${JSON.stringify(path)} of the wanted state${why}`, { cause })
}

/** Shrinks the limits sharply after a failure (`tookMs` is undefined), and raises them a little after a fast answer. */
function adaptThrottle(throttle: Throttle, options: FetcherOptions, tookMs: number | undefined): void {
  if (tookMs === undefined) {
    throttle.requestBytes = Math.max(REQUEST_BYTES_MIN, throttle.requestBytes / 4)
    throttle.parallel = Math.max(1, Math.floor(throttle.parallel / 2))
  } else if (tookMs < options.timeoutMs / 16) {
    throttle.requestBytes = Math.min(REQUEST_BYTES_MAX, throttle.requestBytes + REQUEST_BYTES_MIN)
    throttle.parallel = Math.min(options.parallel, throttle.parallel + 1)
  }
}

/** Returns the answer or the error. A timeout counts as a failure of the source. */
async function ask(options: FetcherOptions, job: Job, signal: AbortSignal): Promise<ChunkAnswer | Error> {
  // A composite signal is avoided, because it would keep the answer in memory as long as `signal` lives.
  const controller = new AbortController()
  const abort = () => controller.abort(signal.reason)
  signal.addEventListener('abort', abort, { once: true })
  const late = new Error(`no answer within ${options.timeoutMs} ms`)
  const timer = setTimeout(() => controller.abort(late), options.timeoutMs)
  let stop: (() => void) | undefined
  try {
    return await new Promise<ChunkAnswer>((resolve, reject) => {
      stop = () => reject(controller.signal.reason)
      controller.signal.addEventListener('abort', stop, { once: true })
      options.fetchChunks(job.wants, job.attempt, controller.signal).then(resolve, reject)
    })
  } catch (error) {
    return toError(error)
  } finally {
    clearTimeout(timer)
    signal.removeEventListener('abort', abort)
    if (stop !== undefined) controller.signal.removeEventListener('abort', stop)
  }
}
