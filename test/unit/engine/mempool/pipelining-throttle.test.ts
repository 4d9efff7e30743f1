import { beforeEach, describe, expect, it } from 'vitest'
import { PendingInputs } from '../../../../src/engine/mempool/pending-inputs.ts'
import type { InputSource } from '../../../../src/engine/mempool/types.ts'

const KEYS = Array.from({ length: 200 }, (_, index) => index.toString(16).padStart(64, '0'))
const LEDGER_MS = 100

let nowMs = 0
let pending: PendingInputs
let ordinal = 0

function send(user: number): void {
  const proof = { expiryMs: 1, nonce: Buffer.alloc(16, user), signature: Buffer.alloc(64) }
  const source: InputSource = { user: KEYS[user] as string, proof, sessionId: '0'.repeat(64), ordinal: ordinal++ }
  expect(pending.add(source, Buffer.from([1]))).toMatchObject({ taken: true })
}

/** The users in the next proposal. */
function next(): number[] {
  return [...new Set(pending.select(1000, []).inputs.map(({ user }) => KEYS.indexOf(user)))]
}

/** A ledger with what is proposed here, and inputs of these users elsewhere; returns whose inputs of this node it has. */
function close(...others: number[]): number[] {
  const users = next()
  const inputs = [...pending.select(1000, []).inputs, ...others.map((user) => ({ user: KEYS[user] as string, id: '' }))]
  const beganMs = nowMs
  nowMs += LEDGER_MS
  pending.ledgerClosed(inputs, beganMs)
  pending.ledgerExecuted()
  return users
}

/** What part of `ms` ledgers with inputs of user 1 take, who always has one more waiting. */
function partOf(ms: number, play: (round: number) => number[]): number {
  const startMs = nowMs
  let usedMs = 0
  for (let round = 0; nowMs < startMs + ms; round++) {
    send(1)
    const beganMs = nowMs
    if (play(round).includes(1)) usedMs += nowMs - beganMs
    nowMs += pending.selectableInMs
  }
  return usedMs / (nowMs - startMs)
}

beforeEach(() => {
  nowMs = 0
  ordinal = 0
  pending = new PendingInputs({}, undefined, () => nowMs)
})

describe('a user who does not wait for answers', () => {
  it('has all the time while nobody else is there', () => {
    send(1)
    expect(partOf(20_000, () => close())).toBe(1)
  })

  it('has a third of it while somebody waits for answers, here or elsewhere', () => {
    for (const user of [2, 3]) {
      // The other one asks now and then; where it is this node's, both may share a ledger.
      const play = (round: number): number[] => {
        if (round % 8 !== 0) return close()
        if (user === 3) return close(3)
        send(2)
        return close()
      }
      partOf(2000, play)
      const part = partOf(60_000, play)
      expect(part).toBeGreaterThan(0.28)
      expect(part).toBeLessThan(0.38)
    }
  })

  it('may do so for a moment', () => {
    close(3)
    const turns = Array.from({ length: 3 }, () => {
      send(1)
      send(1)
      return close()
    })
    expect(turns).toEqual([[1], [1], [1]])
  })

  it('owes nothing for the time in which nobody else was there', () => {
    send(1)
    partOf(20_000, () => close())
    close(3)
    send(1)
    send(1)
    expect(close()).toEqual([1])
    send(1)
    expect(pending.selectableInMs).toBe(0)
  })

  it('does not keep those back who wait', () => {
    close(3)
    send(1)
    for (let round = 0; round < 20 && pending.hasSelectable; round++) {
      close()
      send(1)
    }
    expect([pending.hasSelectable, next()]).toEqual([false, []])
    const waitMs = pending.selectableInMs
    expect(waitMs).toBeGreaterThan(0)
    send(2)
    expect([pending.hasSelectable, pending.selectableInMs, next()]).toEqual([true, 0, [2]])
    nowMs += waitMs
    expect(next()).toEqual([1, 2])
  })

  it('is let in by and by, however many others ask', () => {
    let turns = 0
    for (let round = 0; round < 300; round++) {
      send(1)
      // Each asks once in three ledgers: one sends, one waits, one thinks.
      send(2 + (round % 3))
      if (close().includes(1)) turns += 1
    }
    expect(turns).toBeGreaterThan(80)
  })

  it('is another than the one who has an answer before the next ledger', () => {
    close(3)
    send(1)
    for (let round = 0; round < 40; round++) {
      expect(close()).toEqual([1])
      pending.usersAnswered()
      // Comes while the next ledger, which agrees on the answer, is being decided.
      send(1)
      nowMs += LEDGER_MS
      pending.ledgerClosed([])
      pending.ledgerExecuted()
    }
  })

  it('is let in now and then although others of his kind, at other nodes, take all that time', () => {
    close(3)
    for (let round = 0; round < 10; round++) {
      const startMs = nowMs
      for (let isIn = false; !isIn;) {
        send(1)
        // One who waits for answers, and a pipeline elsewhere whose ledgers are all that this part of the time has.
        isIn = close(...(nowMs % 300 === 0 ? [3, 4, 4] : [4, 4])).includes(1)
        expect(nowMs - startMs).toBeLessThan(1500)
      }
    }
  })

  it('is not kept back by others who do not wait either', () => {
    for (let round = 0; round < 100; round++) close(3, 3, 4, 4)
    for (let round = 0; round < 50; round++) {
      send(1)
      send(1)
      expect(close(3, 3, 4, 4)).toEqual([1])
    }
  })

  it('is not kept back for the sake of somebody who is gone', () => {
    const play = (): number[] => close()
    close(3)
    for (let round = 0; round < 20; round++) close()
    expect(partOf(20_000, play)).toBe(1)
  })
})

it('lets a user who only seems closed-loop show the truth once, so that nodes do not wait for each other', () => {
  // The pipelined share is spent, and user 9 of another node counts as closed-loop.
  for (let ledger = 0; ledger < 20; ledger++) close(8, 8, ...(ledger % 2 === 0 ? [9] : []))
  const serveOne = (user: number): void => {
    const inputs = pending.select(1000, []).inputs.filter((input) => input.user === KEYS[user])
    pending.ledgerClosed(inputs.slice(0, 1))
  }
  for (let input = 0; input < 6; input++) send(3)
  for (let ledger = 0; ledger < 3; ledger++) serveOne(3)
  pending.ledgerClosed([{ user: KEYS[9] as string, id: '' }])

  for (let input = 0; input < 6; input++) send(1)
  serveOne(1)
  expect(next()).toEqual([1])
  serveOne(1)
  expect(next()).toEqual([])
})
