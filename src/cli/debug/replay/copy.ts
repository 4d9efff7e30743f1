/**
 * The scratch directory in which `hp-p2p replay` and the dry run of a deploy execute a contract. It loads a chosen
 * state and program into a copy of the node's directory, and opens a `ScratchNode` on them.
 */

import { realpathSync } from 'node:fs'
import { readdir, realpath } from 'node:fs/promises'
import { join } from 'node:path'
import { MIRROR_FOLDER } from '../../../adapters/index.ts'
import type { Hash } from '../../../base/model/index.ts'
import { type DiskUse, requireSpare, temporaryUse } from '../../../base/system/disk-reserve.ts'
import { isReachable, makeDirs } from '../../../base/util/files.ts'
import { removeTree } from '../../../base/util/remove-tree.ts'
import { orElse } from '../../../base/util/thrown.ts'
import { contractPaths, type NodeConfig } from '../../../config/index.ts'
import { adapterOf } from '../../../contract/run/agreed-world.ts'
import { listOwnFiles } from '../../../contract/run/own-files.ts'
import type { Intercept } from '../../../contract/start/types.ts'
import { type FoundProgram, findProgram } from '../../../governance/deploy/store.ts'
import { findDeployedBinary } from '../../../governance/programs/command.ts'
import { findPrivateExecutable } from '../../../governance/programs/other-nodejs.ts'
import { importState } from '../../../operator/state-export.ts'
import { copyTree, StateError, type StateStore, stepBack } from '../../../storage/state/index.ts'
import { AuditError } from '../errors.ts'
import { openScratchState, ScratchNode } from '../scratch-node.ts'

export const copyUse = ({ dir }: NodeConfig): DiskUse => temporaryUse('a copy of the state and the program', dir)

/** A copy of a node directory, whose state and program can be set back. It never writes to the original. */
export class DirectoryCopy {
  readonly config: NodeConfig
  readonly dir: string
  readonly signal: AbortSignal
  readonly isAudit: boolean
  /** The root of the state that the next execution builds on; null while there is no state. */
  root: Hash | null = null
  #copiedBytes = 0
  /** Has scanned a restored state, and waits for a node, which then need not hash it again. */
  #scanned: StateStore | undefined
  #open: { node: ScratchNode; program: Hash | undefined | null; intercept: Intercept | undefined } | null = null

  constructor(config: NodeConfig, dir: string, signal: AbortSignal, isAudit = false) {
    this.config = config
    this.dir = dir
    this.signal = signal
    this.isAudit = isAudit
  }

  /** Copies the files beside the state as they are today. Scripts and libraries may be among them. */
  async copyPrivateFiles(): Promise<void> {
    const { cfg, hist } = contractPaths(this.dir)
    for (const folder of [cfg, hist]) await makeDirs(folder)
    for (const name of listOwnFiles(this.config.dir)) {
      if (name !== 'bin' && name !== MIRROR_FOLDER) await this.#replace(name, join(this.config.dir, name))
    }
  }

