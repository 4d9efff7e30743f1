/**
 * Switches the contents of bin/ when the network deploys another program. The agreed config names the program by its
 * hash. Before each execution the executor calls `prepare`, which fetches that program if necessary and installs it.
 * The "original" program is the one that the operator put into bin/ before any deploy; an undefined hash means it.
 *
 * Read-only requests run concurrently with executions, and must never see a half-written bin/. They therefore go
 * through `use`: a switch waits for the reads in progress, and new reads wait for the switch. If a program cannot be
 * installed, `problem` says why, and the node executes nothing until a later `prepare` succeeds.
 */

import { join } from 'node:path'
import type { Logger } from 'pino'
import type { Hash } from '../../base/model/index.ts'
import { Mutex } from '../../base/util/mutex.ts'
import { NodeError } from '../../base/util/node-error.ts'
import { messageOf } from '../../base/util/thrown.ts'
import type { DeployedProgram } from '../../contract/index.ts'
import { findDeployedBinary } from '../programs/command.ts'
import type { ContractManifest } from '../programs/manifest.ts'
import type { ProgramStore } from './store.ts'
import type { ProgramFetcher } from './transfer.ts'

export interface ProgramsOptions {
  store: ProgramStore
  fetcher: ProgramFetcher
  /** The approval that the node had stored at its start, if that program is too old to be deployed. */
  outdated?: { hash: Hash; reason: string } | undefined
  /** Says why no users are served through the program that lies in bin/ now, or returns null. */
  checkBin?: () => Promise<string | null>
  /** That reason for the program in force at the node's start. */
  refusal?: string | null
  /** The executable of the original program. */
  originalBinary: string
  /** Lists the programs that the store must keep, with the time of a ledger that the list takes into account. */
  findNeeded: () => Promise<{ hashes: Hash[]; agreedMs: number }>
  /** Erases seed data from the programs that no longer need it. */
  eraseSeedData?: () => Promise<void>
  signal: AbortSignal
  log: Logger
}

/** What an execution needs to know about the content of bin/. The original program has no `program`. */
export interface Installed {
  program?: DeployedProgram
}

/** Ensures that bin/ holds the program that the next execution needs. */
export class Programs {
  readonly store: ProgramStore
  readonly fetcher: ProgramFetcher
  readonly #options: ProgramsOptions
  /** Null while bin/ is unchecked or incomplete. */
  #installed: Installed | null = null
  /** The manifest of the deployed program that was installed last. */
  #last: { hash: Hash; manifest: ContractManifest } | null = null
  /** What bin/ held before the last switch. */
  #replaced: Installed | null = null
  #preparing: Promise<Installed | null> | null = null
  #switching: Promise<void> | null = null
  /** Serialises `markUsed` and `prune`, so that no program is removed just after it was marked. */
  readonly #mutex = new Mutex()
  readonly #reads = new Set<Promise<unknown>>()
  readonly #fetches = new Map<Hash, Promise<ContractManifest>>()
  #problem: string | null = null
  #refusal: string | null

  constructor(options: ProgramsOptions) {
    this.#options = options
    this.store = options.store
    this.fetcher = options.fetcher
    this.#refusal = options.refusal ?? null
  }

  /** Why the needed program is not in bin/, or null. */
  get problem(): string | null {
    return this.#problem
  }

  /** Why this node refuses users' requests and reads, or null. It executes ledgers all the same. */
  get refusal(): string | null {
    return this.#refusal
  }

  /** Why this node's approval of a program must not be proposed, or null. */
  checkApproval(hash: Hash): string | null {
    const { outdated } = this.#options
    return outdated?.hash === hash ? outdated.reason : null
  }

  /** The settings of the deployed program in bin/, or else `original`. */
  settingsOr(original: string[] | undefined): string[] {
    return this.installedOr({ settings: original }).settings ?? []
  }

  /** The deployed program in bin/, or else `original`. */
  installedOr<Original>(original: Original): DeployedProgram | Original {
    return this.#installed?.program ?? original
  }

  /** Returns the folder with a program's files, whether or not it is in bin/. It fetches the program if necessary. */
  async findBin(hash: Hash | undefined): Promise<string> {
    if (hash === undefined) return await this.store.findOriginalBin()
    await this.#fetch(hash)
    return join(this.store.rootOf(hash), 'bin')
  }

  #fetch(hash: Hash): Promise<ContractManifest> {
    const fetching =
      this.#fetches.get(hash) ??
      this.fetcher.program(hash, this.#options.signal).finally(() => this.#fetches.delete(hash))
    this.#fetches.set(hash, fetching)
    return fetching
  }

