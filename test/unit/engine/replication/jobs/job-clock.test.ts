import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import type { AgreedResult, Ledger } from '../../../../../src/base/model/index.ts'
import { CLOCK_KEY } from '../../../../../src/base/model/jobs.ts'
import { JobClock } from '../../../../../src/engine/replication/inputs/job-clock.ts'
import { hashOf, makeConfig, RESULT, TIP } from '../../../consensus/helpers.ts'

const DUE_MS = Date.now() - 1000
let stop: AbortController
afterEach(() => stop.abort())

function start(hasSchedule: () => boolean, takesBatches = () => true) {
  stop = new AbortController()
  const clock = new JobClock({
    driver: { mayVote: true, inputsWaiting() {} },
    chain: { agreed: makeConfig(1) },
    hasSchedule,
    takesBatches,
    signal: stop.signal
  })
  /** `agreed` is what this ledger says of the execution before it. */
  const execute = (
    seq: number,
    agreed: AgreedResult['status'],
    run: 'skipped' | 'no job' | 'job due',
    inputs: object[] = []
  ): void => {
    const header = { networkId: TIP.networkId, seq, timeMs: DUE_MS - 1000, result: { ...RESULT, status: agreed } }
    const ledger = { header, hash: hashOf(`ledger ${seq}`), inputs } as unknown as Ledger
    const jobs = run === 'job due' ? { ran: 0, nextMs: DUE_MS } : undefined
    clock.executed({ ledger, result: RESULT, isSkipped: run === 'skipped', jobs })
  }
  const propose = () => {
    const { ticks, holdsInputs } = clock.takeTurn()
    return { ticks: ticks.length, holdsInputs }
  }
  return { execute, propose }
}

describe('the job clock', () => {
  it('sends no tick while this node would reject every batch', () => {
    let takesBatches = false
    const { execute, propose } = start(
      () => true,
      () => takesBatches
    )
    execute(1, 'ok', 'job due')
    expect(propose()).toEqual({ ticks: 0, holdsInputs: false })
    takesBatches = true
    expect(propose()).toEqual({ ticks: 1, holdsInputs: true })
  })

  it("gives users the ledger after a tick's, but not the first one after a halt", () => {
    let nowMs = DUE_MS + 1000
    const clock = vi.spyOn(Date, 'now').mockImplementation(() => nowMs)
    onTestFinished(() => clock.mockRestore())
    const { execute, propose } = start(() => true)
    const tick = [{ user: CLOCK_KEY }]
    execute(1, 'ok', 'job due', tick)
    expect(propose()).toEqual({ ticks: 1, holdsInputs: false })

    stop.abort()
    const halted = start(() => true)
    const holds = [1, 2].map((seq) => {
      halted.execute(seq, 'ok', 'job due', tick)
      nowMs += 86_400_000
      return halted.propose().holdsInputs
    })
    expect(holds).toEqual([true, false])
  })

  it('holds inputs back if it executes the last ledger before a halt only when it returns', () => {
    const clock = vi.spyOn(Date, 'now').mockReturnValue(DUE_MS + 86_400_000)
    onTestFinished(() => clock.mockRestore())
    const { execute, propose } = start(() => true)
    execute(1, 'ok', 'job due', [{ user: CLOCK_KEY }])
    expect(propose()).toEqual({ ticks: 1, holdsInputs: true })
  })

  it('holds inputs back after the copy of a state with a schedule, until an execution says what is due', () => {
    let hasSchedule = false
    const { execute, propose } = start(() => hasSchedule)
    execute(1, 'ok', 'no job')
    hasSchedule = true
    execute(90, 'ok', 'skipped')
    expect(propose()).toEqual({ ticks: 0, holdsInputs: true })
    execute(91, 'ok', 'job due')
    expect(propose()).toEqual({ ticks: 1, holdsInputs: true })
  })

  it('sends no tick for a job that the copied state no longer has', () => {
    let hasSchedule = true
    const { execute, propose } = start(() => hasSchedule)
    execute(1, 'ok', 'job due')
    hasSchedule = false
    execute(90, 'ok', 'skipped')
    expect(propose()).toEqual({ ticks: 0, holdsInputs: false })
  })

  it('keeps the next time if the first execution after a start is discarded', () => {
    const { execute, propose } = start(() => true)
    execute(7, 'ok', 'job due')
    execute(8, 'void', 'skipped')
    expect(propose()).toEqual({ ticks: 1, holdsInputs: true })
  })
})
