import { existsSync } from 'node:fs'
import { mkdir, mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pino } from 'pino'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { EMPTY_OUTPUTS_ROOT, inputsHashOf, outputsRootOf } from '../../../../src/base/codec/index.ts'
import type {
  AgreedResult,
  ExecutionResult,
  Hash,
  Ledger,
  LedgerInput,
  UserOutput
} from '../../../../src/base/model/index.ts'
import type { ExecutionOutcome } from '../../../../src/contract/index.ts'
import type { Settlement } from '../../../../src/engine/api/data.ts'
import { Lifecycle } from '../../../../src/engine/lifecycle/lifecycle.ts'
import { PendingInputs } from '../../../../src/engine/mempool/pending-inputs.ts'
import { Backlog } from '../../../../src/engine/replication/execution/backlog.ts'
import { Executor } from '../../../../src/engine/replication/execution/executor.ts'
import type { ExecutorOptions } from '../../../../src/engine/replication/execution/executor-options.ts'
import { FastForward, type FastForwardOptions } from '../../../../src/engine/replication/execution/fast-forward.ts'
import { findUncommittedRun } from '../../../../src/engine/replication/execution/resume.ts'
import { StateRepair, type StateRepairOptions } from '../../../../src/engine/replication/execution/state-repair.ts'
import { CoordinatedRestart, StartRequests } from '../../../../src/engine/run/coordinated-restart.ts'
import { LedgerStoreError } from '../../../../src/storage/ledger/index.ts'
import { StateError } from '../../../../src/storage/state/index.ts'

const USER = 'ab'.repeat(32)
const hashOf = (seq: number): Hash => seq.toString(16).padStart(64, '0')
/** The state after the execution of ledger `seq`. */
const rootAfter = (seq: number): Hash => `5${hashOf(seq).slice(1)}`
const answerOf = (seq: number): UserOutput[] => [{ user: USER, content: Buffer.from(`answer ${seq}`) }]

/**
 * Ledger `seq`, which agrees on what the execution of the one before came to.
 *
 * @param executed the last ledger before it that was executed
 */
function ledgerOf(seq: number, inputs: LedgerInput[] = [], executed = seq - 1): Ledger {
  const hasOutputs = executed > 0 && executed === seq - 1
  const outputsRoot = hasOutputs ? outputsRootOf(answerOf(executed)) : EMPTY_OUTPUTS_ROOT
  const result = { status: 'ok', stateRoot: rootAfter(executed), outputsRoot, configHash: hashOf(0) }
  const header = { seq, previous: hashOf(seq - 1), timeMs: seq, inputsHash: inputsHashOf(inputs), result }
  return { hash: hashOf(seq), header, users: [USER], inputs, config: null } as unknown as Ledger
}

type Fakes = ReturnType<Rig['fakes']>

// The rig stands in for the network. Where a start continues is tested in resume.test.ts.
vi.mock('../../../../src/engine/replication/fetch/state-sources.ts', () => ({
  findRoots: (network: Fakes) => network.findRoots()
}))
vi.mock('../../../../src/engine/replication/fetch/state-copy.ts', () => ({
  async copyState(root: Hash, { network }: { network: Fakes }) {
    if (!(await network.copyState(root))) throw new Error('no peer has the state')
  }
}))
vi.mock('../../../../src/engine/replication/execution/resume.ts', () => ({
  findUncommittedRun: vi.fn(() => null),
  commitIfAgreed: () => {},
  findFirstToExecute: () => null
}))

/** A node's executor over a contract, a state and stores that exist in memory alone. */
class Rig {
  readonly ledgers = new Map<number, Ledger>()
  readonly executed: number[] = []
  readonly copied: Hash[] = []
  readonly settled: Settlement[] = []
  /** Told before the next ledger. */
  readonly certain: Settlement[] = []
  /** Told after later ones. */
  readonly late: Settlement[] = []
  readonly asked: number[] = []
  /** Ledgers whose outputs were kept after they had been skipped. */
  readonly kept = new Set<number>()
  readonly withdraw = vi.fn()
  target = 0
  committed = rootAfter(0)
  #scanned = rootAfter(0)
  executionMs = 0
  hasUsers = true
  /** What a full read of the state would find. */
  damagedFile: string | null = null
  metaDir = join(tmpdir(), 'hp-no-state')
  readonly options: ExecutorOptions
  readonly executor: Executor
  readonly fastForward: FastForward
  readonly lifecycle = new Lifecycle(tmpdir(), pino({ level: 'silent' }))
  readonly timeIfAhead = () => null
  readonly backlog = new Backlog(this, this.lifecycle.signal)
  readonly #started: Promise<void>

