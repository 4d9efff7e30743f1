import type { NetConnectOpts } from 'node:net'
import { type LedgerBudget, NO_ROOM } from '../budget.js'
import type { AdapterOptions } from '../options.js'
import { failLedger } from '../program.js'
import { UndoPoint } from '../undo.js'
import { checkpoint, findLogged } from '../wal.js'
import { world } from '../world.js'
import { exchange } from './exchange.js'
import type { HttpRequest } from './message.js'
import { describeMiss, ownResponse, toMessage } from './responses.js'
import { StartFailure, WebServer } from './server.js'

/** A start may take this many times as long as a request. */
const START_FACTOR = 3

/** Serves the requests of ledgers. The server starts with the first of them, so an idle ledger never changes the state. */
export class LedgerServer {
  #server: WebServer | null = null
  /** The server's start has written. Every node must then start it in the same ledgers, so none keeps it. */
  #isForOneLedger = false
  /** Why the server did not start in this ledger. */
  #startFailure: string | null = null

  constructor(
    private readonly words: readonly string[],
    private readonly options: AdapterOptions,
    private readonly stateDir: string,
    private readonly folder: string
  ) {}

  async serve(request: HttpRequest, user: string, budget: LedgerBudget): Promise<Buffer> {
    const { timeout } = this.options
    const isKept = this.#server !== null
    const address = await this.#start()
    if (address === null) return ownResponse(503, String(this.#startFailure))
    const before = new UndoPoint(this.stateDir)
    world.beginRequest()
    const result = toMessage(await exchange(address, request, timeout * 1000), request)
    if (typeof result !== 'string' && budget.book(user, result)) return result
    const [status, text] = typeof result === 'string' ? describeMiss(result, timeout) : [503, NO_ROOM]
    await this.#undo(before, text)
    // The server may have been dying of an earlier request, which a node that has just started it would not see.
    if (result === 'broken' && isKept) return await this.serve(request, user, budget)
    console.error(`[adapter] ${text}`)
    if (result === 'time') budget.noteTimeout(user)
    return ownResponse(status, `${text}; the request had no effect`)
  }

  /** Starts the server without a request. Many servers migrate their data then, and one that cannot must fail its trial. */
  async prove(): Promise<void> {
    if ((await this.#start()) === null) failLedger(String(this.#startFailure))
    await this.endLedger()
  }

  /** A write-ahead log must not be part of the agreed state, and can be removed only while no server has it open. */
  async endLedger(): Promise<void> {
    this.#startFailure = null
    const listLogged = () => findLogged(this.stateDir)
    if (!this.#isForOneLedger && listLogged().length === 0) return
    await this.stop()
    this.#isForOneLedger = false
    listLogged().forEach(checkpoint)
  }

  async stop(): Promise<void> {
    await this.#server?.kill()
    this.#server = null
  }

  async #start(): Promise<NetConnectOpts | null> {
    if (this.#server !== null || this.#startFailure !== null) return this.#server?.address ?? null
    findLogged(this.stateDir).forEach(checkpoint)
    const seconds = START_FACTOR * this.options.timeout
    const before = new UndoPoint(this.stateDir)
    const server = new WebServer(this.words, this.stateDir, this.folder)
    this.#server = server
    try {
      if (!(await server.waitUntilListening(seconds * 1000)))
        throw new StartFailure(`the server did not listen within ${seconds} s`)
    } catch (error) {
      if (!(error instanceof StartFailure)) throw error
      console.error(`[adapter] ${error.message}`)
      this.#startFailure = error.message
      await this.#undo(before, error.message)
      return null
    }
    this.#isForOneLedger ||= !before.isUnchanged()
    return server.address
  }

  async #undo(before: UndoPoint, why: string): Promise<void> {
    await this.stop()
    if (!before.restore()) failLedger(`${why}, and the state is too large to undo its writes`)
  }
}
