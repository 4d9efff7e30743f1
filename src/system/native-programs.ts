import { readFileSync } from 'node:fs'

const ARCHITECTURES: readonly string[] = ['x64', 'arm64']

/**
 * Returns the machine code of a program of src/native, or null if there is none for this machine. Callers execute a copy,
 * so the file needs no x bit, and may lie on a file system that executes nothing.
 */
export function readNativeProgram(name: 'launcher' | 'tracer'): Buffer | null {
  if (process.platform !== 'linux' || !ARCHITECTURES.includes(process.arch)) return null
  // This path holds in src/system, in dist/system and in the bundles beside it.
  return readFileSync(new URL(`../native/prebuilt/${name}-linux-${process.arch}`, import.meta.url))
}
