import { openLibrary } from './libc.ts'

/** A call pauses the node for a few milliseconds, or tens in a large heap, and memory that is needed again costs page faults. */
export const TRIM_EVERY_MS = 30_000

/**
 * Has glibc return freed memory to the system from now on. It would keep all that lies below a block in use, which is
 * 20 MiB after a node's start. V8 shrinks its own heap.
 */
export function keepReturningFreeMemory(): void {
  try {
    const trim = openLibrary()?.func('int malloc_trim(size_t pad)')
    if (trim !== undefined) setInterval(() => trim(0), TRIM_EVERY_MS).unref()
  } catch {
    // Other C libraries lack the function.
  }
}
