import { type BoundLibc, loadLibc } from '../../src/base/system/libc.ts'

/** Only the calls that every system has, so that a runner takes every fallback. */
export const MINIMAL_LIBC = Object.fromEntries(
  Object.entries(loadLibc()).filter(([name]) => name in loadLibc(true))
) as BoundLibc
