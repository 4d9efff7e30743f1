import { pino } from 'pino'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { encodeLedgerRecord } from '../../../../src/base/codec/index.ts'
import { LedgersRequest } from '../../../../src/base/codec/pb/sync.ts'
import type { Ledger } from '../../../../src/base/model/index.ts'
import { closeLedger, tipOf } from '../../../../src/consensus/close-ledger.ts'
import { CatchUp, type CatchUpOptions } from '../../../../src/engine/replication/history/catch-up.ts'
import { makeConfig, makeProposal, TIP } from '../../consensus/helpers.ts'
import { GENESIS, makeChain, ZERO } from '../../storage/ledger/chain.ts'

function makeCatchUp(options: Partial<CatchUpOptions>) {
  const unused = (): never => {
    throw new Error('not expected')
  }
  return new CatchUp({
    onFailure: (error) => expect.unreachable(String(error)),
    log: pino({ level: 'silent' }),
    tip: () => 5,
    link: unused,
    peersAt: () => [],
    fetch: unused,
    adopt: unused,
    onBadLedger: unused,
    onGap: unused,
    gapPatienceMs: 0,
    ...options
  })
}

it.each([true, false])('asks for the next ledger immediately only if its votes were missed: %s', async (isMissed) => {
  let isAsked = false
  const catchUp = makeCatchUp({
    tip: () => 5,
    fetch: () => {
      isAsked = true
      throw new Error('the peer is gone')
    }
  })
  catchUp.hear(6, 'peer', isMissed)
  await catchUp.stop()
  expect(isAsked).toBe(isMissed)
})

it.each([
  [true, 30],
  [false, 300]
])('asks for a ledger whose votes are overdue (%s) after %i ms', async (isOverdue, waitMs) => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const startMs = performance.now()
  let seq = 5
  let askedMs = 0
  const catchUp = makeCatchUp({
    tip: () => seq,
    votes: { graceMs: 30, awaitsVotes: (of) => isOverdue && of === 6 },
    // biome-ignore lint/correctness/useYield: the ledger closes by votes meanwhile
    fetch: async function* () {
      askedMs = performance.now() - startMs
      seq += 1
    }
  })
  catchUp.hear(6, 'peer')
  await vi.runAllTimersAsync()
  expect(askedMs).toBe(waitMs)
})

it('does not let a false claim delay the request for a ledger that another peer really has', async () => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  let seq = 5
  const catchUp = makeCatchUp({
    tip: () => seq,
    votes: { graceMs: 30, awaitsVotes: () => true },
    // biome-ignore lint/correctness/useYield: the ledger closes by votes meanwhile
    fetch: async function* (peer) {
      if (peer === 'honest') seq += 1
    }
  })
  catchUp.hear(6, 'liar')
  await vi.advanceTimersByTimeAsync(100)
  catchUp.hear(6, 'honest')
  await vi.advanceTimersByTimeAsync(100)
  expect(seq).toBe(6)
})

it('asks a peer that left a request unanswered last for the next missed ledger too', async () => {
  let seq = 5
  const asked: string[] = []
  const catchUp = makeCatchUp({
    tip: () => seq,
    peersAt: () => ['mute', 'honest'],
    // biome-ignore lint/correctness/useYield: the ledger closes by votes meanwhile
    fetch: async function* (peer) {
      asked.push(peer)
      if (peer === 'mute') throw new Error('no answer')
      seq += 1
    }
  })
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  for (const missed of [6, 7]) {
    catchUp.hear(missed, 'honest', true)
    await vi.runAllTimersAsync()
  }
  expect(asked).toEqual(['mute', 'honest', 'honest'])
  await catchUp.stop()
})

describe('a claim of ledgers that do not exist', () => {
  it('is forgotten once its peer has nothing to show, and asked for once', async () => {
    const asked: string[] = []
    const catchUp = makeCatchUp({
      // biome-ignore lint/correctness/useYield: a peer that has nothing
      fetch: async function* (peer) {
        asked.push(peer)
      }
    })
    catchUp.hear(2 ** 52, 'liar')
    expect(catchUp.active).toBe(true)
    while (catchUp.target > 0) await new Promise((resolve) => setTimeout(resolve, 10))
    expect(asked).toEqual(['liar'])
    expect(catchUp.active).toBe(false)
    await catchUp.stop()
  })

  it('does not keep a node asking while consensus itself moves on', async () => {
    let seq = 5
    let asked = 0
    const catchUp = makeCatchUp({
      tip: () => seq,
      // biome-ignore lint/correctness/useYield: a peer that has nothing
      fetch: async function* () {
        asked += 1
        seq += 1
      }
    })
    catchUp.hear(2 ** 52, 'liar')
    while (catchUp.target > 0) await new Promise((resolve) => setTimeout(resolve, 10))
    expect(asked).toBe(1)
    await catchUp.stop()
  })
})