  constructor(options: Partial<Fakes> = {}, tip = 1) {
    const fakes = { ...this.fakes(), ...options }
    const { lifecycle, backlog } = this
    lifecycle.fail = (error) => {
      if (!lifecycle.signal.aborted) fakes.onFatal(error as Error)
    }
    const ledgers = {
      tip: () => ({ seq: backlog.newest }),
      first: () => 1,
      holdFrom: () => {},
      getGenesis: () => ({ config: fakes.genesisConfig }),
      get: async (seq: number) => ({ ledger: await fakes.readLedger(seq) }),
      link: async () => null,
      header: fakes.readHeader,
      getConfig: async () => ({ unl: [] }),
      hasOutputs: async (seq: number) => this.kept.has(seq),
      putOutputs: async (seq: number) => this.kept.add(seq),
      executions: {
        begin: async () => true,
        finish: async () => {},
        withdraw: this.withdraw,
        get: async () => ({ result: null, told: null }),
        outputs: async (_: number, root: Hash) => (root === EMPTY_OUTPUTS_ROOT ? [] : null)
      }
    }
    const parts = {
      config: { contract: {} },
      ledgers,
      state: Object.defineProperty(Object.assign(fakes.state, fakes.verifying), 'metaDir', {
        get: () => this.metaDir,
        configurable: true
      }),
      runner: { ...fakes.contract, setLimits: () => {}, stop: async () => {} },
      driver: { executed: fakes.onExecuted },
      pending: new PendingInputs(),
      network: fakes,
      peers: fakes,
      answers: this,
      backlog,
      lifecycle,
      signal: lifecycle.signal,
      log: fakes.log
    } as unknown as ExecutorOptions & FastForwardOptions & StateRepairOptions
    this.fastForward = new FastForward(parts)
    this.options = { ...parts, fastForward: this.fastForward, stateRepair: new StateRepair(parts) }
    this.executor = new Executor(this.options)
    lifecycle.onStop('execution', () => Promise.all([this.executor.stop(), this.fastForward.stop()]))
    this.close(tip, { executed: 0 })
    this.#started = this.executor.start()
  }

