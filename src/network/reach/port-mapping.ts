/**
 * Asks the local router to forward the peer ports, so that a node behind a NAT can be dialled directly. It tries
 * NAT-PMP first and then UPnP, renews the mappings every minute, and removes them when the node stops.
 */

import { networkInterfaces } from 'node:os'
import { isPublicIp } from '../../base/net/ip.ts'
import { backoffAfter } from '../../base/util/pause.ts'
import { messageOf } from '../../base/util/thrown.ts'
import type { Context } from '../context.ts'
import type { Endpoint } from '../endpoint.ts'
import type { PortMappingInfo } from '../types.ts'
import { createStopper, withDeadline } from '../wire/deadline.ts'
import { localAddressTowards, readDefaultGateway } from './gateway.ts'
import { NatPmp } from './nat-pmp.ts'
import { findRouter } from './ssdp.ts'
import { UpnpRouter } from './upnp.ts'

const SEARCH_TIMEOUT_MS = 10_000
const MAP_TIMEOUT_MS = 10_000
const LEASE_S = 3600
/** A restarted router has lost its mappings, and may have another external address. */
const RENEW_MS = 60_000
/** The backoff between searches for a router. */
const BACKOFF = { firstMs: 5000, mostMs: 300_000 }
/** The shortest time between two renewals. */
const SOON_MS = 5000
const STOP_TIMEOUT_MS = 3000

type Suffix = '' | '/ws'

export interface PortMapperParts extends Context {
  endpoint: Pick<Endpoint, 'listenPorts'>
  /** Overrides the default gateway and the port of NAT-PMP. */
  pmp?: { gateway: string; port: number }
  /** Overrides the multicast group of UPnP. */
  ssdp?: { address: string; port: number }
}

interface Router {
  protocol: 'nat-pmp' | 'upnp'
  externalIp(signal: AbortSignal): Promise<string>
  map(port: number, signal: AbortSignal): Promise<{ externalPort: number; lifetimeS: number }>
  /** Removes the mappings. */
  stop(ports: number[], signal: AbortSignal): Promise<void>
}

interface Mapped extends PortMappingInfo {
  suffix: Suffix
}

export class PortMapper {
  readonly #parts: PortMapperParts
  readonly #stopping = createStopper()
  #router: Router | null = null
  #mappings: Mapped[] = []
  #error: string | null = null
  #work: Promise<void> | null = null
  #nextMs = 0
  #renewedMs = Number.NEGATIVE_INFINITY
  #failures = 0

  constructor(parts: PortMapperParts) {
    this.#parts = parts
  }

  get mappings(): PortMappingInfo[] {
    return this.#mappings.map(({ suffix: _, ...mapping }) => mapping)
  }

  get error(): string | null {
    return this.#error
  }

  /** Transports that lead here from outside. A router that is itself behind a NAT gives none. */
  addresses(): string[] {
    return this.#mappings
      .filter(({ externalHost }) => isPublicIp(externalHost))
      .map(({ externalHost, externalPort, suffix }) => `/ip4/${externalHost}/tcp/${externalPort}${suffix}`)
  }

