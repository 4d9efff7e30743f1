/**
 * The core of the contract library: runs the contract's handler for one ledger, or for one read.
 *
 * A ledger runs the pending migrations, then the due jobs, then each user's messages in the agreed order, then `onLedger`, and finally
 * saves the state. A read answers a message on one node and changes nothing.
 *
 * Each request is atomic. If its handler throws, its changes to the key-value state, the database, the files, the
 * outputs and the events are undone, the user gets an error, and the other requests go on. The text of an unexpected
 * error never reaches an output, because it may differ between nodes. Files that the handler has written itself are
 * undone by the node (marks.ts).
 *
 * one-shot.ts, resident.ts and the test harness supply the inputs and deliver the outputs.
 */
import {
  type Handler,
  type Ledger,
  limits,
  Refusal,
  type Request,
  type ServeOptions,
  type UploadedFile
} from './api.ts'
import { fs, loadBuiltin } from './builtins.ts'
import type { Cache } from './cache.ts'
import { Transaction } from './database.ts'
import { describeRequest, logError } from './error-log.ts'
import { encodeEvent, encodePrivateEvent } from './events.ts'
import { FileAnswer } from './file-answer.ts'
import { FileDisk } from './file-disk.ts'
import { encodeFileOfRead, openPartQuestion } from './file-parts.ts'
import { FileStore } from './files.ts'
import { encode, type Message, splitMessages } from './framing.ts'
import { NOT_ADMITTED, openGateQuestion, verdictOf } from './gate.ts'
import { Jobs } from './jobs.ts'
import { running } from './ledger-secrets.ts'
import { ANNOUNCE, Announcements } from './lists/announcements.ts'
import { type BudgetFacts, marks, notesOf, type RefusalNote } from './marks.ts'
import { checkMigrations, MigrationFailure, prepareMigrations } from './migration-sums.ts'
import { Outputs, SHARE } from './outputs.ts'
import { type Line, Party } from './party.ts'
import { requestOf } from './request.ts'
import { runStep } from './run-step.ts'
import { Store } from './state.ts'
import { countMigrations, MIGRATIONS } from './state-files.ts'
import type { Tree } from './tree.ts'
import { settled } from './unfinished.ts'
import { UPLOAD_MARK, Uploads } from './uploads.ts'
import type { Writes } from './write-frame.ts'

/** What the node says about a ledger or a read. */
export interface Facts extends BudgetFacts {
  lcl: string
  time: string
  unl: string[]
  pubkey: string
  readonly?: boolean
  /** The ledger's secret, from which an adapter derives random bytes. Other programs do not get it. */
  secret?: string
  /** The agreed order of the users with input, as their indexes among the sorted keys. */
  order?: number[]
  /** True if the node accepts `write` frames, and so writes changed database pages for the program. */
  writes?: boolean
  /** Present if the node takes events: their descriptor, or true for a resident program. */
  events?: number | true
  /** True if the node also takes events for named users. */
  privateEvents?: 1
  /** Present in a read that may begin a download: the id under which the node expects a file. */
  download?: string
  /** Present in a replay: how the calls of `collect` and `median` ended on the network. */
  partyRecord?: string
}

export interface Job {
  facts: Facts
  users: string[]
  /** A user's bytes, in a latin1 string. */
  inputOf: (user: string) => string
  /** The party line's transport, or null in a read. */
  line: Line | null
  /** Sends changed database pages to the node in a `write` frame. */
  leaveToNode?: ((writes: Writes) => void) | undefined
  /** Present in a resident program. */
  cache?: Cache | undefined
  /** Tells the test harness that `onLedger` has thrown something other than a refusal. */
  onLedgerError?: (error: unknown) => void
  /** Tells the test harness that a scheduled job has failed. */
  onJobError?: (name: string, error: unknown) => void
  /** Tells the test harness which jobs have run, and whether due ones were left for a later ledger. */
  onJobs?: (ran: string[], isBehind: boolean) => void
  /** Tells the test harness that a request or job begins. The returned function hears if it fails. */
  onHandler?: () => (note: RefusalNote) => void
}

