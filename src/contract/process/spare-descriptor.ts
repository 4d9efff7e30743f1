import { closeSync, openSync } from 'node:fs'
import { errorCodeOf } from '../../base/thrown.js'

/** Null before the first use, and while it cannot be reopened. */
let spare: number | null = null

/**
 * Lets `look` open and close a file even when the node is out of descriptors. A node that cannot read /proc would
 * enforce no limit, and would mistake a running contract for ended.
 */
export function withSpareDescriptor<T>(look: () => T): T {
  spare ??= openSpare()
  try {
    return look()
  } catch (error) {
    const code = errorCodeOf(error)
    if ((code !== 'EMFILE' && code !== 'ENFILE') || spare === null) throw error
    closeSync(spare)
    try {
      return look()
    } finally {
      spare = openSpare()
    }
  }
}

function openSpare(): number | null {
  try {
    return openSync('/dev/null', 'r')
  } catch {
    return null
  }
}
