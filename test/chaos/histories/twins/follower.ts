/** Notes all that a client tells its application unasked: events, snapshots, gaps, outputs and notices. */
import type { LibraryCaller } from '../callers.ts'
import type { Call } from '../history.ts'
import type { Finding } from '../model.ts'
import { type Look, messageOf, positionOf } from '../register.ts'
import { FORGED } from './lies.ts'
import type { Stream } from './stream-model.ts'

export class Follower {
  readonly caller: LibraryCaller
  private readonly now: () => number
  readonly streams: Stream[] = []
  /** The model checks each snapshot like a read. */
  readonly snapshots: Call[] = []
  readonly findings: Finding[] = []
  /** The position that each open subscription has reached. */
  readonly #positions = new Map<string, number>()
  #count = 0

  constructor(caller: LibraryCaller, now: () => number) {
    this.caller = caller
    this.now = now
    const hear = (text: string): void => {
      if (text.includes(FORGED)) this.findings.push({ rule: 'forged message', words: `${caller.name} got ${text}` })
    }
    caller.client.on('output', ({ bytes }) => hear(`the output ${JSON.stringify(Buffer.from(bytes).toString())}`))
    caller.client.on('notice', (notice) => hear(JSON.stringify(notice)))
  }

  hasReached(position: number): boolean {
    return [...this.#positions.values()].every((own) => own >= position)
  }

  /** Subscribes with a snapshot, until `signal` aborts. Never rejects. */
  async follow(signal: AbortSignal, timeoutMs: number): Promise<void> {
    const { name: user, client } = this.caller
    const name = `${user}.stream${this.#count++}`
    const command: Look = { verb: 'look', id: name, first: 0, count: 32 }
    const startMs = this.now()
    let stream: Stream = { name, from: -1, events: [] }
    const onState = (state: unknown): void => {
      const outcome = { kind: 'answered', text: String(state) } as const
      if (stream.from < 0) this.snapshots.push({ user, isRead: true, command, startMs, endMs: this.now(), outcome })
      stream = { name, from: positionOf(outcome.text) ?? 0, events: [] }
      this.streams.push(stream)
      this.#positions.set(name, stream.from)
    }
    const onGap = ({ code }: { code: string }) =>
      this.findings.push({ rule: 'lost event', words: `${name} got the gap ${code}, but the nodes keep all ledgers` })
    this.streams.push(stream)
    this.#positions.set(name, -1)
    try {
      const events = await client.subscribe('*', { read: messageOf(command), onState, onGap, signal, timeoutMs })
      for await (const event of events) this.#positions.set(name, stream.from + stream.events.push(event))
      throw new Error('the subscription has ended')
    } catch (error) {
      if (!signal.aborted) this.findings.push({ rule: 'stuck client', words: `${name}: ${(error as Error).message}` })
    } finally {
      this.#positions.delete(name)
    }
  }
}
