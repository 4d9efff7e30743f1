/** The rules that a node must keep through a round of the port fuzzer. */
import { setTimeout as delay } from 'node:timers/promises'
import { HOST } from '../../helpers/ports.ts'
import { PATIENCE_MS } from '../../helpers/wait.ts'
import type { Subject } from './subject.ts'

const BLOCK_MAX_MS = 1500
/** Compiled code and the bounded tables of addresses, keys and recent ledgers fit into this. */
const GROWTH_MAX_BYTES = 48 * 2 ** 20
/** Longer than the node takes to notice that a caller whom it does not read has gone. */
const SETTLE_MS = 90_000
const LEVEL_ERROR = 50
const SUSPECTS_MAX = 6

export interface Call {
  /** What the caller did. */
  words: string
  /** False if the node closed the connection in a layer below. */
  isReached: boolean
  /** When it came, when it had sent all, and when it left. */
  cameMs: number
  sentMs: number
  leftMs: number
}

const mib = (bytes: number): string => `${(bytes / 2 ** 20).toFixed(1)} MiB`

/** Names the callers that did something last before a time. */
function suspects(calls: Call[], step: 'sent' | 'left', untilMs: number): string {
  const timeOf = (call: Call): number => (step === 'sent' ? Math.min(call.sentMs, untilMs) : call.leftMs)
  const before = calls.filter((call) => call.isReached && call.cameMs <= untilMs && timeOf(call) <= untilMs)
  const lines = before.sort((a, b) => timeOf(b) - timeOf(a)).map(({ words }) => `\n    ${words}`)
  return `\n  the last callers that ${step} before that:${lines.slice(0, SUSPECTS_MAX).join('')}`
}

export class Judge {
  private readonly subject: Subject
  private readonly bytesAtFirst: number
  #logLines = 0

  private constructor(subject: Subject, bytesAtFirst: number) {
    this.subject = subject
    this.bytesAtFirst = bytesAtFirst
  }

  /** Takes the node as it is now for the norm. */
  static async of(subject: Subject): Promise<Judge> {
    const measures = await subject.measure(PATIENCE_MS)
    if (measures === null) throw new Error(`the node does not report\n${subject.node.tail()}`)
    return new Judge(subject, measures.bytes)
  }

  /** Judges the node after all callers have left. */
  async judge(calls: Call[]): Promise<{ findings: string[]; summary: string }> {
    const { subject } = this
    const first = await subject.measure(PATIENCE_MS)
    const open = first === null ? [] : await this.#waitForSockets()
    const isAnswering = first !== null && (await this.#isAnswering())
    const last = first && (await subject.measure(PATIENCE_MS))
    const findings = this.#readErrors(calls)
    if (!subject.node.isRunning) findings.push(`the node has ended (${await subject.node.exited})`)
    else if (last === null) findings.push(`the event loop stands still${suspects(calls, 'sent', Date.now())}`)
    if (first === null || last === null) return { findings, summary: 'no figures' }
    const { blockMs, blockEndMs } = first.blockMs > last.blockMs ? first : last
    const growth = last.bytes - this.bytesAtFirst
    if (blockMs > BLOCK_MAX_MS)
      findings.push(
        `the event loop was blocked for ${Math.round(blockMs)} ms${suspects(calls, 'sent', blockEndMs - blockMs)}`
      )
    if (open.length > 0) findings.push(`${open.length} sockets stay open: ${[...new Set(open)].join(', ')}`)
    if (growth > GROWTH_MAX_BYTES) findings.push(`the node keeps ${mib(growth)} more than at first`)
    if (!isAnswering) findings.push('an honest user gets no answer')
    return { findings, summary: `longest block ${Math.round(blockMs)} ms, memory ${mib(growth)} above the start` }
  }

  /** Returns the connections that the node still holds in the end. */
  async #waitForSockets(): Promise<string[]> {
    const { subject } = this
    for (const endMs = Date.now() + SETTLE_MS; subject.node.isRunning; await delay(250)) {
      const open = subject.connections()
      if (open.length === 0 || Date.now() > endMs) return open
    }
    return []
  }

  /** The node may first have to work off what the callers have sent. */
  async #isAnswering(): Promise<boolean> {
    const { ports, node } = this.subject
    const signal = AbortSignal.timeout(2 * PATIENCE_MS)
    const request = { method: 'POST', body: 'honest', headers: { connection: 'close' }, signal }
    for (; node.isRunning && !signal.aborted; await delay(500)) {
      const answer = await fetch(`http://${HOST}:${ports.pubport}/v1/request`, request).then(
        (response) => response.text(),
        String
      )
      if (answer.trim().endsWith('honest')) return true
    }
    return false
  }

  /** No caller may cause an error in the log. That includes stray errors, which a node survives. */
  #readErrors(calls: Call[]): string[] {
    const entries = this.subject.node.log()
    const errors = entries.slice(this.#logLines).filter(({ level }) => level >= LEVEL_ERROR)
    this.#logLines = entries.length
    return errors.slice(0, 3).map(({ msg, err, time }) => {
      const stack = (err as { stack?: string } | undefined)?.stack?.split('\n').slice(0, 4).join('\n') ?? ''
      return `the node logs an error: ${msg}\n  ${stack}${suspects(calls, 'left', new Date(time as string).getTime())}`
    })
  }
}
