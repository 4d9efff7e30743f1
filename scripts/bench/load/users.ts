import { randomUUID } from 'node:crypto'
import { Agent, request as httpRequest } from 'node:http'
import { setTimeout as delay } from 'node:timers/promises'
import { HOST } from '../../../src/cli/devnet/ports.ts'

const TICK_MS = 5
/** The pause before a repeat, unless the node names one. */
const REPEAT_MS = 1000
/** Until the capacity is measured, a request is taken to need at least so long. */
const FIRST_GUESS_MS = 2
/** The capacity is measured with as many users as fill a ledger of this length. */
const FULL_LEDGER_MS = 2000

export interface Request {
  /** When it was due, so that a generator that lags hides no waiting. */
  sentMs: number
  /** Infinite while the request is open. */
  endMs: number
  /** `shed` means that the node said `busy`, and the user gave up. */
  outcome: 'open' | 'answered' | 'shed' | 'failed'
}

interface Reply {
  status: number
  text: string
  retryAfterMs: number
}

/** An open loop of HTTP users: requests arrive on time, however many are unanswered. Each has a new key and address. */
export class Users {
  private readonly ports: number[]
  private readonly requestMs: number
  /** The requests without an outcome, including those that wait to be repeated. */
  open = 0
  /** The number of failed requests for each status, and what the first of them was told. */
  readonly failures = new Map<number, { count: number; text: string }>()
  /** The network's time for one request at its capacity, in the program and in the nodes. */
  workMs: number
  readonly #agent = new Agent({ keepAlive: true, maxFreeSockets: 4096 })
  #count = 0
  #isClosed = false

  constructor(ports: number[], requestMs: number) {
    this.ports = ports
    this.requestMs = requestMs
    this.workMs = Math.max(requestMs, FIRST_GUESS_MS)
  }

  /** Sets `workMs` from a closed loop, which keeps the network busy and cannot overload it. */
  async measureCapacity(ms: number): Promise<void> {
    const startMs = performance.now()
    let answered = 0
    const keepAsking = async (): Promise<void> => {
      while (performance.now() < startMs + ms) if ((await this.#ask(false)) === 'answered') answered++
    }
    const length = Math.ceil(FULL_LEDGER_MS / Math.max(this.requestMs, FIRST_GUESS_MS))
    await Promise.all(Array.from({ length }, keepAsking))
    if (answered === 0) throw new Error('no request was answered')
    this.workMs = (performance.now() - startMs) / answered
  }

  /** @param utilization the offered load as a fraction of the capacity */
  async offer(utilization: number, ms: number, { givesUp = false, isDone = (): boolean => false } = {}) {
    const requests: Request[] = []
    const startMs = performance.now()
    const dueMs = (): number => startMs + (requests.length * this.workMs) / utilization
    while (performance.now() < startMs + ms && !isDone()) {
      while (dueMs() <= performance.now()) requests.push(this.send(dueMs(), givesUp))
      await delay(TICK_MS)
    }
    return requests
  }

  send(sentMs = performance.now(), givesUp = false): Request {
    const request: Request = { sentMs, endMs: Number.POSITIVE_INFINITY, outcome: 'open' }
    this.open++
    void this.#ask(givesUp).then((outcome) => {
      if (this.#isClosed) return
      this.open--
      request.outcome = outcome
      request.endMs = performance.now()
    })
    return request
  }

  /** Waits until no request is open, but at most `ms`. */
  async settle(ms: number): Promise<void> {
    const endMs = performance.now() + ms
    while (this.open > 0 && performance.now() < endMs) await delay(TICK_MS)
  }

  /** Open requests stay open. */
  close(): void {
    this.#isClosed = true
    this.#agent.destroy()
  }

  /** Repeats the request under its idempotency key, as the manual advises. */
  async #ask(givesUp: boolean): Promise<Request['outcome']> {
    const number = this.#count++
    const headers = {
      'X-Forwarded-For': `10.${(number >> 16) & 255}.${(number >> 8) & 255}.${number & 255}`,
      'Idempotency-Key': `${Math.floor(Date.now() / 1000)}-${randomUUID()}`
    }
    while (!this.#isClosed) {
      const reply = await this.#post(this.ports[number % this.ports.length] as number, headers).catch(() => null)
      if (reply?.status === 200 && reply.text === 'done') return 'answered'
      if (reply?.status === 503 && reply.text.includes('"busy"') && givesUp) return 'shed'
      if (reply !== null && ![429, 503, 504].includes(reply.status)) {
        const { count = 0, text = reply.text.trim() } = this.failures.get(reply.status) ?? {}
        this.failures.set(reply.status, { count: count + 1, text })
        return 'failed'
      }
      await delay((reply?.retryAfterMs ?? REPEAT_MS) * (0.5 + Math.random()))
    }
    return 'open'
  }

  #post(port: number, headers: Record<string, string>): Promise<Reply> {
    return new Promise((resolve, reject) => {
      const options = { host: HOST, port, method: 'POST', path: '/v1/request', headers, agent: this.#agent }
      const call = httpRequest(options, (response) => {
        const retryAfterMs = 1000 * Number(response.headers['retry-after']) || REPEAT_MS
        let text = ''
        response.on('data', (chunk: Buffer) => {
          text += chunk.toString()
        })
        response.on('end', () => resolve({ status: response.statusCode ?? 0, text, retryAfterMs }))
        response.on('error', reject)
      })
      call.on('error', reject)
      call.end(String(this.requestMs))
    })
  }
}
