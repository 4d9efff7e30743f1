/**
 * Gives each line of a script exactly one answer, in the order of the lines.
 *
 * A contract library answers a plain line with nothing if its handler returns nothing, and its refusal looks like any
 * other text. It answers each frame once, with the frame's id and a kind. So the lines travel as frames if the contract
 * has a library. See protocols/messages.md.
 */
import { randomBytes } from 'node:crypto'
import { decodeText, FORM_CALL, type Frame, isSameBytes } from '../../base/codec/frames.ts'
import { tryParseJson } from '../../base/util/json.ts'
import { toAbortSignal } from '../../base/util/light-signal.ts'
import { pause } from '../../base/util/pause.ts'
import type { CallLine } from '../../client/calls/line.ts'
import { type Ending, withDeadline } from '../../client/waiting.ts'
import { CliError } from '../errors.ts'
import type { Verdict } from './verdicts.ts'

const RETRY_MS = 250
const NULL = Buffer.from('null')

export interface Form {
  frames?: boolean
  /** The program is a command, which must get each line with its end. */
  lineEnds?: boolean
}

/**
 * Asks the node whether its contract answers frames. An `hpport` and a node of release 0.12 cannot tell.
 *
 * @param findFailure gives the error with which the connection has ended for good
 * @param asksOnce takes a node that cannot tell for one without frames
 */
export async function askForm(
  line: CallLine,
  timeoutMs: number,
  findFailure: () => Error | null,
  asksOnce: boolean
): Promise<Form> {
  let reason = 'the node does not answer'
  const ask = async (ending: Ending): Promise<Form> => {
    const signal = toAbortSignal(ending)
    for (; !signal.aborted; await pause(RETRY_MS, signal)) {
      const failure = findFailure()
      if (failure !== null) throw failure
      const { calls } = line
      if (calls === null) continue
      if (!calls.serves('form')) return {}
      const reply = await new Promise<Uint8Array | string>((resolve) => {
        ending.addEventListener('abort', () => resolve(reason))
        calls.open(FORM_CALL, new Uint8Array(), {
          answer: resolve,
          refusal: (refusal) => resolve(refusal.reason),
          loss: ({ message }) => resolve(message)
        })
      })
      if (typeof reply !== 'string') return Object(tryParseJson(decodeText(reply)))
      if (asksOnce) return {}
      reason = reply
    }
    throw new CliError(`nothing was sent, because ${reason}: try again, or ask another node`)
  }
  return await withDeadline({ timeoutMs }, ask)
}

export interface LineAnswer extends Pick<Frame, 'kind' | 'payload'> {
  /** True if the contract has said nothing, so that the answer only keeps the line's place. */
  isFiller?: boolean
}

const failure = (text: string): LineAnswer => ({ kind: 'error', payload: Buffer.from(text), isFiller: true })
const WITHOUT_ANSWER = {
  executed: 'in doubt: the line has run, but its answer is missing',
  lost: 'the line had no effect',
  open: 'in doubt: the line may have run, or may still run'
}

export class LineAnswers {
  private readonly show: (answer: LineAnswer) => void
  /** All connections of a key get all its outputs. */
  readonly #prefix = randomBytes(8).toString('hex')
  #count = 0
  /** The lines whose answers have not been shown, by their frames' ids. */
  readonly #unshown = new Map<string, { answer?: LineAnswer; isEnded: boolean }>()

  constructor(show: (answer: LineAnswer) => void) {
    this.show = show
  }

  /** Returns the id of the line's frame, with which the line is answered and ended. */
  add(): string {
    const id = this.#nextId()
    this.#unshown.set(id, { isEnded: false })
    return id
  }

  /** An empty line is not sent, and gets an empty answer. */
  skip(): void {
    this.#unshown.set(this.#nextId(), { answer: { kind: 'text', payload: new Uint8Array() }, isEnded: true })
    this.#flush()
  }

  /** Returns false if the frame answers none of these lines. */
  take({ id, kind, payload }: Frame): boolean {
    const line = this.#unshown.get(id)
    if (line === undefined || line.answer !== undefined || kind === 'request' || kind === 'confirm') return false
    line.answer = { kind, payload, isFiller: kind === 'json' && isSameBytes(payload, NULL) }
    return true
  }

  /** Call this once for each line, after all output of its ledger. `cause` says why the line has no answer. */
  end(id: string, fate: keyof typeof WITHOUT_ANSWER, cause?: string): Verdict {
    const answer = this.#unshown.get(id)?.answer
    const words = cause === undefined ? WITHOUT_ANSWER[fate] : `${WITHOUT_ANSWER[fate]}: ${cause}`
    this.#unshown.set(id, { answer: answer ?? failure(words), isEnded: true })
    this.#flush()
    if (answer !== undefined) return answer.kind === 'error' ? 'refused' : 'done'
    return fate === 'lost' ? 'refused' : 'inDoubt'
  }

  #nextId(): string {
    return `${this.#prefix}-${this.#count++}`
  }

  #flush(): void {
    for (const [id, { answer, isEnded }] of this.#unshown) {
      if (answer === undefined || !isEnded) return
      this.#unshown.delete(id)
      this.show(answer)
    }
  }
}