  /**
   * Returns false unless the files at `source` have this root. A null source is the empty state.
   *
   * @param backTo for the node's snapshot: the ledger to whose state the undo log takes the copy
   */
  async restore(source: string | null, root: Hash, backTo?: number): Promise<boolean> {
    await this.close()
    this.#copiedBytes = 0
    await this.#replace('state', source)
    const { state } = contractPaths(this.dir)
    await makeDirs(state)
    // A node on this state keeps a snapshot of it.
    requireSpare(this.dir, this.#copiedBytes, copyUse(this.config))
    if (backTo !== undefined) await stepBack(this.config.dir, backTo, { dir: state, scratchDir: this.dir })
    this.#scanned = await openScratchState(this.dir)
    const found = await this.#scanned.scan().catch((error: unknown) => {
      if (error instanceof StateError) return null
      throw error
    })
    this.root = found?.root ?? null
    return this.root === root
  }

  /** Takes the state from a running node's export. Returns the root that it names, which the caller must verify. */
  async receive(open: () => Promise<AsyncIterable<Uint8Array>>): Promise<Hash> {
    await this.close()
    await this.#replace('state', null)
    const { state } = contractPaths(this.dir)
    await makeDirs(state)
    let written = 0
    const beforeWrite = (bytes: number): void => {
      written += bytes
      // A node on this state keeps a snapshot of it.
      requireSpare(this.dir, bytes + written, copyUse(this.config))
    }
    this.root = await importState(await open(), { dir: state, scratchDir: this.dir, beforeWrite })
    return this.root
  }

  /**
   * Returns a node whose state is `root`, or null if the program is not kept.
   *
   * @param intercept replaces the contract's start, and runs outside the sandbox
   */
  async nodeFor(program: Hash | undefined, contractId: string, intercept?: Intercept): Promise<ScratchNode | null> {
    const open = this.#open
    // The last run's files stay until now, so that a kept copy shows them.
    await open?.node.state.rollback()
    if (open !== null && open.program === program && open.intercept === intercept) return open.node
    const found = await findProgram(this.config, program)
    const isServer = open !== null && adapterOf(open.node.program ?? open.node.config.contract) === 'http'
    // A node shuts its server down within the new program's first execution, and what the server saves then is agreed.
    if (isServer && found !== null && open.intercept === undefined && intercept === undefined) {
      const { binary, args, settings } = (await this.install(found, contractId)).contract
      open.node.program = { hash: program ?? '', binary, args, settings: settings ?? [] }
      open.program = program
      return open.node
    }
    await this.#closeNode()
    return found && (await this.#start(found, contractId, program, intercept))
  }

  /** Returns a node whose state is `root`, with a program that need not be deployed. */
  async nodeWith(found: FoundProgram, contractId: string): Promise<ScratchNode> {
    await this.close()
    return await this.#start(found, contractId, null)
  }

  /** Puts a program into the copy, and returns the config that starts it there. */
  async install(found: FoundProgram, contractId: string): Promise<NodeConfig> {
    const { config, dir } = this
    const source = await realpath(found.bin).catch(() => null)
    if (this.#open === null || source === null) await this.#replace('bin', source)
    else {
      // The folder itself stays, as on a node. A program that still runs has it in its sandbox, and would be killed.
      for (const name of await readdir(join(dir, 'bin')).catch(() => [])) await removeTree(join(dir, 'bin', name), dir)
      await this.#copy(source, join(dir, 'bin'))
    }
    const args = found.args.map((word) => word.replaceAll(`${config.dir}/`, `${dir}/`))
    const contract = { ...config.contract, binary: await this.#findBinary(found), settings: found.settings ?? [], args }
    const named = this.isAudit ? findPrivateExecutable(contract, dir) : undefined
    if (named !== undefined)
      throw new AuditError(
        `the program asks for ${named}, which is not on your PATH: add it if the program may read it`
      )
    return { ...config, contractId, contract }
  }

  /**
   * A node looks up a bare name of hp.cfg on its PATH. Left to the runner, it would mean the system's interpreter,
   * which may be another version.
   */
  async #findBinary({ binary, args }: FoundProgram): Promise<string> {
    if (binary.includes('/') || (await isReachable(join(this.config.dir, binary)))) return binary
    return await findDeployedBinary({ binary, args }, '')
  }

  async #start(
    found: FoundProgram,
    contractId: string,
    program: Hash | undefined | null,
    intercept?: Intercept
  ): Promise<ScratchNode> {
    const config = await this.install(found, contractId)
    if (intercept) config.contract.sandbox = { ...config.contract.sandbox, mode: 'off' }
    const scanned = this.#scanned
    this.#scanned = undefined
    const node = await ScratchNode.open(config, { dir: this.dir, ...(intercept && { intercept }) }, scanned)
    this.#open = { node, program, intercept }
    return node
  }

  async close(): Promise<void> {
    await this.#closeNode()
    await this.#scanned?.close()
    this.#scanned = undefined
  }

  async #closeNode(): Promise<void> {
    await this.#open?.node.close()
    this.#open = null
  }

  async #replace(name: string, source: string | null): Promise<void> {
    const target = join(this.dir, name)
    await removeTree(target, this.dir)
    if (source !== null) await this.#copy(source, target)
  }

  /** A running node removes files meanwhile. A state that lacks any is detected by its root. */
  async #copy(source: string, target: string): Promise<void> {
    const { tls } = this.config.users
    // The sandbox hides the TLS key only at its own path, so the copy must not have it.
    const tlsKey = tls && (await realpath(tls.keyPath).catch(() => null))
    await copyTree(source, target, (path, bytes) => {
      this.signal.throwIfAborted()
      requireSpare(this.dir, bytes, copyUse(this.config))
      this.#copiedBytes += bytes
      return tlsKey === null || orElse(() => realpathSync(path), tlsKey) !== tlsKey
    })
  }
}
