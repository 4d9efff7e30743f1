/**
 * Runs the `build` command of a project's contract.json. It runs in the project, where it finds its caches and the
 * folders beside it. Only a shipped example or a read-only project is built in a copy, and under root one whose owner
 * cannot replace what root has built there. So is one whose build fails on another platform's node_modules.
 */
import { spawn } from 'node:child_process'
import { accessSync, constants } from 'node:fs'
import { cp, lstat, readdir, realpath } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { wasRoot } from '../../base/system/credentials.ts'
import { exists, makeDirs, removeAll } from '../../base/util/files.ts'
import { PACKAGE_DIR } from '../../base/util/package.ts'
import { errorCodeOf, orElse } from '../../base/util/thrown.ts'
import { contractPaths } from '../../config/index.ts'
import { CliError } from '../errors.ts'
import { mayAccess } from '../sudo/become.ts'
import { printableLines } from '../terminal/output.ts'
import { findForeignPackage } from './foreign-packages.ts'
import { updateLibraries } from './libraries.ts'
import { isPlaceholder } from './tools.ts'

export const EXAMPLES = join(PACKAGE_DIR, 'examples')
export const GALLERY = 'gallery'
/** `dev` keeps its nodes, with their secret keys and sockets, in this folder of a project. */
export const DEV_NETWORK = '.devnet'
const BUILD_TIMEOUT_MS = 120_000
/** A container begins with an empty cache, and downloads every package. */
const INSTALL_TIMEOUT_MS = 900_000
const MAX_BUILD_OUTPUT = 4000
const INSTALL = ['npm', 'install', '--include=dev', '--no-audit', '--no-fund']
/** Compilers and archivers write this time instead of the present one. It is 1980, the earliest that a zip file holds. */
const SOURCE_DATE_EPOCH = '315532800'

export interface BuildOptions {
  /** Takes the copy of a project that cannot be built where it is. */
  workDir: string
  /** Shows what a failed build has printed. */
  show: (text: string) => void
  signal?: AbortSignal | undefined
  /** Further variables for the build. */
  env?: Record<string, string> | undefined
  /** Removes what a failed attempt has written outside the project. */
  beforeRetry?: (() => Promise<void>) | undefined
}

/** Lists the examples in a folder below `EXAMPLES`. The gallery is a folder of further ones. */
export async function listExamples(folder = ''): Promise<string[]> {
  const names = await readdir(join(EXAMPLES, folder)).catch(() => [])
  return names.filter((name) => !name.includes('.') && name !== GALLERY).map((name) => join(folder, name))
}

/** The build's tool is not installed. */
export class MissingToolError extends CliError {}

interface Failure {
  how: string
  printed: string
}

/** Resolves with null after a success, and throws the reason of an abort. */
function run(
  [tool = '', ...args]: string[],
  cwd: string,
  options: BuildOptions,
  timeoutMs = BUILD_TIMEOUT_MS
): Promise<Failure | 'missing' | null> {
  const { signal } = options
  signal?.throwIfAborted()
  return new Promise<Failure | 'missing' | null>((done) => {
    const env = { SOURCE_DATE_EPOCH, ...process.env, ...options.env, PWD: cwd }
    // Through /dev/tty, another user's build could read what root types, and type commands into root's shell.
    const detached = wasRoot()
    const child = spawn(tool, args, { cwd, env, detached, stdio: ['ignore', 'pipe', 'pipe'] })
    let printed = ''
    let isLate = false
    const stop = (): void => {
      const { pid } = child
      // Ctrl-C does not reach what a detached build has started. All of that may have ended.
      if (detached && pid !== undefined) orElse(() => process.kill(-pid), false)
      child.kill()
      // A process that the build has started may keep the pipes open.
      child.stdout.destroy()
      child.stderr.destroy()
    }
    const timer = setTimeout(() => {
      isLate = true
      stop()
    }, timeoutMs)
    signal?.addEventListener('abort', stop)
    const take = (chunk: Buffer) => {
      printed = (printed + chunk.toString()).slice(-MAX_BUILD_OUTPUT)
    }
    child.stdout.on('data', take)
    child.stderr.on('data', take)
    // A search of the PATH ends with EACCES if the tool is nowhere and one of the folders is closed to this user.
    const missing = tool.includes('/') ? ['ENOENT'] : ['ENOENT', 'EACCES']
    child.once('error', (error) =>
      done(missing.includes(errorCodeOf(error) ?? '') ? 'missing' : { how: error.message, printed })
    )
    // An aborted build is awaited too, because it may write into the folder until it exits.
    child.once('close', (code, killer) => {
      clearTimeout(timer)
      signal?.removeEventListener('abort', stop)
      const late = `it took more than ${timeoutMs / 1000} s: run it once by hand, to fill its caches`
      done(code === 0 ? null : { how: isLate ? late : (killer ?? `exit ${code}`), printed: printed.trim() })
    })
  }).finally(() => signal?.throwIfAborted())
}

