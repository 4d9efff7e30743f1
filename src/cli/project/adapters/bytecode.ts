/**
 * Compiles the modules of an adapted Python program once, into the program. Python would otherwise compile them at each start,
 * which takes seconds, because bin/ is read-only and `__pycache__` is never part of a program.
 *
 * pip's own bytecode is of no use: it holds the time and the folder of the installation, so each build would be another
 * program. Ours depends only on the sources and the version of Python. It is validated by the source's hash (PEP 552), so
 * a node with another version or another source ignores it. src/adapters/http/preloads.ts makes Python look for it.
 */
import { execFile } from 'node:child_process'
import { basename, join } from 'node:path'
import { promisify } from 'node:util'
import { BYTECODE } from '../../../adapters/data.ts'
import { makeDirs } from '../../../base/util/files.ts'
import { pythonVersionIn } from '../../../base/util/interpreters.ts'
import { findNodePython } from '../../../contract/adapted-python.ts'
import { CONTRACT_PATH } from '../../../contract/process/command.ts'
import { describeFile } from '../../../governance/programs/files.ts'
import type { Listing } from '../../../governance/programs/listing.ts'
import { CONTRACT_BYTES_MAX, CONTRACT_FILES_MAX, type ProgramCommand } from '../../../governance/programs/manifest.ts'
import { type Adapter, findInstalled, mergeListings } from './wrap.ts'

/** Reads pairs of a source and its name, and prints the files that it has made. It runs none of the sources. */
const COMPILE = `
import importlib.util, json, py_compile, sys
made = []
for source, name in json.load(sys.stdin.buffer):
    target = "%s.%s.pyc" % (name[:-3], sys.implementation.cache_tag)
    try:
        with open(source, "rb") as text, open(target, "rb") as earlier:
            is_current = earlier.read(16)[8:] == importlib.util.source_hash(text.read())
    except OSError:
        is_current = False
    try:
        if not is_current:
            py_compile.compile(source, target, name, True, 0, py_compile.PycInvalidationMode.CHECKED_HASH)
        made.append(target)
    except (py_compile.PyCompileError, OSError):
        pass
print(json.dumps(made))`
const OUTPUT_BYTES_MAX = 64 * 1024 * 1024

/** Returns the listing as it is for any other program, and if the bytecode cannot be made or might not fit. */
export async function withBytecode(
  listing: Listing,
  adapter: Adapter | null,
  { binary, args }: ProgramCommand,
  { workDir, signal }: { workDir: string; signal?: AbortSignal | undefined }
): Promise<Listing> {
  const isPython = /^python3?(\.\d+)?$/.test(basename(binary)) && !binary.startsWith('bin/')
  if (adapter === null || adapter.options.bytecode === false || !isPython) return listing
  // Python never caches the script that it is started with.
  const modules = listing.files.filter(
    ({ path, link }) => path.endsWith('.py') && link === undefined && !args.includes(path)
  )
  // Half of each limit leaves room for the rest of the program, and for the longer manifest.
  if (modules.length === 0 || listing.files.length + modules.length > CONTRACT_FILES_MAX / 2) return listing
  const python = pythonVersionIn(binary) === null ? await findInstalled(binary) : findNodePython(binary)
  if (python === null) return listing
  const cwd = join(workDir, BYTECODE)
  await makeDirs(cwd)
  const env = { PATH: CONTRACT_PATH, PYTHONHASHSEED: '0', PYTHONUTF8: '1' }
  const options = { cwd, env, maxBuffer: OUTPUT_BYTES_MAX, ...(signal && { signal }) }
  const running = promisify(execFile)(python, ['-S', '-B', '-W', 'ignore', '-c', COMPILE], options)
  const pairs = modules.map(({ path }) => [listing.sources.get(path), path.slice('bin/'.length)])
  running.child.stdin?.on('error', () => {}).end(JSON.stringify(pairs))
  const made = await running.then(({ stdout }) => JSON.parse(stdout) as string[]).catch(() => [])
  signal?.throwIfAborted()
  const sources = new Map(made.map((name) => [`bin/${BYTECODE}/${name}`, join(cwd, name)]))
  const files = []
  for (const [path, source] of sources) files.push(await describeFile(path, source))
  const whole = mergeListings(listing, { files, sources, leftOut: [] })
  return whole.files.reduce((sum, { bytes }) => sum + bytes, 0) > CONTRACT_BYTES_MAX / 2 ? listing : whole
}
