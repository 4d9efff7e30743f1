import { CodecError } from '../../base/codec/index.js'
import { RequestError } from '../index.js'

/** Decodes a peer's request. A malformed request is refused with the decoder's reason. */
export function readRequest<T>(read: () => T): T {
  try {
    return read()
  } catch (error) {
    if (error instanceof CodecError) throw new RequestError('refused', error.message)
    throw error
  }
}
