import { type BoundLibc, loadLibc, REQUIRED } from '../../src/base/system/libc.js'

/** A C library with only the required calls, so that a runner takes every fallback. */
export const MINIMAL_LIBC: BoundLibc = Object.fromEntries(REQUIRED.calls.map((name) => [name, loadLibc()[name]]))
