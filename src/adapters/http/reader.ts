/**
 * Serves reads, such as GET requests, outside of any ledger. The server runs on a private copy of the state
 * (state-copy.ts), so whatever it writes is discarded. If a later request may need that (needed-writes.ts,
 * new-cookies.ts), the answer asks the node to run the request through a ledger (promotion.ts).
 *
 * Reads run one at a time, and each begins and ends with a quiet server. So what is written in between is that read's.
 *
 * Before each read, the copy is brought up to date. If only SQLite databases have changed, they are refreshed while
 * the server is paused, because SQLite notices such a change. After any other change the server restarts, because it
 * may have cached the file. The exception is a read's own write to a log, a session or a cache (passing-writes.ts).
 */
import { nextFileTime } from '../changes.js'
import { LocalFiles } from '../local.js'
import { listHolds, listOpenFiles } from '../machine.js'
import { Mirror } from '../mirror.js'
import type { AdapterOptions } from '../options.js'
import { asStart, markFailedStart } from '../program.js'
import { whileStopped } from '../quiet.js'
import { exchange, type Received } from './exchange.js'
import { MappedFiles } from './mapped-files.js'
import { type Header, type HttpRequest, STARTING } from './message.js'
import { findNeededWrite } from './needed-writes.js'
import { NewCookies } from './new-cookies.js'
import { fetchPart, type Send } from './parts.js'
import { encodePromotion, isServed } from './promotion.js'
import { describeMiss, ownResponse, toMessage } from './responses.js'
import { StartFailure, WebServer } from './server.js'
import { StateCopy } from './state-copy.js'
import { isExceptedPath } from './writing-paths.js'

/**
 * How long one read waits for the server to start. The node kills a slow read with all its processes, so a slow start
 * must be spread over several reads.
 */
const START_WAIT_MS = 3000
/** The copy of a large state or program is made over several reads, for the same reason. */
const COPY_WAIT_MS = 1500
const SETTLE_MS = 500
/** The next read waits while one is repeated, so that may take only this share of `timeout`. */
const REPEAT_SHARE = 0.3
/** A look at the copy that is younger than this serves the next read too. */
const LOOK_MS = 100
const STILL_STARTING = "the server is starting: ask again. If that lasts, the node's log/reads has its last lines"
const KEEP =
  'A cache or a prolonged session may be lost. To keep other writes, add the path of its URL to "writes" in "adapteroptions" of contract.json.'

export class ReadServer {
  readonly #copy: StateCopy
  readonly #mirror: Mirror
  readonly #local: LocalFiles
  #server: WebServer | null = null
  /** The version of the state that the copy knows of. */
  #version: string | null = null
  #reported = ''
  /** The last request that this run of the server has got. */
  #last: HttpRequest | null = null
  #mapped: MappedFiles | null = null
  readonly #cookies = new NewCookies()
  /** What was seen when the last read ended. `isClean` is true if nothing but passing writes must be taken back. */
  #look: { atMs: number; isClean: boolean; isPromoted: boolean; isMirrorChanged: boolean } | null = null
  /** True once a write was needed. From then on, those of the server's timers must not be blamed on the next read. */
  #writesData = false

  /** @param copyDir is replaced by the copy. @param copyBytesMax bounds the copy, beside the room on its disk */
  constructor(
    private readonly words: readonly string[],
    private readonly options: AdapterOptions,
    stateDir: string,
    private readonly folder: string,
    copyDir: string,
    copyBytesMax?: number
  ) {
    this.#copy = new StateCopy(stateDir, copyDir, copyBytesMax)
    this.#local = new LocalFiles(options, this.#copy.dir)
    this.#mirror = new Mirror(options, stateDir, 'adapter-read-program')
  }

