/**
 * Checks what the receivers of webhooks have seen, and which replies have run, against the register's order of writes.
 * Each write emits one event, so that order says what every webhook must deliver. model.ts checks the order itself.
 */
import type { Finding, Rule } from './model.ts'

/** One request that has reached the receiver. */
export interface Delivery {
  id: string
  topic: string
  position: number
  seq: number
  isSigned: boolean
  /** The process of the sending node, or 0 if that has just ended. */
  pid: number
  /** Only `accepted` is a status of 2xx. The node may miss even that. */
  response: string
  /** The response's body, which no other response has. */
  body: string
}

/** The webhook has stopped for this reason, and its operator has let it begin again with a ledger. */
export interface Resumption {
  stop: string
  /** The last ledger that it had finished, by its own word. */
  after: number
  from: number
}

export interface HookHistory {
  name: string
  key: string
  /** Such a webhook gets only the topics `ask/*`. */
  replies: boolean
  /** Two nodes send it. Each may repeat what the other has sent, but neither may leave an event out. */
  isShared?: boolean
  steps: (Delivery | Resumption)[]
}

export interface WebhookHistory {
  hooks: HookHistory[]
  /** The register's log of replies. */
  replies: { key: string; id: string; topic: string; value: number; body: string }[]
  /** The ids of all writes at the very end. */
  order: string[]
  /** So many of them had run when each webhook said that it had caught up. */
  due: number
  /** After a restore: the history before it, and the last ledger that was kept. */
  restored?: { before: WebhookHistory; seq: number }
}

type Find = (rule: Rule, words: string) => void

const isAsked = (position: number): boolean => position % 8 === 0
const isDelivery = (step: Delivery | Resumption): step is Delivery => 'id' in step

/** A webhook's steps from before a restore, without the deliveries that the restore has undone. */
function keptSteps({ restored, order }: WebhookHistory, name: string): HookHistory['steps'] {
  const steps = restored?.before.hooks.find((hook) => hook.name === name)?.steps ?? []
  const isKept = ({ seq, position, topic }: Delivery) =>
    seq <= (restored?.seq ?? 0) && topic.endsWith(`/${order[position]}`)
  return steps.filter((step) => !isDelivery(step) || isKept(step))
}

export function checkWebhooks(history: WebhookHistory): Finding[] {
  const findings: Finding[] = []
  const all = history.hooks.flatMap(({ name, steps }) => [...keptSteps(history, name), ...steps]).filter(isDelivery)
  const seqs = new Map(all.map(({ position, seq }) => [position, seq]))
  for (const hook of history.hooks) {
    const find: Find = (rule, words) => void findings.push({ rule, words: `${hook.name} ${words}` })
    const accepted = checkSteps(history, hook, seqs, find)
    if (hook.replies) checkReplies(history, hook, accepted, find)
  }
  return [...findings, ...checkIds(all, history.restored?.before)]
}