  fakes() {
    const rig: Rig = this
    return {
      log: pino({ level: 'silent' }),
      contract: {
        async execute({ seq }: { seq: number }) {
          if (rig.executionMs > 0) await new Promise((resolve) => setTimeout(resolve, rig.executionMs))
          rig.executed.push(seq)
          rig.#scanned = rootAfter(seq)
          return { status: 'ok', reason: null, durationMs: 0, outputs: answerOf(seq) } as unknown as ExecutionOutcome
        }
      },
      state: {
        get committedRoot() {
          return rig.committed
        },
        scan: async () => ({ root: rig.#scanned }),
        checkRoomForCommit: async () => null,
        preserve: async () => {},
        commit: async (root: Hash) => {
          rig.committed = root
        },
        rollback: async () => rig.committed
      },
      verifying: {
        undoOutsideChanges: async () => {},
        expectWrites: () => {},
        takeReplaced: () => false,
        beginVerifying: () => ({ copy: 'state', isDone: rig.damagedFile === null }),
        async findDamage(verifier: { isDone: boolean }) {
          verifier.isDone = true
          return rig.damagedFile
        },
        async repair() {
          rig.damagedFile = null
          return true
        }
      },
      readHeader: async (seq: number) => (seq < 0 ? null : (rig.ledgers.get(seq) ?? ledgerOf(seq)).header),
      readLedger: async (seq: number) => rig.ledgers.get(seq) ?? null,
      fetchOutputs: async (seq: number, _root: Hash, _signal: AbortSignal): Promise<UserOutput[] | null> => {
        rig.asked.push(seq)
        return answerOf(seq)
      },
      genesisConfig: {},
      findRoots: async (): Promise<Hash[]> => [],
      copyState: async (root: Hash) => {
        rig.copied.push(root)
        rig.committed = root
        return true
      },
      onExecuted: (_seq: number, _result: { stateRoot: Hash }): void => {},
      onFatal: (error: Error): void => {
        throw error
      }
    }
  }

  async give(settlement: Settlement): Promise<void> {
    const { seq } = settlement.ledger.header
    if (seq === this.backlog.newest) this.certain.push(settlement)
    else if (seq < (this.settled.at(-1)?.ledger.header.seq ?? 0)) this.late.push(settlement)
    else this.settled.push(settlement)
  }

  close(seq: number, { hasInput = false, executed = seq - 1, agreed = {} as Partial<AgreedResult> } = {}): void {
    const input = { kind: 'unsigned' as const, user: USER, id: hashOf(seq), content: Buffer.from('input'), untilSeq: 0 }
    const ledger = ledgerOf(seq, hasInput ? [input] : [], executed)
    Object.assign(ledger.header.result, agreed)
    this.ledgers.set(seq, ledger)
    this.executor.ledgerClosed(ledger)
  }

  closeTo(seq: number): void {
    for (let next = this.ledgers.size + 1; next <= seq; next++) this.close(next)
  }

  async waitUntilIdle(): Promise<void> {
    await this.#started
    await vi.waitFor(() => expect(this.backlog.size).toBe(0), { timeout: 20_000, interval: 5 })
  }
}

describe('a few ledgers that were missed', () => {
  it('are executed one after another, and their outputs handed out', async () => {
    const rig = new Rig()
    rig.closeTo(12)
    await rig.waitUntilIdle()
    expect(rig.executed).toEqual(Array.from({ length: 12 }, (_, index) => index + 1))
    expect(rig.settled.map(({ ledger }) => ledger.header.seq)).toEqual(rig.executed.slice(0, -1))
    expect(rig.copied).toEqual([])
    await rig.lifecycle.stop()
  })
})

describe('an execution that was late for the party line', () => {
  /** The first run of ledger 1 fails, and the network has gone on to ledger 5. */
  async function fallBehind(isAbandoned: boolean, fakes: Partial<Fakes> = {}) {
    const rig = new Rig(fakes)
    onTestFinished(() => rig.lifecycle.stop())
    const party = { isLate: true, isAbandoned }
    const outcome = { status: 'failed', reason: 'exit code 1', durationMs: 0, party } as ExecutionOutcome
    const execute = vi.spyOn(rig.options.runner, 'execute').mockResolvedValueOnce(outcome)
    const differed = vi.fn()
    rig.executor.observer = { executed: () => {}, differed }
    await vi.waitFor(() => expect(execute).toHaveBeenCalled(), { timeout: 20_000 })
    rig.closeTo(5)
    await rig.waitUntilIdle()
    expect(rig.settled).toMatchObject([1, 2, 3, 4].map((seq) => ({ status: 'ok', outputs: answerOf(seq) })))
    expect(differed).not.toHaveBeenCalled()
    expect(rig.executor.failures.streak).toBeNull()
    expect(rig.executor.partyLine.note).toMatchObject({ kind: 'late', seq: 1 })
    return { rig, execute }
  }

  it.each([true, false])('is followed by a copy, and raises no alarm (abandoned: %s)', async (isAbandoned) => {
    const { rig } = await fallBehind(isAbandoned)
    expect([rig.copied, rig.executed]).toEqual([[rootAfter(4)], [5]])
    expect(rig.withdraw).toHaveBeenCalledTimes(Number(isAbandoned))
  })

  it('runs again, to its end, if no peer has the state', async () => {
    const { rig, execute } = await fallBehind(true, { copyState: async () => false })
    expect(rig.executed).toEqual([1, 2, 3, 4, 5])
    expect(execute.mock.calls[1]).toMatchObject([{ seq: 1, isUntimed: true }])
  })
})

it('a node whose second run after a party line differs too keeps copying, and answers each ledger once', async () => {
  let hasState = false
  const rig: Rig = new Rig({
    async copyState(root) {
      if (hasState) rig.committed = root
      return hasState
    }
  })
  onTestFinished(() => rig.lifecycle.stop())
  const outcome = {
    status: 'failed',
    reason: 'exit code 1',
    durationMs: 0,
    party: { isLate: true }
  } as ExecutionOutcome
  const execute = vi.spyOn(rig.options.runner, 'execute').mockResolvedValueOnce(outcome).mockResolvedValueOnce(outcome)
  const ask = vi.spyOn(CoordinatedRestart.prototype, 'ask')
  onTestFinished(() => ask.mockRestore())
  await vi.waitFor(() => expect(execute).toHaveBeenCalled(), { timeout: 20_000 })
  rig.closeTo(5)
  await vi.waitFor(() => expect(rig.executor.diverged).not.toBeNull(), { timeout: 20_000 })
  const scrubbed = rig.executor.betweenLedgers(
    async () => expect(rig.executor.diverged).toBeNull(),
    rig.lifecycle.signal
  )
  hasState = true
  await Promise.all([scrubbed, rig.waitUntilIdle()])
  expect(execute.mock.calls.map(([{ seq }]) => seq)).toEqual([1, 1, 5])
  expect(ask.mock.calls).toEqual([[1]])
  expect([...rig.settled, ...rig.late].map(({ ledger }) => ledger.header.seq)).toEqual([1, 2, 3, 4])
})

describe('the first failure after a restart', () => {
  /** Ledger 1 was executed before the restart. Each later one runs now, and the last of them fails. */
  async function failAt(seq: number) {
    const ledger = ledgerOf(1, [], 0)
    const result = ledgerOf(2).header.result as ExecutionResult
    const resumed = { ledger, result, outputs: answerOf(1), reason: null, isSkipped: false }
    vi.mocked(findUncommittedRun).mockResolvedValueOnce(resumed)
    const rig = new Rig()
    onTestFinished(() => rig.lifecycle.stop())
    const { runner } = rig.options
    const { execute } = runner
    const failure = { status: 'failed', reason: 'exit code 1', durationMs: 0 } as ExecutionOutcome
    runner.execute = async (execution) => (execution.seq === seq ? failure : execute(execution))
    await rig.waitUntilIdle()
    rig.closeTo(seq)
    await vi.waitFor(() => expect(rig.executor.lastExecution?.status).toBe('failed'), { timeout: 20_000 })
    expect(rig.settled[0]).toMatchObject({ status: 'ok', ledger })
    expect(rig.executed).not.toContain(1)
    return rig.executor.failures.streak
  }

  it('is reported at once, although a result from before the restart was agreed', async () => {
    expect(await failAt(2)).toMatchObject({ count: 1, firstSeq: 2 })
  })

  it('is not reported if the contract has worked since', async () => {
    expect(await failAt(3)).toBeNull()
  })
})

describe('silent damage to the state', () => {
  it.each([
    ['another result', { stateRoot: hashOf(77) }],
    ['no result', { status: 'void', stateRoot: rootAfter(0) }],
    ['the state alone', { status: 'state-only', outputsRoot: EMPTY_OUTPUTS_ROOT }]
  ] as const)('is looked for when the network agrees on %s', async (_, agreed) => {
    const rig = new Rig()
    rig.damagedFile = 'db'
    rig.close(2, { agreed })
    await rig.waitUntilIdle()
    expect(rig.damagedFile).toBeNull()
    await rig.lifecycle.stop()
  })

  it('does not hide that an early answer may be false', async () => {
    const errors: string[] = []
    const log = { ...pino({ level: 'silent' }), error: (words: string) => errors.push(words) } as never
    const rig = new Rig({ log })
    onTestFinished(() => rig.lifecycle.stop())
    vi.spyOn(rig.options.state, 'repair').mockResolvedValue(false)
    await rig.waitUntilIdle()
    rig.executor.resultCertain(1, ledgerOf(2).header.result as ExecutionResult)
    rig.damagedFile = 'db'
    rig.close(2, { agreed: { stateRoot: hashOf(77) } })
    await rig.waitUntilIdle()
    expect(rig.copied).toEqual([hashOf(77)])
    expect(errors).toContainEqual(expect.stringContaining('the answers of ledger 1 may be false'))
  })

  it('is not looked for while the results agree', async () => {
    const rig = new Rig()
    rig.damagedFile = 'db'
    rig.closeTo(3)
    await rig.waitUntilIdle()
    expect(rig.damagedFile).toBe('db')
    await rig.lifecycle.stop()
  })

  it('is scrubbed between executions only, and a resident program restarts after a repair', async () => {
    const events: string[] = []
    let scrubbed: Promise<void> | undefined
    const rig: Rig = new Rig()
    await rig.waitUntilIdle()
    const { runner, stateRepair, state } = rig.options
    const { execute } = runner
    runner.execute = async (execution) => {
      scrubbed ??= rig.executor.betweenLedgers(async () => {
        await stateRepair.verify(state.beginVerifying('state'), 1)
        events.push('scrubbed')
      }, rig.lifecycle.signal)
      rig.damagedFile = 'db'
      await new Promise(setImmediate)
      events.push(`${execution.seq} continues: ${execution.continues}`)
      return execute(execution)
    }
    rig.closeTo(4)
    await rig.waitUntilIdle()
    await scrubbed
    expect(events).toEqual(['2 continues: true', 'scrubbed', '3 continues: false', '4 continues: true'])
    await rig.lifecycle.stop()
  })
})

it('the state that peers have now is copied, not the one of a ledger that they have left behind', async () => {
  const rig: Rig = new Rig({
    // The ledger that agrees on what they have comes here after their answer; one of them names what nobody agreed on.
    findRoots: async () => {
      rig.closeTo(6)
      return [rootAfter(4), hashOf(99)]
    },
    copyState: async (root) => {
      rig.copied.push(root)
      rig.committed = root
      return root === rootAfter(4)
    }
  })
  rig.committed = hashOf(98)
  rig.closeTo(3)
  await rig.waitUntilIdle()
  expect(rig.copied).toEqual([rootAfter(4)])
  expect(rig.executed).toEqual([5, 6])
  await rig.lifecycle.stop()
})

it('a ledger that is damaged on the disk before its execution is skipped', async () => {
  const rig: Rig = new Rig({
    readLedger: async (seq) => {
      if (seq === 1) throw new LedgerStoreError('damaged', 'its inputs are not those of its header')
      return rig.ledgers.get(seq) ?? null
    }
  })
  rig.closeTo(3)
  await rig.waitUntilIdle()
  expect(rig.copied).toEqual([rootAfter(2)])
  expect(rig.executed).toEqual([3])
  await rig.lifecycle.stop()
})

it('a last ledger that is damaged on the disk is waited for until it is mended, or followed by another', async () => {
  const onFatal = vi.fn()
  let reads = 0
  const rig: Rig = new Rig({
    onFatal,
    readLedger: async (seq) => {
      reads++
      if (seq === 1) throw new LedgerStoreError('damaged', 'the list of its users is missing')
      return rig.ledgers.get(seq) ?? null
    }
  })
  await vi.waitFor(() => expect(reads).toBeGreaterThan(1))
  rig.close(2)
  await rig.waitUntilIdle()
  expect(onFatal).not.toHaveBeenCalled()
  expect(rig.executed).toEqual([2])
  await rig.lifecycle.stop()
})

it('a ledger behind a damaged one is executed once that is mended', async () => {
  let isMended = false
  let reads = 0
  const rig = new Rig({
    readHeader: async (seq) => {
      reads++
      if (!isMended) throw new LedgerStoreError('damaged', 'a bit of it flipped')
      return ledgerOf(seq).header
    }
  })
  await vi.waitFor(() => expect(reads).toBeGreaterThan(0))
  expect(rig.executed).toEqual([])
  isMended = true
  await rig.waitUntilIdle()
  expect(rig.executed).toEqual([1])
})

it('trouble of the machine after an execution is no result of it', async () => {
  const onExecuted = vi.fn()
  const fatal = await new Promise<Error>((onFatal) => {
    const scan = async () => {
      throw new StateError('io', 'too many open files')
    }
    const [checkRoomForCommit, commit, rollback] = [async () => null, async () => {}, async () => rootAfter(0)]
    const state = { committedRoot: rootAfter(0), scan, checkRoomForCommit, commit, rollback, preserve: commit }
    new Rig({ state, onExecuted, onFatal })
  })
  expect(fatal.message).toBe('too many open files')
  expect(onExecuted).not.toHaveBeenCalled()
})

describe('a result that is certain before the next ledger', () => {
  const resultOf = (seq: number) => ({
    status: 'ok' as const,
    stateRoot: rootAfter(seq),
    outputsRoot: outputsRootOf(answerOf(seq)),
    configHash: hashOf(0)
  })

  it('has its outputs handed out immediately, or as soon as they are here', async () => {
    const rig = new Rig()
    rig.executionMs = 20
    rig.executor.resultCertain(1, resultOf(1))
    expect(rig.certain).toEqual([])
    await rig.waitUntilIdle()
    expect(rig.certain).toMatchObject([{ status: 'ok', ledger: { header: { seq: 1 } }, outputs: answerOf(1) }])
    rig.close(2)
    await rig.waitUntilIdle()
    expect(rig.certain.length).toBe(1)
    rig.executor.resultCertain(2, resultOf(2))
    expect(rig.certain[1]).toMatchObject({ ledger: { header: { seq: 2 } } })
    await rig.lifecycle.stop()
  })

  it('settles inputs that have no output', async () => {
    const execute = async () =>
      ({ status: 'ok', reason: null, durationMs: 0, outputs: [] }) as unknown as ExecutionOutcome
    const rig = new Rig({ contract: { execute } })
    await rig.waitUntilIdle()
    rig.close(2, { hasInput: true, executed: 0 })
    await rig.waitUntilIdle()
    rig.executor.resultCertain(2, { ...resultOf(0), outputsRoot: EMPTY_OUTPUTS_ROOT })
    expect(rig.certain).toMatchObject([{ status: 'ok', ledger: { header: { seq: 2 } }, outputs: [] }])
    await rig.lifecycle.stop()
  })

  it('says nothing of outputs that came out otherwise here', async () => {
    const rig = new Rig()
    await rig.waitUntilIdle()
    rig.executor.resultCertain(1, { ...resultOf(1), outputsRoot: hashOf(9) })
    rig.executor.resultCertain(1, { ...resultOf(1), stateRoot: hashOf(9) })
    rig.executor.resultCertain(2, resultOf(1))
    expect(rig.certain).toEqual([])
    await rig.lifecycle.stop()
  })
})

describe('many ledgers that were missed', () => {
  it('are skipped by one copy once all of them are here, their outputs handed out in order', async () => {
    const rig = new Rig()
    rig.executionMs = 5
    rig.target = 2000
    // What is fetched comes in the midst of executions.
    for (let seq = 100; seq <= 2000; seq += 100) {
      rig.closeTo(seq)
      await new Promise((resolve) => setTimeout(resolve, 20))
    }
    await rig.waitUntilIdle()
    expect(rig.copied).toEqual([rootAfter(1999)])
    expect(rig.executed.at(-1)).toBe(2000)
    expect(rig.executed.length).toBeLessThan(300)
    const seqs = rig.settled.map(({ ledger }) => ledger.header.seq)
    expect(seqs).toEqual([...seqs].sort((a, b) => a - b))
    expect(seqs.slice(-1024)).toEqual(Array.from({ length: 1024 }, (_, index) => 976 + index))
    expect(rig.asked.length).toBe(1024)
    expect(rig.late).toEqual([])
    await rig.lifecycle.stop()
  })

  it('leave nobody without the outputs of the execution that was under way', async () => {
    const rig = new Rig()
    // The slowest execution counts as the program's start, so the other one shows the speed.
    Object.defineProperty(rig, 'executionMs', { get: () => (rig.executed.length < 2 ? 2100 : 0) })
    rig.closeTo(30)
    await rig.waitUntilIdle()
    expect(rig.copied).toEqual([rootAfter(29)])
    expect(rig.executed).toEqual([1, 2, 30])
    expect(rig.settled.map(({ ledger }) => ledger.header.seq)).toEqual(Array.from({ length: 29 }, (_, i) => i + 1))
    await rig.lifecycle.stop()
  })

  it('are answered late, and only once, if no peer had their outputs at first', { timeout: 20_000 }, async () => {
    const tries = new Map<number, number>()
    const rig = new Rig({
      fetchOutputs: async (seq) => {
        tries.set(seq, (tries.get(seq) ?? 0) + 1)
        return seq % 10 === 0 && tries.get(seq) === 1 ? null : answerOf(seq)
      }
    })
    rig.closeTo(300)
    await rig.waitUntilIdle()
    await vi.waitFor(() => expect(rig.fastForward.waiting).toBe(0), { timeout: 15_000, interval: 5 })
    expect(rig.late.length).toBeGreaterThan(20)
    const seqs = [...rig.settled, ...rig.late].map(({ ledger }) => ledger.header.seq)
    expect(seqs.sort((a, b) => a - b)).toEqual(Array.from({ length: 299 }, (_, index) => index + 1))
    await rig.lifecycle.stop()
  })

  it('hold up nothing when nobody is connected who could be told', async () => {
    const rig = new Rig({ fetchOutputs: () => new Promise(() => {}) })
    rig.hasUsers = false
    rig.closeTo(500)
    await rig.waitUntilIdle()
    expect(rig.executed.at(-1)).toBe(500)
    expect(rig.fastForward.waiting).toBeGreaterThan(400)
  })

  it('do not wait for peers that never answer', { timeout: 30_000 }, async () => {
    const rig = new Rig({
      fetchOutputs: (_seq, _root, signal) =>
        new Promise((resolve) => signal.addEventListener('abort', () => resolve(null)))
    })
    rig.executionMs = 5
    rig.closeTo(2000)
    await rig.waitUntilIdle()
    expect(rig.executed.at(-1)).toBe(2000)
    expect(rig.fastForward.waiting).toBe(1024)
    // Nor does the end of the node.
    await rig.lifecycle.stop()
  })

  it('are learnt after a restart where the node stopped before it knew their outcome', async () => {
    const rig = new Rig()
    rig.closeTo(40)
    await rig.waitUntilIdle()
    for (const seq of [1, 2, 3, 5, 8]) rig.kept.add(seq)
    rig.fastForward.resume(12)
    await vi.waitFor(() => expect(rig.asked).toEqual([4, 6, 7, 9, 10, 11]))
    await vi.waitFor(() => expect(rig.late.map(({ ledger }) => ledger.header.seq)).toEqual(rig.asked))
    await rig.lifecycle.stop()
  })

  it('are given up when no peer ever has the outcome, in bounded time and with a word', async () => {
    const warned: string[] = []
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] })
    try {
      const log = { ...pino({ level: 'silent' }), warn: (words: string) => warned.push(words) } as never
      const rig = new Rig({ fetchOutputs: async () => null, log })
      rig.closeTo(30)
      await vi.advanceTimersByTimeAsync(100)
      rig.fastForward.resume(20)
      await vi.advanceTimersByTimeAsync(1000)
      expect(rig.fastForward.waiting).toBe(19)
      await vi.advanceTimersByTimeAsync(1_200_000)
      expect(rig.fastForward.waiting).toBe(0)
      expect(warned.join()).toContain('outputs of 19 ledgers from 1 to 19 are not available from any peer')
      await rig.lifecycle.stop()
    } finally {
      vi.useRealTimers()
    }
  })

