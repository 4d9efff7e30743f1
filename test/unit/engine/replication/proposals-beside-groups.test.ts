import { describe, expect, it } from 'vitest'
import type { ExecutionResult, Ledger, LedgerInput } from '../../../../src/base/model/index.ts'
import { CLOCK_KEY } from '../../../../src/base/model/jobs.ts'
import { runningGroupOf, workOf } from '../../../../src/base/model/retry.ts'
import { WIRE } from '../../../../src/base/model/wire.ts'
import type { NodeConfig } from '../../../../src/config/index.ts'
import { closeLedger, nextTip } from '../../../../src/consensus/close-ledger.ts'
import { ForwardBook } from '../../../../src/engine/replication/driver/forward-book.ts'
import { UserProofs } from '../../../../src/engine/replication/driver/user-proofs.ts'
import { ForwardInbox } from '../../../../src/engine/replication/forwarding/inbox.ts'
import { JobClock } from '../../../../src/engine/replication/inputs/job-clock.ts'
import {
  ProposalSource,
  type ProposalSourceOptions
} from '../../../../src/engine/replication/inputs/proposal-source.ts'
import { UserInputs } from '../../../../src/engine/replication/inputs/user-inputs.ts'
import { ConfigDates } from '../../../../src/storage/ledger/config-dates.ts'
import { makeConfig, makeProposal, RESULT } from '../../consensus/helpers.ts'
import { log, makeSigner, makeTip, NETWORK, signInputs, TestUser } from './forwarding/helpers.ts'

const LEDGER_BYTES = 10_000
const CONFIG = { ...makeConfig(1), ledgerInputBytes: LEDGER_BYTES, wireVersion: WIRE.retries }
const SELF = CONFIG.unl[0] as string
const textOf = ({ content }: LedgerInput): string => Buffer.from(content).toString().trimEnd()