it('asks for what it hears of in the moment in which it has caught up', async () => {
  const asked: string[] = []
  let seq = 5
  let isTold = false
  const catchUp = makeCatchUp({
    tip: () => {
      if (seq === 6 && !isTold) {
        isTold = true
        queueMicrotask(() => catchUp.hear(9, 'next'))
      }
      return seq
    },
    // biome-ignore lint/correctness/useYield: a peer that has nothing
    fetch: async function* (peer) {
      asked.push(peer)
    }
  })
  catchUp.hear(6, 'first')
  // Consensus closes it before it is fetched.
  seq = 6
  while (asked.length === 0) await new Promise((resolve) => setTimeout(resolve, 10))
  expect(asked).toEqual(['next'])
  await catchUp.stop()
})

describe('ledgers that nobody keeps any more', () => {
  it('are told of once every peer has had nothing again and again', async () => {
    const gaps: string[] = []
    let asked = 0
    const catchUp = makeCatchUp({
      // biome-ignore lint/correctness/useYield: a peer that has pruned it
      fetch: async function* () {
        asked += 1
      },
      onGap: async (peers) => {
        gaps.push(...peers)
      }
    })
    while (gaps.length === 0) {
      catchUp.hear(900, 'far ahead')
      await new Promise((resolve) => setTimeout(resolve, 10))
    }
    expect(gaps).toEqual(['far ahead'])
    expect(asked).toBeGreaterThan(1)
    await catchUp.stop()
  })
})

it('goes on asking for ledgers of which it keeps all, since who has them may only be away', async () => {
  const gaps: string[] = []
  let asked = 0
  const catchUp = makeCatchUp({
    gapPatienceMs: 3_600_000,
    // biome-ignore lint/correctness/useYield: a peer that has pruned it
    fetch: async function* () {
      asked += 1
    },
    onGap: async (peers) => {
      gaps.push(...peers)
    }
  })
  while (asked < 5) {
    catchUp.hear(900, 'pruned')
    await new Promise((resolve) => setTimeout(resolve, 10))
  }
  expect(gaps).toEqual([])
  await catchUp.stop()
})

describe('a ledger that consensus closes while a peer sends it', () => {
  it('is no reason to blame the peer, also when it changes the UNL', async () => {
    const config = makeConfig(5)
    const [gone = ''] = config.unl.slice(-1)
    const approvals = [{ kind: 'remove-validator' as const, key: gone }]
    const list = config.unl.map((validator) => ({ ...makeProposal(validator), approvals }))
    const ledger: Ledger = closeLedger(TIP, list, config)
    expect(ledger.config?.unl.length).toBe(4)
    const { seq } = ledger.header
    const signatures = config.unl.map((validator) => ({ validator, signature: new Uint8Array(64) }))
    const certificate = { seq, round: 0, hash: ledger.hash, signatures }
    const blamed: string[] = []
    let tip = seq - 1
    // What is in force once the ledger is closed here.
    const link = vi.fn(async () => ({ link: ledger, config: ledger.config ?? config }))
    const adopt = vi.fn()
    const catchUp = makeCatchUp({
      tip: () => tip,
      fetch: async function* () {
        tip = tipOf(ledger).seq
        yield encodeLedgerRecord(ledger, certificate, config.unl)
      },
      link,
      adopt,
      onBadLedger: (_, detail) => blamed.push(detail)
    })
    catchUp.hear(seq, 'honest')
    while (catchUp.target > 0) await new Promise((resolve) => setTimeout(resolve, 10))
    expect(tip, 'the peer was asked').toBe(seq)
    expect(link, 'its record reached verification').toHaveBeenCalled()
    expect(adopt).not.toHaveBeenCalled()
    expect(blamed).toEqual([])
    await catchUp.stop()
  })
})

