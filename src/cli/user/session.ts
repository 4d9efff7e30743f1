/**
 * The user's side of `client`, `devnet` and `dev`: sends lines to a contract as inputs, shows outputs and notices,
 * keeps to the node's rate limit, and tracks each input until it is settled, which means executed or known to have
 * failed.
 */

import { encodeFrame, type Frame, isFrame, splitFrames, tryDecodeText } from '../../base/codec/frames.ts'
import { inputIdOf } from '../../base/codec/input-id.ts'
import { REQUEST_BATCH } from '../../base/codec/request-batch.ts'
import { Changes, Emitter } from '../../base/util/collections/index.ts'
import { formatCount } from '../../base/util/format.ts'
import { TokenBucket } from '../../base/util/rates/token-bucket.ts'
import { messageOf } from '../../base/util/thrown.ts'
import { LINES } from '../../client/calls/line.ts'
import { encodeMessage } from '../../client/frames.ts'
import type { Message } from '../../client/index.ts'
import type { ClientEvents, HotPocketClient, HotPocketClientError, Notice, Output } from '../../client/node.ts'
import { answerOf as answerOfExecuted } from '../../client/signed/batch.ts'
import { NOT_TAKEN, RawOutputs } from '../../client/signed/raw-inputs.ts'
import { Terms } from '../../client/signed/terms.ts'
import { isWellFormed, toJson } from '../../sdk/node/exact-json.ts'
import { CliError, EXIT, ScriptFailure } from '../errors.ts'
import { askForm, type LineAnswer, LineAnswers } from './line-answers.ts'
import { exitCodeOf, type Verdict } from './verdicts.ts'

/** The notices that a session's client must request. */
export const SESSION_NOTICES = ['inputs_settled', 'input_rate', 'standstill', 'jobs_running']

/** A node announces its input rate immediately, but older versions never do. */
const RATE_WAIT_MS = 1000
/** The session uses only this share of the node's rate, because the node's clock may be slower. */
const RATE_SHARE = 0.99
/** This share of the rate is kept in reserve, because delayed inputs may arrive together with later inputs. */
const LATE_SHARE = 0.1
/** The interval at which a throttled session checks its rate limit. */
const TURN_MS = 50

/** With this much unsettled, further lines wait in the pipe. A series needs a full batch at hand when one has run. */
const OPEN_MAX = { inputs: 256, inSeries: 2 * REQUEST_BATCH.messages, bytes: 4 * 1024 * 1024 }

const LOST_LEDGER = ['execution_failed', 'ledger_void']
const VERDICT_OF_FATE = { executed: 'done', lost: 'refused', open: 'inDoubt' } as const

/** When a session signs its lines: only if the network requires it, whenever the network supports it, or always. */
export type Signing = 'if-needed' | 'if-possible' | 'always'

export interface Answer {
  kind: 'output' | 'notice'
  /** What to show, without the last line end. */
  text: string
  bytes: number
}

/** Formats text without its last line end, and other content as hex digits. */
export function formatContent(bytes: Uint8Array): string {
  return tryDecodeText(bytes)?.replace(/\r?\n$/, '') ?? `0x${Buffer.from(bytes).toString('hex')}`
}

/** Converts the answer to a request or a read. */
export function answerOf(message: Message): Answer {
  const bytes = encodeMessage(typeof message === 'string' && !isWellFormed(message) ? toJson(message) : message)
  return { kind: 'output', text: formatContent(bytes), bytes: bytes.length }
}

/** A contract library's frames are shown without their framing, each on its own line. */
function textOf(parts: (Frame | Uint8Array)[]): string {
  return parts.map((part) => (isFrame(part) ? formatFrame(part) : formatContent(part))).join('\n')
}

function formatFrame({ kind, payload }: LineAnswer): string {
  return `${kind === 'error' ? 'error: ' : ''}${formatContent(payload)}`
}

function describeNotice(notice: Notice): string {
  const { notice: what, reason, seq } = notice
  if (what === 'ledger_void' && seq !== undefined) {
    return `ledger ${seq} had no effect: the nodes did not agree on its result, so the execution was discarded (void)`
  }
  // The reason is a whole sentence, which also says whether the standstill has begun or is over.
  if (what === 'standstill' && reason !== undefined) return reason
  const where = seq === undefined ? '' : ` in ledger ${seq}`
  return `${what.replaceAll('_', ' ')}${where}${reason === undefined ? '' : `: ${reason}`}`
}

