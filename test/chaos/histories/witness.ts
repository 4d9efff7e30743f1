/** A user who keeps each answer and ticket, and later asks nodes for the old answers, events and receipts. */
import { basename } from 'node:path'
import { createKeyPair } from '../../../src/base/crypto/index.ts'
import type { HotPocketClient } from '../../../src/client/node.ts'
import type { RequestRow } from '../../../src/operator/admin-api/request-list.ts'
import type { NodeProcess } from '../../helpers/node-process.ts'
import type { Random } from '../../sim/random.ts'
import type { Build } from '../build.ts'
import { fullIdAt } from './callers.ts'
import type { Call } from './history.ts'
import type { Finding } from './model.ts'
import { CELLS, messageOf, type Write } from './register.ts'

/** A node rations the search for an old ticket, so each is asked only for the oldest receipt and for this many others. */
const DRAWN_RECEIPTS = 3
const RECEIPT_MS = 120_000

export class Witness {
  private readonly build: Build
  private readonly random: Random
  private readonly timeoutMs: number
  /** Nobody else writes, so the index of a call is its position in the register. */
  readonly calls: Call[] = []
  /** The ledger of the last call. */
  lastSeq = 0
  readonly #tickets: string[] = []
  readonly #keyPair = createKeyPair()
  /** The id that the network had at first. */
  #network = ''

  constructor(build: Build, random: Random, timeoutMs: number) {
    this.build = build
    this.random = random
    this.timeoutMs = timeoutMs
  }

  async begin(node: NodeProcess): Promise<void> {
    this.#network = await fullIdAt(node)
    await this.#at(node, (client) => client.request('listen witness', { timeoutMs: this.timeoutMs }))
  }

  write(node: NodeProcess, count: number): Promise<void> {
    return this.#at(node, async (client) => {
      for (let done = 0; done < count; done++) {
        const index = this.calls.length
        const command: Write = {
          verb: 'write',
          id: `w${index}`,
          first: index % CELLS,
          count: 1,
          step: 1,
          size: 8,
          ending: 'answer',
          padding: 0
        }
        const onTicket = (ticket: string): void => {
          this.#tickets[index] = ticket
        }
        const startMs = performance.now()
        const { answer, receipt } = await client.request(messageOf(command), {
          timeoutMs: this.timeoutMs,
          receipt: true,
          onTicket
        })
        const outcome = { kind: 'answered' as const, text: String(answer) }
        this.calls.push({ user: 'witness', isRead: false, command, startMs, endMs: performance.now(), outcome })
        this.lastSeq = receipt.ledger.seq
      }
    })
  }

  /** @param rows what `hp-p2p requests` lists */
  checkAnswers(node: NodeProcess, rows: RequestRow[]): Finding[] {
    const answers = new Map(rows.map(({ call, answer }) => [call.text.split(' ')[1], answer?.text]))
    const lost = this.calls.filter(({ command, outcome }) => answers.get(command.id) !== outcome.text)
    return lost.length === 0 ? [] : [lacks(node, `${lost.length} of ${this.calls.length} answers`)]
  }

  checkEvents(node: NodeProcess): Promise<Finding[]> {
    return this.#at(node, async (client) => {
      const { length } = this.calls
      const positions: unknown[] = []
      const signal = AbortSignal.timeout(this.timeoutMs)
      for await (const { value } of await client.subscribe(['write/*', 'ask/*'], {
        cursor: 0,
        signal,
        onGap: () => {}
      })) {
        positions.push(value)
        if (value === length - 1) break
      }
      if (positions.length !== length) return [lacks(node, `${length - positions.length} of ${length} events`)]
      return positions.every((position, index) => position === index) ? [] : [lacks(node, 'the order of the events')]
    })
  }

  /** The client verifies each receipt against the network's first id. */
  checkReceipts(node: NodeProcess): Promise<Finding[]> {
    return this.#at(node, async (client) => {
      const drawn = Array.from({ length: DRAWN_RECEIPTS }, () => this.random.between(1, this.calls.length - 1))
      for (const index of [0, ...drawn]) {
        const found = await client
          .outcome(this.#tickets[index] as string, { receipt: true, timeoutMs: RECEIPT_MS })
          .then(({ answer }) => String(answer), String)
        if (found !== this.calls[index]?.outcome.text) return [lacks(node, `the receipt of request ${index}: ${found}`)]
      }
      return []
    })
  }

  async #at<T>(node: NodeProcess, work: (client: HotPocketClient) => Promise<T>): Promise<T> {
    const options = { keyPair: this.#keyPair, network: this.#network }
    const client = await this.build.client.HotPocketClient.connect(node.userUrl, options)
    client.on('error', () => {})
    return await work(client).finally(() => client.close())
  }
}

function lacks(node: NodeProcess, what: string): Finding {
  return { rule: 'lost history', words: `${basename(node.dir)} keeps the full history, but lacks ${what}` }
}
