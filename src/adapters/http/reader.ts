/**
 * Serves reads, such as GET requests, outside of any ledger. The server runs on a private copy of the state
 * (state-copy.ts), so whatever it writes is discarded.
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
import { exchange } from './exchange.js'
import { type HttpRequest, STARTING } from './message.js'
import { fetchPart, type Send } from './parts.js'
import { describeMiss, ownResponse, toMessage } from './responses.js'
import { StartFailure, WebServer } from './server.js'
import { StateCopy } from './state-copy.js'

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
const STILL_STARTING = "the server is starting: ask again. If that lasts, the node's log/reads has its last lines"
const KEEP = 'To keep such writes, add the path of its URL to "writes" in "adapteroptions" of contract.json.'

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
    const part = await fetchPart(send, request, cursor)
    if (part === 'changed') return ownResponse(409, 'the response has changed since its first part: ask again')
    const result = typeof part === 'string' ? part : toMessage(part.response, request, part.header ? [part.header] : [])
    if (typeof result === 'string') await this.stop()
    if (result === 'broken' && wasListening) return await this.serve(request, version, cursor)
    return typeof result === 'string' ? ownResponse(...describeMiss(result, timeout)) : result
  }

  /** Kills the server without a grace period, since nothing that it would save is kept. */
  async stop(): Promise<void> {
    await this.#server?.kill()
    this.#server = null
    this.#last = null
  }

  /** Discards what the last read has written and catches up with the state, by a refresh or by stopping the server. */
  async #follow(version: string): Promise<void> {
    if (this.#version !== version) this.#copy.look()
    this.#version = version
    const server = this.#server
    if (server === null) return
    // A server that is still starting is not restarted for a changed database, or a slow one might never finish.
    if (server.address === null) return this.#copy.findDatabases([]) === null ? await this.stop() : undefined
    await server.settle(SETTLE_MS)
    const writes = await this.#findWrites(server)
    if (this.#server === null) return this.#report(writes[0] ?? 'its data')
    const isMirrorChanged = this.#mirror.isChanged()
    if (writes.length > 0 || isMirrorChanged) this.#report(writes[0] ?? 'its data')
    else if (!this.#copy.isBehind) return
    const isDatabase = (path: string) => this.#copy.isDatabase(path)
    const databases = this.options.restart ? null : this.#copy.findDatabases(writes.filter(isDatabase))
    const others = writes.filter((path) => !isDatabase(path))
    if (databases === null || isMirrorChanged || !(await this.#refresh(server.pids(), databases, others)))
      await this.stop()
    // Wait for a tick of the file clock, so that the next write gets a time that the copy has not seen.
    await nextFileTime()
  }

  /** Returns what the last read has written. That read is repeated if it is unclear whether the server remembers it. */
  async #findWrites(server: WebServer): Promise<string[]> {
    const find = () => this.#copy.findWrites().filter((path) => !this.#local.has(path))
    const writes = find()
    const [request, { address }, { restart, timeout }] = [this.#last, server, this.options]
    if (restart || request === null || address === null || this.#copy.findDatabases([]) === null) return writes
    const repeat = async (): Promise<void> => {
      const response = await exchange(address, request, REPEAT_SHARE * timeout * 1000)
      await (typeof response === 'string' ? this.stop() : server.settle(SETTLE_MS))
    }
    const others = writes.filter((path) => !this.#copy.isDatabase(path))
    return (await this.#copy.clearDoubts(others, repeat)) ? find() : writes
  }

  /** A server may write in every read, so a series of writes to one folder is reported once. */
  #report(path: string): void {
    const place = path.replace(/\/[^/]*$/, '/')
    if (place !== this.#reported)
      console.error(`[adapter] A read has written to ${path}, which is thrown away. ${KEEP}`)
    this.#reported = place
  }

  /** @param others what the last read has written, beside databases */
  #refresh(pids: number[], databases: string[], others: string[]): Promise<boolean> {
    return whileStopped(pids, () => {
      if (others.length > 0) {
        const holds = listHolds(pids, this.#copy.dir)
        if (holds === null || !this.#copy.takeBack(others, holds)) return false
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
  }
}
