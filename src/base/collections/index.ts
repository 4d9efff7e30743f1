/** Bounded collections, lists of waiters and listeners, and the interface through which tests ask for sizes. */
export { BoundedMap } from './bounded-map.js'
export { Changes } from './changes.js'
export { collectionSizes, type Debuggable } from './debug.js'
export { Emitter } from './emitter.js'
export { FairQueue } from './fair-queue.js'
