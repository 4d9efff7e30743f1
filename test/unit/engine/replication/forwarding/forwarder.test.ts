import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import type { ProposalUser } from '../../../../../src/base/model/index.ts'
import { PendingInputs } from '../../../../../src/engine/mempool/pending-inputs.ts'
import { type Forward, ForwardBook } from '../../../../../src/engine/replication/driver/forward-book.ts'
import { UserProofs } from '../../../../../src/engine/replication/driver/user-proofs.ts'
import { Forwarder } from '../../../../../src/engine/replication/forwarding/forwarder.ts'
import type { ForwardAnswer } from '../../../../../src/engine/replication/forwarding/wire.ts'
import { log, makeLedger, makeSigner, NETWORK, TestUser, textsOf } from './helpers.ts'

type Conduct = 'take' | 'refuse' | 'silent' | 'fail'

/** An observer with validators whose conduct the test chooses; timers are the test's. */
class Observer {
  readonly signer = makeSigner()
  readonly book = new ForwardBook(NETWORK, new UserProofs(NETWORK))
  readonly pending = new PendingInputs()
  readonly sent: { to: string; forward: Forward }[] = []
  readonly conduct = new Map<string, Conduct>([
    ['v1', 'take'],
    ['v2', 'take'],
    ['v3', 'take']
  ])
  users: ProposalUser[] = []
  wouldExpire = false
  abstains = false
  seq = 10
  inputBytes = 100
  listeners = 100
  /** Whom ledgers name: else everybody who was in a forward. */
  named: string[] | null = null
  readonly #known = new Set<string>()
  unl = ['v1', 'v2', 'v3']
  readonly forwarder: Forwarder

  constructor() {
    this.forwarder = new Forwarder(this.seq, this.unl, {
      networkId: NETWORK,
      signer: this.signer,
      log,
      pending: this.pending,
      users: () => this.users,
      inputBytes: () => this.inputBytes,
      listeners: () => this.listeners,
      validators: () => [...this.conduct.keys()],
      abstains: () => this.abstains,
      wouldExpire: () => this.wouldExpire,
      send: async (to, { part }, signal): Promise<ForwardAnswer> => {
        const forward = await this.book.check(this.book.open(part))
        this.sent.push({ to, forward })
        for (const { key } of forward.users) this.#known.add(key)
        const conduct = this.conduct.get(to)
        if (conduct === 'refuse') return { verdict: 'refused', reason: 'no' }
        if (conduct === 'take') return { verdict: 'taken', reason: '' }
        if (conduct === 'fail') throw new Error('broken off')
        return new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)))
      }
    })
  }

  user(): TestUser {
    return new TestUser(this.signer.publicKey)
  }

  send(user: TestUser, text: string): string {
    const id = user.send(this.pending, text)
    this.forwarder.inputsWaiting()
    return id
  }

  /** A ledger closes with these inputs. */
  close(...ids: string[]): void {
    this.seq += 1
    const ledger = makeLedger(
      this.seq,
      ids.map((id) => ({ id })),
      this.named ?? [...this.#known]
    )
    this.pending.ledgerClosed(ledger.inputs)
    this.forwarder.ledgerClosed(ledger, this.unl)
  }

  /** Since the last call: "validator: texts" of each forward with inputs that was sent. */
  async said(): Promise<string[]> {
    await vi.advanceTimersByTimeAsync(30)
    const said = this.sent.filter(({ forward }) => forward.inputs.length > 0)
    this.sent.length = 0
    return said.map(({ to, forward }) => `${to}: ${textsOf([forward]).join(' ')}`)
  }
}

let observer: Observer

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] })
  observer = new Observer()
})

afterEach(async () => {
  await observer.forwarder.stop()
  expect(vi.getTimerCount()).toBe(0)
  vi.useRealTimers()
})

describe('a validator that falls silent', () => {
  it('hands on no input that its own proposal may have brought into a ledger', async () => {
    const own = observer.signer.publicKey
    observer.unl = [...observer.unl, own]
    observer.close()
    const id = observer.send(observer.user(), 'a')
    observer.forwarder.proposing(observer.seq + 1)
    observer.abstains = true
    const later = observer.send(observer.user(), 'b')
    expect(await observer.said()).toEqual([])
    observer.close(id)
    expect(await observer.said()).toEqual(['v1: b'])
    observer.close(later)
  })
})

