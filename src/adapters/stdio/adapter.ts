/**
 * The stdio adapter runs the program once for each message, in the manner of CGI. The message is its standard input,
 * or a command line (command-line.ts), and its standard output is the answer. A run that fails or times out becomes a
 * refusal, and whatever it has written is undone (../undo-request.ts). Without the option `lines`, no byte is changed.
 */

import { isUtf8 } from 'node:buffer'
import { rmSync } from 'node:fs'
import { type Ledger, Refusal, type Request } from '../../sdk/node/api.ts'
import { running } from '../../sdk/node/ledger-secrets.ts'
import { LedgerBudget, toAnswer } from '../budget.ts'
import { FileChanges, fileClock, nextFileTime } from '../changes.ts'
import { despiteModes, findBelow } from '../files.ts'
import { FileTimes, RECORD_WRITTEN } from '../http/file-times.ts'
import { findMissing } from '../installed.ts'
import { LocalFiles } from '../local.ts'
import { describeStray, Mirror } from '../mirror.ts'
import { type AdapterOptions, MIRROR_FOLDER, wantsTimes } from '../options.ts'
import { saveProfile } from '../profile.ts'
import { asStart, failLedger } from '../program.ts'
import { removeSpentJournal } from '../rollback-journal.ts'
import { CANNOT_UNDO, retries } from '../undo-request.ts'
import { checkpoint, findDatabases } from '../wal.ts'
import { PROGRAM_VARIABLES } from '../wasi.ts'
import { world } from '../world.ts'
import { type CommandLine, parseCommandLine } from './command-line.ts'
import { lastWordsOf } from './printed.ts'
import { CommandReader } from './reader.ts'
import { type Place, type Run, runCommand } from './run.ts'
import { RunFolders } from './run-folders.ts'

const LF = 0x0a
const EMPTY_LINE = 'The message begins with an empty line, so the program got no arguments'

/** What the user is told of a failed request. */
interface Failure {
  text: string
  isTimeout: boolean
}

const withoutLineEnd = (bytes: Buffer): Buffer => (bytes.at(-1) === LF && isUtf8(bytes) ? bytes.subarray(0, -1) : bytes)

/** Tools such as bc ignore a last line that has no end. */
const withLineEnd = (bytes: Buffer): Buffer =>
  bytes.at(-1) !== LF && isUtf8(bytes) ? Buffer.concat([bytes, Buffer.of(LF)]) : bytes

export class StdioAdapter {
  readonly #words: readonly string[]
  readonly #options: AdapterOptions
  readonly #stateDir: string
  readonly #folders = new RunFolders()
  readonly #local: LocalFiles
  readonly #times: FileTimes
  #reader: CommandReader | undefined
  #mirror: Mirror | undefined
  #budget: LedgerBudget | null = null
  /**
   * True once a request of this ledger has failed. Each later one then waits for a tick of the file clock, so that its
   * writes can be told from earlier ones.
   */
  #hasFailure = false
  /** True once a request of this ledger has had its period. */
  #hasPeriod = false
  /** The node starts the adapter of a newly deployed program with this variable. */
  #isOnTrial = process.env.HP_TRIAL === '1'

  constructor(words: readonly string[], options: AdapterOptions, stateDir = 'state') {
    this.#words = words
    this.#options = options
    this.#stateDir = stateDir
    this.#local = new LocalFiles(options, stateDir)
    this.#times = new FileTimes(stateDir, (path) => this.#local.has(path), wantsTimes(options), true)
  }

