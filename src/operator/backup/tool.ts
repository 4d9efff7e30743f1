/** Runs rclone or restic, with this process's user and environment. */
import { type ChildProcess, spawn } from 'node:child_process'
import { describeSpan } from '../../base/util/duration.ts'
import { birthOf, orElse, withDescendants } from '../../base/util/process-table.ts'
import { errorCodeOf } from '../../base/util/thrown.ts'
import { ArchiveError } from './errors.ts'
import { watchForStall } from './stall.ts'

const COMPLAINT_BYTES = 4096
const OUTPUT_BYTES_MAX = 64 * 1024 * 1024
/** An interrupted restic removes its lock, and may hang on that too. */
const KILL_MS = 30_000

export class CopyToolError extends ArchiveError {
  readonly status: number | null

  constructor(message: string, status: number | null = null) {
    super('not-copied', message)
    this.status = status
  }
}

export class StalledToolError extends CopyToolError {}

export interface ToolOptions {
  /** Finds the cause in the end of stderr. The result is shown and recorded, so it must hold no credentials. */
  explain(complaint: string): string
  signal?: AbortSignal | undefined
  env?: NodeJS.ProcessEnv
  /** A file descriptor. */
  stdin?: number | undefined
}

/** Interrupts the tool, and kills it if that does not help. */
function endTool(child: ChildProcess): void {
  const { pid, exitCode, signalCode } = child
  const isRunning = pid !== undefined && exitCode === null && signalCode === null
  const family = (isRunning ? withDescendants([pid]) : []).map((each) => ({ pid: each, birth: birthOf(each) }))
  // Older versions of restic release their lock on no other signal.
  if (isRunning) child.kill('SIGINT')
  const timer = setTimeout(() => {
    for (const { pid, birth } of family) if (birthOf(pid) === birth) orElse(() => process.kill(pid, 'SIGKILL'), false)
    // A process that the tool has left behind may hold these open.
    child.stdout?.destroy()
    child.stderr?.destroy()
  }, KILL_MS).unref()
  child.once('close', () => clearTimeout(timer))
}

/** Yields the program's output, and ends a program that stalls. @throws CopyToolError */
export async function* streamTool(program: string, words: string[], options: ToolOptions): AsyncGenerator<Buffer> {
  const { explain, signal, env, stdin = 'ignore' } = options
  signal?.throwIfAborted()
  const child = spawn(program, words, { stdio: [stdin, 'pipe', 'pipe'], env: { ...process.env, ...env } })
  let [complaint, failure]: [string, unknown] = ['', undefined]
  child.stderr?.setEncoding('utf8').on('data', (chunk: string) => {
    complaint = (complaint + chunk).slice(-COMPLAINT_BYTES)
  })
  child.on('error', (error) => {
    failure = error
  })
  const closed = new Promise((resolve) => child.once('close', resolve))
  let [outputBytes, stalledMs, said] = [0, 0, '']
  const end = () => endTool(child)
  const onStall = (ms: number): void => {
    stalledMs = ms
    // What it prints from now on is about the interruption.
    said = explain(complaint)
    end()
  }
  const unwatch = child.pid === undefined ? null : watchForStall(child.pid, () => outputBytes, onStall)
  signal?.addEventListener('abort', end)
  try {
    for await (const chunk of (child.stdout ?? []) as AsyncIterable<Buffer>) {
      outputBytes += chunk.length
      yield chunk
    }
    await closed
  } catch (error) {
    if (stalledMs === 0 && !signal?.aborted) throw error
  } finally {
    unwatch?.()
    signal?.removeEventListener('abort', end)
    if (child.exitCode === null && !child.killed) end()
  }
  signal?.throwIfAborted()
  if (stalledMs > 0) {
    throw new StalledToolError(
      `\`${program} ${words[0]}\` has made no progress for ${describeSpan(stalledMs)}, and was ended: check that the destination answers${said && `. Its last message: ${said}`}`
    )
  }
  if (failure !== undefined)
    throw new CopyToolError(`${program} cannot be started (${errorCodeOf(failure)}): install it, in a folder of PATH`)
  if (child.exitCode === 0) return
  const why = explain(complaint) || (child.signalCode ?? `exit ${child.exitCode}`)
  throw new CopyToolError(`\`${program} ${words[0]}\` has failed: ${why}`, child.exitCode)
}

export async function collect(output: AsyncIterable<Uint8Array>): Promise<string> {
  const chunks: Uint8Array[] = []
  let bytes = 0
  for await (const chunk of output) {
    bytes += chunk.length
    if (bytes > OUTPUT_BYTES_MAX) throw new CopyToolError('it holds too many files: name a folder for backups')
    chunks.push(chunk)
  }
  return Buffer.concat(chunks).toString()
}
