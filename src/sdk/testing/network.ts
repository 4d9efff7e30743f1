/**
 * The test harness's simulated network. It has no consensus: for each ledger, it runs the contract's own copy of the
 * library once for each validator, and compares the honest validators' outputs and states. A difference fails the test
 * as nondeterminism.
 */
import { createHash } from 'node:crypto'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import type { Ledger } from '../node/api.ts'
import type { Facts } from '../node/execution.ts'
import type { Parts } from '../node/harness-hook.ts'
import { Jobs } from '../node/jobs.ts'
import { EVENTS } from '../node/outputs.ts'
import type { Line } from '../node/party.ts'
import { UPLOAD_MARK } from '../node/uploads.ts'
import type { TestNetwork, TestOptions, TestUser, TestValidator } from './api.ts'
import { selectEvents } from './audience.ts'
import { downloadFile } from './download.ts'
import {
  type Files,
  inFolders,
  inTurn,
  readFiles,
  readOwnFiles,
  readPublicTopics,
  withPrivateFiles
} from './folders.ts'
import { keyPairOf } from './keys.ts'
import { type Answer, bytesOfMessage, frameRequest, parseAnswers, parseEvents, valueOrRefusal } from './messages.ts'
import { withOtherClock } from './other-clock.ts'
import { loadProgram, type Program, pathOf, placeOf } from './program.ts'
import { perform } from './stage.ts'

const START_OF_2030 = 1_893_456_000
/** A failed comparison shows this much of each output. */
const SHOWN_BYTES = 200
const SHOWN_JOBS = 5
/** The harness gives up on due jobs after this many ledgers. */
const JOB_LEDGERS_MAX = 1000

const hashOf = (text: string): string => createHash('sha256').update(text).digest('hex')

interface Outcome {
  outputs: Map<string, string>
  state: Files
  /** What the library has said of its jobs. */
  jobs: { ran: string[]; isBehind: boolean }
  hasUsedPartyLine: boolean
}

/** A request or job has failed after writing files of its own, which only a second run without it can undo. */
class RerunWanted extends Error {
  note = ''
}

interface Seen {
  hasUsedPartyLine: boolean
  /** Of the first request that has failed after such a write. */
  note?: string
}

function watchOwnFiles(state: string, seen: Seen): (note: unknown) => void {
  const before = readOwnFiles(state)
  return (note) => {
    if (!isDeepStrictEqual(before, readOwnFiles(state)))
      seen.note ??= Buffer.from(JSON.stringify(note)).toString('base64')
  }
}

function askForRerun({ note, hasUsedPartyLine }: Seen): void {
  if (note === undefined) return
  if (!hasUsedPartyLine) throw Object.assign(new RerunWanted(), { note })
  throw new Error(
    'a request or job has failed after writing into state/, in a ledger that used the party line: check before you write'
  )
}

function describeDifference(one: Outcome, other: Outcome): string | null {
  const findIn = (a: Map<string, unknown>, b: Map<string, unknown>) =>
    [...a.keys(), ...b.keys()].find((key) => !isDeepStrictEqual(a.get(key), b.get(key)))
  const user = findIn(one.outputs, other.outputs)
  const path = findIn(one.state, other.state)
  if (user === undefined) return path === undefined ? null : `state/${path}`
  const shown = [one, other].map(({ outputs }) => JSON.stringify(outputs.get(user)?.slice(0, SHOWN_BYTES) ?? ''))
  return `${user === EVENTS ? 'the events' : 'an output'}: ${shown.join(' and ')}`
}

function compareReads(input: string, one: string, other: string): void {
  if (one === other) return
  let at = 0
  while (one[at] === other[at]) at++
  const show = (bytes: string, from = Math.max(0, at - SHOWN_BYTES / 2)) =>
    JSON.stringify(
      Buffer.from(bytes.slice(from, from + SHOWN_BYTES), 'latin1')
        .toString()
        .trim()
    )
  throw new Error(
    `the read ${show(input, 0)} is not deterministic, so it would fail at an untrusted node: two runs give ` +
      `${show(one)} and ${show(other)}. Use ledger.time instead of the clock, and no random values`
  )
}

