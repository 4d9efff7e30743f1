import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { PACKAGE_DIR } from '../util/package.ts'

const ARCHITECTURES: readonly string[] = ['x64', 'arm64']

/**
 * Returns the machine code of a program of src/contract/native, or null if there is none for this machine. Callers execute a copy,
 * so the file needs no x bit, and may lie on a file system that executes nothing.
 */
export function readNativeProgram(name: 'launcher' | 'tracer'): Buffer | null {
  if (process.platform !== 'linux' || !ARCHITECTURES.includes(process.arch)) return null
  return readFileSync(join(PACKAGE_DIR, `dist/native/prebuilt/${name}-linux-${process.arch}`))
}