/** A lone validator with its real queue, inbox and `closeLedger`. Its contract hangs on the input `hang`. */
class Validator {
  readonly #ledgers: Ledger[] = []
  #tip = makeTip(10)
  readonly #chain = { agreed: CONFIG, dates: new ConfigDates(CONFIG) }
  readonly #users = new UserInputs({
    tip: this.#tip,
    config: { keys: { publicKey: SELF }, users: { limits: { messageBytes: LEDGER_BYTES } } } as NodeConfig,
    networkId: NETWORK,
    chain: this.#chain,
    log
  })
  readonly #inbox = new ForwardInbox({
    book: new ForwardBook(NETWORK, new UserProofs(NETWORK)),
    log,
    proposes: () => true,
    tip: () => this.#tip,
    knownFrom: 0,
    inputBytes: () => LEDGER_BYTES,
    fetch: () => Promise.reject(new Error('gone')),
    sourceOf: String,
    onInputs: () => {},
    onBadForward: () => {}
  })
  readonly jobClock = new JobClock({
    driver: { mayVote: true, inputsWaiting() {} },
    chain: { agreed: { execTimeoutMs: 30_000, minRoundtimeMs: 0, ledgerInputBytes: LEDGER_BYTES } },
    hasSchedule: () => false,
    takesBatches: () => true,
    signal: AbortSignal.abort()
  })
  readonly #source = new ProposalSource({
    jobClock: this.jobClock,
    signer: { publicKey: SELF },
    users: this.#users,
    chain: this.#chain,
    forwarding: { inbox: this.#inbox, forwarder: { proposing() {}, ledgerClosed() {} } },
    driver: { inputsWaiting() {} },
    signal: AbortSignal.abort()
  } as unknown as ProposalSourceOptions)

  get isEmpty(): boolean {
    return this.#users.pending.size === 0
  }

  send(text: string, user = new TestUser(SELF)): TestUser {
    user.send(this.#users.pending, text)
    return user
  }

  async forward(observer: ReturnType<typeof makeSigner>, text: string): Promise<void> {
    const batch = signInputs(observer, new TestUser(observer.publicKey), [text], this.#tip.seq + 60)
    expect(await this.#inbox.receive(observer.publicKey, { forward: batch })).toMatchObject({ verdict: 'taken' })
  }

  /** Returns the texts that these ledgers have taken while groups waited. */
  close(count: number): string[] {
    for (let left = count; left > 0; left--) {
      const { inputs, forwards = [] } = this.#source.compose(this.#tip.seq + 1)
      const all = [...inputs.map((input) => ({ ...input, untilSeq: 0 })), ...forwards.flatMap(({ inputs }) => inputs)]
      const proposal = { ...makeProposal(SELF, { tip: this.#tip, result: this.#execute() }), inputs: all }
      const ledger = closeLedger(this.#tip, [proposal], CONFIG)
      this.#tip = nextTip(this.#tip, ledger)
      this.#ledgers.push(ledger)
      this.#source.ledgerClosed(ledger, 0)
    }
    return this.#ledgers.slice(-count).flatMap(({ inputs, retry }) => (retry === undefined ? [] : inputs.map(textOf)))
  }

  /** Lets the last execution say when the next job is due, and returns the senders in the next proposal. */
  proposeWithJobAt(nextMs: number): string[] {
    const ledger = this.#ledgers.at(-1) as Ledger
    this.jobClock.executed({ ledger, result: RESULT, isSkipped: false, jobs: { ran: 0, nextMs } })
    const { inputs, forwards = [] } = this.#source.compose(this.#tip.seq + 1)
    return [...inputs, ...forwards.flatMap(({ inputs }) => inputs)].map(({ user }) => user)
  }

  #execute(): ExecutionResult {
    const last = this.#ledgers.at(-1)
    const bad = last && !runningGroupOf(last)?.stops.length && workOf(last).find((input) => textOf(input) === 'hang')
    if (!bad) return RESULT
    return { ...RESULT, status: 'failed', report: { fits: 100, suspect: { user: bad.user, index: 0, cause: 'time' } } }
  }
}

/** The flood's groups then wait for more ledgers than a test closes. */
function flood(validator: Validator): TestUser[] {
  const attackers = Array.from({ length: 40 }, () => validator.send('hang'))
  validator.close(1)
  return attackers
}

it('a due job gets a tick, and own and forwarded inputs wait for it', async () => {
  const validator = new Validator()
  validator.close(1)
  validator.send('own')
  await validator.forward(makeSigner(), 'forwarded')
  expect(validator.proposeWithJobAt(0)).toEqual([CLOCK_KEY])
  const senders = validator.proposeWithJobAt(Date.now() + 3_600_000)
  expect([senders.length, senders.includes(CLOCK_KEY)]).toEqual([2, false])
})

describe('while groups wait', () => {
  it('their users, whose inputs no ledger takes, do not fill the proposals', () => {
    const validator = new Validator()
    for (const attacker of flood(validator)) validator.send('more'.padEnd(LEDGER_BYTES / 2), attacker)
    validator.send('honest')
    expect(validator.close(4)).toContain('honest')
  })

  it('the later inputs of their users are taken once the group is gone', () => {
    const validator = new Validator()
    const user = validator.send('hang')
    validator.close(1)
    validator.send('later', user)
    validator.close(3)
    expect(validator.isEmpty).toBe(true)
  })

  // Every second ledger takes new inputs, so whatever alternates with each ledger always meets the same side.
  describe.each([0, 1])('after %i idle ledgers', (idle) => {
    const LARGE = 'flood'.padEnd(LEDGER_BYTES - 200)
    const SMALL = 'honest'.padEnd(201)

    function start(): Validator {
      const validator = new Validator()
      validator.close(idle)
      flood(validator)
      return validator
    }

    it("an observer's flood does not starve the validator's own users", async () => {
      const [validator, observer] = [start(), makeSigner()]
      for (let left = 8; left > 0; left--) await validator.forward(observer, LARGE)
      validator.send(SMALL)
      expect(validator.close(8)).toContain('honest')
    })

    it("an observer's flood does not starve another observer", async () => {
      const [validator, observers] = [start(), [makeSigner(), makeSigner()]]
      for (const [index, observer] of observers.entries()) {
        for (let left = 8; left > 0; left--) await validator.forward(observer, index === idle ? LARGE : SMALL)
      }
      expect(validator.close(8)).toEqual(expect.arrayContaining(['flood', 'honest']))
    })
  })
})
