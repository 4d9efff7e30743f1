/**
 * The http adapter runs an unmodified web server as a contract. Each message is an HTTP request, and its answer is the
 * server's response. This file parses the message, adds the ledger's headers, and routes it. Requests in a ledger go
 * to a server that works on the state (writer.ts), and reads go to one that works on a copy (reader.ts).
 */
import { rmSync } from 'node:fs'
import { type Ledger, Refusal, type Request } from '../../sdk/node/api.ts'
import { running } from '../../sdk/node/ledger-secrets.ts'
import { LedgerBudget, toAnswer } from '../budget.ts'
import { isWritable } from '../files.ts'
import { makePrivateFolder } from '../machine.ts'
import { type AdapterOptions, bodyBytesOf } from '../options.ts'
import { loadVisitor, type ProfilingVisitor } from '../profile.ts'
import { callerHeaders } from './callers.ts'
import { agreedStateDir } from './copy-layout.ts'
import { hasCredentials } from './credentials.ts'
import { headerOf, headersForServer } from './headers.ts'
import {
  AS_HEAD,
  DEFERRED,
  type Header,
  HttpMessageError,
  type HttpRequest,
  LOCAL,
  MAY_DEFER,
  PART,
  parseRequest,
  parseResponse,
  SAFE_METHODS,
  SAVES_LATE,
  type StoredBody,
  WRITES
} from './message.ts'
import { ReadServer } from './reader.ts'
import { RepeatedReads } from './repeated-reads.ts'
import { ownResponse, refuse } from './responses.ts'
import { SaveHabits } from './save-habits.ts'
import { LedgerServer } from './writer.ts'
import { isExceptedPath, isMeantToRead, isWritingPath } from './writing-paths.ts'

/** A server for reads is started for one page in this many. The ledgers of the others cost about as much as that start. */
const PAGES_FOR_A_START = 100

type Message = Pick<Request, 'user' | 'bytes' | 'readOnly' | 'file'>

function readRequest(bytes: Buffer): HttpRequest {
  try {
    return parseRequest(bytes)
  } catch (error) {
    throw error instanceof HttpMessageError ? new Refusal(`the message is no HTTP request: ${error.message}`) : error
  }
}

/**
 * Chooses the place for a read server's copy of the state. Without a sandbox, that is inside the working directory, which
 * the node cleans up.
 */
function placeCopy(folder: string): string {
  if (agreedStateDir !== undefined) return process.cwd()
  return isWritable('.') ? 'adapter-copy' : `${folder}/copy`
}

export class HttpAdapter {
  readonly #options: AdapterOptions
  readonly #visitor: Promise<ProfilingVisitor> | null
  readonly #folder = makePrivateFolder()
  readonly #writer: LedgerServer
  readonly #reader: ReadServer
  readonly #repeated = new RepeatedReads()
  #budget: LedgerBudget | null = null
  #pagesWithoutReader = 0

  constructor(words: readonly string[], options: AdapterOptions) {
    this.#options = options
    this.#visitor = options.survey ? loadVisitor() : null
    this.#writer = new LedgerServer(words, options, 'state', this.#folder)
    this.#reader = new ReadServer(words, options, 'state', this.#folder, placeCopy(this.#folder))
  }

  async handle(message: Message, ledger: Pick<Ledger, 'time' | 'hash' | 'unl' | 'files'>) {
    const { file } = message
    const answer = await this.#serve(message, ledger, file ? ledger.files.get(file.id) : undefined)
    if (file) ledger.files.delete(file.id)
    return answer
  }

