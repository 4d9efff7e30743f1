import { afterEach, describe, expect, it } from 'vitest'
import type { AgreedResult, Ledger } from '../../../src/model/index.js'
import { JobClock } from '../../../src/replication/inputs/job-clock.js'
import { hashOf, RESULT, TIP } from '../consensus/helpers.js'

const DUE_MS = Date.now() - 1000
let stop: AbortController
afterEach(() => stop.abort())

function start(hasSchedule: () => boolean) {
  stop = new AbortController()
  const clock = new JobClock({ driver: { mayVote: true, inputsWaiting() {} }, hasSchedule, signal: stop.signal })
  /** `agreed` is what this ledger says of the execution before it. */
  const execute = (seq: number, agreed: AgreedResult['status'], run: 'skipped' | 'no job' | 'job due'): void => {
    const header = { networkId: TIP.networkId, seq, timeMs: DUE_MS - 1000, result: { ...RESULT, status: agreed } }
    const ledger = { header, hash: hashOf(`ledger ${seq}`), inputs: [] } as unknown as Ledger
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
