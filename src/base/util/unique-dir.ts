/**
 * Replaces `fs.mkdtemp` and `fs.mkdtempSync`. On early releases of Node.js 26, both corrupt the heap once the prefix
 * exceeds about 1,024 bytes (nodejs/node#64770). Users choose the node's directory and TMPDIR.
 */
import { randomInt } from 'node:crypto'
import { mkdirSync } from 'node:fs'
import { mkdir } from 'node:fs/promises'
import { errorCodeOf } from './thrown.ts'

/** As with mkdtemp(3). A socket's path has little room for more. */
const SUFFIX_LENGTH = 6
const MODE = 0o700

function drawPath(prefix: string): string {
  const suffix = randomInt(36 ** SUFFIX_LENGTH).toString(36)
  return prefix + suffix.padStart(SUFFIX_LENGTH, '0')
}

/** Creates a private directory whose path begins with `prefix`. It never reuses an existing one. */
export async function makeUniqueDir(prefix: string): Promise<string> {
  const path = drawPath(prefix)
  try {
    await mkdir(path, MODE)
    return path
  } catch (error) {
    if (errorCodeOf(error) === 'EEXIST') return await makeUniqueDir(prefix)
    throw error
  }
}

export function makeUniqueDirSync(prefix: string): string {
  const path = drawPath(prefix)
  try {
    mkdirSync(path, MODE)
    return path
  } catch (error) {
    if (errorCodeOf(error) === 'EEXIST') return makeUniqueDirSync(prefix)
    throw error
  }
}