describe('an observer', () => {
  it('stops asking its usual validator first once that refuses, but changes at most every two seconds', async () => {
    const forward = (text: string) => {
      observer.send(observer.user(), text)
      return observer.said()
    }
    expect(await forward('a')).toEqual(['v1: a'])
    observer.conduct.set('v1', 'refuse')
    expect(await forward('b')).toEqual(['v1: b', 'v2: b'])
    await vi.advanceTimersByTimeAsync(2000)
    expect(await forward('c')).toEqual(['v1: c', 'v2: c'])
    expect(await forward('d')).toEqual(['v2: d'])
  })

  it('hands inputs to a validator in a signed forward, with the proofs of their users', async () => {
    const user = observer.user()
    const id = observer.send(user, 'a')
    await vi.advanceTimersByTimeAsync(0)
    expect(observer.sent[0]).toMatchObject({
      to: 'v1',
      forward: {
        observer: observer.signer.publicKey,
        untilSeq: 58,
        users: [{ key: user.key }],
        inputs: [{ id, user: user.key }]
      }
    })
    observer.close(id)
    expect([observer.forwarder.size, observer.pending.size]).toEqual([0, 0])
  })

  it('puts what comes within a moment into one forward, and one user into one forward at a time', async () => {
    const [ann, bob] = [observer.user(), observer.user()]
    const a1 = observer.send(ann, 'a1')
    observer.send(ann, 'a2')
    observer.send(bob, 'b1')
    observer.send(bob, 'b2')
    expect(await observer.said()).toEqual(['v1: a1', 'v1: b1 b2'])
    observer.send(ann, 'a3')
    expect(await observer.said()).toEqual([])
    observer.close(a1)
    expect(await observer.said()).toEqual(['v1: a2 a3'])
  })

  it('sends a large input alone when its user has waited longest, though others have small ones', async () => {
    const most = 1024 * 1024
    observer.inputBytes = 4 * most
    const [ann, bob] = [observer.user(), observer.user()]
    const first = observer.send(bob, 'b1')
    expect(await observer.said()).toEqual(['v1: b1'])
    observer.send(ann, 'A'.repeat(most + 1))
    observer.send(bob, 'b2')
    observer.close(first)
    const [large, small] = await observer.said()
    expect([large?.length, small]).toEqual(['v1: '.length + most + 1, 'v1: b2'])
  })

  it('goes to another validator immediately with the same forward when one refuses or does not answer', async () => {
    observer.conduct.set('v1', 'refuse')
    observer.conduct.set('v2', 'fail')
    observer.send(observer.user(), 'a')
    await vi.advanceTimersByTimeAsync(0)
    expect(observer.sent.map(({ to }) => to)).toEqual(['v1', 'v2', 'v3'])
    expect(new Set(observer.sent.map(({ forward }) => forward.hash)).size).toBe(1)
    // Who has taken the last one is asked first, who did not answer last.
    observer.sent.length = 0
    await vi.advanceTimersByTimeAsync(20)
    observer.conduct.set('v3', 'refuse')
    observer.send(observer.user(), 'b')
    expect((await observer.said()).slice(0, 3)).toEqual(['v3: b', 'v1: b', 'v2: b'])
  })

  it('asks all again after a while when none takes it', async () => {
    for (const key of observer.conduct.keys()) observer.conduct.set(key, 'refuse')
    observer.send(observer.user(), 'a')
    expect(await observer.said()).toHaveLength(3)
    observer.conduct.set('v2', 'take')
    await vi.advanceTimersByTimeAsync(250)
    expect(await observer.said()).toEqual(['v1: a', 'v2: a'])
    await vi.advanceTimersByTimeAsync(60_000)
    expect(await observer.said()).toEqual([])
  })

  it('goes to another when the one that has it is gone, or leaves the UNL', async () => {
    observer.send(observer.user(), 'a')
    expect(await observer.said()).toEqual(['v1: a'])
    observer.conduct.delete('v1')
    observer.forwarder.validatorLost('v1')
    expect(await observer.said()).toEqual(['v2: a'])
    observer.unl = ['v1', 'v3']
    observer.conduct.delete('v2')
    observer.close()
    expect(await observer.said()).toEqual(['v3: a'])
  })

  it('gives it to a second validator when ledgers close without it', async () => {
    const id = observer.send(observer.user(), 'a')
    expect(await observer.said()).toEqual(['v1: a'])
    const said: string[][] = []
    for (let count = 0; count < 10; count++) {
      observer.close()
      said.push(await observer.said())
    }
    expect(said.flat()).toEqual(['v2: a', 'v3: a'])
    expect(said.findIndex((of) => of.length > 0)).toBe(2)
    observer.close(id)
    expect(observer.forwarder.size).toBe(0)
  })

  it('gives what follows to another than the one that brought nothing into a ledger', async () => {
    const [ann, bob] = [observer.user(), observer.user()]
    const a = observer.send(ann, 'a')
    for (let count = 0; count < 3; count++) {
      expect(await observer.said()).toEqual(count === 0 ? ['v1: a'] : [])
      observer.close()
    }
    expect(await observer.said()).toEqual(['v2: a'])
    observer.close(a)
    const b = observer.send(bob, 'b')
    expect(await observer.said()).toEqual(['v2: b'])
    observer.close(b)
  })

  it('reaches twice as many validators each time, and none more while ledgers take some of it', async () => {
    for (let number = 4; number <= 20; number++) observer.conduct.set(`v${number}`, 'take')
    observer.unl = [...observer.conduct.keys()]
    const user = observer.user()
    const ids = [user.send(observer.pending, 'a'), observer.send(user, 'b')]
    const reached = async (ledgers: number) => {
      let count = 0
      for (let ledger = 0; ledger < ledgers; ledger++) {
        count += (await observer.said()).length
        observer.close()
      }
      return count + (await observer.said()).length
    }
    expect([await reached(2), await reached(1), await reached(6), await reached(12)]).toEqual([1, 1, 2, 4])
    observer.close(ids[0] as string)
    expect(await reached(23)).toBe(0)
    observer.close(ids[1] as string)
  })

  it('makes a new forward only when the last ledger that might take the old one is closed without it', async () => {
    const user = observer.user()
    const id = observer.send(user, 'a')
    observer.send(user, 'b')
    await vi.advanceTimersByTimeAsync(0)
    const hashes = () => new Set(observer.sent.map(({ forward }) => forward.hash))
    const [first] = hashes()
    while (observer.seq < 57) {
      observer.close()
      await vi.advanceTimersByTimeAsync(30)
    }
    expect(hashes()).toEqual(new Set([first]))
    expect(observer.pending.hasSelectable).toBe(false)
    observer.sent.length = 0
    observer.close()
    expect(await observer.said()).toEqual(['v1: a b'])
    expect(observer.pending.has(id)).toBe(true)
  })

  it('does not make a forward of what the very last ledger has taken', async () => {
    const id = observer.send(observer.user(), 'a')
    while (observer.seq < 57) observer.close()
    observer.close(id)
    await observer.said()
    for (let count = 0; count < 60; count++) observer.close()
    expect(await observer.said()).toEqual([])
    expect([observer.pending.size, observer.forwarder.size]).toEqual([0, 0])
  })

  it('waits for a validator, and until it has caught up', async () => {
    const all = [...observer.conduct]
    observer.conduct.clear()
    observer.send(observer.user(), 'a')
    expect(await observer.said()).toEqual([])
    observer.wouldExpire = true
    for (const [key, conduct] of all) observer.conduct.set(key, conduct)
    observer.forwarder.validatorFound('v1')
    expect(await observer.said()).toEqual([])
    observer.wouldExpire = false
    observer.close()
    expect(await observer.said()).toEqual(['v1: a'])
  })

  it('that becomes a validator holds back what a ledger may still take by the old forward, and offers nothing new', async () => {
    const [ann, bob] = [observer.user(), observer.user()]
    const a = observer.send(ann, 'a')
    expect(await observer.said()).toEqual(['v1: a'])
    observer.unl = [...observer.unl, observer.signer.publicKey]
    observer.close()
    observer.send(ann, 'a2')
    const b = observer.send(bob, 'b')
    expect(await observer.said()).toEqual([])
    const own = () => observer.pending.select(100, []).inputs.map(({ id }) => id)
    expect(own()).toEqual([b])
    while (observer.seq < 57) {
      observer.close()
      expect(own()).toEqual([b])
    }
    observer.close()
    expect(own()).toContain(a)
    // And back: what its own proposals did not bring into a ledger is handed over, not to the one that had the old forward.
    await observer.said()
    observer.unl = ['v1', 'v2', 'v3']
    observer.close(b)
    expect(await observer.said()).toEqual(['v2: a a2'])
  })

  it('on a validator that does not vote hands inputs on, and when it votes holds back what others still may take', async () => {
    observer.unl = [...observer.unl, observer.signer.publicKey]
    observer.abstains = true
    observer.close()
    const [ann, bob] = [observer.user(), observer.user()]
    const a = observer.send(ann, 'a')
    expect(await observer.said()).toEqual(['v1: a'])
    observer.abstains = false
    observer.close()
    const b = observer.send(bob, 'b')
    expect(await observer.said()).toEqual([])
    const own = () => observer.pending.select(100, []).inputs.map(({ id }) => id)
    expect(own()).toEqual([b])
    while (observer.seq < 58) {
      observer.close()
      expect(own()).toEqual([b])
    }
    observer.close()
    expect(own()).toContain(a)
  })

  it('sends a larger input alone, and no forward is larger than a ledger', async () => {
    const [ann, bob] = [observer.user(), observer.user()]
    observer.send(ann, 'a'.repeat(100))
    observer.send(bob, 'b')
    expect((await observer.said()).map((said) => said.slice(0, 5))).toEqual(['v1: a', 'v1: b'])
  })

  it('gives the list of its users to others when ledgers do not name as many as they could', async () => {
    const users = [observer.user(), observer.user(), observer.user()]
    observer.users = users.map(({ entry }) => entry).sort((a, b) => (a.key < b.key ? -1 : 1))
    observer.forwarder.usersChanged()
    const asked = async (ledgers: number) => {
      for (let count = 0; count < ledgers; count++) {
        await vi.advanceTimersByTimeAsync(0)
        observer.close()
      }
      await vi.advanceTimersByTimeAsync(0)
      return observer.sent.splice(0).map(({ to }) => to)
    }
    expect(await asked(10)).toEqual(['v1'])
    // One who is at another node too is named whatever becomes of the list.
    observer.named = [users[0]?.key as string]
    expect(await asked(2)).toEqual([])
    expect(await asked(1)).toEqual(['v2'])
    observer.listeners = 1
    expect(await asked(18)).toEqual([])
    // The next list does not begin with the one that dropped the last.
    expect(await asked(1)).toEqual(['v2'])
  })

  it('tells validators who is there: immediately, when users come and go, and before the list runs out', async () => {
    const [ann, bob] = [observer.user(), observer.user()]
    const lists = async () => {
      await vi.advanceTimersByTimeAsync(0)
      const said = observer.sent.map(({ forward }) => [forward.untilSeq, forward.users.map(({ key }) => key)])
      observer.sent.length = 0
      return said
    }
    observer.users = [ann.entry]
    observer.forwarder.usersChanged()
    expect(await lists()).toEqual([[58, [ann.key]]])
    observer.users = [ann.entry, bob.entry].sort((a, b) => (a.key < b.key ? -1 : 1))
    observer.forwarder.usersChanged()
    for (let count = 0; count < 6; count++) observer.close()
    expect(await lists()).toEqual([])
    await vi.advanceTimersByTimeAsync(1000)
    observer.close()
    expect(await lists()).toEqual([[65, [ann.key, bob.key].sort()]])
    // A list that is as it was is renewed, and outlives its validator.
    for (let count = 0; count < 31; count++) observer.close()
    expect(await lists()).toEqual([])
    observer.forwarder.validatorLost('v1')
    expect(await lists()).toEqual([[65, [ann.key, bob.key].sort()]])
    observer.close()
    expect(await lists()).toEqual([[97, [ann.key, bob.key].sort()]])
    await vi.advanceTimersByTimeAsync(1000)
    observer.users = []
    for (let count = 0; count < 4; count++) observer.close()
    expect(await lists()).toEqual([[101, []]])
    for (let count = 0; count < 100; count++) observer.close()
    expect(await lists()).toEqual([])
  })
})

describe('in a quiet network', () => {
  it('gives a forward to another validator if its carrier starts no ledger', async () => {
    observer.send(observer.user(), 'a')
    expect(await observer.said()).toEqual(['v1: a'])
    for (const expected of [[], [], ['v2: a']]) {
      observer.forwarder.noteQuietSecond()
      expect(await observer.said()).toEqual(expected)
    }
  })

  it('announces a new user without waiting for ledgers', async () => {
    for (const count of [1, 2]) {
      observer.users = [...observer.users, observer.user().entry].sort((a, b) => (a.key < b.key ? -1 : 1))
      observer.forwarder.noteQuietSecond()
      await vi.advanceTimersByTimeAsync(1000)
      expect(observer.sent.at(-1)?.forward.users).toHaveLength(count)
    }
  })
})
