/**
 * Gives the HTTP service safe access to the current program, which a deploy can replace at any ledger. The current
 * program is the one in the config of this node's newest agreed state. This file also caches whether that program
 * expects framed messages, and the options of its adapter.
 */

import type { AdapterOptions } from '../../../adapters/index.ts'
import { adaptedOf } from '../../../adapters/index.ts'
import type { Hash } from '../../../base/model/index.ts'
import { NodeError } from '../../../base/util/node-error.ts'
import { contractPaths, type NodeConfig } from '../../../config/index.ts'
import type { AgreedChain, Engine } from '../../../engine/api/engine.ts'
import type { Installed, Programs } from '../../../governance/deploy/programs.ts'
import { readConfig, type SharedLedgers } from '../../../storage/ledger/index.ts'
import type { Reads } from '../../index.ts'
import { HttpError } from '../errors.ts'
import { answersInFrames, holdsLibrary } from './frames-in-program.ts'

export interface ProgramParts {
  config: NodeConfig
  ledgers: SharedLedgers
  chain: Pick<AgreedChain, 'agreed'>
  programs: Pick<Programs, 'use'>
  engine: Pick<Engine, 'status'>
  reads: Reads
}

const notReady = (cause: string) =>
  new HttpError(503, 'not_ready', `this node ${cause}: try again, or ask another node`, { retryAfterMs: 1000 })

const FORM_UNKNOWN =
  'this node cannot tell just now whether the contract uses a library: try again, or add ?raw=false if it does and ?raw if it does not'

/** The methods reject with HTTP status 503 while this node lacks the agreed state or program. */
export class ProgramInForce {
  readonly #parts: ProgramParts
  readonly #bin: string
  #agreed: { configHash: Hash; program: Hash | undefined } | null = null
  #form: { hash: Hash | undefined; isFramed: Promise<boolean> } | null = null
  #adapter: { hash: Hash | undefined; options: Partial<AdapterOptions> } | null = null

  constructor(parts: ProgramParts) {
    this.#parts = parts
    this.#bin = contractPaths(parts.config.dir).bin
  }

  /** Runs `work` while no deploy can change bin/. It blocks deploys, so it must not wait for an HTTP client. */
  async use<T>(work: (bin: string, installed: Installed) => Promise<T>): Promise<T> {
    const { engine, ledgers, programs } = this.#parts
    const configHash = engine.status.agreedState?.configHash
    if (configHash === undefined) throw notReady('is still checking or fetching its state')
    if (this.#agreed?.configHash !== configHash)
      this.#agreed = { configHash, program: (await readConfig(ledgers, configHash)).program }
    return await programs
      .use(this.#agreed.program, (installed) => work(this.#bin, installed))
      .catch((error: unknown) => {
        throw error instanceof NodeError ? notReady('does not have the agreed program yet') : error
      })
  }

  /** Returns null unless the program has the http adapter. */
  findHttpOptions(): Promise<Partial<AdapterOptions> | null> {
    return this.use(async (_, { program }) => {
      const { settings, args } = program ?? this.#parts.config.contract
      if (!settings?.includes('adapter=http')) return null
      if (this.#adapter === null || this.#adapter.hash !== program?.hash)
        this.#adapter = { hash: program?.hash, options: adaptedOf({ args })?.options ?? { verbatim: false } }
      return this.#adapter.options
    })
  }

  isCommand(): Promise<boolean> {
    const { contract } = this.#parts.config
    return this.use(async (_, { program }) => (program ?? contract).settings?.includes('adapter=stdio') === true)
  }

  async readsFrames(): Promise<boolean> {
    const { chain, config } = this.#parts
    // This interface keeps messages apart itself, and the node gives them without frames.
    if (chain.agreed.interface === 'hotpocket') return true
    const { program } = await this.use(async (_, installed) => installed)
    const settings = (program ?? config.contract).settings ?? []
    if (settings.some((setting) => setting.startsWith('adapter='))) return true
    if (settings.includes('frames=true')) return true
    if (settings.includes('frames=false')) return false
    if (this.#form === null || this.#form.hash !== program?.hash)
      this.#form = { hash: program?.hash, isFramed: this.#findForm(settings.includes('resident=true')) }
    const form = this.#form
    return await form.isFramed.catch(() => {
      if (this.#form === form) this.#form = null
      throw new HttpError(503, 'not_ready', FORM_UNKNOWN, { retryAfterMs: 1000 })
    })
  }

  /** The read must run outside `use`, because it may wait for a deploy. */
  async #findForm(isResident: boolean): Promise<boolean> {
    return (await answersInFrames(this.#parts.reads)) ?? (isResident || (await this.use(holdsLibrary)))
  }
}
