/**
 * A web server's run in the profiling run of `hp-p2p check` (../profile.ts). It has one ledger, undoes nothing, and
 * ends by writing down the server's ports and times, and its writes beside the code.
 */
import { findDatabaseLogs } from '../database-logs.ts'
import type { Mirror } from '../mirror.ts'
import { type Profile, saveProfile } from '../profile.ts'
import { world } from '../world.ts'
import { DRAIN_MS } from './late-writes.ts'
import type { Run } from './runs.ts'
import type { WebServer } from './server.ts'

/** Saves and ports that come late get this time. */
const WATCH_MS = 5000

/** The parts of the server for ledgers that a profiling run uses. */
interface Profiled {
  stateDir: string
  mirror: Mirror
  server(): WebServer | null
  hasUnsaved(): boolean
  hold(server: WebServer): Promise<void>
  shutDown(): Promise<void>
}

export class ProfilingRun implements Run {
  private readonly writer: Profiled
  readonly #seen: Required<Pick<Profile, 'ports' | 'likelyPorts' | 'usedPort' | 'startMs' | 'requestMs'>> = {
    ports: [],
    likelyPorts: [],
    usedPort: null,
    startMs: 0,
    requestMs: 0
  }

  constructor(writer: Profiled) {
    this.writer = writer
  }

  noteDuration(kind: 'startMs' | 'requestMs', ms: number): void {
    this.#seen[kind] = Math.max(this.#seen[kind], ms)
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
      if (world.isLogical) world.skip(WATCH_MS)
      else await world.pass(WATCH_MS)
      world.runAhead(DRAIN_MS, 'monotonic')
    }
    this.#notePorts()
    const beside = mirror.survey()
    // A database may remove its log when it is closed.
    const databaseLogs = this.#findDatabaseLogs(beside)
    await shutDown()
    const layout = { beside: [...new Set([...beside, ...mirror.survey()])], sharesPackages: mirror.sharesPackages }
    saveProfile(stateDir, { ...layout, ...this.#seen, databaseLogs, hasUnsaved: this.writer.hasUnsaved() })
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
}
