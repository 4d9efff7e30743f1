import { describe, expect, it } from 'vitest'
import {
  decodeLedgerBody,
  decodeLedgerHeader,
  EMPTY_OUTPUTS_ROOT,
  encodeLedgerBody,
  encodeLedgerHeader,
  retryHashOf
} from '../../../src/base/codec/index.ts'
import type { ConsensusConfig, ExecutionResult, Ledger, LedgerInput } from '../../../src/base/model/index.ts'
import { carriedIn, type RequestReport, STOP_CAUSES, workOf } from '../../../src/base/model/retry.ts'
import { WIRE } from '../../../src/base/model/wire.ts'
import { wireNeededBy } from '../../../src/base/model/wire-needs.ts'
import { closeLedger, type LedgerTip, nextTip } from '../../../src/consensus/close-ledger.ts'
import { lostIn, spentIn } from '../../../src/engine/replication/execution/costs.ts'
import { stoppedIn } from '../../../src/engine/run/ledger-requests.ts'
import { checkBody } from '../../../src/storage/ledger/check.ts'
import { InputAudit } from '../../../src/storage/ledger/input-audit.ts'
import { hashOf, makeConfig, makeProposal, RESULT, TIP } from '../../unit/consensus/helpers.ts'

const BUDGET_MS = 1000
const SLOW_MS = 50
const LEDGER_MS = 10

/** One line of an input is a request. Its first word says what it does. */
const linesOf = ({ content }: LedgerInput): string[] => Buffer.from(content).toString().split('\n')

function randomOf(seed: number): (below: number) => number {
  let draws = 0
  return (below) => Number.parseInt(hashOf(`${seed} ${draws++}`).slice(0, 8), 16) % below
}

interface Ran {
  result: ExecutionResult
  ms: number
  /** The outcome of each request, if the execution is kept. */
  outcomes: [request: string, outcome: string][]
}

/** The real `closeLedger` between four validators, whose contract is a few lines. The last validator may lie. */
class Network {
  readonly config: ConsensusConfig = { ...makeConfig(4), ledgerInputBytes: 1e6, wireVersion: WIRE.newest }
  readonly ledgers: Ledger[] = []
  /** What each request's user was told, and when. */
  readonly told = new Map<string, { outcome: string; afterMs: number }>()
  lie: ((truth: ExecutionResult, work: LedgerInput[]) => ExecutionResult) | null = null
  /** Chooses the validator whose proposal misses a ledger, or none. */
  absent = (): number => -1
  isMarking = true
  /** The time after which an execution fails as `full`. By default it is that of release 0.4, which is the shortest. */
  fullMs = 2 * BUDGET_MS
  nowMs = 2000
  readonly #queues: LedgerInput[][] = [[], [], [], []]
  readonly #sentMs = new Map<string, number>()
  #tip: LedgerTip = TIP

