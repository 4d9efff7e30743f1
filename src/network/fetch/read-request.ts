import { CodecError } from '../../base/codec/index.ts'
import { RequestError } from '../index.ts'

/** Decodes a peer's request. A malformed request is refused with the decoder's reason. */
export function readRequest<T>(read: () => T): T {
  try {
    return read()
  } catch (error) {
    if (error instanceof CodecError) throw new RequestError('refused', error.message)
    throw error
  }
}
