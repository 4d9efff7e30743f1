/** Checks the register's log of events against a plain queue of jobs, which is sorted by their times. */
import type { History } from './history.ts'
import type { Finding, Rule } from './model.ts'
import { BURST, JOBS, type JobKind, type Write } from './register.ts'

export function checkJobs({ calls, events, order }: History): Finding[] {
  if (events === undefined) return []
  const findings: Finding[] = []
  const writes = new Map<string, Write>()
  for (const { command } of calls) if (command.verb === 'write') writes.set(command.id, command)
  /** The healthy jobs, the earliest first. A job that fails holds nothing up, and must leave no trace. */
  let queue: { id: string; kind: JobKind; due: number }[] = []
  const schedule = (id: string, kind: JobKind, due: number | null): void => {
    if (due === null || kind === 'throw' || kind === 'badburst') return
    const ids = kind === 'burst' ? Array.from({ length: BURST }, (_, index) => `${id}-${index}`) : [id]
    queue = [...queue, ...ids.map((each) => ({ id: each, kind, due }))].sort((a, b) => a.due - b.due)
  }
  let position = 0
  for (const event of events) {
    const find = (rule: Rule, words: string) => findings.push({ rule, words: `${event} ${words}` })
    const [what, id = '', ...numbers] = event.split(':')
    const time = Number(numbers.at(-1))
    const [earliest] = queue
    if (what === 'write') {
      if (order[position++] !== id) find('final state', `is not at position ${position - 1} of the order`)
      if (earliest && earliest.due <= time) find('late job', `ran before job ${earliest.id}, due at ${earliest.due}`)
      const job = writes.get(id)?.job
      if (job !== undefined) schedule(id, job.kind, time + job.delayS)
      continue
    }
    const due = Number(numbers[0])
    const job = queue.find((each) => each.id === id && each.due === due)
    if (job === undefined || earliest === undefined) {
      find('wrong job', 'was not scheduled, has run before, or has failed')
      continue
    }
    if (time < due) find('wrong job', 'ran before its time')
    if (earliest.due < due) find('job order', `ran before job ${earliest.id}, due at ${earliest.due}`)
    queue = queue.filter((each) => each !== job)
    schedule(id, job.kind, JOBS[job.kind].next(due))
  }
  return findings
}
