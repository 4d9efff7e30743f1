import * as fs from 'node:fs'
import { resolve } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { bytesOfFiles, type Entries, findWritten, listEntries } from '../files.js'
import type { AdapterOptions } from '../options.js'
import { journalModeOf } from '../wal.js'
import { exchange } from './exchange.js'
import { type HttpRequest, STARTING } from './message.js'
import { describeMiss, ownResponse, toMessage } from './responses.js'
import { StartFailure, WebServer } from './server.js'

/** The node ends a slow read with all its processes. A slow server would never get through its start in one read. */
const START_WAIT_MS = 3000
/** File times advance in steps. After this long, a further write has another time. */
const TIME_STEP_MS = 10
/** A file takes at least this much room. */
const BLOCK_BYTES = 4096
/** A larger copy would not be made within the time of a read. */
const COPY_BYTES_MAX = 256 * 1024 * 1024

/** SQLite makes these files even to read a database in WAL mode. */
function isMadeByReading(path: string, now: Entries): boolean {
  return path.endsWith('-shm') || (path.endsWith('-wal') && (now.get(path)?.size ?? 0n) === 0n)
}

/**
 * Serves reads. The server works on a private copy of the state, because many servers write when they start or open a
 * database. A state for which there is no room is served where it lies.
 */
export class ReadServer {
  #server: WebServer | null = null
  /** The ledger and the files of the state that the server has. */
  #seen: { hash: string; entries: Entries } | null = null
  #copy: string | null = null
  /** The files of the copy since the server listens. */
  #copied: Entries | null = null
  /** True if the server's start has left the copy as it was. */
  #isCopyExact = false

  /** @param copyDir is replaced by the copy */
  constructor(
    private readonly words: readonly string[],
    private readonly options: AdapterOptions,
    private readonly stateDir: string,
    private readonly folder: string,
    private readonly copyDir: string
  ) {}

  async serve(request: HttpRequest, ledgerHash: string): Promise<Buffer> {
    const { timeout } = this.options
    await this.#follow(ledgerHash)
    const wasListening = Boolean(this.#server?.address)
    const server = this.#server ?? this.#start()
    try {
      if (!(await server.waitUntilListening(START_WAIT_MS)))
        return ownResponse(503, 'the server is starting: ask again', STARTING, ['retry-after', '1'])
    } catch (error) {
      if (!(error instanceof StartFailure)) throw error
      await this.stop()
      return ownResponse(503, error.message)
    }
    if (!wasListening) this.#isCopyExact = this.#findWrites().length === 0
    const result = server.address
      ? toMessage(await exchange(server.address, request, timeout * 1000), request)
      : 'broken'
    const written = this.#findWrites()
    if (written.length > 0) console.error(`[adapter] A read has written to ${written[0]}, which is thrown away.`)
    if (written.length > 0 || typeof result === 'string') await this.stop()
    if (result === 'broken' && wasListening) return await this.serve(request, ledgerHash)
    return typeof result === 'string' ? ownResponse(...describeMiss(result, timeout)) : result
  }

  async stop(): Promise<void> {
    await this.#server?.kill()
    this.#server = null
  }

  /** A server may remember any file, so it starts anew when one changes. Only SQLite itself notices a changed database. */
  async #follow(hash: string): Promise<void> {
    if (this.#seen?.hash === hash) return
    const entries = listEntries(this.stateDir)
    const changed = findWritten(this.#seen?.entries ?? new Map(), entries)
    this.#seen = { hash, entries }
    if (changed.length === 0) return
    const copy = this.#copy
    const isDatabase = (path: string) =>
      [this.stateDir, copy].every((dir) => journalModeOf(`${dir}/${path}`) === 'rollback')
    const mayStay = this.#server?.address && this.#isCopyExact && !this.options.restart && this.#fits(entries)
    if (copy !== null && mayStay && changed.every(isDatabase)) {
      // The file must stay the one that the server has open.
      for (const path of changed) fs.writeFileSync(`${copy}/${path}`, fs.readFileSync(`${this.stateDir}/${path}`))
      this.#findWrites()
    } else await this.stop()
    await delay(TIME_STEP_MS)
  }

  /** The node restarts a program that fills three quarters of /tmp. */
  #fits(entries: Entries): boolean {
    const { bavail, bsize } = fs.statfsSync(this.copyDir)
    const room = bavail * bsize + bytesOfFiles(this.#copied ?? new Map())
    return bytesOfFiles(entries) + entries.size * BLOCK_BYTES <= Math.min(room / 2, COPY_BYTES_MAX)
  }

  #start(): WebServer {
    fs.rmSync(this.copyDir, { recursive: true, force: true })
    fs.mkdirSync(this.copyDir, { mode: 0o700 })
    this.#copied = null
    this.#copy = this.#fits(this.#seen?.entries ?? new Map()) ? `${this.copyDir}/state` : null
    if (this.#copy !== null) {
      fs.cpSync(fs.realpathSync(this.stateDir), this.#copy, { recursive: true, verbatimSymlinks: true })
      fs.symlinkSync(resolve('bin'), `${this.copyDir}/bin`)
      this.#findWrites()
    }
    this.#server = new WebServer(this.words, this.#copy ?? this.stateDir, this.folder)
    return this.#server
  }

  /** Lists what was written to the copy since the last call. */
  #findWrites(): string[] {
    if (this.#copy === null) return []
    const [before, now] = [this.#copied, listEntries(this.#copy)]
    this.#copied = now
    return findWritten(before ?? now, now).filter((path) => !isMadeByReading(path, now))
  }
}
