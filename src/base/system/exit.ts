import { openLibrary } from './libc.ts'

/** Exits immediately with _exit(2), which waits for no thread. Returns if the C library cannot be called. */
export function exitAtOnce(status: number): void {
  openLibrary()?.func('void _exit(int status)')(status)
}
