/** Helpers for the value that a `catch` receives, which need not be an Error. Browsers load this file too. */
import type { constants } from 'node:os'

/** Some systems give each pair one number, and others two. Node.js reports the second name, and so does this file. */
const ALIASES: Record<string, SystemErrorName> = { EOPNOTSUPP: 'ENOTSUP', EWOULDBLOCK: 'EAGAIN' }

type SystemErrorName = Exclude<keyof typeof constants.errno, 'EOPNOTSUPP' | 'EWOULDBLOCK'>

/**
 * The name of a system error or of a resolver's error, one of our own codes such as `disk-full`, or a library's code such
 * as `LEVEL_LOCKED`. The compiler refuses a comparison with a name that no error has.
 */
export type ErrorCode =
  | SystemErrorName
  | 'ENOTFOUND'
  | 'ETIMEOUT'
  | 'ECANCELLED'
  | 'UNKNOWN'
  | 'unreachable'
  | `${string}-${string}`
  | `${string}_${string}`

/** How Node.js begins the code and the message of an error for which libuv has no name, such as EDQUOT or ESTALE. */
const NAMELESS = /UNKNOWN(: unknown error)?|Unknown system error -\d+(: Unknown system error -\d+)?/

/** LevelDB and `sync` report a lack of room without a code, in the words of glibc, musl or macOS. */
const NO_SPACE_WORDS = /no space left on device/i
const QUOTA_WORDS = /quota exceeded/i
const CAUSES_MAX = 8

/** `String` throws for an object without a prototype, and the handler of last resort must not throw. */
function textOf(thrown: unknown): string {
  return orElse(() => String(thrown), 'a value without a text')
}

/** Returns `fallback` if `work` throws, for whatever reason. */
export function orElse<T, Fallback>(work: () => T, fallback: Fallback): T | Fallback {
  try {
    return work()
  } catch {
    return fallback
  }
}

export function messageOf(thrown: unknown): string {
  if (!(thrown instanceof Error)) return textOf(thrown)
  const name = recoverName(thrown)
  return name === undefined ? thrown.message : thrown.message.replace(NAMELESS, name)
}

export function toError(thrown: unknown): Error {
  return thrown instanceof Error ? thrown : new Error(textOf(thrown))
}

/** Returns the code of an error, for example `ENOENT`. Use it instead of `error.code`, which misses some system errors. */
export function errorCodeOf(thrown: unknown): ErrorCode | undefined {
  const code = (thrown as { code?: unknown } | null | undefined)?.code
  return typeof code === 'string' ? (recoverName(thrown as object) ?? (code as ErrorCode)) : undefined
}

/** Returns a handler for `catch`, which turns the errors with these codes into null and lets all others pass. */
export function nullOn(...codes: ErrorCode[]): (error: unknown) => null {
  return (error) => {
    if (codes.includes(errorCodeOf(error) as ErrorCode)) return null
    throw error
  }
}

/** Names the positive error number of a C function, which differs between systems. */
export function errnoName(errno: number): ErrorCode {
  const numbers = process.getBuiltinModule('node:os').constants.errno
  const name = Object.entries(numbers).find(([, number]) => number === errno)?.[0]
  return name === undefined ? 'UNKNOWN' : (ALIASES[name] ?? (name as SystemErrorName))
}

function recoverName({ code, errno }: { code?: unknown; errno?: unknown; message?: string }): ErrorCode | undefined {
  if (typeof code !== 'string' || typeof errno !== 'number' || !NAMELESS.test(code)) return undefined
  const name = errnoName(-errno)
  return name === 'UNKNOWN' ? undefined : name
}

/** Lists an error and its causes, outermost first. */
export function causesOf(thrown: unknown): Error[] {
  const causes: Error[] = []
  for (let next = thrown; next instanceof Error && causes.length < CAUSES_MAX; next = next.cause) causes.push(next)
  return causes
}

/** True if the error or one of its causes reports a lack of space, inodes or quota. */
export function isDiskFull(thrown: unknown): boolean {
  return isOverQuota(thrown) || hasCause(thrown, ['ENOSPC', 'disk-full'], NO_SPACE_WORDS)
}

export function isOverQuota(thrown: unknown): boolean {
  return hasCause(thrown, ['EDQUOT'], QUOTA_WORDS)
}

/** The words count only where there is no system call to ask, because its message quotes a path that anybody may choose. */
function hasCause(thrown: unknown, codes: (ErrorCode | undefined)[], words: RegExp): boolean {
  const causes = causesOf(thrown)
  if (causes.some((cause) => codes.includes(errorCodeOf(cause)))) return true
  return !causes.some((cause) => 'syscall' in cause) && causes.some(({ message }) => words.test(message))
}
