/**
 * Shows the progress of `check` on standard error. A terminal gets one line that is rewritten. A pipe, such as the log of
 * a CI job, gets a line for each activity, and another whenever one lasts.
 */
import { formatCount } from '../../base/util/format.ts'
import { Progress } from '../debug/check/progress.ts'
import { printable } from './output.ts'

const TERMINAL_MS = 250
const PIPE_MS = 15_000
const ERASE_LINE = '\r\x1b[K'

type Stream = Pick<NodeJS.WriteStream, 'isTTY' | 'columns'> & { write(text: string): unknown }

export class CheckProgress {
  private readonly out: Stream
  readonly progress = new Progress(() => this.#show())
  readonly #beganMs = performance.now()
  readonly #isRewritten: boolean
  readonly #timer: NodeJS.Timeout

  constructor(out: Stream = process.stderr) {
    this.out = out
    this.#isRewritten = out.isTTY === true && out.columns > 0 && process.env.TERM !== 'dumb'
    this.#timer = setInterval(() => this.#show(), this.#isRewritten ? TERMINAL_MS : PIPE_MS).unref()
  }

  /** Prints a line that stays. */
  note(text: string): void {
    this.out.write(`${this.#isRewritten ? ERASE_LINE : ''}${text}\n`)
  }

  end(): void {
    clearInterval(this.#timer)
    if (this.#isRewritten) this.out.write(ERASE_LINE)
  }

  #show(): void {
    const { activity, starts } = this.progress
    const { step, steps, about, done, total } = activity
    // Until the first step, the program's build may be printing.
    if (step === 0) return
    const time = `${Math.floor((performance.now() - this.#beganMs) / 1000)} s`
    const spent = starts === 0 ? time : `${time}, ${formatCount(starts, 'start')}`
    const share = total === null || done === 0 ? '' : `: ${Math.min(done, total)} of ${total}`
    const head = `[step ${step} of ${steps}, ${spent}] ${printable(about)}`
    this.#timer.refresh()
    if (!this.#isRewritten) return void this.out.write(`${head}${share}\n`)
    // A line that wraps could not be erased.
    const room = this.out.columns - 1
    this.out.write(ERASE_LINE + (head.slice(0, Math.max(0, room - share.length)) + share).slice(0, room))
  }
}
