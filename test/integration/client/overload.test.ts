import { setImmediate as nextTurn } from 'node:timers/promises'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { encodeFrame, isFrame, splitFrames } from '../../../src/base/codec/frames.ts'
import { BEHIND_JOBS } from '../../../src/base/model/jobs.ts'
import { STOP_REASONS } from '../../../src/base/model/stop.ts'
import { QuorumClient } from '../../../src/client/node.ts'
import { usersOf } from '../../../src/engine/run/ledger-requests.ts'
import type { Answered, Outcome, Submission } from '../../../src/users/requests/types.ts'
import { type Carry, connect, PaperNodes, silence, textsOf } from '../../unit/client/paper-nodes.ts'

const OVERLOADED: Outcome = { status: 'refused', code: 'busy', reason: 'it is overloaded', retryAfterMs: 1 }
const NOT_RUN = { kind: 'error', payload: Buffer.from(STOP_REASONS.full) } as const
const numbers = (length: number): string[] => Array.from({ length }, (_, index) => String(index))

/** Answers each request with its own text, up to `most` of a batch. */
function echo(submission: Submission, most = Number.POSITIVE_INFINITY): Answered {
  const texts = textsOf(submission)
  const answers = texts.map((text, index) =>
    index < most ? { kind: 'text' as const, payload: Buffer.from(text) } : NOT_RUN
  )
  return { status: 'answered', seq: 1, answers, ...(texts.length > most && { notRunFrom: most }) }
}

describe('many simultaneous calls', () => {
  it('leave in growing steps while the node reports no cost', async () => {
    const node = await new PaperNodes().start(echo, { fits: () => 1024 })
    const client = await connect([node])
    expect(await Promise.all(numbers(1000).map((text) => client.request(text)))).toEqual(numbers(1000))
    expect(node.got.map((batch) => textsOf(batch).length)).toEqual([64, 936])
  })

  it('are signed only a few ledgers ahead once the node finds them slow', async () => {
    let open = 0
    let mostOpen = 0
    const carry = async (submission: Submission) => {
      mostOpen = Math.max(mostOpen, ++open)
      await new Promise((resolve) => setTimeout(resolve, 20))
      open--
      return echo(submission)
    }
    const node = await new PaperNodes().start(carry, { fits: (user) => (user === undefined ? 1024 : 2) })
    const client = await connect([node])
    await Promise.all(numbers(100).map((text) => client.request(text)))
    expect(node.got.flatMap(textsOf)).toEqual(numbers(100))
    expect(new Set(node.got.slice(1).map((batch) => textsOf(batch).length))).toEqual(new Set([2]))
    expect(mostOpen).toBeLessThanOrEqual(4)
  })
})

describe("calls that the client holds back for the node's rate", () => {
  /** Time passes a second at a time, and only between turns of the event loop, in which the sockets work. */
  async function callAll(carry: Carry, count: number, options = {}): Promise<unknown[]> {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance', 'Date'] })
    onTestFinished(() => void vi.useRealTimers())
    const client = await connect([await new PaperNodes().start(carry, { messagesPerMinute: 30 })])
    let isOver = false
    // With `onTicket`, each request has a batch of its own.
    const call = (text: string) => client.request(text, { ...options, onTicket: () => {} }).catch((error) => error)
    const results = Promise.all(numbers(count).map(call))
    void results.then(() => client.close()).then(() => (isOver = true))
    while (!isOver) {
      for (let turn = 0; turn < 20; turn++) await nextTurn()
      vi.advanceTimersByTime(1000)
    }
    vi.useRealTimers()
    return results
  }

  it('are answered, however long that takes', async () => {
    expect(await callAll(echo, 120)).toEqual(numbers(120))
  })

  it('keep a timeout that the caller has chosen, and name the rate', async () => {
    const results = await callAll(echo, 120, { timeoutMs: 60_000 })
    expect(results.at(-1)).toMatchObject({ code: 'timeout', message: expect.stringContaining('pubmaxcpm') })
  })

  it('still time out at a node that does not answer', async () => {
    for (const result of await callAll(silence, 120)) expect(result).toMatchObject({ code: 'timeout' })
  })
})

