/**
 * The resident interface, in which the contract's process stays alive and serves one ledger or read after another. That
 * saves starting Node.js and opening the state each time.
 *
 * The node and the program exchange frames `<kind> <key> <length>\n<body>` over a pair of descriptors. The node sends
 * the users' `input` frames and then a `ledger` frame. The program answers with `output` frames and `done`.
 * protocols/resident.md has the format.
 */
import type { Socket } from 'node:net'
import { fs, loadBuiltin } from './builtins.ts'
import type { Cache } from './cache.ts'
import { type Contract, Execution, type Facts } from './execution.ts'
import { running } from './ledger-secrets.ts'
import { toText } from './lines.ts'
import { marks } from './marks.ts'
import { EVENTS } from './outputs.ts'
import type { Line, Listener } from './party.ts'
import { watchForLoops } from './stuck.ts'
import { watchLeftovers, whenIdle } from './unfinished.ts'
import type { Writes } from './write-frame.ts'

interface Frame {
  kind: string
  key: string
  /** Bytes in a latin1 string. */
  body: string
}

type JobFacts = Facts & { users: string[]; state?: string }

/** The end of the facts of a read. All that comes before it is the same for the reads of a group. */
const LAST_USER = /^,"users":(\["\w{64}"\])\}$/
const LAST_USER_BYTES = ',"users":[""]}'.length + 64
/** Answers wait for those of the next reads until they have this size. */
const UNSENT_BYTES_MAX = 65_536

class Channel implements Line {
  readonly #socket: Socket
  readonly #target: number
  readonly #frames: Frame[] = []
  /** The start of a frame. */
  #rest = ''
  #shared: { json: string; facts: JobFacts } | undefined
  #missingBytes = 0
  #unsent = ''
  #isEnded = false
  #wake = (): void => {}
  #listener: Listener | null = null