/** Runs a function of the test in a handler's place. The library would only log what it throws. */
async function borrowLedger<Value>(
  use: (ledger: Ledger) => Value,
  run: (handler: (ledger: Ledger) => unknown) => Promise<unknown>
): Promise<Awaited<Value>> {
  let result: Promise<Value> | undefined
  await run(async (ledger) => {
    result = (async () => use(ledger))()
    await result.catch(() => {})
  })
  return await (result as Promise<Value>)
}

export class SimulatedNetwork implements TestNetwork {
  time: number
  running = 0
  readonly events: TestNetwork['events'] = []
  readonly validators: TestValidator[]
  readonly #users = new Map<string, TestUser>()
  /** The keys of the users who were named, by public key. */
  readonly #keyPairs = new Map<string, TestUser['keyPair']>()
  readonly #repeatsReads: boolean
  #program: Program
  #state: Files
  readonly #privateFiles: Files[] = []
  #seq = 0
  #lastTime = 0
  #requests = 0
  /** True if the last ledger has left due jobs for the next. */
  #isBehind = false
  /** Set if a job or `onLedger` has thrown an error in the last ledger. */
  #failure: Error | null = null
  /** The ledger that takes the requests of this turn of the event loop. */
  #open: { inputs: Map<string, string>; answers: Promise<Map<string, Answer[]>> } | null = null