describe('requests that a ledger had no time for', () => {
  it('are sent again with the proof of their receipts, before those that wait', async () => {
    const ran: string[] = []
    const paper = new PaperNodes(undefined, (ledger, config) =>
      usersOf(ledger, config).map(({ key, inputs }) => {
        const frames = splitFrames(Buffer.concat(inputs)).filter(isFrame)
        ran.push(...frames.slice(0, 30).map(({ payload }) => Buffer.from(payload).toString()))
        const answers = frames.map(({ id, payload }, index) =>
          encodeFrame({ id, ...(index < 30 ? { kind: 'text', payload } : NOT_RUN) })
        )
        return { user: key, content: Buffer.concat(answers) }
      })
    )
    const node = await paper.start(async (submission) => ({ ...(await paper.run(submission)), notRunFrom: 30 }))
    const client = await connect([node])
    expect(await Promise.all(numbers(100).map((text) => client.request(text)))).toEqual(numbers(100))
    expect(ran).toEqual(numbers(100))
  })

  it('do not run twice if a node forges the answers', async () => {
    const paper = new PaperNodes()
    const node = await paper.start(async (submission) => {
      const answered = await paper.run(submission)
      return { ...answered, answers: [answered.answers[0] ?? null, NOT_RUN], notRunFrom: 1 }
    })
    const client = await connect([node])
    const results = await Promise.all(['a', 'pay'].map((text) => client.request(text).catch(({ code }) => code)))
    expect(paper.executed).toEqual([['a', 'pay']])
    expect(results).toEqual(['A', 'no_effect'])
  })

  it('fail without effect if scheduled jobs had to run first', async () => {
    const answers = [{ kind: 'error' as const, payload: Buffer.from(BEHIND_JOBS) }]
    const client = await connect([
      await new PaperNodes().start(() => ({ status: 'answered', seq: 1, answers, notRunFrom: 0 }))
    ])
    await expect(client.request('bid')).rejects.toMatchObject({ code: 'no_effect', message: BEHIND_JOBS })
  })

  it('fail without effect if a later request may have run', async () => {
    let noteLater = (): void => {}
    const later = new Promise<void>((resolve) => {
      noteLater = resolve
    })
    const carry = async (submission: Submission) => {
      if (textsOf(submission)[0] === '0') await later
      else noteLater()
      return echo(submission, 1)
    }
    const client = await connect([await new PaperNodes().start(carry, { fits: () => 2 })])
    const results = await Promise.all(numbers(3).map((text) => client.request(text).catch((error) => error)))
    expect(results).toMatchObject(['0', { code: 'no_effect', retryAfterMs: 0 }, '2'])
  })

  it.each([
    ['the program', (answered: Answered) => ({ ...answered, notRunFrom: undefined }), 'contract_error'],
    [
      'the node',
      (answered: Answered) => ({ ...answered, notRunFrom: 0, answers: [answered.answers[0], answered.answers[0]] }),
      '0'
    ]
  ])('are not sent again if only %s says so', async (_, forge, second) => {
    const node = await new PaperNodes().start((each) => forge(echo(each, 1)) as Answered, { fits: () => 1024 })
    const client = await connect([node])
    const results = await Promise.all(numbers(2).map((text) => client.request(text).catch(({ code }) => code)))
    expect([results, node.got.length]).toEqual([['0', second], 1])
  })
})

describe('a request that an overloaded node refuses', () => {
  it('says so if it expires meanwhile', async () => {
    const replies: Outcome[] = [OVERLOADED, { status: 'not_executed', code: 'expired', reason: 'it expired' }]
    const client = await connect([await new PaperNodes().start(() => replies.shift() as Outcome)])
    const message = expect.stringContaining('overloaded')
    await expect(client.request('a')).rejects.toMatchObject({ code: 'no_effect', retryAfterMs: 100, message })
  })

  it('passes on the whole wait after too many refusals', async () => {
    const refusal: Outcome = { status: 'refused', code: 'too_many', reason: 'later', retryAfterMs: 7_200_000 }
    const client = await connect([await new PaperNodes().start(() => refusal)])
    await expect(client.request('a')).rejects.toMatchObject({ code: 'input_refused', retryAfterMs: 7_200_000 })
  })

  it('is sent again by a QuorumClient, in the order of the calls', async () => {
    const paper = new PaperNodes()
    const startNode = async () => {
      const taken: string[] = []
      let offersOfFirst = 0
      const node = await paper.start((submission) => {
        if (textsOf(submission)[0] === '0') offersOfFirst++
        if (offersOfFirst < 3) return OVERLOADED
        taken.push(...textsOf(submission))
        return echo(submission)
      })
      return { url: node.url, taken }
    }
    const nodes = [await startNode(), await startNode()]
    const client = await QuorumClient.connect(
      nodes.map(({ url }) => url),
      { agree: 2 }
    )
    onTestFinished(() => client.close())
    expect(await Promise.all(numbers(5).map((text) => client.request(text)))).toEqual(numbers(5))
    expect(nodes.map(({ taken }) => taken)).toEqual([numbers(5), numbers(5)])
  })
})
