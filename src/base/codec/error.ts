import { CodedError } from '../util/coded-error.ts'

/**
 * `malformed`: the bytes are another message, or a field has the wrong length. `not-canonical`: the bytes are readable,
 * but not the canonical encoding. `too-large`: a limit on bytes or elements is exceeded. `out-of-range`: a value is not
 * allowed.
 */
export type CodecErrorCode = 'malformed' | 'not-canonical' | 'too-large' | 'out-of-range'

/** The only error that the codec throws for bytes or values that it does not accept. */
export class CodecError extends CodedError<CodecErrorCode> {
  override readonly name = 'CodecError'
}

/** Returns undefined if `decode` throws a CodecError. Other errors pass. */
export function unlessMalformed<T>(decode: () => T): T | undefined {
  try {
    return decode()
  } catch (error) {
    if (error instanceof CodecError) return undefined
    throw error
  }
}
