/**
 * Intercepts the inbound streams of libp2p's stock services, such as the relay and ping, by handing them a wrapped
 * registrar. That lets this node apply its own rules and limits to them without forking the libraries.
 */

import type { Connection, Stream, StreamHandler } from '@libp2p/interface'
import type { Registrar } from '@libp2p/interface-internal'
import type { PublicKey } from '../../base/model/index.ts'

export interface HelloGate {
  /** Waits for hello and returns the peer's key, or null if the connection was refused or closed. */
  admit(connection: Connection): Promise<PublicKey | null>
}

type Interceptor = (handler: StreamHandler, stream: Stream, connection: Connection) => void | Promise<void>

/** A view of `target` with some members replaced. libp2p's objects are classes and proxies, which cannot be spread. */
export function withOverrides<T extends object>(target: T, overrides: Partial<T>): T {
  return new Proxy(target, {
    get(_, name) {
      const value: unknown = Reflect.get(Object.hasOwn(overrides, name) ? overrides : target, name)
      return typeof value === 'function' ? value.bind(target) : value
    }
  })
}

/** Components for a libp2p service whose inbound streams all pass through `intercept`. */
export function interceptStreams<T extends { registrar: Registrar }>(
  components: T,
  intercept: Interceptor,
  overrides: Partial<Registrar> = {}
): T {
  const { registrar } = components
  const handle: Registrar['handle'] = (protocol, handler, options) =>
    registrar.handle(protocol, (stream, connection) => intercept(handler, stream, connection), options)
  return withOverrides(components, { registrar: withOverrides(registrar, { ...overrides, handle }) } as Partial<T>)
}
