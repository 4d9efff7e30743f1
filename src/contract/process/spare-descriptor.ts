import { closeSync, openSync } from 'node:fs'
import { errorCodeOf, orElse } from '../../base/util/thrown.ts'

/** Null before the first use, and while it cannot be reopened. */
let spare: number | null = null

/**
 * Lets `read` open and close a file even when the node is out of descriptors, by releasing one that is held in reserve.
 * A node that cannot read /proc would enforce no limit, and would believe that a running contract has exited.
 */
export function withSpareDescriptor<T>(read: () => T): T {
  spare ??= openSpare()
  try {
    return read()
  } catch (error) {
    const code = errorCodeOf(error)
    if ((code !== 'EMFILE' && code !== 'ENFILE') || spare === null) throw error
    closeSync(spare)
    try {
      return read()
    } finally {
      spare = openSpare()
    }
  }
}

function openSpare(): number | null {
  return orElse(() => openSync('/dev/null', 'r'), null)
}