  static async start(contract: string | URL, options: TestOptions): Promise<SimulatedNetwork> {
    const place = placeOf(contract)
    const folder = options.folder === undefined ? join(place.bin, '../state') : pathOf(options.folder)
    const state: Files = options.folder !== undefined || existsSync(folder) ? readFiles(folder) : new Map()
    const network = new SimulatedNetwork(await inTurn(() => loadProgram(place, state)), state, options)
    await inTurn(() => network.#seed(options))
    await network.advance()
    return network
  }

  private constructor(program: Program, state: Files, options: TestOptions) {
    const { time = START_OF_2030, validators = 1, repeatReads = false } = options
    if (!Number.isInteger(validators) || validators < 1) throw new RangeError('validators must be 1 or more')
    this.#program = program
    this.#repeatsReads = repeatReads
    this.#state = state
    this.time = time
    const keys = Array.from({ length: validators }, (_, index) => hashOf(`validator ${index}`))
    this.validators = keys.sort().map((key) => ({ key, isDown: false }))
  }

  user(name: string): TestUser {
    const isKey = /^[0-9a-f]{64}$/.test(name)
    const keyPair = isKey ? null : keyPairOf(name)
    const key = keyPair?.publicKey ?? name
    if (keyPair !== null) this.#keyPairs.set(key, keyPair)
    const user = this.#users.get(key) ?? this.#createUser(key)
    this.#users.set(key, user)
    return user
  }

  #createUser(key: string): TestUser {
    const getKeyPair = (): TestUser['keyPair'] => {
      const keyPair = this.#keyPairs.get(key)
      if (keyPair === undefined) throw new Error('a user who is named by a public key has no key pair: use a name')
      return keyPair
    }
    const user: Omit<TestUser, 'keyPair'> = {
      key,
      messages: [],
      eventsOn: (topic) => selectEvents(this.events, key, topic, readPublicTopics(this.#program.bin)),
      request: async <Value>(message: unknown) => (await this.#request(key, bytesOfMessage(message))) as Value,
      read: async <Value>(message: unknown) => {
        const isRaw = this.#program.parts.raw === true
        const output = await this.#read(key, bytesOfMessage(message) + (isRaw ? '' : '\n'))
        return valueOrRefusal(parseAnswers(output, isRaw)[0]) as Value
      },
      download: async (message) => {
        if (this.#program.parts.raw === true) throw new Error('a contract with the option raw gives no files: use read')
        return await downloadFile(bytesOfMessage(message), (input) => this.#read(key, input))
      },
      upload: async <Value>(file: Blob, message: unknown = '') => (await this.#upload(key, file, message)) as Value
    }
    // It is not enumerable, so that `{ ...user }` works for every user.
    return Object.defineProperty(user, 'keyPair', { get: getKeyPair }) as TestUser
  }

  /** Named users are served in the order of their seeds. Projects' tests may rely on it. */
  #orderOf(users: string[]): number[] {
    const ranks = users.map((key) => {
      const seed = this.#keyPairs.get(key)?.secretKey.subarray(0, 32)
      return seed === undefined ? key : Buffer.from(seed).toString('hex')
    })
    return [...users.keys()].sort((a, b) => ((ranks[a] as string) < (ranks[b] as string) ? -1 : 1))
  }

  async advance(seconds = 0): Promise<void> {
    this.time += seconds
    await inTurn(async () => {
      const failure = await this.#runJobs()
      if (failure !== null) throw failure
    })
  }

  /** Runs ledgers without requests until no job is left behind. Returns the first failure of a job or of `onLedger`. */
  async #runJobs(): Promise<Error | null> {
    let failure: Error | null = null
    for (let count = 0; count < JOB_LEDGERS_MAX; count++) {
      await this.#runLedger(new Map())
      failure ??= this.#failure
      if (!this.#isBehind) return failure
    }
    throw new Error(`jobs are still due after ${JOB_LEDGERS_MAX} ledgers: move the clock in smaller steps`)
  }

  /** As on a network, due jobs get ledgers of their own before the requests. */
  async #runRequests(inputs: Map<string, string>): Promise<Map<string, Answer[]>> {
    const findFirst = () => inFolders(this.#program, this.#state, 1, async () => new Jobs(this.time, true).first)
    const hasSchedule = [...this.#state.keys()].some((path) => path.startsWith('hp-jobs'))
    const first = hasSchedule ? await findFirst() : undefined
    if (first !== undefined && first.due <= this.time) await this.#runJobs()
    const refusals = await this.#askGate(inputs)
    const answers = await this.#runLedger(inputs)
    for (const [key, refusal] of refusals) answers.set(key, [refusal, ...(answers.get(key) ?? [])])
    return answers
  }

  /** Asks the gate as a node does to which every user is new, and takes the refused requests out of `inputs`. */
  async #askGate(inputs: Map<string, string>): Promise<[string, Answer][]> {
    const { gate, raw } = this.#program.parts
    const refusals: [string, Answer][] = []
    if (gate === undefined || raw === true) return refusals
    for (const [key, input] of [...inputs]) {
      const frames = input.split(/(?<=\n)/)
      for (const frame of [...frames]) {
        const output = await this.#runRead(key, `\x1e${'0'.repeat(32)} gate input ${frame}`, this.#factsOf(0))
        const [verdict] = parseAnswers(output, false)
        if (verdict === undefined || verdict.isError || verdict.value === true) break
        refusals.push([key, { id: frame.slice(1, frame.indexOf(' ')), value: verdict.value, isError: true }])
        frames.shift()
      }
      if (frames.length > 0) inputs.set(key, frames.join(''))
      else inputs.delete(key)
    }
    return refusals
  }

  async advanceToJob(name: string): Promise<void> {
    const ask = <Value>(look: (jobs: Jobs) => Value) =>
      inTurn(() => inFolders(this.#program, this.#state, 1, async () => look(new Jobs(this.time, true))))
    const findDue = () => ask((jobs) => jobs.dueOf(name))
    const due = await findDue()
    if (due === undefined) throw new Error(`no job ${name} is scheduled`)
    // One ledger runs only so many jobs, and more may be due before this one.
    for (let count = 0; count < JOB_LEDGERS_MAX; count++) {
      // The list has the end of the pause for a job whose function is paused.
      const next = await ask((jobs) => [...jobs.list()].find((job) => job.name === name)?.due ?? due)
      await this.advance(Math.max(0, next - this.time))
      if ((await findDue()) !== due) return
    }
    throw new Error(`the job ${name} is still due after ${JOB_LEDGERS_MAX} ledgers: does each one schedule it again?`)
  }

  inspect<Value>(look: (ledger: Ledger) => Value): Promise<Awaited<Value>> {
    return borrowLedger(look, (handler) =>
      this.#read(hashOf('inspector'), '', { handle: (_, ledger) => handler(ledger), migrations: [] })
    )
  }

  async deploy(contract: string | URL): Promise<void> {
    const place = placeOf(contract)
    this.#program = await inTurn(() => loadProgram(place, this.#state))
    await this.advance()
  }

  async #seed({ state = {}, seed, seedAfter }: TestOptions): Promise<void> {
    const fill = (use: (ledger: Ledger) => unknown, count: number | undefined) => {
      const migrations = this.#program.parts.migrations?.slice(0, count) ?? []
      return borrowLedger(use, (onLedger) => this.#runLedger(new Map(), { migrations, onLedger }))
    }
    const values = Object.entries(state)
    if (values.length > 0) await fill((ledger) => values.map(([key, value]) => ledger.state.set(key, value)), 0)
    if (seed !== undefined) await fill(seed, seedAfter)
  }

  async #request(key: string, bytes: string): Promise<unknown> {
    if (this.#open === null) {
      const inputs = new Map<string, string>()
      const answers = inTurn(() => {
        this.#open = null
        return this.#runRequests(inputs)
      })
      this.#open = { inputs, answers }
    }
    const { inputs, answers } = this.#open
    const isRaw = this.#program.parts.raw === true
    const id = isRaw ? '-' : `${++this.#requests}`
    inputs.set(key, (inputs.get(key) ?? '') + (isRaw ? bytes : frameRequest(id, bytes)))
    const answer = (await answers).get(key)?.find((each) => each.id === id)
    if (answer === undefined && !isRaw) throw new Error('the contract gave no answer: the ledger was over its limits')
    return valueOrRefusal(answer)
  }

  async #upload(key: string, file: Blob & { name?: string }, message: unknown): Promise<unknown> {
    const head = `${UPLOAD_MARK}${hashOf(`upload ${++this.#requests}`).slice(0, 32)}`
    const send = (step: string, ...body: unknown[]) =>
      this.#request(key, `${head} ${step}\n${body.map(bytesOfMessage).join('')}`)
    await send(`begin ${file.size}`, `${file.name ?? 'file'}\n${file.type}\n`, message)
    try {
      await send('piece 0', new Uint8Array(await file.arrayBuffer()))
      return await send('end 0', message)
    } catch (error) {
      await send('cancel 0')
      throw error
    }
  }

  #factsOf(index: number): Facts {
    const unl = this.validators.map(({ key }) => key)
    return { lcl: hashOf(`ledger ${this.#seq}`), time: `${Math.floor(this.time)}`, unl, pubkey: unl[index] as string }
  }

  #read(key: string, input: string, instead?: Partial<Parts>): Promise<string> {
    return inTurn(async () => {
      this.running = 0
      const run = (facts: Facts) => this.#runRead(key, input, facts, instead)
      const output = await run(this.#factsOf(0))
      if (this.#repeatsReads && instead === undefined) {
        const elsewhere = { ...this.#factsOf(0), pubkey: this.validators[1]?.key ?? hashOf('validator 1') }
        compareReads(input, output, await withOtherClock(() => run(elsewhere)))
      }
      return output
    })
  }

  async #runRead(key: string, input: string, facts: Facts, instead?: Partial<Parts>): Promise<string> {
    const job = { facts: { ...facts, readonly: true }, users: [key], inputOf: () => input, line: null }
    const outputs = await inFolders(this.#program, this.#state, 1, () => this.#program.execute(job, instead))
    return outputs.get(key) ?? ''
  }

  /** A ledger that fails changes nothing. */
  async #runLedger(inputs: Map<string, string>, instead?: Partial<Parts>): Promise<Map<string, Answer[]>> {
    if (!(this.time >= this.#lastTime))
      throw new RangeError(`a network's time never goes back, and it was ${this.#lastTime}`)
    this.#lastTime = this.time
    this.#seq++
    const privateBefore = [...this.#privateFiles]
    const [agreed, ...others] = await this.#executeAll(inputs, instead, this.#privateFiles)
    if (agreed === undefined) throw new Error('no honest validator is up')
    for (const other of others) {
      const difference = describeDifference(agreed, other)
      if (difference !== null) throw new Error(`the contract is not deterministic: validators differ in ${difference}`)
    }
    if (inputs.size === 0 && instead === undefined) await this.#repeatJobs(agreed, privateBefore)
    this.#isBehind = agreed.jobs.isBehind
    this.#state = agreed.state
    for (const event of parseEvents(agreed.outputs.get(EVENTS) ?? '')) this.events.push(event)
    const answers = new Map<string, Answer[]>()
    const isRaw = this.#program.parts.raw === true
    for (const [key, user] of this.#users) {
      const all = parseAnswers(agreed.outputs.get(key) ?? '', isRaw)
      answers.set(key, all)
      for (const { id, value } of all) if (id === '-' && !(isRaw && inputs.has(key))) user.messages.push(value)
    }
    return answers
  }

  /** No answer shows what a job has done, so its ledger is compared with a second run, even with only one validator. */
  async #repeatJobs(first: Outcome, privateFiles: Files[]): Promise<void> {
    const names = [...new Set(first.jobs.ran)]
    // What validators tell each other may rightly differ from run to run.
    if (names.length === 0 || first.hasUsedPartyLine || this.#failure !== null) return
    const [second] = await withOtherClock(() => this.#executeAll(new Map(), undefined, privateFiles))
    const difference = describeDifference(first, second as Outcome)
    if (difference === null) return
    const which =
      names.length === 1 ? `the job ${names[0]}` : `one of the jobs ${names.slice(0, SHOWN_JOBS).join(', ')}`
    const more = names.length > SHOWN_JOBS ? ' and others' : ''
    const hook = this.#program.parts.onLedger === undefined ? '' : ', or onLedger,'
    throw new Error(`${which}${more}${hook} is not deterministic: two runs differ in ${difference}`)
  }

  /** Returns the outcomes of the honest validators. */
  async #executeAll(
    inputs: Map<string, string>,
    instead: Partial<Parts> | undefined,
    privateFiles: Files[]
  ): Promise<Outcome[]> {
    for (const refusals: string[] = []; ;) {
      try {
        return await this.#executeOnce(inputs, instead, privateFiles, refusals)
      } catch (error) {
        if (!(error instanceof RerunWanted)) throw error
        refusals.push(error.note)
      }
    }
  }

  #executeOnce(
    inputs: Map<string, string>,
    instead: Partial<Parts> | undefined,
    privateFiles: Files[],
    refusals: string[]
  ): Promise<Outcome[]> {
    const users = [...this.#users.keys()].sort()
    const inputOf = (user: string): string => inputs.get(user) ?? ''
    this.#failure = null
    const onLedgerError = (cause: unknown): void => {
      this.#failure ??= new Error(`onLedger has thrown an error: ${String(cause)}`, { cause })
    }
    const onJobError = (name: string, cause: unknown): void => {
      this.#failure ??= new Error(`the job ${name} has failed: ${String(cause)}`, { cause })
    }
    return inFolders(this.#program, this.#state, this.validators.length, async (folders) => {
      const all = folders.map((folder, index) => ({
        index,
        enter: () => {
          this.running = index
          process.chdir(folder)
        },
        run: async (line: Line): Promise<Outcome> => {
          const facts: Facts = {
            ...this.#factsOf(index),
            events: true,
            privateEvents: 1,
            order: this.#orderOf(users),
            refusals
          }
          const seen = { jobs: { ran: [] as string[], isBehind: false }, hasUsedPartyLine: false }
          const onJobs = (ran: string[], isBehind: boolean): void => {
            seen.jobs = { ran, isBehind }
          }
          const send = (message: Buffer): void => {
            seen.hasUsedPartyLine = true
            line.send(message)
          }
          const onHandler = () => watchOwnFiles(join(folder, 'state'), seen)
          const job = { facts, users, inputOf, line: { ...line, send }, onLedgerError, onJobError, onJobs, onHandler }
          const outputs = await this.#program.execute(job, instead).finally(() => askForRerun(seen))
          return { outputs, state: readFiles(join(folder, 'state')), ...seen }
        }
      }))
      const parts = all.filter(({ index }) => !this.validators[index]?.isDown)
      const ends = await withPrivateFiles(folders, privateFiles, () => perform(this.validators, parts))
      return parts.flatMap(({ index }, place) => {
        const end = ends[place] as PromiseSettledResult<Outcome>
        if (this.validators[index]?.lie !== undefined) return []
        if (end.status === 'rejected') throw end.reason
        return [end.value]
      })
    })
  }
}
