import { release } from 'node:os'
import { delimiter, isAbsolute } from 'node:path'
import type { Logger } from 'pino'
import type { BoundLibc } from '../../base/system/libc.ts'
import { ContractError } from '../errors.ts'
import type { ContractLimits } from '../limits.ts'
import { type ControlGroup, taskLimit } from '../process/control-group.ts'
import type { TempFiles } from '../temp-files.ts'
import { type BwrapFacts, findBwrap, tryBwrap } from './bwrap.ts'
import { explainHidden } from './hidden.ts'
import { type LaunchOptions, SandboxLaunch } from './launch.ts'
import { buildLayout, checkLayout, checkSandboxPath, type Layout, type LayoutOptions } from './layout.ts'
import { findPrograms } from './programs.ts'
import { findRuntimes } from './runtimes.ts'
import { buildSyscallFilter, type FilterPart } from './seccomp.ts'
import { systemArguments } from './system-paths.ts'
import { countSupervisors, RUN_UNCONFINED, type SandboxFact, type SandboxOptions, type StartMethod } from './types.ts'

export interface SandboxConfig extends SandboxOptions, Pick<LayoutOptions, 'dir' | 'secretPaths'> {
  /** Why there can be no sandbox, if that is known without trying. */
  obstacle?: string | null
  /** Where contracts find programs. */
  searchPath: string
  files: TempFiles
  libc: BoundLibc
  /** Without a group, RLIMIT_NPROC bounds the tasks if the kernel counts them per namespace. */
  group: ControlGroup | null
  log: Logger
}

export interface SandboxStart
  extends Pick<LayoutOptions, 'binary' | 'workDir' | 'view'>,
    Pick<LaunchOptions, 'method' | 'program' | 'givenFds'> {
  args: string[]
  interpreter?: string
  /** This is set if `binary` comes from the network. */
  agreedEnv?: Record<string, string>
  programHash?: string | undefined
  /** If this is set, the sandbox allows ptrace(2) to the tracer, which refuses it to the contract. */
  tracing?: object
  limits: ContractLimits
}

/**
 * The bubblewrap sandbox of a node's contract. `probe` finds out whether it works on this machine, by running it.
 * `prepare` then combines the file system layout, the namespaces and the seccomp filter for each start.
 */
export class Sandbox {
  readonly #config: SandboxConfig
  #bwrap: BwrapFacts | null = null
  readonly #filters = new Map<string, Uint8Array | null>()
  #reason: string | null = null
  #isActive = false
  #failure: string | null = null
  readonly #canLimitTasks: boolean
  #system: string[] = []
  /** The entries of `sandboxpaths` that are shown. */
  #paths: string[] = []
  #leftOut: string[] = []
  #programs: { binary: string; hash: string | undefined; files: string[] } | null = null
  #sight: Layout['sight'] | null = null

  /** Throws ContractError 'invalid-options' for a path that is not absolute. */
  constructor(config: SandboxConfig) {
    this.#config = config
    this.#canLimitTasks = config.group === null && countsTasksByNamespace()
    const wrong = config.paths.find((path) => !isAbsolute(path) || path.includes('\0'))
    if (wrong !== undefined) {
      throw new ContractError('invalid-options', `sandboxpaths names ${wrong}, which is not an absolute path`)
    }
  }

