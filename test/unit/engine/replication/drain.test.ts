import { pino } from 'pino'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { HotPocketClientError } from '../../../../src/client/errors.ts'
import { PendingRequests, sendRequest } from '../../../../src/client/requests.ts'
import { PendingInputs } from '../../../../src/engine/mempool/pending-inputs.ts'
import { DRAIN_MS, drainInputs, REPLIES_MS } from '../../../../src/engine/replication/inputs/drain.ts'

const USER = 'ab'.repeat(32)
const proof = { expiryMs: 0, nonce: new Uint8Array(16), signature: new Uint8Array(64) }
const add = (pending: PendingInputs, ordinal: number) =>
  pending.add({ user: USER, proof, sessionId: 'cd'.repeat(32), ordinal }, Buffer.of(ordinal))

describe('the queue of a stopping node', () => {
  it('refuses new inputs', () => {
    const pending = new PendingInputs()
    pending.close('stopping')
    expect(add(pending, 0)).toEqual({ taken: false, reason: 'stopping' })
  })

  it('drops no input that another node may have', () => {
    const pending = new PendingInputs()
    add(pending, 0)
    pending.select(1000, [])
    add(pending, 1)
    expect(pending.dropUnselected().map(({ ordinal }) => ordinal)).toEqual([1])
    expect(pending.size).toBe(1)
  })
})

describe('a drain', () => {
  /** Returns the virtual time after which the rest was dropped. */
  async function drain(untilMs: {
    answered?: number
    signed?: number
    quorum?: number
    replied?: number
  }): Promise<number> {
    const { answered = 0, signed = 0, replied = 0, quorum = Number.POSITIVE_INFINITY } = untilMs
    let nowMs = 0
    const clock = vi.spyOn(performance, 'now').mockImplementation(() => nowMs)
    onTestFinished(() => clock.mockRestore())
    const users = {
      close: () => expect(nowMs).toBe(Math.min(replied, quorum, REPLIES_MS)),
      dropUnproposed: () => 0,
      get owesAnswers() {
        return nowMs < answered
      }
    }
    const proofs = {
      get isSending() {
        return nowMs < signed
      }
    }
    // Each poll of the peers takes a second.
    const validators = () => {
      nowMs += 1000
      return nowMs < quorum ? [USER] : []
    }
    const webhooks = {
      stop: async (endMs: number) => expect([nowMs, endMs]).toEqual([0, DRAIN_MS]),
      get needsIntake() {
        return nowMs < replied
      }
    }
    const rest = { webhooks, signal: new AbortController().signal, log: pino({ level: 'silent' }) }
    await drainInputs({ users, proofs, peers: { validators }, driver: { quorum: 2, isValidator: true }, ...rest })
    return nowMs
  }

  it.each([
    ['is over immediately if nobody waits', {}, 0],
    ['waits for answers', { answered: 3000 }, 3000],
    ['waits for the signatures of outputs', { signed: 3000 }, 3000],
    ['ends with the quorum', { answered: 60_000, quorum: 2000 }, 2000],
    ["closes the intake only after a webhook's reply", { replied: 2000 }, 2000],
    ['keeps it open for no reply that cannot run', { replied: 60_000, quorum: 2000 }, 2000],
    ['takes no longer because of a webhook', { replied: 60_000, answered: 60_000 }, DRAIN_MS],
    ['is bounded in time', { answered: 60_000 }, DRAIN_MS]
  ])('%s', async (_, untilMs, expectedMs) => {
    expect(await drain(untilMs)).toBe(expectedMs)
  })
})

it('a client knows that the requests which a stopped node has not read had no effect', async () => {
  let count = 0
  const sender = { publicKey: USER, challenge: 'cd'.repeat(32), send: () => count++ }
  const requests = new PendingRequests()
  const giveUp = new AbortController()
  const outcomes = [0, 1, 2].map(() =>
    requests.wait(sendRequest(sender, 'request', Buffer.of()), giveUp.signal).catch(({ code }) => code)
  )
  requests.takeNotice({ notice: 'inputs_unread', input: 1, reason: 'the node stops' }, sender.challenge)
  giveUp.abort()
  expect((await Promise.all(outcomes)).map((code) => code === 'input_refused')).toEqual([false, true, true])
})

it('a request that is sent between that notice and the close had no effect either', async () => {
  const sender = { publicKey: USER, challenge: 'cd'.repeat(32), send: () => 0 }
  const requests = new PendingRequests()
  requests.takeNotice({ notice: 'inputs_unread', input: 0, reason: 'the node stops' }, sender.challenge)
  const late = requests.wait(sendRequest(sender, 'request', Buffer.of()), new AbortController().signal)
  requests.lose(new HotPocketClientError('closed', 'the node stops'))
  await expect(late).rejects.toMatchObject({ code: 'input_refused' })
})