const isExample = async (folder: string): Promise<boolean> =>
  folder.startsWith(`${await realpath(EXAMPLES).catch(() => EXAMPLES)}/`)

/** Says why a project must be built in a copy, or returns null. */
async function reasonToCopy(folder: string): Promise<string | null> {
  if (await isExample(folder)) return 'it is an example'
  return mayAccess(folder, constants.W_OK) ? null : `this user cannot write to ${folder}`
}

/** Another user's node is closed to this one. So a closed folder counts as a node, and no build could read it anyway. */
function isNode(path: string): boolean {
  if (basename(path) === DEV_NETWORK) return true
  try {
    accessSync(contractPaths(path).config)
    return true
  } catch (error) {
    return errorCodeOf(error) === 'EACCES'
  }
}

/** Finds a file or folder of root's in a project, outside the nodes that lie there. */
async function findRootsFile(folder: string): Promise<string | undefined> {
  for (const name of await readdir(folder).catch(() => [])) {
    const path = join(folder, name)
    const entry = await lstat(path).catch(() => null)
    if (entry === null || (entry.isDirectory() && isNode(path))) continue
    const found = entry.uid === 0 ? path : entry.isDirectory() ? await findRootsFile(path) : undefined
    if (found !== undefined) return found
  }
  return undefined
}

async function copyProject(folder: string, workDir: string, without?: string): Promise<string> {
  const filter = async (path: string) => {
    if (path === without) return false
    const found = await lstat(path)
    return found.isDirectory() ? path === folder || !isNode(path) : found.isFile() || found.isSymbolicLink()
  }
  const copy = join(workDir, basename(folder))
  await removeAll(copy)
  // Tools such as make go by the times of files.
  await cp(folder, copy, { recursive: true, verbatimSymlinks: true, preserveTimestamps: true, filter })
  // An example comes without copies of the libraries.
  if (await isExample(folder)) await updateLibraries(copy)
  return await realpath(copy)
}

/**
 * Builds the project in the real path `folder`, and returns the folder that holds the result.
 *
 * @throws CliError
 */
export async function buildProject(
  folder: string,
  { name, build }: { name: string; build: string[] },
  options: BuildOptions
): Promise<string> {
  const { workDir, show } = options
  const buildIn = async (place: string) => {
    await makeDirs(join(place, 'bin'))
    return await run(build, place, options)
  }
  let whyCopied = await reasonToCopy(folder)
  let root = whyCopied === null ? folder : await copyProject(folder, workDir)
  let failure = await buildIn(root)
  const hasFailedInPlace = root === folder && failure !== null && failure !== 'missing'
  const ofRoot = hasFailedInPlace && wasRoot() ? await findRootsFile(folder) : undefined
  // If this user cannot read root's files either, the first failure stands.
  const copy = ofRoot === undefined ? null : await copyProject(folder, workDir).catch(() => null)
  if (copy !== null) {
    await options.beforeRetry?.()
    whyCopied = `${ofRoot} belongs to root, and \`chown -R\` would give the whole project to one user`
    root = copy
    failure = await buildIn(root)
  }
  const foreign = failure === null || failure === 'missing' ? null : await findForeignPackage(folder)
  if (foreign !== null) {
    await options.beforeRetry?.()
    whyCopied = `its node_modules has ${foreign}, which is for another platform, so npm had to install the packages again`
    root = await copyProject(folder, workDir, join(folder, 'node_modules'))
    const installed = await run(INSTALL, root, options, INSTALL_TIMEOUT_MS)
    if (installed !== 'missing') failure = installed ?? (await buildIn(root))
  }
  if (failure === null) return root
  const [tool = ''] = build
  if (failure === 'missing' && tool.includes('/') && (await exists(join(root, tool))))
    throw new CliError(
      `${tool} cannot be started: its first line names no installed interpreter, or has a Windows line ending`
    )
  if (failure === 'missing' && /\s/.test(tool))
    throw new CliError(`there is no program "${tool}": in contract.json, each word of build is a separate string`)
  // Root's own tools, and what root has left in the project, may be closed to that user.
  const user = wasRoot() ? `; the build ran as user ${process.getuid?.()}, and not as root` : ''
  if (failure === 'missing')
    throw new MissingToolError(`${tool} is not installed, and contract.json builds with it${user}`)
  if (isPlaceholder(tool))
    throw new MissingToolError(
      `${tool} does not run, and contract.json builds with it: install it (on a Mac, with \`xcode-select --install\`)${user}`
    )
  if (failure.printed !== '') show(printableLines(failure.printed))
  const place =
    whyCopied === null ? '' : `; the build ran in a copy, without the folders beside it, because ${whyCopied}`
  throw new CliError(`${name} could not be built with ${tool} (${failure.how})${place}${user}`)
}
