/** Bounded collections, and lists of waiters and listeners. */
export { BoundedMap } from './bounded-map.ts'
export { Changes } from './changes.ts'
export { Counts } from './counts.ts'
export { Emitter } from './emitter.ts'
export { FairQueue } from './fair-queue.ts'
export { SetMap } from './set-map.ts'
