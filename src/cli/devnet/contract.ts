import { spawn } from 'node:child_process'
import { chmod, copyFile, cp, mkdir, readdir, readFile } from 'node:fs/promises'
import { basename, join, resolve } from 'node:path'
import { exists, statOrNull } from '../../base/files.js'
import { PACKAGE_DIR } from '../../base/package.js'
import { errorCodeOf } from '../../base/thrown.js'
import { CliError } from '../errors.js'
import { checkProgram } from '../operator/own-program.js'
import { type Manifest, parseManifest } from '../project/contract-json.js'
import { printable } from '../terminal/output.js'

const EXAMPLES = join(PACKAGE_DIR, 'examples')
/** `dev` keeps its nodes, with their secret keys and sockets, in this folder of a project. */
export const DEV_NETWORK = '.devnet'
const BUILD_TIMEOUT_MS = 120_000
const MAX_BUILD_OUTPUT = 4000

/** A contract ready to be put into contract directories. */
export interface Contract {
  name: string
  description: string
  binary: string
  binargs: string | string[]
  /** Sample inputs that demonstrate the contract. */
  sample: string[]
  /** Replaces the program in a contract directory. */
  installProgram(dir: string): Promise<void>
  /** Copies the program and the initial state into a new contract directory. */
  install(dir: string): Promise<void>
  /** Something that the user should know. */
  note: string | null
}

async function listExamples(): Promise<string> {
  const names = await readdir(EXAMPLES).catch(() => [] as string[])
  return names.filter((name) => !name.includes('.')).join(', ')
}

export async function readManifest(folder: string): Promise<Manifest> {
  const path = join(folder, 'contract.json')
  const text = await readFile(path, 'utf8').catch(() => {
    throw new CliError(`${path} cannot be read: a contract's folder needs one (examples/ shows how)`)
  })
  return parseManifest(text, path)
}

/**
 * Runs the build command. Returns null on success, 'missing' if the build tool is absent, and otherwise its error
 * output.
 */
export function runBuild(argv: string[], folder: string, signal?: AbortSignal): Promise<string | null> {
  return new Promise((done) => {
    const [program, ...args] = argv as [string, ...string[]]
    const child = spawn(program, args, { cwd: folder, stdio: ['ignore', 'pipe', 'pipe'], timeout: BUILD_TIMEOUT_MS })
    const stop = (): void => void child.kill()
    signal?.addEventListener('abort', stop)
    let said = ''
    const take = (chunk: Buffer) => {
      said = (said + chunk.toString()).slice(-MAX_BUILD_OUTPUT)
    }
    child.stdout.on('data', take)
    child.stderr.on('data', take)
    child.once('error', (error) => done(errorCodeOf(error) === 'ENOENT' ? 'missing' : error.message))
    // An aborted build is awaited too, because it may write into the folder until it exits.
    child.once('close', (code, killer) => {
      signal?.removeEventListener('abort', stop)
      done(code === 0 ? null : `${killer ?? `exit ${code}`}: ${said.trim()}`)
    })
  })
}

async function copyIfThere(from: string, to: string): Promise<void> {
  const found = await statOrNull(from)
  if (found?.isDirectory()) await cp(from, to, { recursive: true })
}

async function prepareFolder(
  folder: string,
  workDir: string,
  mayFallBack: boolean,
  signal?: AbortSignal
): Promise<Contract> {
  const manifest = await readManifest(folder)
  const staged = join(workDir, manifest.name)
  await mkdir(workDir, { recursive: true })
  await cp(folder, staged, { recursive: true, filter: (path) => path !== join(folder, DEV_NETWORK) })
  if (manifest.build !== undefined) {
    await mkdir(join(staged, 'bin'), { recursive: true })
    signal?.throwIfAborted()
    const problem = await runBuild(manifest.build, staged, signal)
    signal?.throwIfAborted()
    if (problem === 'missing' && manifest.fallback !== undefined && mayFallBack) {
      const other = await prepareFolder(join(EXAMPLES, basename(manifest.fallback)), workDir, false)
      return { ...other, note: `${manifest.build[0]} is not installed: ${other.name} runs instead of ${manifest.name}` }
    }
    if (problem !== null)
      throw new CliError(`${manifest.name} could not be built with ${manifest.build[0]} (${printable(problem)})`)
  }
  const { name, description, binary, binargs, sample } = manifest
  const installProgram = (dir: string) => copyIfThere(join(staged, 'bin'), join(dir, 'bin'))
  const install = async (dir: string) => {
    await installProgram(dir)
    await copyIfThere(join(staged, manifest.state ?? 'state'), join(dir, 'state'))
  }
  return { name, description, binary, binargs, sample, installProgram, install, note: null }
}

export function nameOfFile(path: string): string {
  const name = basename(path).toLowerCase()
  return name.replace(/[^a-z0-9]+/g, '-').replace(/^-|-$/g, '') || 'contract'
}

function contractOfFile(path: string): Contract {
  const name = basename(path)
  const install = async (dir: string) => {
    await copyFile(path, join(dir, 'bin', name))
    await chmod(join(dir, 'bin', name), 0o755)
  }
  return {
    name: nameOfFile(path),
    description: path,
    binary: `bin/${name}`,
    binargs: [],
    sample: ['hello'],
    installProgram: install,
    install,
    note: null
  }
}

/** Resolves `--contract`, which names an example, a folder with a contract.json, or an executable file. */
async function findContract(named: string): Promise<{ path: string; isFolder: boolean }> {
  if (/^[a-z0-9-]{1,64}$/.test(named)) {
    const path = join(EXAMPLES, named)
    if (await exists(join(path, 'contract.json'))) return { path, isFolder: true }
  }
  const path = resolve(named)
  const found = await statOrNull(path)
  if (found === null) {
    throw new CliError(`--contract ${named}: neither an example (${await listExamples()}) nor a file or folder`)
  }
  if (found.isDirectory()) return { path, isFolder: true }
  await checkProgram(`--contract ${named}`, path)
  return { path, isFolder: false }
}

/** Returns the names under which a network may have recorded this contract: its own name and its fallback's. */
export async function namesOfContract(named: string): Promise<string[]> {
  const { path, isFolder } = await findContract(named)
  if (!isFolder) return [nameOfFile(path)]
  const { name, fallback } = await readManifest(path)
  return fallback === undefined ? [name] : [name, basename(fallback)]
}

/** Builds the contract that `--contract` names in `workDir`. */
export async function prepareContract(named: string, workDir: string, signal?: AbortSignal): Promise<Contract> {
  const { path, isFolder } = await findContract(named)
  return isFolder ? prepareFolder(path, workDir, true, signal) : contractOfFile(path)
}
