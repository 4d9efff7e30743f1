/**
 * Live lists in virtual time. The client's lists and feeds, the node's hub, the contract library's lists and SQLite are
 * real. The connection is a stand-in, which delays the stream and the reads independently, so that either may be ahead.
 */
import initSqlite, { type SqlValue } from '@sqlite.org/sqlite-wasm'
import { onTestFinished, vi } from 'vitest'
import { formatCursor } from '../../src/base/codec/events/cursor.ts'
import type { Calls } from '../../src/client/calls/calls.ts'
import { CallLine } from '../../src/client/calls/line.ts'
import { HotPocketClientError } from '../../src/client/errors.ts'
import { Subscriptions } from '../../src/client/events/subscriptions.ts'
import type { LiveHost } from '../../src/client/live/host.ts'
import { type ListSnapshot, LiveList, type LiveListOptions } from '../../src/client/live/list.ts'
import type { Ledger } from '../../src/sdk/node/api.ts'
import { encodeEvent, encodePrivateEvent } from '../../src/sdk/node/events.ts'
import { Announcements } from '../../src/sdk/node/lists/announcements.ts'
import { foldBytes, SQL_FOLD } from '../../src/sdk/node/lists/fold.ts'
import { selectPage } from '../../src/sdk/node/lists/select.ts'
import { EVENTS, Outputs } from '../../src/sdk/node/outputs.ts'
import { JSON_LINES, parseCallBody } from '../../src/users/events/by-web-socket.ts'
import type { Random } from '../sim/random.ts'
import { MemoryArchive, startNode } from '../unit/users/events/rig.ts'

export type Task = { id: number; firm: string; title: string | null; rank: number | null }

const sqlite = await initSqlite()

export class LiveOffice {
  private readonly random: Random
  /** Each user's firm. The contract refuses a user without one. */
  readonly firms = new Map<string, string | null>()
  reads = 0
  busyChance = 0
  readMs = 0
  /** Why the node is behind. */
  behind: string | null = null
  node = startNode(undefined, { findLag: () => this.behind })
  #isOffline = false
  #thawed = Promise.resolve()
  readonly #db = new sqlite.oo1.DB()
  readonly #reconnects: ((isForked: boolean) => void)[] = []
  #outputs = new Outputs()
  #announcements = new Announcements(this.#outputs)

