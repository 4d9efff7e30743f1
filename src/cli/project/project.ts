import { join } from 'node:path'
import { removeAll } from '../../base/util/files.ts'
import { listSome } from '../../base/util/format.ts'
import { findOmission } from '../../governance/programs/left-out.ts'
import { manifestHash } from '../../governance/programs/manifest.ts'
import { printable } from '../terminal/output.ts'
import type { AdapterFlags } from './adapters/index.ts'
import { BuildOutputs } from './build-outputs.ts'
import { CONTRACT_JSON, readContractJson } from './contract-json.ts'
import { Fingerprint, findChanged, type Snapshot } from './fingerprint.ts'
import { type Program, prepareProgram, writeBin } from './prepare.ts'
import { PUBLIC } from './public-folder.ts'
import { Sources } from './sources.ts'

/**
 * A project as `hp-p2p dev` watches it. `update` polls for edits, rebuilds, and stages a copy of the resulting program,
 * so that a later build cannot change the files while they are deployed.
 */
export class Project {
  readonly folder: string
  private readonly workDir: string
  private readonly flags: Pick<AdapterFlags, 'adapter'>
  readonly #sources: Sources
  readonly #bin: Fingerprint
  readonly #outputs = new BuildOutputs()
  #lastBin: Snapshot = new Map()
  #staged: { program: Program; hash: string } | null = null
  /** A build has failed beside another one, so neither its error nor its files count. */
  #isBuildDue = false
  #notes: string[] = []

  constructor(folder: string, workDir: string, flags: Pick<AdapterFlags, 'adapter'> = {}) {
    this.folder = folder
    this.workDir = workDir
    this.flags = flags
    this.#sources = new Sources(folder)
    this.#bin = new Fingerprint(folder, (path) =>
      path.includes('/') ? findOmission(path) !== 'litter' : ['bin', PUBLIC, CONTRACT_JSON].includes(path)
    )
  }

  /** The last good program. Its files are a copy, which outlasts a failed build. The first `update` must have succeeded. */
  get program(): Program {
    if (this.#staged === null) throw new Error('the project has not been prepared')
    return this.#staged.program
  }

  /** Builds and stages what has changed, and returns false if nothing has. A mistake throws once for each edit. */
  async update(show: (text: string) => void, signal: AbortSignal): Promise<boolean> {
    const isEdited = this.#sources.poll()
    const now = this.#bin.take()
    const outputs = this.#outputs.judge(now)
    if (!isEdited && outputs === 'changing') return false
    const isBuilt = !isEdited && outputs === 'intact' && !this.#isBuildDue
    if (isBuilt && findChanged(this.#lastBin, now).length === 0) return false
    this.#lastBin = now
    this.#isBuildDue = false
    // A mistake in contract.json is reported below.
    const hasBuild = (await readContractJson(this.folder).catch(() => null))?.build !== undefined
    this.#sources.expect(hasBuild)
    if (!hasBuild) this.#outputs.forget()
    const startMs = performance.now()
    const afterBuild = () => {
      // The files of a failed build must not count as a new program.
      this.#lastBin = this.#bin.take()
      this.#outputs.record(this.#lastBin, this.#bin.written, performance.now() - startMs)
      const beside = this.#sources.endBuild()
      if (beside.length > 0)
        show(printable(`the build itself writes ${listSome(beside)}: only a change between builds starts another`))
    }
    const workDir = join(this.workDir, 'build')
    try {
      const program = await prepareProgram(this.folder, { ...this.flags, workDir, show, signal, isBuilt, afterBuild })
      if (this.#isOvertaken()) return false
      for (const note of program.notes) if (!this.#notes.includes(note)) show(printable(note))
      this.#notes = program.notes
      await this.#stage(program)
      return true
    } catch (error) {
      if (!this.#isOvertaken()) throw error
      this.#isBuildDue = !isBuilt
      return false
    }
  }

  /** True if the files have changed while they were read. A later poll then reads them again. */
  #isOvertaken(): boolean {
    if (this.#staged === null || findChanged(this.#lastBin, this.#bin.take()).length === 0) return false
    this.#lastBin = new Map()
    return true
  }

  async #stage(program: Program): Promise<void> {
    const hash = manifestHash(program.manifest)
    const old = this.#staged?.hash
    const root = join(this.workDir, hash)
    if (hash !== old) await writeBin(program, root)
    this.#staged = { hash, program: { ...program, notes: [], sourceOf: (path) => join(root, path) } }
    if (old !== undefined && hash !== old) await removeAll(join(this.workDir, old))
  }
}
