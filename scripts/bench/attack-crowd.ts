import { setTimeout as delay } from 'node:timers/promises'
import type { Pace } from '../../test/helpers/hostile-user.ts'
import type { AttackProcess } from './attack-process.ts'
import { usageOf } from './processes.ts'

/** The figures leave out users who have not connected within this time. */
const CONNECT_MAX_MS = 120_000
/** The interval at which connected users are counted. */
const LOOK_MS = 250
/** This many users of the crowd send inputs in the last phase. */
const ACTIVE_USERS = 20
/** For a 99th percentile there must be enough answers. */
const PHASE_MS = 10_000
/** Users who come and go are seen a second later. */
const SETTLE_MS = 3000

export interface CrowdOptions {
  users: number
  /** The process of the node that the crowd connects to. */
  pid: number
  start: () => Promise<AttackProcess>
  /** Starts a harmless process that uses this fraction of a processor. */
  bystander: (load: number) => Promise<AttackProcess>
  /** The pace of the honest, for this time and for as long as `isOver` is false. */
  measure: (ms: number, isOver?: () => boolean) => Promise<Pace[]>
  /** How long a new user and a new peer take. */
  timeNewcomers: () => Promise<string>
}

export const CROWD_HEAD = [
  'crowd',
  'p50, p99 here',
  'p50, p99 elsewhere',
  'pace here',
  'pace elsewhere',
  'new user, peer ms',
  'MiB',
  'CPU %',
  'crowd %'
]

interface Phase {
  name: string
  paces: Pace[]
  newcomersMs: string
  rssBytes: number
  /** Processors that the node with its contract took, and the process that is the crowd. */
  cpu: number
  load: number
}

function describePhase({ name, paces, newcomersMs, rssBytes, cpu, load }: Phase, beside: Pace[]): string[] {
  return [
    name,
    ...paces.map(({ p50Ms, p99Ms }) => `${p50Ms.toFixed(0)}, ${p99Ms.toFixed(0)} ms`),
    ...paces.map(({ perS }, index) => (perS / (beside[index] as Pace).perS).toFixed(2)),
    newcomersMs,
    (rssBytes / 2 ** 20).toFixed(0),
    (cpu * 100).toFixed(0),
    (load * 100).toFixed(0)
  ]
}

/**
 * Measures honest users while the crowd connects, while it idles, and while a few of its users send. Each phase's baseline
 * runs beside a process that uses as much CPU as the crowd, but sends nothing.
 */
export async function measureCrowd(options: CrowdOptions): Promise<string[][]> {
  const { users, pid, measure, timeNewcomers } = options
  const phases: Phase[] = []
  const attacker = await options.start()
  const phase = async (name: () => string, newcomers: boolean, work: () => Promise<Pace[]>): Promise<void> => {
    const [node, crowd, startMs] = [usageOf(pid), usageOf(attacker.pid), performance.now()]
    const [paces, newcomersMs] = await Promise.all([work(), newcomers ? timeNewcomers() : '-'])
    const tookS = (performance.now() - startMs) / 1000
    const { cpuS, rssBytes } = usageOf(pid)
    const [cpu, load] = [(cpuS - node.cpuS) / tookS, (usageOf(attacker.pid).cpuS - crowd.cpuS) / tookS]
    phases.push({ name: name(), paces, newcomersMs, rssBytes, cpu, load })
  }
  try {
    const startMs = performance.now()
    let [connected, tookMs, isOver] = [0, 0, false]
    const looking = (async () => {
      while (connected < users && tookMs < CONNECT_MAX_MS) {
        await delay(LOOK_MS)
        connected = (await attacker.ask({ ask: 'count' })).count
        tookMs = performance.now() - startMs
      }
      isOver = true
    })()
    const connecting = (): string => `${connected} of ${users} connect, in ${(tookMs / 1000).toFixed(0)} s`
    await phase(connecting, false, () => measure(0, () => isOver))
    await looking
    await delay(SETTLE_MS)
    await phase(
      () => `${connected} say nothing`,
      true,
      () => measure(PHASE_MS)
    )
    let spoken: Pace | undefined
    const active = (): string =>
      `${ACTIVE_USERS} of them ask too (p50 ${spoken?.p50Ms.toFixed(0)}, p99 ${spoken?.p99Ms.toFixed(0)} ms)`
    await phase(active, false, async () => {
      const question = { ask: 'pace', users: ACTIVE_USERS, durationMs: PHASE_MS } as const
      const [paces, report] = await Promise.all([measure(PHASE_MS), attacker.ask(question)])
      spoken = report.pace
      return paces
    })
  } finally {
    await attacker.stop()
  }
  await delay(SETTLE_MS)
  const rows: string[][] = []
  for (const each of phases) {
    const bystander = await options.bystander(Math.min(1, each.load))
    const row = describePhase(each, await measure(PHASE_MS))
    await bystander.stop()
    rows.push(row)
    console.error(row.join(' | '))
  }
  return rows
}