  it('come before any execution right after a start, as a validator needs them to vote', async () => {
    const rig = new Rig()
    rig.target = 12
    rig.closeTo(6)
    await new Promise((resolve) => setTimeout(resolve, 100))
    expect(rig.executed).toEqual([])
    rig.closeTo(12)
    await rig.waitUntilIdle()
    expect(rig.executed).toEqual(Array.from({ length: 12 }, (_, index) => index + 1))
    await rig.lifecycle.stop()
  })

  it('are not waited for when a peer promises what never comes', async () => {
    const rig = new Rig()
    rig.target = 2 ** 52
    rig.closeTo(500)
    await rig.waitUntilIdle()
    expect(rig.copied).toEqual([rootAfter(499)])
    await rig.lifecycle.stop()
  })

  it('are skipped too when they are few, and as many come as are executed', async () => {
    const start = performance.now()
    let skippedMs = 0
    const clock = vi.spyOn(performance, 'now').mockImplementation(() => start + skippedMs)
    try {
      const rig: Rig = new Rig({
        copyState: async (root) => {
          rig.copied.push(root)
          rig.committed = root
          // The others go on meanwhile: what waits then is executed before the next copy.
          if (rig.ledgers.size < 40) rig.closeTo(rig.ledgers.size + 4)
          return true
        },
        onExecuted: (seq) => {
          if (seq < 40) rig.close(rig.ledgers.size + 1)
        }
      })
      const takeASecond = (): number => {
        skippedMs += 1000
        return 0
      }
      Object.defineProperty(rig, 'executionMs', { get: takeASecond })
      rig.closeTo(4)
      await rig.waitUntilIdle()
      // The turn between two copies doubles.
      expect(rig.copied.length).toBeGreaterThan(0)
      expect(rig.copied.length).toBeLessThan(4)
      expect(rig.executed.length).toBeLessThan(rig.ledgers.size)
      await rig.lifecycle.stop()
    } finally {
      clock.mockRestore()
    }
  })

