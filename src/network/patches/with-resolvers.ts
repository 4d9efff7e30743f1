/** A polyfill of `Promise.withResolvers`, which libp2p needs and Node.js 20 lacks. */

interface Resolvers<T> {
  promise: Promise<T>
  resolve: (value: T | PromiseLike<T>) => void
  reject: (reason?: unknown) => void
}

function withResolvers<T>(this: PromiseConstructor): Resolvers<T> {
  let resolve!: Resolvers<T>['resolve']
  let reject!: Resolvers<T>['reject']
  const promise = new this<T>((onResolve, onReject) => {
    resolve = onResolve
    reject = onReject
  })
  return { promise, resolve, reject }
}

/**
 * Call this before libp2p is created, and never at import: it changes a global. The bundled library, which runs in
 * other people's programs, calls it only for WebRTC (scripts/bundle-plugins.mjs).
 *
 * Fault: libp2p 3 calls `Promise.withResolvers`, which Node.js 20 lacks.
 * Repair: the standard function is added if it is missing. It stays, because libp2p's timers outlast a node's stop.
 * Test: host.test.ts, with-resolvers.test.ts.
 */
export function provideWithResolvers(): void {
  if ('withResolvers' in Promise) return
  Object.defineProperty(Promise, 'withResolvers', { value: withResolvers, writable: true, configurable: true })
}