export interface Contract extends ServeOptions {
  handle: Handler
  tree: Tree
}

/** Tracks which request started the running callback, so that a late one cannot act within another request. */
const origin = new (loadBuiltin('node:async_hooks').AsyncLocalStorage)<object>()

const isPromise = (value: unknown): value is PromiseLike<unknown> => typeof Object(value).then === 'function'

/** What users learn of an error. Its own text is only for the operator. */
const UNEXPECTED = 'the contract failed on this request'

/** The nodes send an input as this user when a job is due. Anybody can sign for it, so contracts never see it. */
const CLOCK = '580b76c9a9f5a21d3216cdef18e2015a6b4751994f0c18d5e9ffbefb04d5be71'
/** Nodes and clients know this text, and report that the request had no effect. */
const BEHIND_JOBS = 'not run, because scheduled jobs must run first: send it again'

const TRANSACTION = Symbol('transaction')
/**
 * `ledger.db` is not enumerable, because `{ ...ledger }` and `console.log(ledger)` must not create a database. All ledgers
 * share the getter: V8 would keep each execution in memory for a getter of its own, until a full collection.
 */
const DB = {
  configurable: true,
  get(this: { [TRANSACTION]: Transaction }) {
    return this[TRANSACTION].db
  }
}

const markRefusal = (note: RefusalNote): void => marks.refusal(note)

/** One ledger or read. */
export class Execution {
  readonly #job: Job
  readonly #contract: Contract
  readonly #readOnly: boolean
  readonly #isRaw: boolean
  readonly #outputs = new Outputs()
  readonly #announcements = new Announcements(this.#outputs)
  readonly #state: Store
  readonly #transaction: Transaction
  readonly #fileDisk: FileDisk
  readonly #uploads: Uploads
  readonly #party: Party
  readonly #jobs: Jobs
  readonly #ledger: Ledger
  /** Set while the program's code runs for a request or a job. */
  #onRefusal: ((note: RefusalNote) => void) | null = null
  #notes: ReturnType<typeof notesOf> | undefined
  #request: object | null = null
  #requestCount = 0
  #draws = 0

