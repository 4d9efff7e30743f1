/**
 * Draws histories in which nodes with the same key reply to the same events, and forget all that they know at random.
 * The chain follows the rule of protocols/requests.md. It holds batches back, lets time jump, and voids ledgers.
 */
import { setImmediate as nextTurn } from 'node:timers/promises'
import { expect, it, onTestFinished, vi } from 'vitest'
import { openBatch } from '../../../../src/base/codec/index.ts'
import { decodeRequestBatch, encodeRequestBatch } from '../../../../src/base/codec/request-batch.ts'
import { loggedIdOf } from '../../../../src/consensus/dedup-log.ts'
import type { BatchInput } from '../../../../src/consensus/request-batches.ts'
import type { Outcome, Submission } from '../../../../src/users/requests/types.ts'
import { eventIdOf } from '../../../../src/users/webhooks/messages.ts'
import { Replies, type RepliesOptions } from '../../../../src/users/webhooks/service/replies.ts'
import { DeliveryError, type WebhookEvent } from '../../../../src/users/webhooks/types.ts'
import { FIRST_SEED } from '../../../helpers/long.ts'

const SEEDS = Number(process.env.HP_SEEDS ?? 20)
const SEED = '07'.repeat(32)
const networkId = 'ab'.repeat(32)
const START_MS = 1_800_000_000_000
const EVENTS: WebhookEvent[] = [1, 1, 2, 3].map((seq, index) => {
  const timeMs = START_MS + seq
  return { id: eventIdOf(seq, timeMs, index), topic: 'a', value: Buffer.from('1'), seq, index, timeMs }
})

interface Ledger {
  timeMs: number
  inputs: BatchInput[]
  fate: 'ok' | 'refused' | 'void'
}

function randomOf(seed: number): () => number {
  let state = Math.imul(seed, 0x9e3779b9)
  return () => {
    state = (Math.imul(state, 1664525) + 1013904223) >>> 0
    return state / 2 ** 32
  }
}

class Chain {
  private readonly random: () => number
  readonly ledgers: Ledger[] = [0, 1, 2, 3].map((seq) => ({ timeMs: START_MS + seq, inputs: [], fate: 'ok' }))
  /** The ids of the events whose replies have taken effect. */
  readonly effects: string[] = []
  readonly #takenIn = new Map<string, number>()
  readonly #waiting: BatchInput[] = []

  constructor(random: () => number) {
    this.random = random
  }

  get timeMs(): number {
    return (this.ledgers.at(-1) as Ledger).timeMs
  }

  close(): void {
    const { random } = this
    const timeMs = this.timeMs + 1 + Math.floor(random() * (random() < 0.1 ? 400_000 : 30_000))
    const fate = random() < 0.1 ? 'void' : random() < 0.1 ? 'refused' : 'ok'
    const inputs: BatchInput[] = []
    for (const input of this.#waiting) {
      const { expiryMs } = input.batch
      const isValid = timeMs <= expiryMs && expiryMs <= timeMs + 300_000 && !this.#takenIn.has(loggedIdOf(input))
      if (!isValid || random() < 0.6) continue
      this.#takenIn.set(loggedIdOf(input), this.ledgers.length)
      inputs.push(input)
      if (fate === 'ok') this.effects.push(String(Buffer.from(decodeRequestBatch(input.content).messages[0] ?? [])))
    }
    this.ledgers.push({ timeMs, inputs, fate })
  }

