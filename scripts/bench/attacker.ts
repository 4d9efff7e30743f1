/** The attacker's process. It runs one command from its parent, and reports its progress and its users' latency. */
import { setTimeout as delay } from 'node:timers/promises'
import type { AttackRun, Target } from '../../test/helpers/attack.ts'
import { listAttacks } from '../../test/helpers/attacks.ts'
import type { Pace } from '../../test/helpers/hostile-user.ts'
import { askOrdinarily } from '../../test/helpers/user-attacks.ts'
import { keepBusy } from './bystander.ts'
import { FLOODS } from './floods.ts'

/** Time for the first thing to be done. */
const BEGIN_MS = 10_000

export interface AttackerCommand {
  /** The attack's name. With `null`, the process only burns `load` of a processor and runs ordinary users. */
  name: string | null
  load?: number
  askers?: number
  connections: number
  crowdUsers: number
  target: Target
}

export type AttackerQuestion = { ask: 'count' } | { ask: 'pace'; users: number; durationMs: number }

export interface AttackerReport {
  count: number
  /** The attacker's operations per second. */
  perS: number
  pace?: Pace | undefined
}

/** An attack that is under way. */
interface Attacking {
  run: AttackRun
  startMs: number
}

async function begin(command: AttackerCommand): Promise<Attacking> {
  const { name, load = 0, askers = 0, connections, crowdUsers, target } = command
  if (name === null) {
    if (askers > 0) await askOrdinarily(target, askers)
    return { run: keepBusy(load), startMs: performance.now() }
  }
  const attack = [...listAttacks(connections, crowdUsers), ...FLOODS].find((each) => each.name === name)
  if (attack === undefined) process.exit(2)
  const startMs = performance.now()
  const run = await attack.start(target)
  while (run.count() === 0 && performance.now() < startMs + BEGIN_MS) await delay(20)
  return { run, startMs }
}

if (process.send !== undefined) {
  const say = (report: AttackerReport): void => void process.send?.(report)
  let attacking: Promise<Attacking> | null = null
  // Cut connections throw in many places, and those errors say nothing about the node.
  process.on('uncaughtException', () => {})
  process.on('unhandledRejection', () => {})
  process.on('disconnect', () => process.exit())
  process.on('message', async (message: AttackerCommand | AttackerQuestion) => {
    if ('name' in message) attacking = begin(message)
    if (attacking === null) return
    const { run, startMs } = await attacking
    const isPace = 'ask' in message && message.ask === 'pace'
    const pace = isPace ? await run.ask?.(message.users, message.durationMs) : undefined
    const count = run.count()
    say({ count, perS: (count * 1000) / (performance.now() - startMs), pace })
  })
  say({ count: 0, perS: 0 })
}