it('asks another peer first after one that brings a single ledger at a time, each late', async () => {
  const chain = makeChain(20)
  const records = chain.map(({ ledger, certificate }) => encodeLedgerRecord(ledger, certificate, GENESIS.config.unl))
  const asked: string[] = []
  let tip = 0
  const catchUp = makeCatchUp({
    tip: () => tip,
    link: async () => ({ link: chain[tip - 1]?.ledger ?? ZERO, config: GENESIS.config }),
    peersAt: () => ['slow', 'quick'],
    fetch: async function* (peer) {
      asked.push(peer)
      if (peer === 'quick') return yield* records.slice(tip)
      await new Promise((resolve) => setTimeout(resolve, 50))
      yield records[tip] as Uint8Array
    },
    adopt: async ({ header }) => {
      tip = header.seq
    }
  })
  catchUp.hear(20, 'quick')
  while (tip < 20) await new Promise((resolve) => setTimeout(resolve, 10))
  expect(asked).toEqual(['slow', 'quick'])
  await catchUp.stop()
})

it('does not blame a peer for the ledger after one that this node could not store', async () => {
  const blamed: string[] = []
  let offered = 0
  const catchUp = makeCatchUp({
    tip: () => 0,
    link: async () => ({ link: ZERO, config: GENESIS.config }),
    fetch: async function* () {
      for (const { ledger, certificate } of makeChain(2))
        yield encodeLedgerRecord(ledger, certificate, GENESIS.config.unl)
    },
    adopt: async () => void offered++,
    onBadLedger: (_, detail) => blamed.push(detail)
  })
  catchUp.hear(2, 'honest')
  while (catchUp.target > 0) await new Promise((resolve) => setTimeout(resolve, 10))
  await catchUp.stop()
  expect({ offered, blamed }).toEqual({ offered: 1, blamed: [] })
})

it('reads no further record from a peer while a ledger is being stored', async () => {
  const chain = makeChain(3)
  const steps: string[] = []
  let tip = 0
  const catchUp = makeCatchUp({
    tip: () => tip,
    link: async () => ({ link: chain[tip - 1]?.ledger ?? ZERO, config: GENESIS.config }),
    fetch: async function* () {
      for (const { ledger, certificate } of chain) {
        steps.push(`read ${ledger.header.seq}`)
        yield encodeLedgerRecord(ledger, certificate, GENESIS.config.unl)
      }
    },
    adopt: async ({ header }) => {
      await new Promise((resolve) => setImmediate(resolve))
      tip = header.seq
      steps.push(`stored ${tip}`)
    }
  })
  catchUp.hear(3, 'honest')
  await vi.waitUntil(() => tip === 3, { timeout: 30_000 })
  await catchUp.stop()
  expect(steps).toEqual(['read 1', 'stored 1', 'read 2', 'stored 2', 'read 3', 'stored 3'])
})

it('asks a peer that is some ledgers ahead for just those, and stores them together', async () => {
  const chain = makeChain(20)
  const [asked, tipsAtHandOver] = [[] as number[], new Set<number>()]
  let tip = 0
  const catchUp = makeCatchUp({
    tip: () => tip,
    link: async () => ({ link: chain[tip - 1]?.ledger ?? ZERO, config: GENESIS.config }),
    fetch: async function* (_, request) {
      asked.push(LedgersRequest.decode(request).count)
      for (const { ledger, certificate } of chain) yield encodeLedgerRecord(ledger, certificate, GENESIS.config.unl)
    },
    adopt: async ({ header }) => {
      tipsAtHandOver.add(tip)
      await new Promise((resolve) => setImmediate(resolve))
      tip = header.seq
    }
  })
  catchUp.hear(20, 'honest')
  await vi.waitUntil(() => tip === 20, { timeout: 30_000 })
  await catchUp.stop()
  expect({ asked, syncs: tipsAtHandOver.size }).toEqual({ asked: [20], syncs: 1 })
})

it('asks no second peer for ledgers that only its own checks make slow', async () => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const chain = makeChain(7)
  const asked: string[] = []
  let tip = 0
  const catchUp = makeCatchUp({
    tip: () => tip,
    link: async () => ({
      link: chain[tip - 1]?.ledger ?? ZERO,
      config: {
        ...GENESIS.config,
        // The check of a certificate reads this.
        get threshold() {
          vi.advanceTimersByTime(200)
          return GENESIS.config.threshold
        }
      }
    }),
    peersAt: () => ['first', 'second'],
    fetch: async function* (peer) {
      asked.push(peer)
      for (const { ledger, certificate } of chain) yield encodeLedgerRecord(ledger, certificate, GENESIS.config.unl)
    },
    adopt: async ({ header }) => {
      tip = header.seq
    }
  })
  catchUp.hear(7, 'first')
  await vi.runAllTimersAsync()
  expect({ tip, asked }).toEqual({ tip: 7, asked: ['first'] })
})
