/** Users who send at a fixed rate, whatever the answers do. Each comes from another address. Times are in seconds. */
import { pbkdf2Sync, randomInt } from 'node:crypto'
import { Agent, request } from 'node:http'
import { setTimeout as delay } from 'node:timers/promises'
import { rowsOf, type Scene } from './scenes.ts'

const CAPACITY = { users: 130, seconds: 12 }

export const now = (): number => performance.now() / 1000

function countRounds(computeMs: number): number {
  const [rounds, before] = [500_000, process.cpuUsage().user]
  if (computeMs > 0) pbkdf2Sync('password', 'salt', rounds, 32, 'sha256')
  return computeMs && Math.round((1000 * computeMs * rounds) / (process.cpuUsage().user - before))
}

export class Users {
  /** The origins of the nodes that get requests. */
  origins: string[] = []
  /** In the order of their arrival. */
  readonly #answers: { atS: number; seq: number }[] = []
  readonly #agent = new Agent({ keepAlive: true, maxFreeSockets: 512 })
  readonly #path: string
  readonly #work: string
  #count = 0
  #timer: NodeJS.Timeout | undefined

  constructor(scene: Scene) {
    this.#path = scene.isAdapted ? '/work' : '/v1/request'
    this.#work = [scene.sleepMs, countRounds(scene.computeMs), scene.rows, rowsOf(scene)].join(' ')
  }

  /** Resolves with false if the request is refused, as under overload. */
  ask(origin = this.origins[this.#count % this.origins.length]): Promise<boolean> {
    const count = this.#count++
    const headers = { 'x-forwarded-for': `11.${(count >> 16) & 255}.${(count >> 8) & 255}.${count & 255}` }
    return new Promise((resolve) => {
      const sent = request(origin + this.#path, { method: 'POST', headers, agent: this.#agent }, (response) => {
        const isOk = response.statusCode === 200
        if (isOk) this.#answers.push({ atS: now(), seq: Number(response.headers['hp-ledger']) })
        response.on('error', () => {}).resume()
        resolve(isOk)
      })
      sent.on('error', () => resolve(false)).end(`${this.#work} ${randomInt(2 ** 30)}`)
    })
  }

  /** Replaces the rate of requests a second. */
  offer(perSecond: number): void {
    clearInterval(this.#timer)
    if (perSecond === 0) return
    let dueS = now()
    this.#timer = setInterval(() => {
      for (; dueS <= now(); dueS += 1 / perSecond) void this.ask()
    }, 5)
  }

  /** The answers a second that a crowd gets, in which each waits for an answer. */
  async measureCapacity(): Promise<number> {
    const startS = now()
    const keepAsking = async (): Promise<void> => {
      while (now() < startS + CAPACITY.seconds) if (!(await this.ask())) await delay(200)
    }
    await Promise.all(Array.from({ length: CAPACITY.users }, keepAsking))
    return this.perSecond(startS + CAPACITY.seconds / 6, startS + CAPACITY.seconds)
  }

  /** A ledger's answers come together, so the window is widened back to the end of a ledger, and ends with one. */
  perSecond(fromS: number, toS: number): number {
    const answers = this.#answers
    const endOfLedgerBy = (atS: number): number => {
      const seq = answers.findLast((answer) => answer.atS <= atS)?.seq ?? 0
      return answers.findLastIndex((answer) => answer.seq <= seq)
    }
    const [first, last] = [endOfLedgerBy(fromS), endOfLedgerBy(toS)]
    return last <= first ? 0 : (last - first) / ((answers[last]?.atS ?? toS) - (answers[first]?.atS ?? fromS))
  }

  longestGap(fromS: number, toS: number): number {
    const times = [fromS, ...this.#answers.map(({ atS }) => atS).filter((atS) => atS > fromS && atS < toS), toS]
    return times.reduce((most, atS, index) => Math.max(most, atS - (times[index - 1] ?? atS)), 0)
  }

  /** The time since users got the first answer of a later ledger. It owes nothing to the node's own measure. */
  lagOf(executedSeq: number): number {
    return now() - (this.#answers.find(({ seq }) => seq > executedSeq)?.atS ?? now())
  }

  close(): void {
    this.offer(0)
    this.#agent.destroy()
  }
}
