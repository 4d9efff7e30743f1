/**
 * One validator's way from a due job to an agreed result, made of the real parts: the job clock, `closeLedger` with its
 * retries, the Node.js library and the node's reading of marks. Only time, processes and the other validators are faked.
 */
import { closeSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { vi } from 'vitest'
import { hasWork } from '../../../../../src/base/codec/index.ts'
import type { ExecutionResult, Ledger, LedgerInput } from '../../../../../src/base/model/index.ts'
import { BEHIND_JOBS } from '../../../../../src/base/model/jobs.ts'
import { type RequestReport, waitingIn, workOf } from '../../../../../src/base/model/retry.ts'
import { WIRE } from '../../../../../src/base/model/wire.ts'
import { closeLedger, nextTip } from '../../../../../src/consensus/close-ledger.ts'
import { RequestClock } from '../../../../../src/contract/run/marks.ts'
import { TempFiles } from '../../../../../src/contract/temp-files.ts'
import { JobClock } from '../../../../../src/engine/replication/inputs/job-clock.ts'
import { executionOf } from '../../../../../src/engine/run/run.ts'
import { type Contract, Execution } from '../../../../../src/sdk/node/execution.ts'
import { Jobs } from '../../../../../src/sdk/node/jobs.ts'
import { marks } from '../../../../../src/sdk/node/marks.ts'
import { EVENTS } from '../../../../../src/sdk/node/outputs.ts'
import { Tree } from '../../../../../src/sdk/node/tree.ts'
import { type Files, inFolders, readFiles } from '../../../../../src/sdk/testing/folders.ts'
import { hashOf, makeConfig, makeProposal, RESULT, TIP } from '../../../consensus/helpers.ts'

export const START = 2_000_000_000
export type Harm = 'hangs' | 'crashes' | 'differs'

const BUDGET_MS = 2000
const POLL_MS = 50
const CONFIG = { ...makeConfig(2), wireVersion: WIRE.newest, execTimeoutMs: 30_000, ledgerInputBytes: 1_000_000 }
const PLACE = { path: tmpdir(), bin: tmpdir() }

interface Unsettled {
  ledger: Ledger
  state: Files
  outputs: Map<string, string>
  /** One for each validator. */
  results: ExecutionResult[]
}

export class JobNetwork {
  ledgers = 0
  /** The time that consensus takes for a ledger. */
  ledgerMs = 5
  discarded = 0
  /** The values of the agreed events. */
  readonly events: string[] = []
  /** The requests that were told to wait for jobs, and those whose execution was discarded for good. */
  readonly refused: string[] = []
  readonly failed: string[] = []
  /** False plays a proposal that was made just before a job fell due, or by a node of release 0.5. */
  holdsInputs = true
  readonly #contract: Omit<Contract, 'tree'>
  #clock: JobClock
  #stop = new AbortController()
  #tip = { ...TIP, timeMs: START * 1000 }
  #state: Files = new Map()
  #last: Unsettled | null = null
  #pending: LedgerInput[] = []
  #sent = 0
  #isWanted = false
  #onHarm = (_harm: Harm): void => {}
  /** The program calls this to take time. */
  work = (_ms: number): void => {}

  constructor(contractOf: (harm: (harm: Harm) => void) => Omit<Contract, 'tree'>) {
    vi.setSystemTime(START * 1000)
    this.#contract = contractOf((harm) => this.#onHarm(harm))
    this.#clock = this.#startClock()
  }

  /** A user sends one request at a time, and sends it again if it was told to wait for jobs. */
  send(text: string): void {
    const id = hashOf(`input ${++this.#sent}`)
    this.#pending.push({ kind: 'unsigned', user: id, id, content: Buffer.from(`${text}\n`), untilSeq: 0 })
  }

  /** Closes ledgers as long as something asks for them. */
  async settle(): Promise<void> {
    const needsLedger = () => this.#last !== null && (hasWork(this.#last.ledger.header) || this.#last.ledger.retry)
    for (let count = 0; this.#isWanted || this.#pending.length > 0 || needsLedger(); count++) {
      if (count === 5000) throw new Error('the network does not come to rest')
      await this.#closeLedger()
    }
  }

  async idle(seconds: number): Promise<void> {
    const end = Date.now() + seconds * 1000
    const timer = setTimeout(() => {}, seconds * 1000)
    for (; Date.now() < end; await this.settle()) vi.advanceTimersToNextTimer()
    clearTimeout(timer)
  }

  halt(seconds: number): void {
    this.stop()
    vi.advanceTimersByTime(seconds * 1000)
    this.#stop = new AbortController()
    this.#clock = this.#startClock()
  }

  stop(): void {
    this.#stop.abort()
  }

  /** The failure of each job in the agreed state. */
  failures(): Promise<Record<string, string>> {
    return inFolders(PLACE, this.#state, 1, async () =>
      Object.fromEntries(
        [...new Jobs(0, true).list()].flatMap(({ name, failure }) => (failure ? [[name, failure]] : []))
      )
    )
  }

  #startClock(): JobClock {
    const driver = { mayVote: true, inputsWaiting: () => (this.#isWanted = true) }
    const hasSchedule = () => (this.#last?.state ?? this.#state).has('hp-jobs')
    const clock = new JobClock({
      driver,
      chain: { agreed: CONFIG },
      hasSchedule,
      takesBatches: () => true,
      signal: this.#stop.signal
    })
    clock.start()
    return clock
  }

  async #closeLedger(): Promise<void> {
    vi.advanceTimersByTime(this.ledgerMs)
    this.#isWanted = false
    this.ledgers++
    const { ticks, holdsInputs } = this.#clock.takeTurn()
    const own = holdsInputs && this.holdsInputs ? [] : this.#pending
    const inputs = [...own, ...ticks.map((tick) => ({ ...tick, untilSeq: 0 }))]
    const proposals = CONFIG.unl.map((validator, index) => ({
      ...makeProposal(validator, { tip: this.#tip, timeMs: Date.now(), result: this.#last?.results[index] ?? RESULT }),
      inputs
    }))
    const ledger = closeLedger(this.#tip, proposals, CONFIG)
    this.#tip = nextTip(this.#tip, ledger)
    this.#pending = this.#pending.filter(({ id }) => !ledger.inputs.some((input) => input.id === id))
    const previous = this.#last
    if (previous !== null) this.#conclude(previous, ledger)
    const isSkipped = !hasWork(ledger.header) && previous !== null && hasWork(previous.ledger.header)
    if (!isSkipped) await this.#execute(ledger)
    else {
      this.#last = { ledger, state: this.#state, outputs: new Map(), results: [RESULT, RESULT] }
      this.#clock.executed({ ledger, result: RESULT, isSkipped })
    }
    this.#isWanted ||= waitingIn(ledger).length > 0
  }

  #conclude({ ledger, state, outputs }: Unsettled, { header }: Ledger): void {
    const isKept = header.result.status === 'ok'
    if (isKept) this.#state = state
    else this.discarded++
    if (isKept) this.events.push(...(outputs.get(EVENTS)?.match(/(?<=").*(?=")/g) ?? []))
    for (const { user, content, kind } of header.retry?.repeats ? [] : workOf(ledger)) {
      const text = Buffer.from(content).toString().trim()
      if (kind !== 'unsigned') continue
      if (!isKept) this.failed.push(text)
      else if (outputs.get(user)?.includes(BEHIND_JOBS)) {
        this.refused.push(text)
        this.send(text)
      }
    }
  }

  async #execute(ledger: Ledger): Promise<void> {
    const execution = executionOf(ledger, CONFIG)
    const clock = new RequestClock(execution, { ms: BUDGET_MS, isSet: true })
    const fd = new TempFiles(tmpdir()).openAppend()
    let failure: RequestReport | undefined
    let differs = false
    // The program goes on after its death, but the node no longer looks.
    this.#onHarm = (harm) => {
      differs ||= harm === 'differs'
      if (harm === 'differs' || failure !== undefined) return
      while (harm === 'hangs' && clock.poll() === null) vi.advanceTimersByTime(250)
      clock.finish()
      failure = clock.report(harm === 'hangs' ? 'limit' : 'crash')
    }
    let spentMs = 0
    this.work = (ms) => {
      const polls = Math.floor((spentMs + ms) / POLL_MS) - Math.floor(spentMs / POLL_MS)
      spentMs += ms
      for (let count = 0; count < polls && failure === undefined; count++) {
        vi.advanceTimersByTime(POLL_MS)
        if (clock.poll() === null && spentMs <= CONFIG.execTimeoutMs) continue
        clock.finish()
        failure = clock.report('limit')
      }
    }
    clock.follow(fd)
    const time = `${Math.floor(execution.timeMs / 1000)}`
    const { lcl, unl, order } = execution
    const facts = { lcl, unl, order, time, pubkey: '', events: true as const, ...clock.facts(fd) }
    const inputs = new Map(execution.users.map(({ key, inputs }) => [key, Buffer.concat(inputs).toString('latin1')]))
    const job = { facts, users: [...inputs.keys()], inputOf: (user: string) => inputs.get(user) ?? '', line: null }
    const { outputs, state } = await inFolders(PLACE, this.#state, 1, async () => ({
      outputs: await new Execution(job, { ...this.#contract, tree: new Tree() }).run(),
      state: readFiles('state')
    }))
    clock.finish()
    marks.begin({})
    closeSync(fd)
    const report = failure ?? clock.report(null)
    const result: ExecutionResult = { ...RESULT, status: failure ? 'failed' : 'ok', ...(report && { report }) }
    const other = differs && failure === undefined ? { ...result, stateRoot: hashOf('other') } : result
    this.#last = { ledger, state, outputs, results: [result, other] }
    this.#clock.executed({ ledger, result, isSkipped: false, jobs: clock.jobs })
  }
}
