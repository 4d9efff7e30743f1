import { fork } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, writeFileSync } from 'node:fs'
import { constants, setPriority } from 'node:os'
import { fileURLToPath } from 'node:url'
import type { AttackerCommand, AttackerQuestion, AttackerReport } from './attacker.ts'

const ATTACKER = fileURLToPath(new URL('attacker.ts', import.meta.url))
/** At nice 19, other work would starve the attacker. */
const GROUP_NICE = 10

/** An attack in a process of its own. */
export interface AttackProcess {
  pid: number
  ask(question: AttackerQuestion): Promise<AttackerReport>
  stop(): Promise<void>
}

/** Lowers the priority of a process until it gets little more than idle time. */
function setLowest(pid: number): void {
  setPriority(pid, constants.priority.PRIORITY_LOW)
  // Where the kernel groups processes by session, the group's own weight decides.
  const group = `/proc/${pid}/autogroup`
  if (existsSync(group)) writeFileSync(group, String(GROUP_NICE))
}

/**
 * Resolves once the attack is running.
 * @param isLowest gives the attacker a low priority, so that it does not compete with the nodes for processors
 */
export async function startAttacker(command: AttackerCommand, isLowest: boolean): Promise<AttackProcess> {
  const child = fork(ATTACKER, [], { detached: true, serialization: 'advanced' })
  const exited = once(child, 'exit')
  const next = async (): Promise<AttackerReport> => {
    const [report] = await Promise.race([
      once(child, 'message') as Promise<[AttackerReport]>,
      exited.then(([code]) => Promise.reject(new Error(`the attacker ended with ${code}`)))
    ])
    return report
  }
  const ask = (message: AttackerCommand | AttackerQuestion): Promise<AttackerReport> => {
    const answer = next()
    child.send(message)
    return answer
  }
  // Its sources are loaded.
  await next()
  if (isLowest) setLowest(child.pid as number)
  await ask(command)
  return {
    pid: child.pid as number,
    ask,
    stop: async () => {
      child.kill('SIGKILL')
      await exited
    }
  }
}
