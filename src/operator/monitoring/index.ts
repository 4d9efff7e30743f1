/**
 * Runs the HTTP server for the web console, the Prometheus metrics and the health probes. With `adminport` in hp.cfg it
 * listens permanently. Without it, `hp-p2p console` opens a loopback port for the console alone, which is closed again
 * when no sign-in link or session is valid.
 */

import { Mutex } from '../../base/util/mutex.ts'
import { answerProbe, type Probe } from '../admin-api/health.ts'
import { AdminError, type AdminSource, type ConsoleLink } from '../admin-api/index.ts'
import type { NodeView } from '../node-view.ts'
import { type ConsoleServer, type ConsoleSource, openConsoleServer } from '../web-console/index.ts'
import { Activity } from './activity.ts'
import { cached } from './cached.ts'
import { createConsoleSource } from './overview.ts'

const UNUSED_CHECK_MS = 60_000
const PROBE_MS = 100

/** Owns the HTTP server of the console and the metrics. */
export class Monitoring {
  readonly #node: NodeView
  readonly #source: ConsoleSource
  #server: ConsoleServer | null = null
  #timer: NodeJS.Timeout | undefined
  /** Serialises the requests for links, so that two commands cannot open two ports. */
  readonly #mutex = new Mutex()

  private constructor(node: NodeView, source: ConsoleSource) {
    this.#node = node
    this.#source = source
  }

  static async start(node: NodeView, admin: AdminSource): Promise<Monitoring> {
    const activity = new Activity(node)
    const monitoring = new Monitoring(node, createConsoleSource(node, admin, activity))
    const address = node.config.admin
    const metrics = address === undefined ? null : (await import('./metrics.ts')).createMetrics(node, admin, activity)
    node.chain.follow('report', activity)
    node.engine.observe(activity)
    const recentStatus = cached(PROBE_MS, async () => admin.status())
    const probe: Probe = async (path, query) => {
      if (path === '/healthz') return answerProbe(admin, path)
      const status = await recentStatus()
      return answerProbe({ status: () => status }, path, query)
    }
    if (address !== undefined) await monitoring.#listen(address.host, address.port, metrics, probe)
    return monitoring
  }

  createLink(port: number | undefined): Promise<ConsoleLink> {
    return this.#mutex.run(async () => (await this.#serverOn(port)).createLink())
  }

  async stop(): Promise<void> {
    await this.#mutex.settled()
    await this.#close()
  }

  async #serverOn(port: number | undefined): Promise<ConsoleServer> {
    const { config, signal } = this.#node
    if (signal.aborted) throw new AdminError('refused', 'the node is stopping')
    if (this.#server !== null && (port === undefined || port === this.#server.port)) return this.#server
    if (config.admin !== undefined) {
      throw new AdminError('refused', `the console is on adminport ${config.admin.port}: leave out --port`)
    }
    const server = await this.#listen('127.0.0.1', port ?? 0, null)
    this.#timer = setInterval(() => {
      if (server.isUnused()) void this.#close()
    }, UNUSED_CHECK_MS)
    return server
  }

  /** An earlier port is closed only once the new port is open. */
  async #listen(
    host: string,
    port: number,
    metrics: (() => Promise<string>) | null,
    probe?: Probe
  ): Promise<ConsoleServer> {
    const log = this.#node.log.child({ part: 'console' })
    const server = await openConsoleServer({ host, port, metrics, probe, source: this.#source, log })
    await this.#close()
    this.#server = server
    log.info(`listening on ${server.url}${metrics === null ? '' : `, with metrics at ${server.url}metrics`}`)
    return server
  }

  async #close(): Promise<void> {
    const server = this.#server
    this.#server = null
    clearInterval(this.#timer)
    await server?.stop()
  }
}