  get fact(): SandboxFact {
    const { mode } = this.#config
    const fact = { mode, active: this.#isActive, reason: this.#reason, version: this.#bwrap?.version ?? null }
    if (this.#failure !== null) return { ...fact, failure: this.#failure }
    return this.#isActive && this.#leftOut.length > 0 ? { ...fact, leftOut: this.#leftOut } : fact
  }

  /** Whether RLIMIT_NPROC bounds the tasks inside. */
  get limitsTasks(): boolean {
    return this.#isActive && this.#canLimitTasks
  }

  /** Root may own the namespaces of a set-uid bwrap. The node could then not measure the /tmp of a launcher's execution. */
  get launcherMethods(): StartMethod[] {
    return this.#bwrap?.isSetuid === true ? [] : ['standing', 'single-use']
  }

  get hasOwnNetwork(): boolean {
    return this.#config.network === 'none'
  }

  /** Returns a seccomp filter, or null if this machine's system calls are unknown. */
  filter(part: FilterPart, { tracing }: Pick<SandboxStart, 'tracing'> = {}): Uint8Array | null {
    const hasTracer = tracing !== undefined
    const key = `${part} ${hasTracer}`
    if (!this.#filters.has(key)) this.#filters.set(key, buildSyscallFilter(process.arch, part, hasTracer))
    return this.#filters.get(key) ?? null
  }

  /** Returns RLIMIT_NPROC for the contract, if that limit is used here. */
  taskLimit(limits: ContractLimits, method: StartMethod): number | undefined {
    return this.#canLimitTasks ? taskLimit(limits) + countSupervisors(method) : undefined
  }

  /** Throws a system error. */
  prepare(start: SandboxStart): SandboxLaunch {
    const { network, files } = this.#config
    const bwrap = this.#bwrap as BwrapFacts
    // A launcher installs its filters itself.
    const filter = start.method === 'direct' ? this.filter('whole', start) : null
    const layout = this.#layout(start)
    this.#sight = layout.sight
    return new SandboxLaunch({ ...start, bwrap, layout, network, filter, files })
  }

  /** Says what the sandbox has kept from the last contract, if the end of its standard error shows that. */
  explainFailure(stderr: string): string | null {
    if (!this.#isActive || this.#sight === null) return null
    return explainHidden(stderr, { ...this.#sight, hasNetwork: !this.hasOwnNetwork })
  }

  /**
   * Tests the sandbox. Throws ContractError 'sandbox-missing' unless it works or is off.
   * A program can ask for any path, so a wrong entry of `sandboxpaths` is left out, and does not stop the node.
   *
   * @param tryOut runs a program in the sandbox, and returns the reason if that fails
   */
  async probe(tryOut: () => Promise<string | null>): Promise<void> {
    const { mode, dir, paths, network, log } = this.#config
    if (mode === 'off') return
    const problems = paths.map((path) => checkSandboxPath(dir, path))
    this.#paths = paths.filter((_, index) => problems[index] === null)
    this.#leftOut = problems.filter((problem) => problem !== null)
    this.#reason = this.#config.obstacle ?? checkLayout(dir)
    if (this.#reason === null) {
      const found = await findBwrap([process.env.PATH ?? '', this.#config.searchPath].join(delimiter))
      if (typeof found === 'string') this.#reason = found
      else {
        this.#bwrap = found
        this.#system = systemArguments(network)
        this.#config.libc.adoptOrphans?.(true)
        this.#reason = await tryOut()
        if (this.#reason !== null && this.#paths.length > 0) {
          this.#leftOut.push(`bubblewrap cannot show all of sandboxpaths, so it shows none: ${this.#reason}`)
          this.#paths = []
          this.#reason = await tryOut()
        }
        if (this.#reason !== null) this.#reason = `${found.path}: ${this.#reason}`
      }
    }
    this.#isActive = this.#reason === null
    if (!this.#isActive) {
      this.#config.libc.adoptOrphans?.(false)
      throw new ContractError('sandbox-missing', `the sandbox cannot be used: ${this.#reason}. ${RUN_UNCONFINED}`)
    }
    for (const problem of this.#leftOut) log.warn(problem)
    if (this.filter('rest') === null)
      log.warn('This machine\u2019s system calls are not known: the sandbox does not filter them.')
  }

  /** An update of the system can forbid new sandboxes under a running node. A contract may run during this test. */
  async probeAgain(): Promise<void> {
    if (this.#isActive && this.#bwrap !== null)
      this.#failure = await tryBwrap(this.#bwrap, this.#config.network, this.#system)
  }

  #layout(start: SandboxStart): Layout {
    const { limits, workDir, view } = start
    // A contract that names its own program could otherwise have any file of the machine mounted.
    const binary = start.agreedEnv === undefined ? start.binary : process.execPath
    const { dir, secretPaths } = this.#config
    const programs = this.#findPrograms(binary, start).concat(start.interpreter ?? [])
    const runtimes = findRuntimes(programs, dir, this.#paths)
    return buildLayout({
      dir,
      binary,
      workDir,
      view,
      // The node itself may be installed in the node directory.
      programs: [...runtimes.programs, ...process.argv.slice(1, 2)],
      system: this.#system,
      readable: runtimes.paths,
      programLinks: runtimes.links,
      secretPaths,
      tmpBytes: this.#bwrap?.hasSize ? limits.tmpBytes : null
    })
  }

  /** The result is cached for each program. An update by hand that needs other paths requires a restart of the node. */
  #findPrograms(binary: string, { args, programHash: hash }: SandboxStart): string[] {
    if (this.#programs?.binary !== binary || this.#programs.hash !== hash) {
      const { dir, searchPath } = this.#config
      this.#programs = { binary, hash, files: findPrograms(binary, dir, searchPath, args) }
    }
    return this.#programs.files
  }
}

/** Since Linux 5.14, RLIMIT_NPROC counts tasks per user namespace. It never applies to a node that runs as root. */
function countsTasksByNamespace(): boolean {
  const [major = 0, minor = 0] = release().split('.').map(Number)
  return process.platform === 'linux' && process.getuid?.() !== 0 && (major > 5 || (major === 5 && minor >= 14))
}
