import { setTimeout as delay } from 'node:timers/promises'
import type { Pace } from '../../test/helpers/hostile-user.ts'
import type { AttackProcess } from './attack-process.ts'
import { usageOf } from './processes.ts'

export interface RoundOptions {
  /** The process of the attacked node. */
  pid: number
  /** The time in which the nodes recover from an attack. */
  calmMs: number
  attack: () => Promise<AttackProcess>
  /** Starts a harmless process that uses this fraction of a processor. */
  bystander: (load: number) => Promise<AttackProcess>
  /** The paces of the honest. */
  measure: () => Promise<Pace[]>
  timeNewcomers: () => Promise<string>
}

export interface Round {
  under: Pace[]
  /** The baseline: the same users beside a process that uses as much CPU as the attacker. */
  beside: Pace[]
  newcomersMs: string
  /** Processors that the attacked node with its contract took, and the attacker. */
  cpu: number
  load: number
  donePerS: number
}

/** The honest under an attack, and then without it, while as much of the machine is taken from them. */
export async function playRound(options: RoundOptions): Promise<Round> {
  const { pid, measure } = options
  const attacker = await options.attack()
  const [nodeBefore, attackerBefore, startMs] = [usageOf(pid), usageOf(attacker.pid), performance.now()]
  const [under, newcomersMs] = await Promise.all([measure(), options.timeNewcomers()])
  const tookS = (performance.now() - startMs) / 1000
  const cpu = (usageOf(pid).cpuS - nodeBefore.cpuS) / tookS
  const load = (usageOf(attacker.pid).cpuS - attackerBefore.cpuS) / tookS
  const { perS } = await attacker.ask({ ask: 'count' })
  await attacker.stop()
  await delay(options.calmMs)
  const bystander = await options.bystander(Math.min(1, load))
  const beside = await measure()
  await bystander.stop()
  return { under, beside, newcomersMs, cpu, load, donePerS: perS }
}