  /** Puts a program into bin/, between two executions. Returns null if that is not possible yet. */
  prepare(hash: Hash | undefined): Promise<Installed | null> {
    this.#preparing = Promise.resolve(this.#preparing).then(() => this.#prepare(hash))
    return this.#preparing
  }

  /**
   * Runs a read with the program that the executions have reached. No switch begins until the read has ended.
   *
   * @param hash the program to prepare if nothing was executed since the start
   */
  async use<T>(hash: Hash | undefined, read: (installed: Installed) => Promise<T>): Promise<T> {
    if (this.#installed === null) await (this.#preparing ?? this.prepare(hash))
    else if (this.#isReturningTo(hash)) await this.#preparing
    while (this.#switching !== null) await this.#switching.catch(() => {})
    if (this.#installed === null) throw new NodeError(this.#problem ?? 'the program is not in place yet')
    const reading = read(this.#installed)
    this.#reads.add(reading)
    return await reading.finally(() => this.#reads.delete(reading))
  }

  /**
   * Makes sure that the store has the program in force, to which the network returns if its successor fails. It never
   * rejects, because a program that is lost everywhere must not block its replacement.
   */
  async keepForReturn(hash: Hash | undefined): Promise<void> {
    if (hash === undefined) return
    const last = this.#last
    const fetch = () => this.fetcher.program(hash, this.#options.signal)
    const keeping = last?.hash === hash ? this.store.addInstalled(last.manifest).catch(fetch) : fetch()
    await keeping.catch((error: unknown) =>
      this.#options.log.warn(`the network may be unable to roll back if the new program fails: ${messageOf(error)}`)
    )
  }

  /**
   * True if `hash` is the program that the last switch replaced. After a failed trial, the state is rolled back for
   * that program slightly before bin/ is, so a read must wait.
   */
  #isReturningTo(hash: Hash | undefined): boolean {
    return this.#replaced !== null && this.#replaced.program?.hash === hash
  }

  /**
   * Protects a program from pruning when its approval is given or withdrawn, for as long as that approval can still
   * count.
   */
  markUsed(hash: Hash): Promise<void> {
    return this.#mutex.run(() => this.store.markUsed(hash))
  }

  /** Removes unneeded programs. It never rejects, because a leftover program does no harm. */
  async prune(): Promise<void> {
    await this.#mutex
      .run(async () => {
        const { hashes, agreedMs } = await this.#options.findNeeded()
        await this.store.prune(new Set(hashes), agreedMs)
      })
      .catch((error: unknown) => this.#options.log.warn(`old programs could not be removed: ${messageOf(error)}`))
  }

  /** A step of the eraser. It may change the original program, so no switch begins meanwhile. */
  eraseSeedData(): Promise<void> {
    return this.#mutex.run(async () => {
      while (this.#switching !== null) await this.#switching.catch(() => {})
      const erasing = Promise.resolve(this.#options.eraseSeedData?.())
      this.#reads.add(erasing)
      await erasing.finally(() => this.#reads.delete(erasing))
    })
  }

  async #prepare(hash: Hash | undefined): Promise<Installed | null> {
    const { signal, log } = this.#options
    try {
      if (this.#installed === null || this.#installed.program?.hash !== hash) await this.#install(hash)
      this.#problem = null
      return this.#installed
    } catch (error) {
      const problem = `this node cannot execute until the program in force is in bin/, and keeps trying: ${messageOf(error)}`
      if (this.#problem === null && !signal.aborted) log.warn(problem)
      this.#problem = problem
      return null
    }
  }

  async #install(hash: Hash | undefined): Promise<void> {
    const { log } = this.#options
    if (hash === undefined) {
      if (this.#installed !== null) log.info('the original program runs from now on')
      return await this.#switchTo({}, () => this.store.uninstall())
    }
    const manifest = await this.#fetch(hash)
    const { args, settings } = manifest
    const binary = await findDeployedBinary(manifest, this.#options.originalBinary)
    const program = { hash, binary, args, ...(settings && { settings }) }
    await this.#switchTo({ program }, () => this.store.install(hash, manifest))
    this.#last = { hash, manifest }
    log.info(`program ${hash} runs from now on`)
    await this.prune()
  }

  async #switchTo(next: Installed, write: () => Promise<void>): Promise<void> {
    this.#replaced = this.#installed ?? this.#replaced
    this.#installed = null
    this.#switching = Promise.allSettled(this.#reads).then(async () => {
      await write()
      this.#refusal = (await this.#options.checkBin?.()) ?? null
    })
    try {
      await this.#switching
      this.#installed = next
    } finally {
      this.#switching = null
    }
  }
}
