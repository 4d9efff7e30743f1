/**
 * The content-addressed store of deployed programs on disk, and the code that copies one of them into the node's bin/.
 * A program is written to a draft folder, verified, synced and then renamed, so it is stored completely or not at all.
 *
 * Before the first deploy overwrites bin/, the operator's original program is saved and a marker file is created. While
 * that file exists, bin/ belongs to a deployed program and is verified after each start, so a crash during a switch
 * does no harm. "On disk" in protocols/deploy.md has the layout.
 */

import { mkdir, readFile, rename, utimes, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import type { Logger } from 'pino'
import { CodecError } from '../../base/codec/index.ts'
import { commandLog } from '../../base/logs/command-log.ts'
import type { Hash } from '../../base/model/index.ts'
import { replaceFile, syncDir, syncFolder } from '../../base/util/durable-file.ts'
import {
  exists,
  isReachable,
  listIfThere,
  makeDirs,
  removeAll,
  statOrNull,
  withTempDir
} from '../../base/util/files.ts'
import { findInstalledCommand, isShim } from '../../base/util/interpreters.ts'
import { NodeError } from '../../base/util/node-error.ts'
import { SetAside } from '../../base/util/set-aside.ts'
import { errorCodeOf } from '../../base/util/thrown.ts'
import { contractPaths, findOriginalRoot, isDeployed, type NodeConfig } from '../../config/index.ts'
import { ORIGINAL_PROGRAM } from '../../consensus/approvals.ts'
import { findDeployedBinary } from '../programs/command.ts'
import { copyFiles, describeFiles, forEachFile, holds } from '../programs/files.ts'
import { copyFolder, emptyFolder } from '../programs/folders.ts'
import {
  type ContractFile,
  type ContractManifest,
  decodeManifest,
  encodeManifest,
  manifestHash,
  type ProgramCommand
} from '../programs/manifest.ts'
import { commandOf } from '../programs/published.ts'
import { holdsSeedData } from '../programs/seed-data.ts'

const DRAFT = 'draft-'
const HASH_NAME = /^[0-9a-f]{64}$/
/** A draft of this age was left by a killed process. */
const DRAFT_MAX_MS = 24 * 3_600_000
/** This many unneeded programs are kept, because the operator may be about to approve one of them. */
const SPARE_MAX = 4
/** A program stays until the ledgers' time is this far past its last use. It allows for clocks that differ. */
const UNUSED_MIN_MS = 3_600_000

/** The programs in hist/programs, each in a folder that is named by its hash. The `deploy` command also adds to it. */
export class ProgramStore {
  readonly #dir: string
  readonly #folder: string
  readonly #aside: SetAside

  constructor(dir: string, log: Logger = commandLog()) {
    this.#aside = new SetAside(contractPaths(dir).programs, log)
    this.#dir = contractPaths(dir).dir
    this.#folder = contractPaths(dir).programs
  }

  /** The folder with a program's manifest and its bin/. */
  rootOf(hash: Hash): string {
    return join(this.#folder, hash)
  }

  async findOriginalBin(): Promise<string> {
    return join(await findOriginalRoot(this.#dir), 'bin')
  }

  async list(): Promise<Hash[]> {
    return (await listIfThere(this.#folder)).filter((name) => HASH_NAME.test(name))
  }

  /** Returns null if the manifest is missing or damaged. */
  async manifest(hash: Hash): Promise<ContractManifest | null> {
    try {
      const manifest = decodeManifest(await readFile(join(this.rootOf(hash), 'manifest')))
      return manifestHash(manifest) === hash ? manifest : null
    } catch (error) {
      if (error instanceof CodecError || errorCodeOf(error) === 'ENOENT') return null
      throw error
    }
  }

  /** Like `manifest`, but also checks every file. */
  async verified(hash: Hash): Promise<ContractManifest | null> {
    const manifest = await this.manifest(hash)
    return manifest !== null && (await holds(this.rootOf(hash), manifest)) ? manifest : null
  }

  /**
   * Adds a program, whole or not at all.
   *
   * @param fill writes the files below `root`
   */
  async add(manifest: ContractManifest, fill: (root: string) => Promise<void>): Promise<void> {
    const hash = manifestHash(manifest)
    const root = this.rootOf(hash)
    if ((await this.verified(hash)) !== null) return await this.markUsed(hash)
    await makeDirs(this.#folder)
    await withTempDir(join(this.#folder, DRAFT), async (draft) => {
      await mkdir(join(draft, 'bin'))
      await fill(draft)
      if (!(await holds(draft, manifest))) throw new NodeError(`the files are not those of program ${hash}`)
      await writeFile(join(draft, 'manifest'), encodeManifest(manifest))
      await syncFolder(draft)
      if ((await this.verified(hash)) !== null) return
      if (await exists(root)) await this.#aside.move('program', root, `program ${hash} was damaged`)
      await rename(draft, root)
      await syncDir(this.#folder)
      await syncDir(contractPaths(this.#dir).hist)
    })
  }

  /** Fills bin/ with a stored program. A crash leaves the mark set, so the next start checks bin/ and fills it again. */
  async install(hash: Hash, manifest: ContractManifest): Promise<void> {
    const { bin, originalProgram, deployedMark } = contractPaths(this.#dir)
    if (!(await isDeployed(this.#dir))) {
      await removeAll(originalProgram)
      await makeDirs(bin)
      await copyFolder(bin, join(originalProgram, 'bin'))
      await syncFolder(originalProgram)
      await syncDir(this.#folder)
      await replaceFile(deployedMark, '')
    }
    const changed = findChangedFiles(await describeFiles(this.#dir).catch(() => []), manifest.files)
    if (changed === null) return await this.#fillBin(this.rootOf(hash))
    // Executions wait for the switch, and most versions differ in a few of their thousands of files.
    await forEachFile(changed, ({ path }) => removeAll(join(this.#dir, path)))
    await copyFiles(changed, (path) => join(this.rootOf(hash), path), this.#dir)
  }

  /** Copies the program in bin/ back into the store, if its stored copy is lost or damaged. */
  addInstalled(manifest: ContractManifest): Promise<void> {
    return this.add(manifest, (root) => copyFiles(manifest.files, (path) => join(this.#dir, path), root))
  }

  /** Restores the original program in bin/. */
  async uninstall(): Promise<void> {
    if (!(await isDeployed(this.#dir))) return
    const { bin, originalProgram, deployedMark } = contractPaths(this.#dir)
    await this.#fillBin(originalProgram)
    // The original has no manifest to be verified against later, so it must be durable before the marker is removed.
    await syncFolder(bin)
    await removeAll(deployedMark)
    await syncDir(this.#folder)
  }

  /** Updates a program's time of last use, so that `prune` treats it as newly added. */
  async markUsed(hash: Hash): Promise<void> {
    const root = this.rootOf(hash)
    if (!(await exists(root))) return
    await utimes(root, new Date(), new Date())
    // The withdrawal of an approval survives a power cut, and so must this mark.
    await syncDir(root)
  }

  /**
   * Removes stale drafts, and the programs that are neither needed nor new.
   *
   * @param agreedMs the time of the last ledger. An approval that this node has signed since can still put its program
   *   in force, even if it was withdrawn, and however long the next ledger takes.
   */
  async prune(needed: ReadonlySet<Hash>, agreedMs: number): Promise<void> {
    const spare: { path: string; timeMs: number }[] = []
    for (const name of await listIfThere(this.#folder)) {
      const path = join(this.#folder, name)
      const timeMs = (await statOrNull(path))?.mtimeMs ?? Date.now()
      if (name.startsWith(DRAFT) && timeMs < Date.now() - DRAFT_MAX_MS) await removeAll(path)
      else if (HASH_NAME.test(name) && !needed.has(name)) spare.push({ path, timeMs })
    }
    for (const { path, timeMs } of spare.sort((a, b) => b.timeMs - a.timeMs).slice(SPARE_MAX)) {
      if (timeMs < agreedMs - UNUSED_MIN_MS) await removeAll(path)
    }
  }

  /** Removes a program if it holds seed data, unless an approval of it may still count. @param agreedMs as for `prune` */
  async removeIfHoldsData(hash: Hash, agreedMs: number): Promise<boolean> {
    const usedMs = (await statOrNull(this.rootOf(hash)))?.mtimeMs
    if (usedMs === undefined || usedMs >= agreedMs - UNUSED_MIN_MS) return false
    // The manifest goes last, so that a removal which a crash has cut off is repeated.
    if (!holdsSeedData((await this.manifest(hash))?.files ?? [])) return false
    await removeAll(join(this.rootOf(hash), 'bin'))
    await removeAll(this.rootOf(hash))
    return true
  }

  async #fillBin(root: string): Promise<void> {
    const { bin } = contractPaths(this.#dir)
    await emptyFolder(bin)
    await copyFolder(join(root, 'bin'), bin)
  }
}

/** Returns the wanted files whose content or mode differs, or null unless all paths and links are the same. */
function findChangedFiles(found: ContractFile[], wanted: ContractFile[]): ContractFile[] | null {
  const isAlike = ({ path, link }: ContractFile, index: number) =>
    path === found[index]?.path && link === found[index].link
  if (found.length !== wanted.length || !wanted.every(isAlike)) return null
  return wanted.filter((file, index) => !isDeepStrictEqual(file, found[index]))
}

/** The original program has no hash to be compared with, and counts as whole. */
export async function isProgramWhole(dir: string, hash: Hash): Promise<boolean> {
  return hash === ORIGINAL_PROGRAM || (await new ProgramStore(dir).verified(hash)) !== null
}

export interface FoundProgram extends ProgramCommand {
  /** The folder whose content is the program's bin/. */
  bin: string
}

/**
 * Finds a program of a running or stopped node. Returns null if it is not kept.
 *
 * @param hash undefined for the original program
 * @param storeDir the directory whose store has the program
 */
export async function findProgram(
  config: NodeConfig,
  hash: Hash | undefined,
  storeDir = config.dir
): Promise<FoundProgram | null> {
  if (hash === undefined) return { bin: join(await findOriginalRoot(config.dir), 'bin'), ...commandOf(config) }
  const store = new ProgramStore(storeDir)
  const manifest = await store.verified(hash)
  if (manifest === null) return null
  const { args, settings = [] } = manifest
  const binary = await findDeployedBinary(manifest, await findOriginalBinary(config))
  return { bin: join(store.rootOf(hash), 'bin'), binary, args, settings }
}

/**
 * A node has looked a bare name of hp.cfg up on its PATH. A command that loads hp.cfg without checking its files has
 * not, and holds that name as a path in the node's directory, where there is no such file.
 */
async function findOriginalBinary(config: NodeConfig): Promise<string> {
  const { binary } = commandOf(config)
  if (binary.includes('/') || (await isReachable(join(config.dir, binary)))) return binary
  const found = findInstalledCommand(binary)
  return found !== null && !isShim(found) ? found : await findDeployedBinary({ binary, args: [] }, '')
}