/** Returns the deliveries that the receiver has accepted. */
function checkSteps(history: WebhookHistory, hook: HookHistory, seqs: Map<number, number>, find: Find): Delivery[] {
  const { order, due, restored } = history
  const stride = hook.replies ? 8 : 1
  const kept = keptSteps(history, hook.name)
  const accepted: Delivery[] = []
  /** The first position that is neither accepted nor given up. */
  let next = 0
  /** The operator has given up the events before this ledger. */
  let givenUpTo = 0
  /** The delivery that the next one must repeat or follow, unless the sender has begun anew. */
  let last: Delivery | undefined

  /** An event that no webhook has delivered has no known ledger, and may be given up. */
  function moveTo(position: number, words: string): void {
    while (next < position && givenUpTo > 0 && (seqs.get(next) ?? 0) < givenUpTo) next += stride
    if (next < position) find('lost event', `${words}, but has not delivered that of position ${next}`)
    next = Math.max(next, position)
  }

  for (const [index, step] of [...kept, ...hook.steps].entries()) {
    if (!isDelivery(step)) {
      if (step.stop === 'forked' && restored === undefined) find('stuck webhook', 'has stopped at a fork that is none')
      // Whatever the restored network still has must be delivered.
      if (step.stop !== 'forked') givenUpTo = Math.max(givenUpTo, step.from)
      last = undefined
      continue
    }
    const { id, topic, position, pid } = step
    const words = `has sent ${id} on ${topic} with the position ${position}`
    const isRight = topic === `${isAsked(position) ? 'ask' : 'write'}/${order[position]}` && position % stride === 0
    if (!isRight) find('wrong event', `${words}, which is no event of its topics`)
    if (!step.isSigned) find('wrong event', `${words}, whose signature does not verify`)
    if (!isRight) continue
    if (!hook.isShared && index >= kept.length && last?.pid === pid && position < last.position)
      find('event order', `${words} after ${last.id}, without a restart`)
    moveTo(position, words)
    last = step
    if (step.response !== 'accepted') continue
    accepted.push(step)
    next = Math.max(next, position + stride)
  }
  moveTo(due, 'says that it has caught up')
  return accepted
}

function checkReplies(history: WebhookHistory, hook: HookHistory, accepted: Delivery[], find: Find): void {
  const { replies, due } = history
  const replied = new Set<number>()
  for (const { id, topic, value, body } of replies.filter(({ key }) => key === hook.key)) {
    if (replied.has(value)) find('replied twice', `has a second reply to ${id}, of position ${value}`)
    replied.add(value)
    const source = accepted.find((delivery) => delivery.body === body)
    if (source?.id !== id || source.topic !== topic || source.position !== value)
      find('wrong reply', `has replied "${body}" to ${id}, which the receiver has not`)
  }
  const excused = findInterrupted(keptSteps(history, hook.name), hook.steps)
  for (const position of new Set(accepted.map(({ position }) => position))) {
    if (position < due && !replied.has(position) && !excused.has(position))
      find('lost reply', `has no reply for the position ${position}`)
  }
}

/**
 * Returns the positions whose reply a reported gap excuses. A webhook may stop between a response and its reply. But it
 * sends no later event until that reply has run, so only the furthest event can lack one, unless a restore undid it.
 */
function findInterrupted(beforeRestore: HookHistory['steps'], steps: HookHistory['steps']): Set<number> {
  const excused = new Set<number>()
  for (const part of [beforeRestore, steps]) {
    const undone = part === steps ? beforeRestore.filter(isDelivery) : []
    let furthest: Delivery | undefined
    for (const step of part) {
      if (isDelivery(step)) furthest = step.position >= (furthest?.position ?? 0) ? step : furthest
      else if (step.stop !== 'forked')
        for (const { seq, position } of furthest ? [...undone, furthest] : undone)
          if (step.after < seq && seq < step.from && position >= (furthest?.position ?? 0)) excused.add(position)
    }
  }
  return excused
}

/** A receiver ignores an id that it has seen. So an event has one id, and no other has it, not even an undone one. */
function checkIds(deliveries: Delivery[], before: WebhookHistory | undefined): Finding[] {
  const findings: Finding[] = []
  const earlier = before?.hooks.flatMap(({ steps }) => steps).filter(isDelivery) ?? []
  const [events, ids] = [new Map(earlier.map(({ id, topic }) => [id, topic])), new Map<string, string>()]
  for (const { id, topic } of deliveries) {
    const [otherTopic = topic, otherId = id] = [events.get(id), ids.get(topic)]
    if (otherTopic !== topic) findings.push({ rule: 'event id', words: `${id} is both ${otherTopic} and ${topic}` })
    if (otherId !== id) findings.push({ rule: 'event id', words: `${topic} is both ${otherId} and ${id}` })
    events.set(id, topic)
    ids.set(topic, id)
  }
  return findings
}