  /** Searches for a router or renews the mappings, if that is due. Runs every second while mappings are wanted. */
  check(): void {
    if (this.#work !== null || performance.now() < this.#nextMs || this.#stopping.signal.aborted) return
    this.#work = this.#renew().finally(() => {
      this.#work = null
    })
  }

  /** Brings the next renewal forward, because the mappings may be stale. */
  renewSoon(): void {
    this.#nextMs = Math.min(this.#nextMs, this.#renewedMs + SOON_MS)
  }

  /** Stops renewing, and removes the mappings from the router. */
  async stop(): Promise<void> {
    this.#stopping.abort(new Error('the node stops'))
    await this.#work
    const ports = this.#mappings.map(({ internalPort }) => internalPort)
    this.#mappings = []
    const router = this.#router
    this.#router = null
    if (router === null) return
    await withDeadline(STOP_TIMEOUT_MS, undefined, (signal) => router.stop(ports, signal)).catch(() => {})
  }

  async #renew(): Promise<void> {
    const before = JSON.stringify(this.#mappings)
    const errors: string[] = []
    let mapped: Mapped[] = []
    let lifetimeS = LEASE_S
    const finders =
      this.#router === null ? [() => this.#findPmp(), () => this.#findUpnp()] : [async () => this.#router as Router]
    for (const find of finders) {
      try {
        const router = await find()
        this.#router = router
        const mapping = (signal: AbortSignal) => this.#mapAll(router, signal)
        ;({ mapped, lifetimeS } = await withDeadline(MAP_TIMEOUT_MS, this.#stopping.signal, mapping))
        break
      } catch (error) {
        this.#router = null
        errors.push(messageOf(error))
      }
    }
    if (this.#stopping.signal.aborted) return
    this.#renewedMs = performance.now()
    this.#failures = mapped.length > 0 ? 0 : this.#failures + 1
    const retryMs = backoffAfter(this.#failures, BACKOFF)
    this.#nextMs = this.#renewedMs + (mapped.length > 0 ? Math.min(RENEW_MS, (lifetimeS * 1000) / 2) : retryMs)
    this.#error = errors.length === 0 || mapped.length > 0 ? null : errors.join('; ').slice(0, 300)
    this.#mappings = mapped
    if (JSON.stringify(mapped) === before) return
    if (mapped.length > 0) this.#parts.log.info({ mappings: this.mappings }, 'the router forwards the peer ports')
    else this.#parts.log.info('the router no longer forwards the peer ports')
    this.#parts.events.emit('self:port-mappings', null)
    this.#parts.events.emit('self:addresses', null)
  }

  async #mapAll(router: Router, signal: AbortSignal): Promise<{ mapped: Mapped[]; lifetimeS: number }> {
    const externalHost = await router.externalIp(signal)
    const mapped: Mapped[] = []
    let lifetimeS = LEASE_S
    for (const { port, suffix } of this.#parts.endpoint.listenPorts()) {
      const result = await router.map(port, signal)
      lifetimeS = Math.min(lifetimeS, Math.max(60, result.lifetimeS))
      mapped.push({
        protocol: router.protocol,
        externalHost,
        externalPort: result.externalPort,
        internalPort: port,
        suffix
      })
    }
    return { mapped, lifetimeS }
  }

  async #findPmp(): Promise<Router> {
    const gateway = await this.#gateway()
    if (gateway === null) throw new Error('NAT-PMP: the address of the router is not known')
    const pmp = new NatPmp(gateway, this.#parts.pmp?.port)
    await pmp.externalIp(this.#stopping.signal).catch((error: Error) => {
      throw new Error(`NAT-PMP: ${error.message}`)
    })
    return {
      protocol: 'nat-pmp',
      externalIp: (signal) => pmp.externalIp(signal),
      map: (port, signal) => pmp.map(port, LEASE_S, signal),
      stop: async (ports, signal) => {
        for (const port of ports) await pmp.map(port, 0, signal)
      }
    }
  }

  async #findUpnp(): Promise<Router> {
    const internalHost = await this.#internalHost()
    if (internalHost === null) throw new Error('UPnP: this machine has no private IPv4 address')
    const router = await withDeadline(SEARCH_TIMEOUT_MS, this.#stopping.signal, async (signal) => {
      try {
        const location = await findRouter(internalHost, signal, this.#parts.ssdp)
        return await UpnpRouter.open(location, internalHost, signal)
      } catch (error) {
        throw new Error(`UPnP: ${signal.aborted ? 'no router answers' : (error as Error).message}`)
      }
    })
    return {
      protocol: 'upnp',
      externalIp: (signal) => router.externalIp(signal),
      map: async (port, signal) => ({
        externalPort: await router.map(port, LEASE_S, `hp-p2p ${this.#parts.self.slice(0, 16)}`, signal),
        lifetimeS: LEASE_S
      }),
      stop: (_ports, signal) => router.stop(signal)
    }
  }

  async #gateway(): Promise<string | null> {
    return this.#parts.pmp?.gateway ?? (await readDefaultGateway())
  }

  /** The address that the router must forward to, preferably on the interface that leads to the router. */
  async #internalHost(): Promise<string | null> {
    const { host } = this.#parts.options.listen
    if (host !== '0.0.0.0' && host !== '::') return host.includes(':') || isPublicIp(host) ? null : host
    const gateway = await this.#gateway()
    const own = gateway === null ? null : await localAddressTowards(gateway)
    if (own !== null) return isPublicIp(own) ? null : own
    const all = Object.values(networkInterfaces()).flatMap((each) => each ?? [])
    const found = all.find(({ family, internal, address }) => family === 'IPv4' && !internal && !isPublicIp(address))
    return found?.address ?? null
  }
}
