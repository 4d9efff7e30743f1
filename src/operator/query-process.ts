/** Starts the process of src/operator/query: for a running node's queries, and for the commands that read a state without a node. */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import { PACKAGE_DIR } from '../base/util/package.ts'
import { messageOf } from '../base/util/thrown.ts'
import { type QueryEnd, type QueryReader, readQueryAnswer } from './admin-api/query.ts'
import type { QueryJob } from './query/main.ts'

/** scripts/bundle.mjs builds it. */
const PROGRAM = join(PACKAGE_DIR, 'dist', 'program', 'query', 'main.mjs')
/** 512 MiB for JavaScript, and as much for SQLite, in pages of 64 KiB. */
const MEMORY_LIMITS = ['--max-old-space-size=512', '--wasm-max-mem-pages=8192']

export const describeOverdue = (seconds: number): string =>
  `the query was stopped after ${seconds} s: ask for less, or give \`hp-p2p query\` a higher --timeout`

/** @param error why the answer is incomplete, or null */
export function endAnswer(answer: PassThrough, error: string | null): void {
  // The line break ends a row that was cut off.
  answer.end(error === null ? '' : `\n${JSON.stringify({ error } satisfies QueryEnd)}\n`)
}

/** Runs a job in `folder`, and hands its rows to `reader`. Returns whether its limit has left rows out. @throws QueryError */
export async function readFromProcess(
  job: QueryJob,
  folder: string,
  reader: QueryReader,
  signal: AbortSignal
): Promise<boolean> {
  const answer = new PassThrough()
  const leaving = new AbortController()
  const exited = runProcess(job, folder, answer, AbortSignal.any([signal, leaving.signal])).then(
    () => endAnswer(answer, null),
    (error: unknown) => endAnswer(answer, messageOf(error))
  )
  try {
    return await readQueryAnswer(answer, reader)
  } finally {
    leaving.abort()
    await exited
  }
}

/** Resolves once the process has exited and all its output is in `answer`. */
export async function runProcess(
  job: QueryJob,
  folder: string,
  answer: PassThrough,
  signal: AbortSignal
): Promise<void> {
  signal.throwIfAborted()
  // The node's own options, such as a debugger's port, are not meant for this process.
  const env = { ...process.env, NODE_OPTIONS: '' }
  const child = spawn(process.execPath, [...MEMORY_LIMITS, PROGRAM], {
    cwd: folder,
    env,
    stdio: ['pipe', 'pipe', 'ignore']
  })
  // Without free descriptors there are no pipes, and only this event says so.
  await once(child, 'spawn')
  const stop = (): void => {
    child.kill('SIGKILL')
    child.stdout.unpipe(answer).destroy()
  }
  const closed = once(child, 'close')
  // A process that dies early is reported below.
  child.stdin.on('error', () => {}).end(JSON.stringify(job))
  child.stdout.pipe(answer, { end: false })
  if (signal.aborted) stop()
  signal.addEventListener('abort', stop)
  const [code, killer] = await closed.finally(() => signal.removeEventListener('abort', stop))
  signal.throwIfAborted()
  if (code !== 0) throw new Error(`the query ended early (${killer ?? `exit ${code}`}): it may need too much memory`)
}