  constructor([source, target]: [number, number]) {
    this.#target = target
    this.#socket = new (loadBuiltin('node:net').Socket)({ fd: source, writable: false })
      .on('data', (chunk) => this.#take(chunk.toString('latin1')))
      .on('error', () => {})
      .on('close', () => {
        this.#isEnded = true
        this.#wake()
      })
  }

  get hasFrames(): boolean {
    return this.#frames.length > 0
  }

  /** Returns null when the node has no more work. */
  async nextJob(): Promise<{ facts: JobFacts; inputs: Map<string, string> } | null> {
    const inputs = new Map<string, string>()
    this.#listener = null
    for (; !this.#isEnded; await this.#waitForFrames()) {
      for (let frame = this.#frames.shift(); frame !== undefined; frame = this.#frames.shift()) {
        const { kind, key, body } = frame
        if (kind === 'input') inputs.set(key, body)
        if (kind !== 'ledger') continue
        // An open socket would keep the event loop alive, and so hide a handler that can never finish.
        this.#socket.unref()
        return { facts: this.#parseFacts(body), inputs }
      }
    }
    return null
  }

  #parseFacts(json: string): JobFacts {
    const users = LAST_USER.exec(json.slice(-LAST_USER_BYTES))?.[1]
    if (users === undefined) return JSON.parse(toText(json))
    const shared = json.slice(0, -LAST_USER_BYTES)
    if (this.#shared?.json !== shared) this.#shared = { json: shared, facts: JSON.parse(toText(json)) }
    return { ...this.#shared.facts, users: JSON.parse(users) }
  }

  #waitForFrames(): Promise<void> {
    if (this.#unsent !== '') this.write('')
    this.#socket.ref()
    return new Promise((wake) => (this.#wake = wake))
  }

  /** Reads that have arrived together are answered in one write, since each write wakes the node. */
  answer(frames: string): void {
    if (!this.hasFrames || this.#unsent.length + frames.length > UNSENT_BYTES_MAX) this.write(frames)
    else this.#unsent += frames
  }

  send(message: Buffer): void {
    this.write(frameOf('party', '-', message.toString('latin1')))
  }

  sendWrites(writes: Writes): void {
    this.write(`write - ${writes.length}\n`)
    for (const chunk of writes.chunks) fs.writeFileSync(this.#target, chunk)
  }

  listen(listener: Listener): void {
    this.#listener = listener
    for (const { kind, key, body } of this.#frames.splice(0)) if (kind === 'party') listener(key, bytesOf(body))
  }

  write(frames: string): void {
    fs.writeFileSync(this.#target, this.#unsent + frames, 'latin1')
    this.#unsent = ''
  }

  #take(chunk: string): void {
    this.#rest += chunk
    this.#missingBytes -= chunk.length
    if (this.#missingBytes > 0) return
    const text = this.#rest
    let at = 0
    for (let headEnd = text.indexOf('\n'); headEnd >= 0; headEnd = text.indexOf('\n', at)) {
      const kindEnd = text.indexOf(' ', at)
      const keyEnd = text.indexOf(' ', kindEnd + 1)
      const end = headEnd + 1 + Number(text.slice(keyEnd + 1, headEnd))
      this.#missingBytes = end - text.length
      if (this.#missingBytes > 0) break
      const kind = text.slice(at, kindEnd)
      const key = text.slice(kindEnd + 1, keyEnd)
      const body = text.slice(headEnd + 1, end)
      if (kind === 'party' && this.#listener !== null) this.#listener(key, bytesOf(body))
      else if (kind === 'farewell')
        Object.assign(running, { farewellMs: Number(body), runsDistantTimers: key === 'timers' })
      else this.#frames.push({ kind, key, body })
      at = end
    }
    this.#rest = text.slice(at)
    this.#wake()
  }
}

const bytesOf = (body: string): Buffer => Buffer.from(body, 'latin1')
const frameOf = (kind: string, key: string, body: string): string => `${kind} ${key} ${body.length}\n${body}`

export async function serveResident(fds: [number, number], contract: Contract): Promise<void> {
  // Log rotation sends this signal to whole services. It would open a debugger, with the node's rights where no sandbox is.
  process.on('SIGUSR1', () => {})
  const channel = new Channel(fds)
  const isAdapter = marks.proposedMs !== 0
  // An adapter has its own timeout, and its stack says nothing about the program that it waits for.
  const watch = isAdapter ? null : watchForLoops()
  let seen: { state?: string | undefined; lcl?: string; time?: string } = {}
  let cache: Cache = {}
  for (let job = await channel.nextJob(); job !== null; job = await channel.nextJob()) {
    const { facts, inputs } = job
    if (facts.state !== seen.state) contract.tree.refresh()
    // The cache is valid only for reads of the same state and ledger. The root alone does not prove that, because a
    // state may return to an earlier root while its files have been replaced.
    if (!facts.readonly || facts.state !== seen.state || facts.lcl !== seen.lcl || facts.time !== seen.time) {
      const link = !facts.readonly && cache.link?.use === 'ledger' ? cache.link : undefined
      if (link === undefined) cache.link?.connection.close()
      cache = { link }
    }
    seen = { state: facts.state, lcl: facts.lcl, time: facts.time }
    running.facts = facts
    const inputOf = (user: string): string => inputs.get(user) ?? ''
    const leaveToNode = facts.writes ? (writes: Writes) => channel.sendWrites(writes) : undefined
    const execution = new Execution(
      { facts, users: facts.users, inputOf, line: facts.readonly ? null : channel, leaveToNode, cache },
      contract
    )
    watch?.begin()
    const outputs = await execution.run()
    // What a handler has left running belongs to this ledger, as it does in a process that exits. The reads of a group
    // share that wait, like the requests of a ledger: the node uses no answer before it has the last.
    if (isAdapter || !facts.readonly || !channel.hasFrames) {
      const unwatch = watchLeftovers()
      await new Promise<void>(whenIdle)
      unwatch()
    }
    watch?.end()
    let frames = ''
    for (const [user, data] of outputs)
      frames += user === EVENTS ? frameOf('events', '-', data) : frameOf('output', user, data)
    if (execution.sqliteVersion !== undefined) frames += frameOf('sqlite', '-', execution.sqliteVersion)
    channel.answer(frames + frameOf('done', '-', ''))
  }
}