  it('are skipped by one copy also where that mends a damaged state', async () => {
    const state = {
      committedRoot: rootAfter(0),
      scan: async () => ({ root: rootAfter(300) }),
      checkRoomForCommit: async () => null,
      preserve: async () => {},
      commit: async () => {},
      rollback: async () => {
        throw new StateError('snapshot-damaged', 'the last agreed state is damaged')
      }
    }
    const execute = async ({ seq }: { seq: number }) =>
      ({ status: seq === 1 ? 'failed' : 'ok', reason: 'exit code 1', durationMs: 0, outputs: [] }) as never
    const copied: Hash[] = []
    const copyState = async (root: Hash) => {
      copied.push(root)
      state.committedRoot = root
      return true
    }
    const rig = new Rig({ state, contract: { execute }, copyState })
    await rig.waitUntilIdle()
    rig.closeTo(300)
    await rig.waitUntilIdle()
    expect(copied).toEqual([rootAfter(299)])
    await rig.lifecycle.stop()
  })

  it('are executed when nobody has the state', async () => {
    let asked = 0
    const rig = new Rig({
      copyState: async () => {
        asked += 1
        return false
      }
    })
    rig.closeTo(300)
    await rig.waitUntilIdle()
    expect(asked).toBeGreaterThan(0)
    expect(rig.executed).toEqual(Array.from({ length: 300 }, (_, index) => index + 1))
    await rig.lifecycle.stop()
  })