  /** The contract library asks this at the first and the last step of an upload. */
  mayUpload({ bytes, file }: Message): true {
    if (readRequest(bytes).body.length > 0)
      throw new Refusal("the file is the request's body, so its message must have only a head, as in PUT /a.zip")
    if ((file?.size ?? 0) > bodyBytesOf(this.#options))
      throw new Refusal(
        `a body may have at most ${this.#options.maxbody} MiB ("maxbody" in "adapteroptions"): send less`
      )
    return true
  }

  async #serve(message: Message, ledger: Pick<Ledger, 'time' | 'hash' | 'unl'>, upload: StoredBody | undefined) {
    const { user, readOnly } = message
    const { requests, verbatim } = this.#options
    // A ledger's hash is no version: reads get it with the state before its execution, and then with the one after.
    const version = running.facts?.state ?? ledger.hash
    if (readOnly) this.#reader.noteState(version, running.facts?.changed)
    const given = readRequest(message.bytes)
    const isHead = readOnly && given.method === 'GET' && headerOf(given.headers, AS_HEAD[0]) === AS_HEAD[1]
    // Nodes of release 0.13 know no local outputs.
    const mayBeLocal = running.facts?.httpRefusals === 1 && isMeantToRead(this.#options.reads, given)
    const isLocal = mayBeLocal && headerOf(given.headers, LOCAL) !== undefined
    const requestWith = (...last: Header[]): HttpRequest => {
      const agreed: Header[] = [
        ['hp-user', user],
        ['hp-time', String(ledger.time)],
        ['hp-ledger', ledger.hash],
        ...last
      ]
      return {
        ...given,
        upload,
        isLocal,
        ...(isHead && { method: 'HEAD' }),
        headers: headersForServer(given.headers, [...callerHeaders(given.headers, ledger.unl), ...agreed], verbatim)
      }
    }
    if (readOnly) return toAnswer(await this.#read(given, requestWith(['hp-readonly', '1']), version))
    this.#budget ??= new LedgerBudget(requests)
    const refusal = this.#budget.admit(user)
    if (refusal !== null) return toAnswer(refuse(503, refusal, ['retry-after', '1']))
    const late = headerOf(given.headers, SAVES_LATE[0]) === undefined ? [] : [SAVES_LATE]
    const request = requestWith(['hp-request', String(this.#budget.requests)], ...late)
    const visitor = this.#visitor && (await this.#visitor)
    const response = await this.#writer.serve(visitor?.addTo(request) ?? request, user, this.#budget)
    visitor?.take(given.target, parseResponse(response))
    return toAnswer(response)
  }

  /** @param request is `given` as the server gets it */
  async #read(given: HttpRequest, request: HttpRequest, version: string): Promise<Buffer> {
    const { reads, writes, shutdown, keepreader } = this.#options
    if (!isMeantToRead(reads, given))
      return ownResponse(405, 'a read cannot change the state: send a request', ['allow', SAFE_METHODS.join(', ')])
    if (isWritingPath(writes, given.target))
      return ownResponse(405, 'this path changes the state, which a read cannot: send a request', WRITES)
    const read = () => this.#reader.serve(request, version, headerOf(given.headers, PART))
    const offer = headerOf(given.headers, MAY_DEFER)
    if (offer === undefined || shutdown || keepreader || isExceptedPath(writes, given.target)) return await read()
    const response = this.#defers(given, offer) ? null : await this.#repeated.serve(read)
    return response ?? ownResponse(405, 'the server for ledgers answers this: send a request', WRITES, DEFERRED)
  }

  /** True for a read that may depend on the memory of the server for ledgers, or would have to wait for a start. */
  #defers(read: HttpRequest, offer: string): boolean {
    if (hasCredentials(read) || SaveHabits.read(agreedStateDir ?? 'state').has('memory')) return true
    if (this.#reader.isCurrent) this.#pagesWithoutReader = 0
    // In a ledger, what the project has declared disposable would be kept, and might make the nodes differ.
    else if (offer === 'running' && this.#options.disposable === undefined)
      return ++this.#pagesWithoutReader < PAGES_FOR_A_START
    return false
  }

  async endLedger({ hash }: Pick<Ledger, 'hash'>): Promise<void> {
    if (this.#writer.isOnTrial) await this.#writer.prove()
    else if (this.#budget === null) return await this.#writer.endIdleLedger(hash)
    this.#budget = null
    await this.#writer.endLedger(hash)
    this.#writer.isOnTrial = false
  }

  /** Called when the node has no more work. */
  async close(): Promise<void> {
    await Promise.all([this.#writer.stop(), this.#reader.stop()])
    rmSync(this.#folder, { recursive: true, force: true })
  }
}