  /** A node's view, which may stay at an old ledger for a while. */
  view(): RepliesOptions {
    let seq = 3
    const answersIn = (at: number) => [
      { kind: this.ledgers[at]?.fate === 'ok' ? 'text' : 'error', payload: Buffer.of() }
    ]
    const parts = {
      networkId,
      readsFrames: async () => true,
      ledgers: {
        tip: () => {
          seq += Math.floor(this.random() * (this.ledgers.length - seq))
          return { seq }
        },
        header: async (at: number) => {
          const last = this.ledgers.findLastIndex(({ inputs }, each) => each <= at && inputs.length > 0)
          return { timeMs: this.ledgers[at]?.timeMs, ...(last >= 0 && { taken: { hash: String(last) } }) }
        },
        ledger: async (at: number) => this.ledgers[at]
      },
      results: {
        forget: () => {},
        listen: (at: number, id: string, listener: (result: unknown) => void) => {
          const answers = { batches: new Map([[id, {}]]), answersOf: () => answersIn(at) }
          listener(this.ledgers[at]?.fate === 'void' ? { status: 'not_executed' } : { status: 'ran', answers })
        }
      },
      requests: {
        submit: async ({ user, content, signature }: Submission): Promise<Partial<Outcome>> => {
          const input = openBatch(user, content, signature)
          const other = { ...decodeRequestBatch(content), nonce: new Uint8Array(16), messages: [Buffer.from('other')] }
          if (this.random() < 0.1) this.#waiting.push(openBatch(user, encodeRequestBatch(other), signature))
          this.#waiting.push(input)
          for (; this.random() > 0.1; await nextTurn()) {
            const at = this.#takenIn.get(loggedIdOf(input))
            if (at === undefined && this.timeMs < input.batch.expiryMs) continue
            seq = this.ledgers.length - 1
            if (at === undefined) return { status: 'not_executed', code: 'expired' }
            const { fate, inputs } = this.ledgers[at] as Ledger
            if (fate === 'void') return { status: 'not_executed', code: 'void' }
            if (inputs.find((each) => loggedIdOf(each) === loggedIdOf(input))?.batch.nonce !== input.batch.nonce)
              return { status: 'refused', code: 'key_reused' }
            return { status: 'answered', answers: answersIn(at) } as Partial<Outcome>
          }
          return { status: 'unknown', code: 'cancelled' }
        }
      }
    }
    return parts as unknown as RepliesOptions
  }
}

it('lets one reply to each event take effect, whatever is forgotten, held back or answered differently', async () => {
  // A search that was held up pauses in real time. This chain would then close ledgers faster than any node reads them.
  const clock = vi.spyOn(performance, 'now').mockReturnValue(0)
  onTestFinished(() => clock.mockRestore())
  const { signal } = new AbortController()
  for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
    const random = randomOf(seed)
    const chain = new Chain(random)
    let responses = 0
    const count = (id: string): number => chain.effects.filter((effect) => effect.startsWith(`${id} `)).length
    /** Ends with a pass over all events in which none is refused. */
    const runNode = async (): Promise<void> => {
      for (let isDone = false; !isDone;) {
        const replies = new Replies(SEED, chain.view())
        isDone = true
        for (let at = 0; at < EVENTS.length && isDone; isDone &&= random() > 0.1) {
          const event = EVENTS[at] as WebhookEvent
          const refusal = await replies
            .reply(event, Buffer.from(`${event.id} ${responses++}`), signal)
            .catch((error) => {
              if (!(error instanceof DeliveryError)) throw error
            })
          if (refusal === null) expect(count(event.id), `seed ${seed}`).toBe(1)
          if (refusal !== undefined) at++
          isDone = typeof refusal !== 'string'
        }
      }
    }
    let isRunning = true
    const nodes = Promise.all([runNode(), runNode(), runNode()]).finally(() => (isRunning = false))
    for (; isRunning; await nextTurn()) chain.close()
    await nodes
    for (let more = 0; more < 30; more++) chain.close()
    expect(
      EVENTS.map(({ id }) => count(id)),
      `seed ${seed}`
    ).toEqual([1, 1, 1, 1])
  }
})

it('signs nothing while a ledger since the event cannot be read', async () => {
  const chain = new Chain(() => 0.999)
  chain.close()
  const view = chain.view()
  const replies = new Replies(SEED, { ...view, ledgers: { ...view.ledgers, header: async () => null } })
  const replied = replies.reply(EVENTS[0] as WebhookEvent, Buffer.of(1), new AbortController().signal)
  await expect(replied).rejects.toMatchObject({ code: 'reply_unknown' })
})

it('keeps the slots and the nonce, which other releases with the same key must compute alike', async () => {
  const submit = async ({ content }: Submission) => Promise.reject(decodeRequestBatch(content))
  const replies = new Replies(SEED, { ...new Chain(() => 0).view(), requests: { submit } })
  const batch = await replies
    .reply(EVENTS[1] as WebhookEvent, Buffer.of(1), new AbortController().signal)
    .catch((each) => each)
  expect([batch.expiryMs, Buffer.from(batch.nonce).toString('hex')]).toEqual([
    1_800_000_177_822,
    '7270000000000001000101a3185c5001'
  ])
})
