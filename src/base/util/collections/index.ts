/** Bounded collections, and lists of waiters and listeners. */
export { BoundedMap } from './bounded-map.js'
export { Changes } from './changes.js'
export { Counts } from './counts.js'
export { Emitter } from './emitter.js'
export { FairQueue } from './fair-queue.js'
export { SetMap } from './set-map.js'