  send(node: number, user: string, ...requests: string[]): void {
    const content = Buffer.from(requests.join('\n'))
    this.#queues[node]?.push({
      kind: 'unsigned',
      user: hashOf(user),
      id: hashOf(`${user} ${requests}`),
      content,
      untilSeq: 0
    })
    for (const request of requests) this.#sentMs.set(request, this.nowMs)
  }

  outcomes(): Record<string, string> {
    return Object.fromEntries([...this.told].map(([request, { outcome }]) => [request, outcome]))
  }

  settle(): void {
    for (let left = 5000; this.told.size < this.#sentMs.size; left--) {
      if (left === 0) throw new Error('some requests never get an outcome')
      this.close()
    }
  }

  close(): Ledger {
    const last = this.ledgers.at(-1)
    const work = last === undefined ? [] : workOf(last)
    const runs = [0, 1, 2, 3].map((node) => this.#execute(last, node))
    this.nowMs += LEDGER_MS + Math.max(...runs.map(({ ms }) => ms))
    const absent = this.absent()
    const proposals = this.config.unl.flatMap((validator, node) => {
      const truth = (runs[node] as Ran).result
      const result = node === 3 ? (this.lie?.(truth, work) ?? truth) : truth
      const proposal = makeProposal(validator, { tip: this.#tip, timeMs: this.nowMs, result })
      return node === absent ? [] : { ...proposal, inputs: this.#queues[node] as LedgerInput[] }
    })
    const ledger = closeLedger(this.#tip, proposals, this.config)
    this.#tip = nextTip(this.#tip, ledger)
    this.ledgers.push(ledger)
    for (const [node, queue] of this.#queues.entries())
      this.#queues[node] = queue.filter((input) => !ledger.inputs.includes(input))
    const { result, retry } = ledger.header
    const kept = runs.find((run) => result.status === 'ok' && run.result.stateRoot === result.stateRoot)
    const lost = retry?.repeats ? [] : work.flatMap(linesOf).map((request) => [request, result.status] as const)
    for (const [request, outcome] of kept?.outcomes ?? lost) {
      if (this.told.has(request)) throw new Error(`${request} has two outcomes`)
      this.told.set(request, { outcome, afterMs: this.nowMs - (this.#sentMs.get(request) as number) })
    }
    return ledger
  }

  #execute(ledger: Ledger | undefined, node: number): Ran {
    const work = ledger === undefined ? [] : workOf(ledger)
    const stopped = (ledger && stoppedIn(ledger)) ?? []
    const outcomes: Ran['outcomes'] = []
    let [ms, state, isPoisoned] = [0, '', false]
    const end = (suspect?: RequestReport['suspect']): Ran => {
      const fits = Math.max(1, Math.min(65_536, Math.floor(((outcomes.length + 1) * BUDGET_MS) / ms)))
      const report = this.isMarking && work.length > 0 ? { report: { fits, ...(suspect && { suspect }) } } : {}
      const failed = { status: 'failed', stateRoot: this.#tip.stateRoot, outputsRoot: EMPTY_OUTPUTS_ROOT } as const
      return { ms, outcomes, result: { ...RESULT, stateRoot: hashOf(state), ...(suspect && failed), ...report } }
    }
    for (const user of [...new Set(work.map((input) => input.user))].sort()) {
      for (const [index, request] of work
        .filter((input) => input.user === user)
        .flatMap(linesOf)
        .entries()) {
        const stop = stopped.find((each) => each.user === user && each.first <= index && index <= each.last)
        const [kind] = stop === undefined ? request.split(' ') : []
        if (ms >= this.fullMs) return end({ user, index, cause: 'full' })
        ms += kind === 'slow' ? SLOW_MS : kind === 'hang' || kind === 'edge' ? BUDGET_MS : 0
        if (kind === 'hang' || (kind === 'edge' && node % 2 === 0)) return end({ user, index, cause: 'time' })
        if (kind === 'crash' || isPoisoned) return end({ user, index, cause: 'crash' })
        isPoisoned = kind === 'poison'
        state += kind === 'random' ? `${request} ${node}` : request
        outcomes.push([request, stop?.reason.match(/budget|crashed|not run/)?.[0] ?? 'done'])
      }
    }
    return end()
  }
}

const range = (length: number): number[] => Array.from({ length }, (_, index) => index)

function withCrowd(network = new Network(), size = 20): Network {
  for (const index of range(size)) network.send(index % 3, `user ${index}`, `fine ${index}`)
  return network
}

function expectCrowdServed(network: Network, withinMs = Number.POSITIVE_INFINITY): void {
  const crowd = [...network.told].filter(([request]) => request.startsWith('fine'))
  expect(crowd.filter(([, { outcome, afterMs }]) => outcome !== 'done' || afterMs > withinMs)).toEqual([])
}

describe('a bad request costs only itself', () => {
  it.each([
    ['hang', 'budget'],
    ['crash', 'crashed'],
    ['edge', 'budget'],
    ['random', 'void']
  ])('%s', (kind, outcome) => {
    const network = withCrowd()
    network.send(0, 'bad', 'fine before')
    network.send(0, 'bad', kind)
    network.send(0, 'bad', 'fine after')
    network.settle()
    expect(network.outcomes()[kind]).toBe(outcome)
    expectCrowdServed(network, 1.3 * BUDGET_MS)
  })

  it('also within one input', () => {
    const network = new Network()
    network.send(0, 'user', 'fine 1', 'hang', 'fine 2', 'crash', 'fine 3')
    network.settle()
    expect(network.outcomes()).toMatchObject({ hang: 'budget', crash: 'crashed' })
    expectCrowdServed(network)
  })

  it('and not its neighbour, in whose turn it crashes the program', () => {
    const network = withCrowd()
    network.send(0, 'bad', 'poison')
    network.settle()
    expect(network.ledgers.some(({ header }) => header.result.status === 'failed')).toBe(true)
    expectCrowdServed(network)
  })

  it('but an input full of them ends after eight', () => {
    const network = new Network()
    network.send(0, 'bad', ...range(100).map((index) => `hang ${index}`))
    network.settle()
    const outcomes = Object.values(network.outcomes())
    expect(outcomes).toEqual([...Array(8).fill('budget'), ...Array(92).fill('not run')])
  })

  it('unless the program does not mark its requests, whatever a liar reports', () => {
    const network = withCrowd()
    network.isMarking = false
    network.lie = (truth) => ({ ...truth, report: { fits: 1 } })
    network.send(0, 'bad', 'crash')
    network.settle()
    expect(new Set(Object.values(network.outcomes()))).toEqual(new Set(['failed']))
    expect(network.ledgers.filter(({ retry }) => retry !== undefined)).toEqual([])
  })
})

describe('a ledger takes no more work than fits', () => {
  it('so a newcomer does not wait for 590 slow requests, which are all served', () => {
    const network = new Network()
    for (const index of range(590)) network.send(0, `heavy ${index}`, `slow ${index}`)
    for (const _ of range(3)) network.close()
    network.send(1, 'newcomer', 'fine')
    network.settle()
    expect(new Set(Object.values(network.outcomes()))).toEqual(new Set(['done']))
    expectCrowdServed(network, 3 * BUDGET_MS)
    expect(network.nowMs - 2000).toBeLessThan(1.2 * 590 * SLOW_MS)
  })

  it('so one input with too many is served in part, and told of the rest', () => {
    const network = withCrowd()
    network.send(0, 'heavy', ...range(590).map((index) => `slow ${index}`))
    network.settle()
    expectCrowdServed(network, 3 * BUDGET_MS)
    expect(network.outcomes()).toMatchObject({ 'slow 0': 'done', 'slow 15': 'done', 'slow 589': 'not run' })
  })
})

describe.each([
  [WIRE.retries, false],
  [WIRE.patientGroups, true]
])('under wire version %i, no honest request fails: %s', (wireVersion, isServed) => {
  const allAreDone = (network: Network, kind: string): boolean =>
    [...network.told].every(([request, { outcome }]) => !request.startsWith(kind) || outcome === 'done')

  it('if the network halts for two minutes while it isolates bad requests', () => {
    const network = withCrowd()
    network.config.wireVersion = wireVersion
    for (const index of range(3)) network.send(0, `bad ${index}`, `crash ${index}`)
    for (const _ of range(2)) network.close()
    network.nowMs += 120_000
    network.settle()
    expect(allAreDone(network, 'fine')).toBe(isServed)
  })

  it('if one ledger has taken three minutes of work', () => {
    const network = new Network()
    network.config.wireVersion = wireVersion
    network.config.execTimeoutMs = 30_000
    network.fullMs = 30_000
    for (const user of range(180))
      network.send(0, `heavy ${user}`, ...range(20).map((index) => `slow ${user} ${index}`))
    network.settle()
    expect(allAreDone(network, 'slow')).toBe(isServed)
  })
})

describe('one Byzantine validator', () => {
  it('blames no honest request', () => {
    for (const absent of [-1, 0]) {
      const network = withCrowd()
      network.absent = () => (network.ledgers.length % 3 === 0 ? -1 : absent)
      network.lie = (truth, [first]) => {
        const suspect = { user: first?.user ?? hashOf(''), index: 0, cause: 'time' } as const
        return { ...truth, status: 'failed', report: { fits: 1, suspect } }
      }
      network.send(1, 'bad', 'random')
      network.settle()
      expectCrowdServed(network)
    }
  })

  it('does not keep the others waiting behind a flood of its own', () => {
    const network = new Network()
    for (const index of range(150)) network.send(3, `bad ${index}`, `hang ${index}`)
    for (const _ of range(2)) network.close()
    withCrowd(network)
    for (const index of range(150)) network.send(3, `worse ${index}`, `hang again ${index}`)
    network.settle()
    expectCrowdServed(network, 8 * BUDGET_MS)
    // The flood itself is given up after a minute.
    expect(network.nowMs).toBeLessThan(150_000)
  })

  it.each([
    ['one flood that splits into many groups', 1],
    ['one flood after another', 10]
  ])('does not shut the others out with %s', (_, floods) => {
    const network = new Network()
    for (const flood of range(floods)) {
      for (const user of range(30))
        for (const part of range(12))
          network.send(3, `bad ${flood} ${user}`, `${part < 6 ? 'crash' : 'random'} ${flood} ${user} ${part}`)
      for (const _ of range(2)) network.close()
    }
    for (const index of range(40)) {
      network.send(index % 3, `user ${index}`, `fine ${index}`)
      for (const _ of range(5)) network.close()
      expect(network.outcomes()[`fine ${index}`]).toBe('done')
    }
  })

  it.each([
    ['bytes', 300, 10_000],
    ['users', 4500, 20]
  ])("does not shut the others out by filling a ledger's %s", (_, count, size) => {
    const network = new Network()
    for (const index of range(count)) network.send(3, `bad ${index}`, `hang ${index} `.padEnd(size, '.'))
    for (const _ of range(4)) network.close()
    for (const index of range(20)) network.send(index % 3, `user ${index}`, `fine ${index} `.padEnd(12_000, '.'))
    for (const _ of range(12)) network.close()
    expect([...network.told.keys()].filter((request) => request.startsWith('fine'))).toHaveLength(20)
    expectCrowdServed(network, 8 * BUDGET_MS)
    for (const ledger of network.ledgers) expect(() => encodeLedgerBody(ledger)).not.toThrow()
  })
})

describe('ledgers carry a bounded number of bytes', () => {
  const MIB = 1024 * 1024
  const carriedBy = ({ ledgers }: Network): number =>
    ledgers.flatMap(({ retry }) => carriedIn(retry)).reduce((sum, { content }) => sum + content.length, 0)

  it.each([
    ['150 users who crash the program', 150, 1],
    ['users who each get a group, and crash it again and again', 8, 8]
  ])('for %s', (_, users, requests) => {
    const network = new Network()
    network.config.ledgerInputBytes = 8 * MIB
    const size = Math.floor((8 * MIB) / (users * requests)) - 1
    for (const user of range(users))
      network.send(0, `bad ${user}`, ...range(requests).map((index) => `crash ${user} ${index} `.padEnd(size, '.')))
    network.settle()
    expect(carriedBy(network)).toBeLessThan((32 + 8) * 8 * MIB)
  })

  it('which a light request behind 150 crashes does not reach', () => {
    const network = withCrowd()
    for (const index of range(150)) network.send(0, `bad ${index}`, `crash ${index}`)
    network.settle()
    expectCrowdServed(network)
  })
})

describe('in random histories with a liar', () => {
  const KINDS = ['hang', 'crash', 'edge', 'random', 'poison', 'slow']

  async function play(seed: number): Promise<Network> {
    const draw = randomOf(seed)
    const network = new Network()
    network.absent = () => draw(8)
    network.lie = (truth, work) => {
      const suspect = { user: work[draw(work.length + 1)]?.user ?? hashOf(''), index: draw(2) }
      const report = { fits: 1 + draw(3) ** 10, suspect: { ...suspect, cause: STOP_CAUSES[draw(4)] ?? 'time' } }
      return draw(3) === 0 ? truth : { ...truth, status: draw(2) === 0 ? 'ok' : 'failed', report }
    }
    for (const index of range(60)) {
      const user = draw(8)
      if (draw(6) === 0) network.send(draw(4), `bad ${index}`, `${KINDS[draw(KINDS.length)]} ${index}`)
      else network.send(user % 3, `user ${user}`, `fine ${user} ${index}`)
      if (draw(5) === 0) network.close()
    }
    network.settle()
    return network
  }

  it.each(range(12))(
    'each honest request takes effect once and in order, and the audit agrees: seed %i',
    async (seed) => {
      const network = await play(seed)
      expectCrowdServed(network)
      for (const user of range(8)) {
        const order = [...network.told.keys()].filter((each) => each.startsWith(`fine ${user} `))
        const numbers = order.map((each) => Number(each.split(' ')[2]))
        expect(numbers).toEqual(numbers.toSorted((a, b) => a - b))
      }
      const audit = new InputAudit()
      for (const ledger of network.ledgers) {
        const header = decodeLedgerHeader(encodeLedgerHeader(ledger.header))
        const read = { header, hash: ledger.hash, config: null, ...decodeLedgerBody(encodeLedgerBody(ledger)) }
        expect(read.retry).toEqual(ledger.retry)
        expect(checkBody(read) ?? (await audit.check(read, network.config))).toBeNull()
      }
    }
  )
})

describe('stored ledgers', () => {
  const network = withCrowd()
  network.send(0, 'bad', 'hang')
  network.settle()
  const [taking, repeating, last] = network.ledgers as [Ledger, Ledger, Ledger]

  async function audit(...ledgers: Ledger[]): Promise<string | null> {
    const checker = new InputAudit()
    const problems: (string | null)[] = []
    for (const ledger of ledgers) problems.push(await checker.check(ledger, network.config))
    return problems.find((problem) => problem !== null) ?? null
  }

  it('charge a hang to its user alone, whose record a quick refusal does not clear', () => {
    const user = hashOf('bad')
    const result = { ...RESULT, report: { fits: 1 } }
    const failed = { ...result, report: { fits: 1, suspect: { user, index: 0, cause: 'time' as const } } }
    const costs = new Map([[user, BUDGET_MS]])
    expect([...lostIn({ ledger: taking, result: failed, costs }, repeating.header)]).toEqual([
      [user, { requests: 1, ms: BUDGET_MS, isLost: true }]
    ])
    expect(lostIn({ ledger: taking, result }, repeating.header).size).toBe(0)
    const suspect = { user: taking.users[0] as string, index: 2 ** 30, cause: 'time' as const }
    const ofJobs = { ...failed, report: { fits: 1, suspect } }
    expect(lostIn({ ledger: taking, result: ofJobs, costs }, repeating.header).size).toBe(0)
    expect(spentIn({ ledger: repeating, result }).size).toBe(20)
    expect(spentIn({ ledger: last, result }).size).toBe(0)
  })

  it('cannot have their groups changed', () => {
    const groups = repeating.retry?.groups.map((group) => ({ ...group, stops: [] })) ?? []
    expect(checkBody({ ...repeating, retry: { groups, turn: 1 } })).toMatch(/waiting inputs/)
    expect(checkBody({ ...repeating, retry: undefined })).toMatch(/waiting inputs/)
  })

  it('fail the audit if they run an input again that has taken effect', async () => {
    expect(await audit(taking, repeating, last)).toBeNull()
    const retry = {
      turn: 0,
      groups: [{ inputs: carriedIn(repeating.retry), count: 1, stops: [], untilMs: 0, credit: 0 }]
    }
    const again = (repeats: boolean): Ledger => ({
      ...last,
      retry,
      header: { ...last.header, retry: { hash: retryHashOf(retry), repeats, runs: true } }
    })
    expect(await audit(taking, repeating, again(false))).toMatch(/was not left by the ledger before/)
    expect(await audit(taking, repeating, again(true))).toMatch(/have taken effect/)
  })
})

it('a report needs the wire version of retries', () => {
  expect(wireNeededBy({ result: { ...RESULT, report: { fits: 1 } } })).toBe(WIRE.retries)
})