  /**
   * @param version changes whenever the state does
   * @param cursor names a part of the response, if the node takes parts
   */
  async serve(
    request: HttpRequest,
    version: string,
    cursor?: string,
    endMs = performance.now() + START_WAIT_MS
  ): Promise<Buffer> {
    const { timeout } = this.options
    await this.#follow(version)
    const wasListening = Boolean(this.#server?.address)
    const server = this.#server ?? (await asStart(() => this.#start()))
    try {
      if (server === null || !(await server.waitUntilListening(endMs - performance.now())))
        return ownResponse(503, STILL_STARTING, STARTING, ['retry-after', '1'])
      // What the start has written stays in the copy, as it does in the state of the ledgers' server.
      if (!wasListening) await asStart(() => this.#acceptStart(server))
    } catch (error) {
      if (!(error instanceof StartFailure)) throw error
      await this.stop()
      markFailedStart(error.message)
      return ownResponse(503, error.message)
    }
    if (this.#copy.isBehind) return await this.serve(request, version, cursor, endMs)
    const send: Send = async (asked, filter) =>
      server.address ? await exchange(server.address, asked, timeout * 1000, { filter }) : 'broken'
    this.#last = request
    const beganMs = performance.now()
    const part = await fetchPart(send, request, cursor)
    if (part === 'changed') return ownResponse(409, 'the response has changed since its first part: ask again')
    // A repetition must be likely to end in its time, and that must end before the node's limit for the read.
    const nowMs = performance.now()
    const mayRepeat = nowMs - beganMs < this.#repeatMs / 2 && nowMs < endMs
    const result =
      typeof part === 'string'
        ? part
        : toMessage(
            part.response,
            request,
            part.header ? [part.header] : await this.#judge(server, request, part.response, mayRepeat)
          )
    if (typeof result === 'string') await this.stop()
    if (result === 'broken' && wasListening) return await this.serve(request, version, cursor)
    return typeof result === 'string' ? ownResponse(...describeMiss(result, timeout)) : result
  }

  /** Kills the server without a grace period, since nothing that it would save is kept. */
  async stop(): Promise<void> {
    await this.#server?.kill()
    this.#server = null
    this.#last = null
    this.#look = null
    this.#mapped = null
  }

  get #repeatMs(): number {
    return REPEAT_SHARE * this.options.timeout * 1000
  }

  /** Returns the mark of a promotion, if the read needs one. */
  async #judge(server: WebServer, request: HttpRequest, response: Received, mayRepeat: boolean): Promise<Header[]> {
    if (response.isCut || !isServed(response) || isExceptedPath(this.options.writes, request.target)) return []
    await server.settle(SETTLE_MS)
    this.#mapped?.stampWritten()
    const isMirrorChanged = this.#mirror.isChanged()
    // A ledger would fail for a stray file beside the code.
    const hasStray = isMirrorChanged && this.#mirror.collect(() => server.pids()) !== null
    const paths = this.#copy.peekWrites().filter((path) => !this.#local.has(path))
    const { stateDir, dir: copyDir } = this.#copy
    const needed = hasStray ? null : findNeededWrite({ request, response, paths, stateDir, copyDir })
    const isClean = needed === null && !isMirrorChanged && !paths.some((path) => this.#copy.isDatabase(path))
    const look = { atMs: performance.now(), isClean, isPromoted: needed !== null, isMirrorChanged }
    this.#look = look
    this.#writesData ||= needed !== null
    if (hasStray) return []
    const findCookies = () => this.#cookies.find(request, response)
    if (mayRepeat && (needed === null ? findCookies() : this.#cookies.findReplaced(request, response)).length > 0) {
      look.isClean = false
      await this.#cookies.learn(request, response, (asked) => this.#repeat(server, asked))
    }
    if (needed === null && findCookies().length === 0) return []
    look.isPromoted = true
    if (needed !== null) this.#report(needed.path, 'so it asks for a ledger.')
    const replaced = this.#cookies.findReplaced(request, response)
    // A new cookie needs its ledger even if the write turns out to need none.
    const stamp = findCookies().length === 0 && needed?.stamp
    return [encodePromotion({ cause: needed === null ? 'cookie' : 'state', replaced, ...(stamp && { stamp }) })]
  }

  async #repeat(server: WebServer, request: HttpRequest): Promise<Received | null> {
    const response = server.address ? await exchange(server.address, request, this.#repeatMs) : 'broken'
    await (typeof response === 'string' ? this.stop() : server.settle(SETTLE_MS))
    return typeof response === 'string' ? null : response
  }

  /** Discards what the last read has written and catches up with the state, by a refresh or by stopping the server. */
  async #follow(version: string): Promise<void> {
    if (this.#version !== version) this.#copy.look()
    this.#version = version
    const server = this.#server
    if (server === null) return
    // A server that is still starting is not restarted for a changed database, or a slow one might never finish.
    if (server.address === null) return this.#copy.findDatabases([]) === null ? await this.stop() : undefined
    const look = this.#look
    this.#look = null
    // A second look would double the cost of a read. What it would have found is found after this read.
    const isSeen =
      look?.isClean === true && !this.#copy.isBehind && (!this.#writesData || performance.now() - look.atMs < LOOK_MS)
    if (!isSeen) {
      await server.settle(SETTLE_MS)
      this.#mapped?.stampWritten()
    }
    const passing = this.#copy.listPassingChanges()
    const writes = await this.#findWrites(server, passing, isSeen)
    const isMirrorChanged = look?.isMirrorChanged === true || (!isSeen && this.#mirror.isChanged())
    const hasWritten = writes.length > 0 || isMirrorChanged
    if (hasWritten && !look?.isPromoted) this.#report(writes[0] ?? 'its data', `which is thrown away. ${KEEP}`)
    if (this.#server === null || (!hasWritten && !this.#copy.isBehind)) return
    const isDatabase = (path: string) => this.#copy.isDatabase(path)
    const databases = this.options.restart ? null : this.#copy.findDatabases(writes.filter(isDatabase), passing)
    const others = writes.filter((path) => !isDatabase(path))
    if (databases === null || isMirrorChanged || !(await this.#refresh(server.pids(), databases, others, passing)))
      await this.stop()
    // Wait for a tick of the file clock, so that the next write gets a time that the copy has not seen.
    await nextFileTime()
  }

  /** Returns what the last read has written. That read is repeated if it is unclear whether the server remembers it. */
  async #findWrites(server: WebServer, passing: string[], isSeen: boolean): Promise<string[]> {
    const find = (isPeeked = false) => this.#copy.findWrites(isPeeked).filter((path) => !this.#local.has(path))
    const writes = find(isSeen)
    const request = this.#last
    if (this.options.restart || request === null || this.#copy.findDatabases([], passing) === null) return writes
    const others = writes.filter((path) => !this.#copy.isDatabase(path))
    return (await this.#copy.clearDoubts(others, () => this.#repeat(server, request))) ? find() : writes
  }

  /** A server may write in every read, so a series of writes to one folder is reported once. */
  #report(path: string, outcome: string): void {
    const place = path.replace(/\/[^/]*$/, '/') + outcome
    if (place !== this.#reported) console.error(`[adapter] A read has written to ${path}, ${outcome}`)
    this.#reported = place
  }

  /**
   * @param others what the last read has written, beside databases
   * @param passing the sessions and logs that have changed in the state
   */
  #refresh(pids: number[], databases: string[], others: string[], passing: string[]): Promise<boolean> {
    return whileStopped(pids, () => {
      if (others.length > 0 || passing.length > 0) {
        const holds = listHolds(pids, this.#copy.dir)
        if (holds === null || !this.#copy.takeBack(others, holds) || !this.#copy.bringIn(passing, holds)) return false
      }
      if (databases.length === 0) return true
      const open = listOpenFiles(pids)
      return open !== null && this.#copy.refresh(databases, open)
    })
  }

  /** Returns null if the copies are not complete yet. */
  async #start(): Promise<WebServer | null> {
    const { dir } = this.#copy
    if (!this.#copy.rebuild(COPY_WAIT_MS) || !this.#mirror.build(COPY_WAIT_MS)) return null
    this.#mirror.attach(dir)
    this.#local.prepare()
    await nextFileTime()
    this.#server = new WebServer(this.words, dir, this.folder, { ...this.options, bin: this.#mirror.bin })
    return this.#server
  }

  async #acceptStart(server: WebServer): Promise<void> {
    await server.finishStart(SETTLE_MS)
    this.#mirror.collect(() => server.pids())
    await this.#copy.noteStart()
    this.#mapped = new MappedFiles(this.#copy.dir, () => server.pids())
  }
}