  constructor(job: Job, contract: Contract) {
    const { facts } = job
    const users = new Set(job.users)
    users.delete(CLOCK)
    const checkInTime = (call: string): void => {
      if (this.#request !== null && (origin.getStore() ?? this.#request) === this.#request) return
      throw new Error(`${call} came after its request had ended: await everything that a handler starts`)
    }
    this.#job = job
    this.#contract = contract
    this.#readOnly = facts.readonly === true
    this.#isRaw = contract.raw === true
    this.#state = new Store(contract.tree, this.#readOnly, checkInTime, job.cache)
    const recordIn = facts.privateEvents === 1 ? this.#outputs : undefined
    this.#party = new Party(facts.unl, facts.pubkey, job.line, facts.partyRecord, recordIn)
    const transaction = new Transaction(this.#readOnly, Number(facts.time), checkInTime, job.cache)
    this.#transaction = transaction
    this.#fileDisk = new FileDisk(this.#readOnly)
    const files = new FileStore(this.#fileDisk, checkInTime)
    this.#uploads = new Uploads(this.#fileDisk, files, Number(facts.time))
    this.#jobs = new Jobs(Number(facts.time), this.#readOnly, contract.jobs)
    const addEvents = (lines: string[]): void => {
      const before = this.#outputs.count
      if (lines.every((line) => this.#outputs.addEvent(line))) return
      // The handler may catch this, and then none of the users must get the event.
      this.#outputs.withdraw(before)
      throw new Refusal('too many events in one ledger')
    }
    const checkPrivateEvents = (call: string): void => {
      checkInTime(call)
      if (this.#readOnly) throw new Refusal('a read cannot emit events')
      if (facts.privateEvents !== 1) throw new Refusal('private events need wire version 8: update all validators')
    }
    const announce: Announcements['add'] = (members, topic, row) => {
      checkPrivateEvents('announce')
      this.#announcements.add(members, topic, row)
    }
    const ledger: Omit<Ledger, 'db'> = {
      time: Number(facts.time),
      hash: facts.lcl,
      unl: [...facts.unl],
      users: [...users],
      node: facts.pubkey,
      state: this.#state,
      files,
      party: this.#party,
      random: () => {
        const digest = loadBuiltin('node:crypto')
          .createHash('sha256')
          .update(`${facts.lcl}:${this.#draws++}`)
          .digest()
        return Number(digest.readBigUInt64BE() >> 11n) / 2 ** 53
      },
      send: (user, value) => {
        checkInTime('ledger.send')
        return (
          !this.#readOnly && users.has(user) && this.#outputs.add(user, encode('-', value, this.#isRaw), SHARE.send)
        )
      },
      emit: (topic, value) => {
        checkInTime('ledger.emit')
        if (this.#readOnly) throw new Refusal('a read cannot emit events')
        if (facts.events === undefined) throw new Refusal('events need wire version 6: update all validators')
        addEvents([encodeEvent(topic, value)])
      },
      emitTo: (users, topic, value) => {
        checkPrivateEvents('ledger.emitTo')
        addEvents(encodePrivateEvent(users, topic, value))
      },
      schedule: (name, when) => {
        checkInTime('ledger.schedule')
        this.#jobs.schedule(name, when)
      },
      unschedule: (name) => {
        checkInTime('ledger.unschedule')
        this.#jobs.unschedule(name)
      }
    }
    Object.defineProperty(ledger, TRANSACTION, { value: transaction })
    Object.defineProperty(ledger, ANNOUNCE, { value: announce })
    this.#ledger = Object.defineProperty(ledger, 'db', DB) as Ledger
  }

  get sqliteVersion(): string | undefined {
    return this.#transaction.version
  }

  /** Serves all requests and saves the state. Returns each user's output, and the events under `EVENTS`, in latin1 strings. */
  async run(): Promise<Map<string, string>> {
    marks.begin(this.#job.facts)
    const { facts, users, cache = {} } = this.#job
    const isMigrated = await this.#migrate(cache)
    const warnings = this.#readOnly ? [] : checkMigrations(this.#contract.migrations ?? [], cache.migrations)
    const senders = [...(facts.order ?? users.keys())]
      .map((place) => ({ place, input: this.#job.inputOf(users[place] as string) }))
      .filter(({ input }) => input !== '' || this.#readOnly)
    const mayServe = this.#readOnly || (await this.#runJobs(senders))
    const unmigrated = isMigrated ? undefined : 'the state is not migrated yet: read again after the next ledger'
    for (const { place, input } of senders) {
      const user = users[place] as string
      if (user !== CLOCK) await this.#serveUser(user, place, input, mayServe ? unmigrated : BEHIND_JOBS)
    }
    marks.endRequests(!this.#readOnly && senders.length > 0)
    const { onLedger } = this.#contract
    if (!this.#readOnly) {
      const refusal = await this.#transact('onLedger', () => onLedger?.(this.#ledger))
      if (refusal !== null) warnings.push(`onLedger is undone: ${refusal.message}`)
      if (refusal?.message === UNEXPECTED) this.#job.onLedgerError?.(refusal.cause)
      warnings.push(...this.#jobs.warnings())
      // The node reads only the end of what was printed. The hash tells these lines from any that a user has written.
      for (const warning of warnings) console.error(`ledger ${facts.lcl.slice(0, 16)}: ${warning}`)
      if (this.#contract.mayUpload !== undefined) this.#uploads.dropAbandoned()
      const record = await this.#party.finish()
      this.#announcements.finish()
      if (facts.privateEvents === 1) this.#outputs.replaceEvents(this.#outputs.holdEvents(), record)
      this.#fileDisk.save()
      this.#state.save(Number(facts.time))
      this.#jobs.save()
      this.#job.onJobs?.(this.#jobs.ran, this.#jobs.isBehind)
    }
    this.#transaction.commit(this.#job.leaveToNode)
    return this.#outputs.byUser()
  }

  /** Returns false in a read that comes before the migrations. */
  async #migrate(cache: Cache): Promise<boolean> {
    const { migrations = [] } = this.#contract
    if (migrations.length === 0) return true
    cache.migrations ??= countMigrations()
    const done = cache.migrations
    if (done >= migrations.length) return true
    if (this.#readOnly) return false
    prepareMigrations(migrations, done)
    await this.#transaction.migrate(async () => {
      for (const [index, step] of migrations.entries()) {
        if (index < done) continue
        const refusal = await this.#transact(`migration ${index + 1}`, () => runStep(step, this.#ledger))
        if (refusal === null) continue
        // Only the operator reads this, so it may hold the error's text, which no user gets.
        const { message } = refusal.cause instanceof Error ? refusal.cause : refusal
        throw new MigrationFailure(`migration ${index + 1} failed, and the ledger with it: ${message}`)
      }
    })
    fs.writeFileSync(MIGRATIONS, `${migrations.length}\n`)
    return true
  }

  #runJobs(senders: { place: number; input: string }[]): Promise<boolean> {
    const clock = senders.find(({ place }) => this.#job.users[place] === CLOCK)
    const hasRequests = senders.some((sender) => sender !== clock)
    return this.#jobs.runDue({
      sender: senders[0]?.place ?? 0,
      ticks: clock?.input ?? '',
      hasRequests,
      hasOnLedger: Boolean(this.#contract.onLedger),
      transact: (name, work) => this.#transact(`job ${name}`, () => this.#watch(() => work(this.#ledger))),
      partyOutcome: (hasFailed) => this.#party.outcomeOfJob(hasFailed),
      // Jobs that wait keep requests out, which is worse than a signal in place of rows.
      hasRoom: () => !this.#outputs.isHalfFull && (hasRequests || this.#announcements.hasRoom),
      onFailure: (name, refusal) => {
        console.error(`job ${name} is undone: ${refusal.message}`)
        this.#job.onJobError?.(name, refusal.cause ?? refusal)
      }
    })
  }

  /** @param obstacle why none of the messages may run */
  async #serveUser(user: string, place: number, given: string, obstacle: string | undefined): Promise<void> {
    const readOnly = this.#readOnly
    const isRaw = this.#isRaw
    const [question, input] = readOnly && !isRaw ? openPartQuestion(given) : [null, given]
    const atGate = readOnly && !isRaw ? openGateQuestion(given) : null
    const whole = (): Message[] => [
      atGate ?? { id: question?.id ?? '-', payload: isRaw ? input : input.replace(/\n$/, '') }
    ]
    let count = 0
    for (const { id, payload, quote = '', lineEnd } of isRaw || readOnly ? whole() : splitMessages(input)) {
      let checkUse = (): void => {}
      const ask = (): unknown => {
        const stopped = obstacle ?? marks.request(user, place, count)
        if (++count > limits.userMessages) throw new Refusal('too many messages in one ledger')
        if (stopped !== undefined) throw new Refusal(stopped)
        if (atGate !== null) return verdictOf(() => this.#judge(user, payload))
        return readOnly ? callHandler() : this.#watch(callHandler)
      }
      const callHandler = (): unknown => {
        if (!readOnly && !isRaw && payload?.startsWith(UPLOAD_MARK)) return this.#serveUpload(user, payload)
        const [request, check] = requestOf(user, payload, readOnly)
        checkUse = check
        running.lineEnd = lineEnd
        return this.#contract.handle(request, this.#ledger)
      }
      const describe = (): string => describeRequest(user, id, payload, readOnly)
      const refusal = await this.#transact(describe, ask, (answer) => {
        if (answer instanceof Error) throw answer
        checkUse()
        const isFile = readOnly && !isRaw && answer instanceof FileAnswer
        // Under the question's id, bytes that users control would pass for a file.
        if (question !== null && !isFile) throw new Refusal('the answer is no file')
        const encoded = isFile
          ? encodeFileOfRead(answer, question, this.#job.facts.download)
          : encode(id, answer, isRaw)
        if (!this.#outputs.add(user, quote + encoded, SHARE.answer)) throw new Refusal('the answer is too large')
      })
      if (refusal !== null) this.#outputs.add(user, quote + encode(id, refusal, isRaw), SHARE.error)
      if (count > limits.userMessages) break
    }
  }

  /** Rejects with a Refusal if the message may not enter a ledger. */
  #judge(user: string, payload: string | null): Promise<unknown> {
    if (payload?.startsWith(UPLOAD_MARK)) return this.#serveUpload(user, payload)
    return this.#askGate(requestOf(user, payload, false)[0])
  }

  async #askGate(request: Request): Promise<void> {
    const { gate = () => true } = this.#contract
    const consent: unknown = await gate(request, this.#ledger)
    if (consent instanceof Error) throw consent
    if (!consent) throw new Refusal(NOT_ADMITTED)
  }

  /** In a read, this only judges the step. */
  #serveUpload(user: string, payload: string): Promise<unknown> {
    const { mayUpload, handle } = this.#contract
    if (mayUpload === undefined)
      throw new Refusal('this contract takes no uploads: give `serve` the option `mayUpload`')
    const withFile = (call: typeof mayUpload | Handler) => async (message: string, file: UploadedFile) => {
      const [request, checkUse] = requestOf(user, message, false)
      const upload = Object.assign(request, { file })
      if (this.#readOnly) await this.#askGate(upload)
      const result = await call(upload, this.#ledger)
      // A returned error refuses, as it does from any handler. It must not pass for the consent of `mayUpload`.
      if (result instanceof Error) throw result
      checkUse()
      return result
    }
    return this.#uploads.serve(user, payload, withFile(mayUpload), this.#readOnly ? null : withFile(handle))
  }

  /** Calls the program's code for a request or a job, unless an earlier run of this execution has noted its refusal. */
  #watch(work: () => unknown): unknown {
    this.#notes ??= notesOf(this.#job.facts)
    const note = this.#notes.get(this.#requestCount)
    if (note !== undefined) {
      const [, draws, text] = note
      this.#draws = draws
      throw new Refusal(text)
    }
    this.#onRefusal = this.#job.onHandler?.() ?? markRefusal
    return work()
  }

  /** Runs one request, and undoes its effects if `work` or `finish` fails. `what` names it in the log. */
  async #transact(
    what: string | (() => string),
    work: () => unknown,
    finish?: (result: unknown) => void
  ): Promise<Refusal | null> {
    const written = this.#outputs.count
    let refusal: Refusal | null = null
    this.#party.nextRequest()
    this.#request = {}
    this.#requestCount++
    try {
      const result = origin.run(this.#request, work)
      const value = isPromise(result) ? await settled(result) : result
      finish?.(value)
      this.#transaction.confirmRequest()
    } catch (error) {
      this.#outputs.withdraw(written)
      refusal = this.#refusalOf(error, what)
    }
    this.#request = null
    this.#state.endRequest(refusal === null)
    this.#announcements.endRequest(refusal === null)
    this.#jobs.endRequest(refusal === null)
    this.#fileDisk.endRequest(refusal === null)
    this.#transaction.endRequest(refusal === null)
    if (refusal !== null) this.#onRefusal?.([this.#requestCount, this.#draws, refusal.message])
    this.#onRefusal = null
    return refusal
  }

  #refusalOf(error: unknown, what: string | (() => string)): Refusal {
    if (error instanceof Refusal) return error
    if (this.#readOnly && error instanceof Error && error.message === 'attempt to write a readonly database') {
      return new Refusal('a read cannot change the state')
    }
    logError(error, typeof what === 'string' ? what : what(), this.#job.facts.lcl)
    return Object.assign(new Refusal(UNEXPECTED), { cause: error })
  }
}