function partOf(count: number, total: number): string {
  return `${count} of ${formatCount(total, 'input')}`
}

/**
 * Sends lines as inputs and tracks whether each was executed or failed. Outputs cannot show that, because an output may
 * answer several inputs or none.
 */
export class UserSession {
  readonly client: HotPocketClient
  /** `isMatched` is true for the one answer of a line. */
  readonly show: (answer: Answer, isMatched?: boolean) => void
  private readonly lineEnd: string
  private readonly signing: Signing
  /** The ids of unsettled inputs, each with its position on its connection, and its frame's id if it has one. */
  readonly #open = new Map<string, { place: string; frameId: string | undefined; bytes: number }>()
  #openBytes = 0
  #sent = 0
  #lost = 0
  readonly #counts: Record<Verdict, number> = { done: 0, refused: 0, inDoubt: 0 }
  /** Set while the lines travel as frames. */
  #answers: LineAnswers | null = null
  /** True if each line has one output, so that the contract's other messages are shown as notices. */
  #isAligned = false
  /** True if the lines travel as a series of signed requests, of which many share a signature. */
  #isSeries = false
  /** True if the program is a command, which gets each line exactly as it has ended. */
  isCommand = false
  /** The last ledger that has settled an input. */
  settledSeq = 0
  /** When an input was last settled. */
  #settledMs = 0
  #failure: Error | null = null
  /** The node's rate limit, or null until the node has announced it. */
  #rate: TokenBucket | null = null
  readonly #signedOutputs = new RawOutputs((output) => this.#output(output))
  readonly #changes = new Changes()
  /** The client's outputs and notices, and the same events for signed lines. */
  readonly events = new Emitter<Pick<ClientEvents, 'output' | 'notice'>>((error) => this.#fail(error as Error))

  constructor(
    client: HotPocketClient,
    show: (answer: Answer, isMatched?: boolean) => void,
    lineEnd = '\n',
    signing: Signing = 'if-needed'
  ) {
    this.client = client
    this.show = show
    this.lineEnd = lineEnd
    this.signing = signing
    client.on('output', (output) => {
      // A user who gave `--network` expects everything on stdout to be proven by a receipt.
      if (signing === 'always')
        show({ kind: 'notice', text: `sent without proof: ${textOf(splitFrames(output.bytes))}`, bytes: 0 })
      else this.#output(output)
    })
    client.on('notice', (notice) => this.#notice(notice))
    // The 'error' event is not final: it fires for each failed reconnect, and the next attempt may succeed.
    client.on('close', ({ reason, code, willReconnect }) => {
      const error = new CliError(`the node closed the connection (${code}${reason === '' ? '' : `: ${reason}`})`)
      if (!willReconnect) this.#fail(error)
    })
  }

  get failure(): Error | null {
    return this.#failure
  }

  /**
   * Gives each further line exactly one answer, if the contract has a library. Returns whether it has.
   *
   * @param isAligned shows an output for each line, and no other: the contract's further messages become notices
   * @param asksOnce is for a network that this command has just started. Its node cannot tell only if the contract does
   * not run, and then a line shows the cause.
   */
  async matchAnswers(timeoutMs: number, { isAligned = false, asksOnce = false } = {}): Promise<boolean> {
    const line = LINES.get(this.client)
    const form = line && (await askForm(line, timeoutMs, () => this.#failure, asksOnce))
    if (form?.frames !== true) return false
    this.isCommand = form.lineEnds === true
    this.#isAligned = isAligned
    this.#isSeries = isAligned && this.#terms !== null
    this.#answers = new LineAnswers((answer) => {
      if (answer.isFiller && !isAligned) return
      this.show({ kind: 'output', text: formatFrame(answer), bytes: answer.payload.length }, true)
    })
    return true
  }

  /** Sends one line as an input; its line end lets an `fdlist` contract tell inputs apart. */
  sendLine(line: string, end = this.lineEnd): void {
    if (this.#failure !== null) throw this.#failure
    const frameId = this.#answers?.add()
    const ownEnd = frameId === undefined ? this.lineEnd : ''
    const payload = Buffer.from(line + (this.isCommand ? end : ownEnd))
    const isFramed = frameId !== undefined && !this.#isSeries
    const content = isFramed ? Buffer.from(encodeFrame({ id: frameId, kind: 'request', payload })) : payload
    if (this.#isSeries || this.#signs) return void this.#sendSigned(content, frameId)
    const { challenge, publicKey } = this.client
    const ordinal = this.client.send(content.toString())
    this.#sent++
    if (challenge === null) return
    this.#track(inputIdOf(publicKey, challenge, ordinal, content), frameId, content.length, `${challenge} ${ordinal}`)
  }

  /** Stands for a line that cannot be sent. */
  refuseLine(cause: string): void {
    const id = `unsent ${this.#sent++}`
    this.#track(id, this.#answers?.add(), 0)
    this.#settle(id, 'lost', cause)
  }

  /** Stands for an empty line, which is not sent. */
  skipLine(): void {
    this.#answers?.skip()
  }

  /** Waits until the node has said how many inputs it takes a minute. */
  async learnRate(): Promise<void> {
    const endMs = performance.now() + RATE_WAIT_MS
    while (this.#rate === null && this.#failure === null && performance.now() < endMs) await this.#changes.next(endMs)
  }

  /** Waits until there is room for another input, and the rate limit allows it. */
  async waitForTurn(timeoutMs: number): Promise<void> {
    const most = this.#isSeries ? OPEN_MAX.inSeries : OPEN_MAX.inputs
    await this.#waitWhile(() => this.#open.size >= most || this.#openBytes > OPEN_MAX.bytes, timeoutMs)
    // The client itself keeps the batches of a series to the rate.
    if (this.#isSeries) return
    while (this.#failure === null && this.#rate?.take() === false) {
      await this.#changes.next(performance.now() + TURN_MS)
    }
  }

  waitUntilSettled(timeoutMs: number): Promise<void> {
    return this.#waitWhile(() => this.#open.size > 0, timeoutMs)
  }

  /** Throws if the connection ends, or no input settles for `timeoutMs`. */
  async #waitWhile(isWaiting: () => boolean, timeoutMs: number): Promise<void> {
    const startMs = performance.now()
    const movedMs = LINES.get(this.client)?.transfers.stopwatch()
    while (isWaiting()) {
      const open = `${partOf(this.#open.size, this.#sent)} not settled`
      if (this.#failure !== null) throw new CliError(`${this.#failure.message}: ${open}`)
      const endMs = Math.max(startMs, this.#settledMs) + timeoutMs + (movedMs?.() ?? 0)
      if (performance.now() >= endMs) {
        throw new CliError(`${open}: the node has reported no execution for ${timeoutMs / 1000} s`)
      }
      await this.#changes.next(endMs)
    }
  }

  /** Counts a line that the caller has sent as a read. */
  countRead(verdict: Verdict): void {
    this.#sent++
    this.#counts[verdict]++
  }

  /** Goes on with the script of another user's session, all of whose inputs are settled. */
  takeCounts(earlier: UserSession): void {
    this.#sent = earlier.#sent
    this.#lost = earlier.#lost
    Object.assign(this.#counts, earlier.#counts)
  }

  /**
   * Ends a script, and gives up the inputs that are not settled. Throws with the exit code unless all lines are done.
   *
   * @param cause what has ended the script early
   */
  conclude(cause?: unknown): void {
    for (const id of this.#open.keys()) this.#settle(id, 'open')
    const { done, refused, inDoubt } = this.#counts
    const counts = { done, inDoubt, refused: refused + Number(cause !== undefined) }
    const exitCode = exitCodeOf((['done', 'refused', 'inDoubt'] as const).filter((verdict) => counts[verdict] > 0))
    if (exitCode === EXIT.ok) return
    const facts = [
      cause !== undefined && messageOf(cause),
      this.#lost > 0 && `${partOf(this.#lost, this.#sent)} had no effect`,
      refused > this.#lost && `the contract refused ${refused - this.#lost} of ${formatCount(this.#sent, 'line')}`,
      inDoubt > 0 && `do not repeat the ${inDoubt} in doubt`,
      done > 0 && `do not repeat the ${done} done`
    ]
    throw new ScriptFailure(facts.filter((fact) => fact !== false).join('; '), exitCode)
  }

  get #terms(): Terms | null {
    const calls = LINES.get(this.client)?.calls
    return calls ? Terms.of(calls) : null
  }

  get #signs(): boolean {
    const terms = this.#terms
    if (this.signing === 'always' || terms === null) return this.signing === 'always'
    return this.signing === 'if-possible' || terms.signedOnly
  }

  #track(id: string, frameId: string | undefined, bytes: number, place = id): void {
    this.#open.set(id, { place, frameId, bytes })
    this.#openBytes += bytes
  }

  async #sendSigned(content: Uint8Array, frameId: string | undefined): Promise<void> {
    const id = `signed ${this.#sent++}`
    this.#track(id, frameId, content.length)
    try {
      const seq = await (this.#isSeries ? this.#runInSeries(content, frameId as string) : this.#runRaw(content))
      this.#notice({ notice: 'inputs_settled', seq, status: 'ok', ids: [id] })
    } catch (error) {
      const { code, message, seq } = error as HotPocketClientError
      // A closed connection is the session's failure.
      if (code === 'closed' || code === 'aborted') return
      // The program's gate has refused the line, which is as if its handler had.
      const isRefused = code === 'contract_error'
      if (isRefused && frameId !== undefined) {
        this.#answers?.take({ id: frameId, kind: 'error', payload: Buffer.from(message) })
        this.#settle(id, 'executed')
      } else {
        const isLost = isRefused || code === 'no_effect' || NOT_TAKEN.has(code)
        // A failed or void ledger has been shown as a notice.
        const isShown = code === 'no_effect' && seq !== undefined && !this.#isSeries
        this.#settle(id, isLost ? 'lost' : 'open', isShown ? undefined : message)
      }
      this.#changes.notify()
    }
  }

  /** Returns the number of the ledger. */
  async #runInSeries(payload: Uint8Array, frameId: string): Promise<number> {
    const executed = await this.client.requestInSeries(payload)
    this.#answers?.take({ id: frameId, ...answerOfExecuted(executed) })
    return executed.seq ?? 0
  }

  async #runRaw(content: Uint8Array): Promise<number> {
    // The session has its own timeout, which restarts whenever an input is settled.
    const answer = await this.client.requestRaw(content, { timeoutMs: Number.POSITIVE_INFINITY })
    this.#signedOutputs.take(answer)
    return answer.seq
  }

  #output(output: Output): void {
    const parts = splitFrames(output.bytes)
    const loose = parts.filter((part) => !isFrame(part) || this.#answers?.take(part) !== true)
    if (loose.length > 0 || parts.length === 0)
      this.show({ kind: this.#isAligned ? 'notice' : 'output', text: textOf(loose), bytes: output.bytes.length })
    this.events.emit('output', output)
  }

  #notice(notice: Notice): void {
    this.events.emit('notice', notice)
    if (notice.notice === 'inputs_settled') {
      this.settledSeq = notice.seq ?? this.settledSeq
      for (const id of notice.ids ?? []) this.#settle(id, notice.status === 'ok' ? 'executed' : 'lost')
    } else if (notice.notice === 'input_rate') {
      const perMinute = Number(notice.perMinute)
      const left = Number(notice.left)
      // A rate of zero would block the session forever. The lines are sent instead, and the node refuses them.
      if (perMinute >= 1 && left >= 0) {
        this.#rate = new TokenBucket((perMinute * RATE_SHARE) / 60, Math.max(1, left - perMinute * LATE_SHARE))
      }
    } else if (this.#isSeries && LOST_LEDGER.includes(notice.notice)) {
      // The series repeats the lines in smaller batches, and the bad line's answer will say what has happened.
      this.#settledMs = performance.now()
    } else {
      if (notice.notice === 'input_refused') this.#settle(this.#idOf(notice.input), 'lost')
      else if (notice.notice === 'input_dropped') this.#settle(notice.id, 'lost')
      this.show({ kind: 'notice', text: describeNotice(notice), bytes: 0 })
    }
    this.#changes.notify()
  }

  #settle(id: string | undefined, fate: keyof typeof VERDICT_OF_FATE, cause?: string): void {
    const input = this.#open.get(id ?? '')
    if (id === undefined || input === undefined) return
    this.#open.delete(id)
    this.#openBytes -= input.bytes
    if (fate === 'lost') this.#lost++
    if (cause !== undefined && !this.#isAligned) this.show({ kind: 'notice', text: cause, bytes: 0 })
    const verdict = input.frameId === undefined ? undefined : this.#answers?.end(input.frameId, fate, cause)
    this.#counts[verdict ?? VERDICT_OF_FATE[fate]]++
    this.#settledMs = performance.now()
  }

  #idOf(ordinal: number | undefined): string | undefined {
    const place = `${this.client.challenge} ${ordinal}`
    for (const [id, other] of this.#open) if (other.place === place) return id
    return undefined
  }

  #fail(error: Error): void {
    this.#failure ??= error
    this.#changes.notify()
  }
}