  async handle(request: Pick<Request, 'user' | 'bytes' | 'readOnly'>, ledger: Pick<Ledger, 'time' | 'hash'>) {
    const { user, readOnly } = request
    const followsRun = !readOnly && this.#budget !== null
    if (!readOnly) this.#budget ??= new LedgerBudget(this.#options.requests)
    const refusal = this.#budget?.admit(user) ?? null
    if (refusal !== null) throw new Refusal(refusal)
    const line = this.#parse(request.bytes)
    if (!readOnly) await this.#times.beginUncharged(this.#isOnTrial)
    if (followsRun) await despiteModes(this.#stateDir, () => findDatabases(this.#stateDir).logged.forEach(checkpoint))
    const number = String(this.#budget?.requests ?? 0)
    const mirror = this.#openMirror(readOnly)
    if (mirror.bin === undefined && this.#options.data !== undefined) await asStart(() => mirror.build())
    if (!readOnly) {
      mirror.attach(this.#stateDir)
      this.#local.prepare()
      this.#local.noteStart()
    }
    const periodNs = readOnly ? undefined : await this.#beginPeriod()
    const noted = readOnly ? undefined : retries.noted<Failure>()
    if (noted !== undefined) {
      // The later requests must get the same time and bytes as on a node that has had nothing to undo.
      world.beginRequest()
      throw this.#refuse(user, noted)
    }
    const isExact = !readOnly && (this.#hasFailure || !retries.areOffered)
    const beganNs = periodNs ?? (isExact ? await nextFileTime() : fileClock())
    const hasWrittenRecord = this.#times.watchRecord()
    const time = String(ledger.time)
    const { SOURCE_DATE_EPOCH = time } = PROGRAM_VARIABLES
    const env = { HP_USER: user, HP_TIME: time, SOURCE_DATE_EPOCH, HP_LEDGER: ledger.hash, HP_REQUEST: number }
    const run = await (readOnly ? this.#read(line, env, mirror) : this.#write(line, env))
    const words = run.failure === null ? run.errors.toString().trimEnd() : lastWordsOf(run)
    if (words !== '') console.error(words)
    if (run.cut !== null || run.failure?.includes('not found')) console.error(`[adapter] ${run.failure}`)
    const said = this.#options.stderr && run.cut === null ? run.stderr : Buffer.alloc(0)
    const answer = this.#shape(Buffer.concat([run.stdout, said]))
    if (!readOnly && run.failure === null) mirror.fillCopiedLinks()
    const stray = readOnly || run.failure !== null ? null : mirror.collect()
    if (stray !== null) console.error(`[adapter] ${describeStray(stray)}`)
    const fault = run.failure ?? (stray && describeStray(stray)) ?? (hasWrittenRecord() ? RECORD_WRITTEN : null)
    const reason = fault ?? this.#budget?.book(user, answer) ?? null
    if (reason === null) {
      if (!readOnly) this.#local.remove()
      world.endRequest()
      return toAnswer(answer)
    }
    const shown = this.#options.stdout === false ? said.toString() : words
    const details = this.#options.stderr && run.cut === null && shown !== '' ? `: ${shown.trim()}` : ''
    const hint = run.failure !== null && line.followsEmptyLine ? `. ${EMPTY_LINE}` : ''
    const failure = { text: reason + hint + details, isTimeout: run.cut === 'time' }
    // Most failures have written nothing, as after a mistake in the input, and cost the other requests nothing.
    const findWrite = () => new FileChanges(this.#stateDir).findSince(beganNs)
    if (!readOnly && !this.#options.survey && (await despiteModes(this.#stateDir, findWrite)) !== null)
      await (retries.areOffered ? retries.undo(failure) : failLedger(`${reason}, ${CANNOT_UNDO}`))
    throw this.#refuse(user, failure)
  }

  async endLedger(): Promise<void> {
    const missing = this.#isOnTrial ? findMissing(this.#words, this.#stateDir) : null
    if (missing !== null) failLedger(`${missing} is not installed, or cannot be started`)
    await this.#times.beginUncharged(this.#isOnTrial)
    const isDeploy = this.#isOnTrial
    this.#isOnTrial = false
    if (this.#budget === null) {
      // The record has the time of the last deploy.
      if (isDeploy) this.#times.save([])
      else this.#times.saveFirst()
      this.#times.endLedger()
      return this.#openMirror(false).buildAhead()
    }
    this.#budget = null
    this.#hasFailure = this.#hasPeriod = false
    await despiteModes(this.#stateDir, () => {
      const { logged, journaled } = findDatabases(this.#stateDir)
      for (const database of logged) checkpoint(database)
      for (const database of journaled) removeSpentJournal(database)
      this.#times.save([])
    })
    this.#times.endLedger()
    if (!this.#options.survey) return
    // This run undoes no failed request, so it may hold the socket of a killed daemon, which no state can.
    for (const socket of findBelow(this.#stateDir, (entry) => entry.isSocket())) rmSync(socket)
    const mirror = this.#openMirror(false)
    saveProfile(this.#stateDir, { beside: mirror.survey(), sharesPackages: mirror.sharesPackages })
  }

  /** Gives the coming run's writes a time of their own. Returns the real time from which they count, if times are kept. */
  async #beginPeriod(): Promise<bigint | undefined> {
    if (!this.#times.areKept) return undefined
    // The adapter itself makes the paths of these options before each run. Otherwise one listing for the ledger is enough.
    const makesPaths = (this.#options.data ?? this.#options.local) !== undefined
    const start = () => this.#times.beginStart(makesPaths)
    const fromNs = await (this.#hasPeriod && !makesPaths ? nextFileTime() : despiteModes(this.#stateDir, start))
    this.#hasPeriod = true
    this.#times.beginRequest(fromNs)
    return fromNs
  }

  #openMirror(isForReads: boolean): Mirror {
    this.#mirror ??= new Mirror(this.#options, this.#stateDir, isForReads ? 'adapter-read-program' : MIRROR_FOLDER)
    return this.#mirror
  }

  #refuse(user: string, { text, isTimeout }: Failure): Refusal {
    this.#hasFailure = true
    if (isTimeout) this.#budget?.noteTimeout(user)
    return new Refusal(text)
  }

  #run({ args, input }: CommandLine, env: Record<string, string>, place: Place): Promise<Run> {
    const [words, bin, folders] = [this.#words, this.#mirror?.bin, this.#folders]
    return runCommand({ ...place, words, args, input, env, bin, folders }, this.#options)
  }

  #read(line: CommandLine, env: Record<string, string>, mirror: Mirror): Promise<Run> {
    const runner = (place: Place) => this.#run(line, { ...env, HP_READONLY: '1' }, place)
    this.#reader ??= new CommandReader(this.#options, this.#stateDir, mirror, this.#folders)
    return this.#reader.serve(runner)
  }

  #write(line: CommandLine, env: Record<string, string>): Promise<Run> {
    return this.#folders.lend(() => this.#run(line, env, { stateDir: this.#stateDir }))
  }

  /** @throws Refusal */
  #parse(message: Buffer): CommandLine {
    const { input, lines, subcommands } = this.#options
    const sent = lines ? message : Buffer.concat([message, Buffer.from(running.lineEnd ?? '')])
    if (input !== 'arguments') return { args: [], input: lines ? withLineEnd(sent) : sent }
    const line = parseCommandLine(sent, subcommands)
    return lines && line.input.length > 0 ? { ...line, input: withLineEnd(line.input) } : line
  }

  /** The library answers a plain line with a line, which it ends itself. An answer of several lines gets a frame. */
  #shape(output: Buffer): Buffer {
    if (this.#options.lines) return withoutLineEnd(output)
    const isLine = running.lineEnd !== undefined && output.indexOf(LF) === output.length - 1
    return isLine ? output.subarray(0, -1) : output
  }
}
