import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Cluster, System } from './cluster.ts'
import { CROWD, Loads, PAUSE_MS } from './loads.ts'
import type { Figures } from './table.ts'

export type Row = 'ready' | 'idle' | 'next' | 'paused' | 'rate' | 'half' | 'steady' | 'first' | 'restart'

/** A smaller network has no quorum while a node is down. */
export const SPARING_NODES_MIN = 4
/** Both systems can keep this rate, so their latencies compare under the same load. */
const STEADY_PER_S = 2000
/** A network that has not finished its loads by then is stuck. */
const NETWORK_MAX_MS = 240_000

export interface Turn {
  system: System
  size: number
  rows: readonly Row[]
  /** Multiplies every duration. */
  scale: number
  interrupted: AbortSignal
  report(figures: Figures): void
}

/**
 * Measures one system. The rows about starting get a network of their own: a restart would leave a node cold for the
 * other rows, and after them CometBFT would have to replay all their inputs.
 */
export async function runTurn(turn: Turn): Promise<void> {
  const isAboutStart = (row: Row): boolean => row === 'first' || row === 'restart'
  if (!turn.rows.every(isAboutStart)) await withCluster(turn, measureRunning)
  if (turn.rows.some(isAboutStart)) await withCluster(turn, measureStarting)
}

async function measureRunning(turn: Turn, cluster: Cluster, loads: Loads): Promise<void> {
  const { rows, scale, report } = turn
  const wants = (...some: Row[]): boolean => some.some((row) => rows.includes(row))
  report({ readyS: await loads.start() })
  const user = await cluster.connect(0)
  if (wants('idle')) report(await loads.idle(3000 * scale, 5000 * scale))
  if (wants('next', 'paused', 'rate', 'half', 'steady')) await loads.oneByOne(user, 6000 * scale)
  if (wants('next')) {
    const { p50Ms, p99Ms, cpuMs } = await loads.oneByOne(user, 7000 * scale)
    report({ nextP50Ms: p50Ms, nextP99Ms: p99Ms, cpuMs })
  }
  if (wants('paused')) report({ pausedP50Ms: (await loads.oneByOne(user, 7000 * scale, PAUSE_MS)).p50Ms })
  if (wants('rate', 'half', 'steady')) await measureCrowd(turn, cluster, loads)
}

async function measureCrowd({ rows, scale, report }: Turn, cluster: Cluster, loads: Loads): Promise<void> {
  const crowd = await cluster.connectCrowd(CROWD)
  const inputsPerS = await loads.saturate(crowd, 3000 * scale, 8000 * scale)
  report({ inputsPerS })
  if (rows.includes('half')) {
    const { p50Ms, p99Ms } = await loads.steady(crowd, inputsPerS / 2, 6000 * scale)
    report({ halfP50Ms: p50Ms, halfP99Ms: p99Ms })
  }
  if (rows.includes('steady')) {
    const { p50Ms, p99Ms } = await loads.steady(crowd, STEADY_PER_S, 6000 * scale)
    report({ steadyP50Ms: p50Ms, steadyP99Ms: p99Ms })
  }
}

async function measureStarting({ rows, scale, report }: Turn, cluster: Cluster, loads: Loads): Promise<void> {
  await loads.start()
  // This load runs for a restart too, which then meets the same network whichever rows are chosen.
  report({ firstP50Ms: (await loads.oneByOne(await cluster.connect(0), 10_000 * scale)).p50Ms })
  if (rows.includes('restart')) report({ restartS: await loads.restart(2000 * scale) })
}

async function withCluster(turn: Turn, measure: typeof measureRunning): Promise<void> {
  const dir = await mkdtemp(join(tmpdir(), 'hp-p2p-rival-'))
  const ending = new AbortController()
  const signal = AbortSignal.any([ending.signal, turn.interrupted])
  const fail = (error: Error): void => ending.abort(error)
  const maxMs = NETWORK_MAX_MS * Math.max(1, turn.scale)
  const timer = setTimeout(fail, maxMs, new Error('the network is stuck'))
  let cluster: Cluster | undefined
  try {
    cluster = await turn.system({ dir, size: turn.size, fail })
    signal.throwIfAborted()
    await Promise.race([measure(turn, cluster, new Loads(cluster, signal)), once(signal, 'abort')])
    signal.throwIfAborted()
  } finally {
    clearTimeout(timer)
    ending.abort()
    await cluster?.stop()
    await rm(dir, { recursive: true, force: true, maxRetries: 3 })
  }
}
