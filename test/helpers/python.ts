/** Tests start Python thousands of times, and most of such a start would go to a version manager and to the compiler. */
import { execFile, execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { MISSING_LANGUAGES } from './projects.ts'

let python: string | undefined

/** On the PATH, python3 may be a version manager's script, which takes longer than the interpreter's start. */
export function findPython(): string {
  python ??= execFileSync('python3', ['-c', 'import sys; print(sys.executable)'], { encoding: 'utf8' }).trim()
  return python
}

/** Returns a PATH on which the interpreter comes just before that script. */
export function pathToPython(): string {
  const folders = process.env.PATH?.split(delimiter) ?? []
  const at = folders.findIndex((folder) => existsSync(join(folder, 'python3')))
  return (at < 0 ? folders : folders.toSpliced(at, 0, dirname(findPython()))).join(delimiter)
}

/** Python checks the bytecode against the hash of the source, so it survives a copy, and never hides an edit. */
const COMPILE = `import importlib.util, py_compile, sys
target = importlib.util.cache_from_source(sys.argv[2] + "/hp_contract.py")
py_compile.compile(sys.argv[1], target, doraise=True, invalidation_mode=py_compile.PycInvalidationMode.CHECKED_HASH)`

/** Puts the bytecode of the contract library at `path` into `dir`. */
export async function compilePythonLibrary(path: string, dir: string): Promise<void> {
  if (MISSING_LANGUAGES.has('python')) return
  await promisify(execFile)(findPython(), ['-c', COMPILE, path, dir])
}
