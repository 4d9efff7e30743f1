import { existsSync } from 'node:fs'
import { cp, mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { removeAll } from '../../base/files.js'
import { readManifest, runBuild } from '../devnet/contract.js'
import { CliError } from '../errors.js'
import { printableLines } from '../terminal/output.js'
import { Fingerprint } from './fingerprint.js'

const PROGRAM = ['bin', 'contract.json']
/** These folders hold a build's results and dependencies, or the page. */
const NOT_SOURCES = ['bin', 'client', 'node_modules', 'target']

/** A folder with a contract.json. It is built in place, so that compilers keep their caches and name the real files. */
export class Project {
  readonly #sources: Fingerprint
  readonly #program: Fingerprint
  #builtSources = ''
  #stagedProgram = ''
  #hasBuild = true

  /** @param staged where `update` puts the built contract, as a folder that needs no build */
  constructor(
    readonly folder: string,
    readonly staged: string
  ) {
    this.#sources = new Fingerprint(folder, (name) =>
      this.#hasBuild ? !NOT_SOURCES.includes(name) : name === 'contract.json'
    )
    this.#program = new Fingerprint(folder, (name) => PROGRAM.includes(name))
  }

  /** Builds and stages what has changed, and returns false if nothing has. A mistake throws once for each edit. */
  async update(show: (text: string) => void, signal: AbortSignal): Promise<boolean> {
    const sources = this.#sources.take()
    const isEdited = sources !== this.#builtSources
    const before = this.#stagedProgram
    this.#builtSources = sources
    try {
      if (isEdited) await this.#build(show, signal)
    } finally {
      // The files of a failed build must not count as a new program.
      this.#stagedProgram = this.#program.take()
    }
    if (!isEdited && this.#stagedProgram === before) return false
    await this.#stage()
    return true
  }

  async #build(show: (text: string) => void, signal: AbortSignal): Promise<void> {
    const { build } = await readManifest(this.folder)
    this.#hasBuild = build !== undefined
    this.#builtSources = this.#sources.take()
    if (build === undefined) return
    await mkdir(join(this.folder, 'bin'), { recursive: true })
    signal.throwIfAborted()
    const problem = await runBuild(build, this.folder, signal)
    signal.throwIfAborted()
    if (problem === null) return
    if (problem === 'missing') throw new CliError(`${build[0]} is not installed, and contract.json builds with it`)
    show(printableLines(problem))
    throw new CliError('the build failed')
  }

  async #stage(): Promise<void> {
    const { build: _, state = 'state', ...manifest } = await readManifest(this.folder)
    await removeAll(this.staged)
    await mkdir(this.staged, { recursive: true })
    await writeFile(join(this.staged, 'contract.json'), JSON.stringify(manifest))
    const [bin, seed] = [join(this.folder, 'bin'), join(this.folder, state)]
    // An editor's lock is a dangling link.
    const filter = (path: string) => existsSync(path) && !path.endsWith('~')
    if (existsSync(bin)) await cp(bin, join(this.staged, 'bin'), { recursive: true, dereference: true, filter })
    if (existsSync(seed)) await cp(seed, join(this.staged, 'state'), { recursive: true, verbatimSymlinks: true })
  }
}