  it('leave nothing of an unfinished copy on the disk, once a replay has caught up', async () => {
    const metaDir = await mkdtemp(join(tmpdir(), 'hp-fetched-'))
    onTestFinished(() => rm(metaDir, { recursive: true, force: true }))
    const fetched = join(metaDir, 'fetched')
    const rig = new Rig({
      copyState: async () => {
        await mkdir(join(fetched, 'files'), { recursive: true })
        return false
      }
    })
    rig.metaDir = metaDir
    rig.closeTo(300)
    await rig.waitUntilIdle()
    expect(existsSync(fetched)).toBe(true)
    for (let seq = 301; seq <= 320; seq++) {
      rig.close(seq)
      await rig.waitUntilIdle()
    }
    expect(existsSync(fetched)).toBe(false)
    await rig.lifecycle.stop()
  })

  it('are copied at the newest ledger when peers went on before the first question', async () => {
    const wanted: Hash[] = []
    const rig: Rig = new Rig({
      copyState: async (root) => {
        wanted.push(root)
        if (wanted.length < 3) rig.closeTo(rig.ledgers.size + 1)
        else rig.committed = root
        return wanted.length === 3
      }
    })
    rig.closeTo(400)
    await rig.waitUntilIdle()
    expect(wanted).toEqual([rootAfter(399), rootAfter(400), rootAfter(401)])
    expect(rig.executed.at(-1)).toBe(402)
    await rig.lifecycle.stop()
  })

  it('do not hold up the end of the node', async () => {
    const rig = new Rig()
    rig.target = 2 ** 52
    rig.closeTo(500)
    await vi.waitFor(() => expect(rig.backlog.next).not.toBeNull())
    await rig.lifecycle.stop()
    expect(rig.backlog.size).toBeGreaterThan(0)
  })
})

