import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Cluster, System, User } from './cluster.js'
import { Loads } from './loads.js'
import type { Figures } from './table.js'

export type Row =
  'ready' | 'idle' | 'next' | 'paused' | 'read' | 'reads' | 'rate' | 'down' | 'half' | 'steady' | 'first' | 'restart'

/** A smaller network has no quorum while a node is down. */
export const SPARING_NODES_MIN = 4
const CROWD = 50
/** Both systems can keep this rate, so their latencies compare under the same load. */
const STEADY_PER_S = 2000
const PAUSE_MS = 250
/** A network that has not finished its loads by then is stuck. */
const NETWORK_MAX_MS = 240_000

export interface Turn {
  system: System
  size: number
  delayMs?: number | undefined
  rows: readonly Row[]
  /** Multiplies every duration. */
  scale: number
  /** A network gets so much more time before it counts as stuck. */
  setupMs?: number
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
  if (wants('read', 'reads')) await measureReads(turn, cluster, loads)
  if (wants('rate', 'half', 'steady')) await measureCrowd(turn, cluster, loads)
  if (turn.delayMs !== undefined) await cluster.checkDelay?.()
  if (wants('down')) await measureDown(turn, cluster, loads, user)
  await cluster.audit?.()
}

async function measureReads({ rows, scale, report }: Turn, { connectReader }: Cluster, loads: Loads): Promise<void> {
  if (connectReader === undefined) throw new Error('this system has no reads')
  const first = await connectReader()
  const readers = [first]
  await loads.oneByOne(first, 1000 * scale)
  if (rows.includes('read')) {
    const { p50Ms, cpuMs } = await loads.oneByOne(first, 2000 * scale)
    report({ readP50Ms: p50Ms, readCpuMs: cpuMs })
  }
  if (rows.includes('reads')) {
    readers.push(...(await Promise.all(Array.from({ length: CROWD - 1 }, connectReader))))
    // A crowd makes the node start more processes for reads. However short the rows are, this waits for their first answers.
    await loads.saturate(readers, 0, 1000 * scale, 1)
    report({ readsPerS: await loads.saturate(readers, 1000 * scale, 4000 * scale, 1) })
  }
  for (const reader of readers) reader.close()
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

/** Gives means: about every other answer of CometBFT meets the dead validator's turn, so its median would be chance. */
async function measureDown({ scale, report }: Turn, cluster: Cluster, loads: Loads, user: User): Promise<void> {
  await cluster.kill(cluster.size - 1)
  await loads.oneByOne(user, 3000 * scale)
  const { meanMs, p99Ms } = await loads.oneByOne(user, 7000 * scale)
  report({ downMeanMs: meanMs, downP99Ms: p99Ms })
  report({ downPausedMeanMs: (await loads.oneByOne(user, 7000 * scale, PAUSE_MS)).meanMs })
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
  const maxMs = NETWORK_MAX_MS * Math.max(1, turn.scale) + (turn.setupMs ?? 0)
  const timer = setTimeout(fail, maxMs, new Error('the network is stuck'))
  // The nodes' helpers must outlive the nodes, which would otherwise report their loss.
  const over = new AbortController()
  signal.addEventListener('abort', () => cluster ?? over.abort(signal.reason))
  let cluster: Cluster | undefined
  try {
    cluster = await turn.system({ dir, size: turn.size, delayMs: turn.delayMs, ended: over.signal, fail })
    signal.throwIfAborted()
    await Promise.race([measure(turn, cluster, new Loads(cluster, signal)), once(signal, 'abort')])
    signal.throwIfAborted()
  } finally {
    clearTimeout(timer)
    ending.abort()
    await cluster?.stop()
    over.abort()
    await rm(dir, { recursive: true, force: true, maxRetries: 3 })
  }
}
