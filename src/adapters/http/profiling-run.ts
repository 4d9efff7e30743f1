/**
 * A web server's run in the profiling run of `hp-p2p check` (../profile.ts). It has one ledger, undoes nothing, and
 * ends by writing down the server's ports and times, its writes beside the code, and its late writes (late-write-profiler.ts).
 */
import type { FileChanges } from '../changes.ts'
import { findDatabaseLogs } from '../database-logs.ts'
import type { Mirror } from '../mirror.ts'
import type { AdapterOptions } from '../options.ts'
import { type Profile, saveProfile } from '../profile.ts'
import { world } from '../world.ts'
import { withAgreedSource } from './connection.ts'
import { exchange, ledgerHooks } from './exchange.ts'
import { LateWriteProfiler } from './late-write-profiler.ts'
import type { HttpRequest } from './message.ts'
import type { Run } from './runs.ts'
import type { WebServer } from './server.ts'

/** The parts of the server for ledgers that a profiling run uses. */
interface Profiled {
  stateDir: string
  changes: FileChanges
  mirror: Mirror
  server(): WebServer | null
  /** Brings into the state what has been saved beside the code. The server may be in the middle of a save. */
  collect(): Promise<unknown>
  hold(server: WebServer): Promise<void>
  shutDown(): Promise<void>
}

export class ProfilingRun implements Run {
  private readonly options: AdapterOptions
  private readonly writer: Profiled
  readonly #late: LateWriteProfiler
  readonly #seen: Required<Pick<Profile, 'ports' | 'likelyPorts' | 'usedPort' | 'startMs' | 'requestMs'>> = {
    ports: [],
    likelyPorts: [],
    usedPort: null,
    startMs: 0,
    requestMs: 0
  }

  constructor(options: AdapterOptions, writer: Profiled) {
    this.options = options
    this.writer = writer
    const server = { collect: writer.collect, repeat: (request: HttpRequest) => this.#repeat(request) }
    this.#late = new LateWriteProfiler(writer.changes, server, options.linger)
  }

  needsExactStart(): boolean {
    return true
  }

  noteDuration(kind: 'startMs' | 'requestMs', ms: number): void {
    this.#seen[kind] = Math.max(this.#seen[kind], ms)
  }

  noteResponse(request: HttpRequest, status: number, beganNs: bigint): void {
    this.#late.noteResponse(request, status, beganNs)
  }

  stop(): Promise<void> {
    return this.writer.shutDown()
  }

  async fail(_failure: unknown, _beganNs: bigint, kill: () => Promise<void>): Promise<void> {
    this.#notePorts()
    await kill()
  }

  async endLedger(): Promise<void> {
    const { mirror, stateDir, hold, shutDown } = this.writer
    const server = this.writer.server()
    if (server !== null) {
      await hold(server)
      await this.#late.watch()
    }
    this.#notePorts()
    const beside = mirror.survey()
    // A database may remove its log when it is closed.
    const databaseLogs = this.#findDatabaseLogs(beside)
    const saves = await this.#late.finish(shutDown)
    const layout = { beside: [...new Set([...beside, ...mirror.survey()])], sharesPackages: mirror.sharesPackages }
    saveProfile(stateDir, { ...layout, ...saves, ...this.#seen, databaseLogs })
  }

  #findDatabaseLogs(beside: string[]): string[] {
    const { bin } = this.writer.mirror
    const inBin = bin === undefined ? [] : beside.flatMap((path) => findDatabaseLogs(bin, path.slice('bin/'.length)))
    return [
      ...findDatabaseLogs(this.writer.stateDir).map((path) => `state/${path}`),
      ...inBin.map((path) => `bin/${path}`)
    ]
  }

  #notePorts(): void {
    const server = this.writer.server()
    if (server === null) return
    const { address, likelyPorts } = server
    const ports = server.listPorts()
    if (ports.length > 0) this.#seen.ports = ports
    this.#seen.likelyPorts = likelyPorts
    if (address && 'port' in address) this.#seen.usedPort = address.port
  }

  /** Sends a request again. Its response does not matter. */
  async #repeat(request: HttpRequest): Promise<void> {
    const [server, limitMs] = [this.writer.server(), this.options.timeout * 1000]
    if (!server?.address || server.hasEnded) return
    world.releaseTimers()
    await exchange(withAgreedSource(server.address), request, limitMs, ledgerHooks(server))
    world.endRequest()
    await server.settle(limitMs)
    this.writer.mirror.collect(() => server.pids())
  }
}
