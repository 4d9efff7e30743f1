/** The stdio adapter: one run of the program for each message. */
import { isUtf8 } from 'node:buffer'
import { type Ledger, Refusal, type Request } from '../contract.js'
import { ANSWER_BYTES_MAX, LedgerBudget, NO_ROOM, toAnswer } from './budget.js'
import type { AdapterOptions } from './options.js'
import { failLedger, killQuietly, NOT_FOUND, startProgram } from './program.js'
import { UndoPoint } from './undo.js'
import { checkpoint, findLogged } from './wal.js'

const ERROR_BYTES_MAX = 4096
const LF = 0x0a
/** A run that has lost its adapter ends at this multiple of its timeout, in CPU time. */
const ORPHAN_FACTOR = 16

interface Run {
  stdout: Buffer
  stderr: Buffer
  /** Null if the program has exited with 0. */
  failure: string | null
  /** Set if the adapter has ended the program, at a moment that differs between nodes. */
  cut: 'time' | 'size' | null
}

function describeExit(code: number | null, signal: string | null): string | null {
  if (code === NOT_FOUND) return `the program was not found, or exited with ${code}`
  if (code === null) return `the program was killed by ${signal}`
  return code === 0 ? null : `the program exited with ${code}`
}

const withoutLineEnd = (bytes: Buffer): Buffer => (bytes.at(-1) === LF && isUtf8(bytes) ? bytes.subarray(0, -1) : bytes)

/** Tools such as bc ignore a last line that has no end. */
const withLineEnd = (bytes: Buffer): Buffer =>
  bytes.at(-1) !== LF && isUtf8(bytes) ? Buffer.concat([bytes, Buffer.of(LF)]) : bytes

export class StdioAdapter {
  readonly #words: readonly string[]
  readonly #options: AdapterOptions
  readonly #stateDir: string
  #budget: LedgerBudget | null = null

  constructor(words: readonly string[], options: AdapterOptions, stateDir = 'state') {
    this.#words = words
    this.#options = options
    this.#stateDir = stateDir
  }

  async handle(request: Pick<Request, 'user' | 'bytes' | 'readOnly'>, ledger: Pick<Ledger, 'time' | 'hash'>) {
    const { user, readOnly } = request
    const followsRun = !readOnly && this.#budget !== null
    if (!readOnly) this.#budget ??= new LedgerBudget(this.#options.requests)
    const refusal = this.#budget?.admit(user) ?? null
    if (refusal !== null) throw new Refusal(refusal)
    if (followsRun) findLogged(this.#stateDir).forEach(checkpoint)
    const number = String(this.#budget?.requests ?? 0)
    const before = readOnly ? null : new UndoPoint(this.#stateDir)
    const time = String(ledger.time)
    const env = { HP_USER: user, HP_TIME: time, SOURCE_DATE_EPOCH: time, HP_LEDGER: ledger.hash, HP_REQUEST: number }
    const run = await this.#run(withLineEnd(request.bytes), { ...env, ...(readOnly && { HP_READONLY: '1' }) })
    if (run.cut === 'time') this.#budget?.noteTimeout(user)
    if (run.stderr.length > 0) console.error(run.stderr.toString().trimEnd())
    if (run.cut !== null || run.failure?.includes('not found')) console.error(`[adapter] ${run.failure}`)
    const said = this.#options.stderr && run.cut === null ? run.stderr : Buffer.alloc(0)
    const answer = withoutLineEnd(Buffer.concat([run.stdout, said]))
    const failure = run.failure ?? (this.#budget?.book(user, answer) === false ? NO_ROOM : null)
    if (failure === null) return toAnswer(answer)
    const isUndone = before === null || ((before.isWhole || run.cut !== null) && before.restore())
    if (!isUndone && run.cut !== null) failLedger(`${failure}, and the state is too large to undo its writes`)
    const details = said.length > 0 ? `: ${said.toString().trim()}` : ''
    throw new Refusal(`${failure}${isUndone ? '' : ' (what it wrote stays, because the state is large)'}${details}`)
  }

  async endLedger(): Promise<void> {
    if (this.#budget === null) return
    this.#budget = null
    findLogged(this.#stateDir).forEach(checkpoint)
  }

  /** The program leads a process group, which ends with it. */
  #run(input: Buffer, env: Record<string, string>): Promise<Run> {
    const { timeout } = this.#options
    const cpuSeconds = ORPHAN_FACTOR * timeout
    const child = startProgram(this.#words, {
      stateDir: this.#stateDir,
      env,
      stdio: 'pipe',
      detached: true,
      cpuSeconds
    })
    const killGroup = (): unknown => child.pid !== undefined && killQuietly(-child.pid)
    const stdout: Buffer[] = []
    let [stdoutBytes, stderr] = [0, Buffer.alloc(0)]
    let cut: Pick<Run, 'cut' | 'failure'> | null = null
    const stop = (why: Run['cut'], failure: string): void => {
      cut ??= { cut: why, failure }
      killGroup()
      // A process that has left the group may hold the pipes.
      for (const stream of child.stdio) stream?.destroy()
    }
    const timer = setTimeout(() => stop('time', `the program took more than ${timeout} s`), timeout * 1000)
    child.stdin?.on('error', () => {}).end(input)
    child.stdout?.on('data', (chunk: Buffer) => {
      stdoutBytes += chunk.length
      if (stdoutBytes > ANSWER_BYTES_MAX) stop('size', `the program wrote more than ${ANSWER_BYTES_MAX} bytes`)
      else stdout.push(chunk)
    })
    child.stderr?.on('data', (chunk: Buffer) => {
      if (stderr.length < ERROR_BYTES_MAX) stderr = Buffer.concat([stderr, chunk]).subarray(0, ERROR_BYTES_MAX)
    })
    return new Promise((resolve) => {
      // Only this node lacks the processes or the memory, so the request must not be blamed.
      child.on('error', (error) => failLedger(`the program could not be started: ${error.message}`))
      child.on('close', (code, signal) => {
        clearTimeout(timer)
        killGroup()
        resolve({
          stdout: Buffer.concat(stdout),
          stderr,
          ...(cut ?? { cut: null, failure: describeExit(code, signal) })
        })
      })
    })
  }
}
