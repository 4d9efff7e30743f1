/**
 * The node's Prometheus metrics. The counters and histograms here are updated by events. At each scrape they are merged
 * with the process's metrics and with the values that readings.ts samples.
 */

import { Counter, collectDefaultMetrics, Gauge, Histogram, Registry } from '@prometheus-io/client'
import type { AdminSource } from '../admin-api/index.ts'
import type { NodeView } from '../node-view.ts'
import type { Activity } from './activity.ts'
import { cached } from './cached.ts'
import { createSampler, type Reading } from './readings.ts'

const PREFIX = 'hp_p2p_'
const SCRAPE_MS = 250
const BUCKETS_S = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30]

/** These collectors cannot be stopped, so all nodes of a process share them, also across restarts. */
const processMetrics = new Registry()
collectDefaultMetrics({
  register: processMetrics,
  eventLoopMonitoringPrecision: 20,
  // Its sampler cannot be turned off, and would wake an idle node ten times a second.
  eventLoopUtilizationTimeout: 2 ** 31 - 1
})
// The active handles take a walk over every socket, and names in both groups break Prometheus' rules.
for (const { name } of processMetrics.getMetricsAsArray()) {
  if (/^nodejs_(active|eventloop_utilization)_/.test(name)) processMetrics.removeSingleMetric(name)
}

/** Returns the function that renders all metrics in Prometheus' text format. */
export function createMetrics(node: NodeView, admin: AdminSource, activity: Activity): () => Promise<string> {
  const events = new Registry()
  countLedgers(events, activity)
  countVotes(events, activity)
  countExecutions(events, activity)
  countReads(events, node)
  const sample = createSampler(node, admin)
  return cached(SCRAPE_MS, async () => {
    // Each scrape gets a new registry, so that the series of departed peers disappear.
    const registry = Registry.merge([events, processMetrics])
    for (const reading of await sample()) addReading(registry, reading)
    return await registry.metrics()
  })
}

function describe(registry: Registry, name: string, help: string, ...labelNames: string[]) {
  return { name: PREFIX + name, help, labelNames, registers: [registry] }
}

const counter = (...about: Parameters<typeof describe>) => new Counter(describe(...about))
const histogram = (...about: Parameters<typeof describe>) =>
  new Histogram({ ...describe(...about), buckets: BUCKETS_S })

function addReading(registry: Registry, [name, help, value]: Reading): void {
  const series = (Array.isArray(value) ? value : [[{}, value] as const]).filter(([, each]) => each !== null)
  if (series[0] === undefined) return
  const about = describe(registry, name, help, ...Object.keys(series[0][0]))
  const metric = name.endsWith('_total') ? new Counter(about) : new Gauge(about)
  for (const [labels, each] of series) metric.inc(labels, Number(each))
}

function countLedgers(registry: Registry, activity: Activity): void {
  const closed = counter(registry, 'ledgers_closed_total', 'Ledgers that this node closed, or fetched from its peers.')
  const inputs = counter(registry, 'ledger_inputs_total', 'Inputs in ledgers, from the users of all nodes.')
  const bytes = counter(registry, 'ledger_input_bytes_total', 'Bytes of the inputs in ledgers.')
  const retries = counter(
    registry,
    'consensus_retries_total',
    'Extra rounds of voting, held because the first round on a ledger did not close it.'
  )
  const results = counter(
    registry,
    'ledger_results_total',
    'Executions by their agreed result. void: the validators did not agree, and discarded the execution. state-only: they agreed on the state, and dropped the outputs.',
    'result'
  )
  const duration = histogram(
    registry,
    'consensus_duration_seconds',
    'Time from the first proposal for a ledger until this node has stored the ledger.'
  )
  // A series must exist at zero, or `increase` misses its first event.
  for (const result of ['ok', 'failed', 'void', 'state-only']) results.inc({ result }, 0)
  activity.on('closed', ({ header }, row, { round }) => {
    closed.inc()
    inputs.inc(row.inputs)
    bytes.inc(row.inputBytes)
    retries.inc(round)
    results.inc({ result: header.result.status })
  })
  activity.on('decided', (durationMs) => duration.observe(durationMs / 1000))
}

function countVotes(registry: Registry, activity: Activity): void {
  const each = (name: string, help: string, ...labels: string[]) =>
    counter(registry, `validator_${name}_total`, help, 'validator', ...labels)
  const votes = each(
    'votes',
    "The validator's votes in the certificates of ledgers. A certificate may omit votes that arrived after the quorum."
  )
  const ledgers = each(
    'ledgers',
    "Ledgers by the validator's proposal. included: it is in the ledger. late: it is not, although the validator was connected. absent: the validator was not connected.",
    'proposal'
  )
  const proposals = each('proposals', 'Proposals that this node received from the validator.')
  const delays = each(
    'proposal_delay_seconds',
    "How long after the first proposal for the same ledger the validator's proposals arrived, in total."
  )
  const statuses = ['included', 'late', 'absent']
  const known = new Set<string>()
  activity.on('closed', (_ledger, _row, { signatures }) => {
    for (const { validator } of signatures) votes.inc({ validator })
  })
  activity.on('decided', (_durationMs, participation) => {
    for (const [validator, status] of participation) {
      if (!known.has(validator)) for (const proposal of statuses) ledgers.inc({ validator, proposal }, 0)
      known.add(validator)
      ledgers.inc({ validator, proposal: status })
    }
  })
  activity.on('proposed', (validator, delayMs) => {
    proposals.inc({ validator })
    delays.inc({ validator }, delayMs / 1000)
  })
  activity.on('removed', (validator) => {
    known.delete(validator)
    for (const metric of [votes, proposals, delays]) metric.remove({ validator })
    for (const proposal of statuses) ledgers.remove({ validator, proposal })
  })
}

function countExecutions(registry: Registry, activity: Activity): void {
  const runs = counter(registry, 'executions_total', 'Executions of the contract on this node.', 'result')
  const differences = counter(
    registry,
    'execution_differences_total',
    'Executions whose result on this node was not the agreed result.'
  )
  const duration = histogram(registry, 'execution_duration_seconds', 'Run time of an execution of the contract.')
  for (const result of ['ok', 'failed']) runs.inc({ result }, 0)
  activity.on('executed', ({ status, durationMs }) => {
    runs.inc({ result: status })
    duration.observe(durationMs / 1000)
  })
  activity.on('differed', () => differences.inc())
}

function countReads(registry: Registry, { reads }: NodeView): void {
  const unanswered = counter(registry, 'reads_unanswered_total', 'Reads that were refused, failed or were cancelled.')
  const duration = histogram(
    registry,
    'read_duration_seconds',
    'Time to answer a read, including the time in the queue.'
  )
  reads.observer = (answer) => {
    const end = duration.startTimer()
    answer.then(
      () => end(),
      () => unanswered.inc()
    )
  }
}
