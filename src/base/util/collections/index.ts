/** Bounded collections, and lists of waiters and listeners. */
export { BoundedMap } from './bounded-map.js'
export { Changes } from './changes.js'
export { Emitter } from './emitter.js'
export { FairQueue } from './fair-queue.js'