  constructor(random: Random) {
    this.random = random
    this.sql('CREATE TABLE tasks (id INTEGER PRIMARY KEY, firm TEXT, title TEXT COLLATE NOCASE, rank REAL)')
    this.#db.createFunction(SQL_FOLD, (_, bytes) => foldBytes(bytes as Uint8Array))
    onTestFinished(() => this.#db.close())
  }

  sql(sql: string, ...values: unknown[]): Task[] {
    return this.#db
      .selectObjects(sql, values.length > 0 ? (values as SqlValue[]) : undefined)
      .map((row) => ({ ...row }) as Task)
  }

  get ledger() {
    return {
      db: { prepare: (sql: string) => ({ all: (...values: unknown[]) => this.sql(sql, ...values) }) },
      emit: (topic: string) => this.#outputs.addEvent(encodeEvent(topic, null)),
      emitTo: (keys: string[], topic: string, value?: unknown) =>
        encodePrivateEvent(keys, topic, value).every((line) => this.#outputs.addEvent(line))
    } as unknown as Ledger
  }

  put(task: Task): void {
    if (this.sql('SELECT * FROM tasks WHERE id = ?', task.id)[0]?.firm !== task.firm) this.remove(task.id)
    this.sql('REPLACE INTO tasks VALUES (?, ?, ?, ?)', task.id, task.firm, task.title, task.rank)
    this.#announce(task.firm, 'tasks/changed', task)
  }

  remove(id: number): void {
    for (const { firm } of this.sql('DELETE FROM tasks WHERE id = ? RETURNING *', id))
      this.#announce(firm, 'tasks:removed', { id })
  }

  setFirm(user: string, firm: string | null): void {
    this.firms.set(user, firm)
    this.ledger.emitTo([user], 'account')
  }

  /** Makes the changes of `work` a request of their own. */
  request(work: () => unknown): void {
    work()
    this.#announcements.endRequest(true)
  }

  #takeEvents(): string {
    this.#announcements.endRequest(true)
    this.#announcements.finish()
    const events = this.#outputs.byUser().get(EVENTS) ?? ''
    this.#outputs = new Outputs()
    this.#announcements = new Announcements(this.#outputs)
    return Buffer.from(events, 'latin1').toString()
  }

  /** Closes a ledger with the changes so far, and lets time pass. */
  async commit(ms = 1000): Promise<void> {
    this.node.close(this.#takeEvents())
    await vi.advanceTimersByTimeAsync(ms)
  }

  /** Holds back the streams, without closing them. Returns a function that lets them go on. */
  freeze(): () => void {
    let thaw = (): void => {}
    this.#thawed = new Promise((resolve) => (thaw = resolve))
    return thaw
  }

  disconnect(): void {
    this.#isOffline = true
    for (const reconnect of this.#reconnects) reconnect(false)
  }

  reconnect(): void {
    this.#isOffline = false
    for (const reconnect of this.#reconnects) reconnect(false)
  }

  /** No user gets the events of the changes since the last commit. */
  loseEvents(gap: 'pruned' | 'forked'): void {
    this.#takeEvents()
    const archive = new MemoryArchive([...this.node.archive.ledgers, ''])
    archive.firstSeq = archive.ledgers.length
    this.node = startNode(archive)
    for (const reconnect of this.#reconnects) reconnect(gap === 'forked')
  }

  #announce(firm: string, topic: string, row: object): void {
    const members = [...this.firms].flatMap(([key, own]) => (own === firm ? { key } : []))
    this.#announcements.add(members, topic, row)
  }

  readonly #lag = (moreMs = 0) => new Promise((done) => setTimeout(done, moreMs + this.random.between(0, 40)))

  async #read(user: string, message: string): Promise<{ seq: number; answer: Task[] | HotPocketClientError }> {
    this.reads++
    await this.#lag(this.readMs)
    const [firm, { seq }] = [this.firms.get(user), this.node.log.head]
    if (this.random.chance(this.busyChance)) return { seq, answer: new HotPocketClientError('busy', 'too many reads') }
    if (!firm) return { seq, answer: new HotPocketClientError('contract_error', 'Only members') }
    const select = 'SELECT * FROM tasks WHERE firm = ?'
    if (message === 'all') return { seq, answer: this.sql(select, firm) }
    return { seq, answer: selectPage<Task>(this.ledger, JSON.parse(message), select, firm) }
  }

  #callsOf(user: string, isForked: boolean): Calls {
    const losses = new Set<() => void>()
    const { hub } = this.node
    const forkSeq = isForked ? hub.head.seq : 0
    const open: Calls['open'] = (_kind, body, handlers) => {
      const request = parseCallBody(Buffer.from(body))
      if (typeof request === 'string') throw new Error(request)
      const { patterns, cursor, read, hearsOfWithheld } = request
      const ending = new AbortController()
      let delivered: Promise<unknown> = Promise.resolve()
      const deliver = (work: () => void): void => {
        delivered = Promise.all([delivered, this.#thawed, this.#lag()]).then(() => ending.signal.aborted || work())
      }
      const readState = async () => {
        const { seq, answer } = await this.#read(user, Buffer.from(read ?? []).toString())
        if (answer instanceof Error)
          return {
            code: answer.code as 'busy' | 'contract_error',
            reason: answer.message,
            isFinal: answer.code !== 'busy'
          }
        return { seq, members: Buffer.from(`"value":${JSON.stringify(answer)}`).toString('latin1') }
      }
      // The hub reports a fork for a cursor with a wrong time. It first echoes that cursor, which must be the client's own.
      const forked = cursor && cursor.seq < forkSeq ? { seq: forkSeq, timeMs: 1, count: null } : null
      const withOwnCursor = (bytes: Uint8Array): Uint8Array =>
        cursor && forked
          ? Buffer.from(String(Buffer.from(bytes)).replaceAll(`"${formatCursor(forked)}"`, `"${formatCursor(cursor)}"`))
          : bytes
      hub.subscribe({
        address: 'office',
        user,
        patterns,
        cursor: forked ?? cursor,
        format: JSON_LINES,
        hearsOfWithheld,
        signal: ending.signal,
        readState: read === null ? undefined : readState,
        write: (bytes, sent) => deliver(() => [handlers.part?.(withOwnCursor(bytes)), sent()]),
        refuse: (refusal) => deliver(() => handlers.refusal({ ...refusal }))
      })
      losses.add(() => ending.signal.aborted || handlers.loss(new HotPocketClientError('closed', 'lost')))
      return () => ending.abort()
    }
    return { serves: () => true, open, lose: () => [...losses].map((lose) => lose()) } as unknown as Calls
  }

  connect(user: string): LiveHost {
    const line = new CallLine(() => false)
    const subscriptions = new Subscriptions({ line, otherNodes: 0, listens: () => false })
    if (!this.#isOffline) line.raise(this.#callsOf(user, false))
    this.#reconnects.push((isForked) => {
      line.lose(new HotPocketClientError('closed', 'lost'))
      if (!this.#isOffline) line.raise(this.#callsOf(user, isForked))
    })
    onTestFinished(() => line.end(new HotPocketClientError('aborted', 'closed')))
    return {
      follow: (options) => subscriptions.follow(options),
      seenSeq: () => line.seen.seq,
      read: async (message) => {
        const { seq, answer } = await this.#read(user, String(message))
        await this.#lag()
        line.seen.raise(seq)
        return answer instanceof Error ? Promise.reject(answer) : answer
      }
    }
  }

  open(user: string, options: Partial<LiveListOptions<Task>> = {}) {
    const history: ListSnapshot<Task>[] = []
    const list = new LiveList<Task>(this.connect(user), 'tasks', {
      read: (page) => JSON.stringify(page),
      rereadOn: ['account'],
      onChange: (snapshot) => history.push(snapshot),
      ...options
    })
    return { list, history, shown: () => history.at(-1) ?? { hasMore: false } }
  }
}
