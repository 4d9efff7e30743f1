import type { Call } from './history.ts'
import type { Finding } from './model.ts'
import type { HistoryOutcome } from './run.ts'

function add(counts: Map<string, number>, key: string, count = 1): void {
  counts.set(key, (counts.get(key) ?? 0) + count)
}

const list = (counts: Map<string, number>): string =>
  [...counts]
    .sort(([, a], [, b]) => b - a)
    .map(([key, count]) => `${key} ${count}`)
    .join(', ') || 'none'

const sum = (counts: Map<string, number>): number => [...counts.values()].reduce((a, b) => a + b, 0)

function labelOf({ outcome: { kind, text } }: Pick<Call, 'outcome'>): string {
  return kind === 'answered' || kind === 'refused' ? kind : `${kind} (${text})`
}

/** The first finding of each rule, and how many there are. */
export function describeFindings(findings: Finding[]): string[] {
  return [...new Set(findings.map(({ rule }) => rule))].map((rule) => {
    const alike = findings.filter((finding) => finding.rule === rule)
    return `${rule} (${alike.length}): ${alike[0]?.words}`
  })
}

/** What runs have done, so that a run that tries little does not pass for a thorough one. */
export class Totals {
  readonly #runs = new Map<string, number>()
  readonly #requests = new Map<string, number>()
  readonly #reads = new Map<string, number>()
  readonly #faults = new Map<string, number>()
  readonly #deliveries = new Map<string, number>()
  #writes = 0
  #jobs = 0
  #moves = 0

  add(variant: string, { histories, visits, webhooks, faults, moves }: HistoryOutcome): void {
    add(this.#runs, variant)
    for (const call of [...histories.flatMap(({ calls }) => calls), ...visits]) {
      add(call.isRead ? this.#reads : this.#requests, labelOf(call))
    }
    for (const [kind, count] of faults) add(this.#faults, kind, count)
    this.#writes += histories[0]?.order.length ?? 0
    this.#writes += visits.filter(({ page, outcome }) => page !== 'login' && outcome.kind === 'answered').length
    this.#jobs += histories[0]?.events?.filter((event) => event.startsWith('job:')).length ?? 0
    this.#moves += moves
    for (const { steps } of webhooks.flatMap(({ hooks }) => hooks)) {
      for (const step of steps) add(this.#deliveries, 'stop' in step ? `resumed (${step.stop})` : step.response)
    }
    if (webhooks.length > 0) add(this.#deliveries, 'replies', webhooks.at(-1)?.replies.length)
  }

  summary(): string {
    const [runs, requests, reads, faults] = [this.#runs, this.#requests, this.#reads, this.#faults].map(sum)
    return `${runs} runs of ${this.#runs.size} variants, ${requests} requests, ${reads} reads, ${faults} faults and operations`
  }

  details(): string {
    return [
      `runs: ${list(this.#runs)}`,
      `faults and operations: ${list(this.#faults)}`,
      `requests: ${list(this.#requests)}`,
      `reads: ${list(this.#reads)}`,
      `webhooks: ${list(this.#deliveries)}`,
      `${this.#writes} writes and ${this.#jobs} runs of jobs took effect, and users moved ${this.#moves} times`
    ].join('\n')
  }
}