it('a copy that the end of the node cuts off is not tried again', async () => {
  let cutOff = (): void => {}
  const state = {
    committedRoot: rootAfter(9),
    scan: vi.fn(),
    checkRoomForCommit: vi.fn(),
    preserve: vi.fn(),
    commit: vi.fn(),
    rollback: vi.fn()
  }
  const copyState = vi.fn(() => new Promise<boolean>((resolve) => (cutOff = () => resolve(false))))
  const rig = new Rig({ state, copyState })
  await vi.waitFor(() => expect(rig.executor.diverged).not.toBeNull())
  const stopping = rig.lifecycle.stop()
  cutOff()
  await stopping
  expect(copyState).toHaveBeenCalledOnce()
})

describe('a ledger without inputs', () => {
  it('is not executed when it follows one with inputs: it is there to agree on their result', async () => {
    const executed: [number, Hash][] = []
    const rig = new Rig({ onExecuted: (seq, { stateRoot }) => executed.push([seq, stateRoot]) })
    rig.close(2, { hasInput: true })
    rig.close(3)
    rig.close(4, { executed: 2 })
    rig.close(5)
    await rig.waitUntilIdle()
    expect(rig.executed).toEqual([1, 2, 4, 5])
    // Its result is the state that it has agreed on.
    expect(executed[2]).toEqual([3, rootAfter(2)])
    await rig.lifecycle.stop()
  })
})

describe('slow executions', () => {
  it('are skipped sooner than quick ones', { timeout: 30_000 }, async () => {
    for (const [executionMs, copies] of [
      [1, []],
      [60, [rootAfter(119)]]
    ] as const) {
      const rig = new Rig()
      rig.executionMs = executionMs
      rig.closeTo(20)
      await rig.waitUntilIdle()
      rig.closeTo(120)
      await rig.waitUntilIdle()
      expect(rig.copied).toEqual(copies)
      await rig.lifecycle.stop()
    }
  })

  it('do not include the start of an adapted server, which each copy would make necessary again', async () => {
    let nowMs = performance.now()
    const clock = vi.spyOn(performance, 'now').mockImplementation(() => nowMs)
    const coordinatedRestarts = new Set<number>()
    const findDue = vi.spyOn(CoordinatedRestart.prototype, 'findDue')
    findDue.mockImplementation(async ({ header }) => (coordinatedRestarts.has(header.seq) ? 'common' : undefined))
    onTestFinished(() => {
      clock.mockRestore()
      findDue.mockRestore()
    })
    const rig = new Rig({ genesisConfig: { interface: 'hotpocket' } })
    const { runner } = rig.options
    const { execute } = runner
    let runsServer = false
    Object.assign(runner, {
      needsCoordinatedRestart: true,
      execute(execution: Parameters<typeof execute>[0]) {
        nowMs += 10
        runsServer &&= execution.continues === true && !execution.renews
        if (!runsServer && !execution.renews && rig.ledgers.get(execution.seq)!.inputs.length > 0) {
          runsServer = true
          // The servers of the other nodes run already, so they close a ledger each second meanwhile.
          nowMs += 20_000
          rig.closeTo(rig.ledgers.size + 20)
        }
        return execute(execution)
      }
    })
    const request = async () => {
      rig.closeTo(rig.ledgers.size + 2)
      await rig.waitUntilIdle()
      rig.close(rig.ledgers.size + 1, { hasInput: true })
      await rig.waitUntilIdle()
    }
    const startCommonly = async () => {
      coordinatedRestarts.add(rig.ledgers.size + 1)
      rig.close(rig.ledgers.size + 1, { hasInput: true })
      await rig.waitUntilIdle()
    }
    await request()
    await startCommonly()
    await request()
    expect(rig.copied).toEqual([])

    for (const [index, follow] of [request, startCommonly].entries()) {
      nowMs += 60_000
      // Replaying these would take longer than a start.
      rig.closeTo(rig.ledgers.size + 2500)
      await rig.waitUntilIdle()
      expect(rig.copied).toHaveLength(index + 1)
      await follow()
      await request()
      expect(rig.copied).toHaveLength(index + 1)
    }
    await rig.lifecycle.stop()
  })
})

describe('a node that returns with a new adapted server', () => {
  /** Returns a function that has the last ledger outvoted, and the ledgers for which that was reported. */
  async function openReturned() {
    const rig = new Rig({ genesisConfig: { interface: 'hotpocket' } })
    const reported: number[] = []
    const ask = vi.spyOn(CoordinatedRestart.prototype, 'offer').mockResolvedValue(() => ({ status: 'taken' }))
    onTestFinished(() => rig.lifecycle.stop().finally(() => vi.restoreAllMocks()))
    Object.assign(rig.options.runner, { needsCoordinatedRestart: true })
    rig.executor.observer = { executed: () => {}, differed: (seq: number) => reported.push(seq) } as never
    await rig.waitUntilIdle()
    async function outvote(): Promise<void> {
      const seq = rig.ledgers.size + 1
      rig.close(seq, { agreed: { stateRoot: rootAfter(1000 + seq) } })
      await rig.waitUntilIdle()
    }
    return { rig, reported, ask, outvote }
  }

  it('copies the agreed result without a second run or a report, until all nodes have restarted', async () => {
    const { rig, reported, ask, outvote } = await openReturned()
    await outvote()
    expect([rig.executed, rig.copied, reported]).toEqual([[1, 2], [rootAfter(1002)], []])
    expect(ask).toHaveBeenCalledOnce()

    vi.spyOn(StartRequests.prototype, 'findDue').mockResolvedValueOnce('common')
    rig.closeTo(4)
    await rig.waitUntilIdle()
    await outvote()
    expect(reported).toEqual([4])
  })

  it('reports a difference that its requests for a restart do not end', async () => {
    const { reported, outvote } = await openReturned()
    for (let count = 0; count < 7; count++) await outvote()
    expect(reported).toEqual([7])
  })
})

it('needs nobody for an agreed state that is the one before the execution', async () => {
  const rig = new Rig({ copyState: async () => false })
  await rig.waitUntilIdle()
  rig.close(2, { executed: 0 })
  await rig.waitUntilIdle()
  // Twice the first one: it may have been this node's fault.
  expect(rig.executed).toEqual([1, 1, 2])
  expect(rig.executor.diverged).toBeNull()
  await rig.lifecycle.stop()
})

it('counts executions in a row that failed or are void, until one is agreed on', async () => {
  const isBroken = true
  const execute = async ({ seq }: { seq: number }) => {
    const outcome = { durationMs: 0, outputs: isBroken ? [] : answerOf(seq) }
    return { ...outcome, status: isBroken ? 'failed' : 'ok', reason: isBroken ? 'exit code 1' : null } as never
  }
  // What the contract leaves is what the next ledger agrees on.
  const rig = new Rig({ contract: { execute } })
  await rig.waitUntilIdle()
  expect(rig.executor.failures.streak).toEqual({ count: 1, firstSeq: 1, lastSeq: 1, reason: 'exit code 1' })
  await rig.lifecycle.stop()
})

it('names the cause of a void execution: the own failure, or that the nodes did not agree', async () => {
  for (const [own, reason] of [
    [null, 'void: the nodes did not agree on a result'],
    ['exit code 1', 'exit code 1']
  ] as const) {
    const execute = async ({ seq }: { seq: number }) => {
      const cause = seq === 1 ? own : null
      return { status: cause === null ? 'ok' : 'failed', reason: cause, durationMs: 0, outputs: [] } as never
    }
    const rig = new Rig({ contract: { execute } })
    await rig.waitUntilIdle()
    const { header, ...rest } = ledgerOf(2, [], 0)
    rig.executor.ledgerClosed({ ...rest, header: { ...header, result: { ...header.result, status: 'void' } } })
    await rig.waitUntilIdle()
    expect(rig.settled).toMatchObject([{ status: 'void', ledger: { header: { seq: 1 } } }])
    expect(rig.executor.failures.streak).toEqual({ count: 1, firstSeq: 1, lastSeq: 1, reason })
    await rig.lifecycle.stop()
  }
})

it('goes on from the genesis when its state had to be copied', async () => {
  const onExecuted = vi.fn()
  const rig = new Rig({ onExecuted }, 0)
  rig.committed = hashOf(98)
  await rig.waitUntilIdle()
  expect(rig.copied).toEqual([rootAfter(0)])
  expect(onExecuted.mock.calls).toMatchObject([[0, { stateRoot: rootAfter(0) }]])
})

it.each([null, new Error('a fault')])(
  'an interrupted execution has no result, and counts after a fault: %s',
  async (fault) => {
    const onExecuted = vi.fn()
    const execute = async () => {
      void rig.lifecycle.stop(fault)
      return { status: 'failed', reason: 'killed', durationMs: 0, outputs: [] } as never
    }
    const rig: Rig = new Rig({ contract: { execute }, onExecuted })
    await rig.lifecycle.stopped
    expect(onExecuted).not.toHaveBeenCalled()
    expect(rig.withdraw).toHaveBeenCalledTimes(fault === null ? 1 : 0)
  }
)

describe('a state that is agreed without the outputs of this node', () => {
  const genesisConfig = { interface: 'hotpocket' }
  const STATE_ONLY = { status: 'state-only', outputsRoot: EMPTY_OUTPUTS_ROOT } as const
  const OTHER_OUTPUTS = { outputsRoot: hashOf(99) }

  async function settle(agreed: Partial<AgreedResult>, fakes: Partial<Fakes> = { genesisConfig }): Promise<Rig> {
    const rig = new Rig(fakes)
    await rig.waitUntilIdle()
    rig.close(2, { agreed })
    await rig.waitUntilIdle()
    await rig.lifecycle.stop()
    return rig
  }

  it('is committed without a second run or a copy, and no outputs go out', async () => {
    const rig = await settle(STATE_ONLY)
    expect(rig).toMatchObject({ executed: [1, 2], copied: [], asked: [], committed: rootAfter(1) })
    expect(rig.settled).toEqual([{ status: 'state-only', ledger: rig.ledgers.get(1), stateRoot: rootAfter(1) }])
    expect(rig.executor.isInAgreement).toBe(true)
  })

  it('is copied by a node with another state, whose users are told too', async () => {
    const rig = await settle({ ...STATE_ONLY, stateRoot: hashOf(98) })
    expect(rig.copied).toEqual([hashOf(98)])
    expect(rig.settled).toMatchObject([{ status: 'state-only', stateRoot: hashOf(98) }])
  })

  it('is kept when other outputs are agreed, which are fetched', async () => {
    expect(await settle(OTHER_OUTPUTS)).toMatchObject({ executed: [1, 2], copied: [], asked: [1] })
  })

  it('is rolled back under fdlist, which agrees on whole results only', async () => {
    expect((await settle(OTHER_OUTPUTS, {})).executed).toEqual([1, 1, 2])
  })
})
