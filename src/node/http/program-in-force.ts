import { contractPaths, type NodeConfig } from '../../config/index.js'
import type { LedgerStore } from '../../ledger/index.js'
import type { Hash } from '../../model/index.js'
import { HttpError } from '../../users/http/errors.js'
import type { Installed, Programs } from '../deploy/programs.js'
import type { Chain } from '../driver/chain.js'
import { readConfig } from '../driver/read-chain.js'
import { NodeError } from '../errors.js'
import type { AgreedState } from '../execution/agreed-state.js'
import { holdsLibrary } from './frames-in-program.js'

export interface ProgramParts {
  config: NodeConfig
  ledgers: LedgerStore
  chain: Pick<Chain, 'agreed'>
  programs: Pick<Programs, 'use'>
  agreedState: AgreedState
}

const notReady = () =>
  new HttpError(503, 'not_ready', 'this node does not have the agreed program yet: try again, or ask another node', {
    retryAfterMs: 1000
  })

/** The program that this node's executions have reached. Its methods reject with an HttpError while there is none. */
export class ProgramInForce {
  readonly #parts: ProgramParts
  readonly #bin: string
  #agreed: { configHash: Hash; program: Hash | undefined } | null = null
  #searched: { hash: Hash | undefined; holdsLibrary: Promise<boolean> } | null = null

  constructor(parts: ProgramParts) {
    this.#parts = parts
    this.#bin = contractPaths(parts.config.dir).bin
  }

  /** No deploy changes bin/ until `work` has ended, so it must not wait for a caller. */
  async use<T>(work: (bin: string, installed: Installed) => Promise<T>): Promise<T> {
    const { agreedState, ledgers, programs } = this.#parts
    const configHash = agreedState.current?.configHash
    if (configHash === undefined) throw notReady()
    if (this.#agreed?.configHash !== configHash)
      this.#agreed = { configHash, program: (await readConfig(ledgers, configHash)).program }
    return await programs
      .use(this.#agreed.program, (installed) => work(this.#bin, installed))
      .catch((error: unknown) => {
        throw error instanceof NodeError ? notReady() : error
      })
  }

  async readsFrames(): Promise<boolean> {
    const { chain, config } = this.#parts
    // This interface keeps messages apart itself, and the node gives them without frames.
    if (chain.agreed.interface === 'hotpocket') return true
    return await this.use(async (bin, { program }) => {
      const settings = (program ?? config.contract).settings ?? []
      if (settings.some((setting) => setting === 'resident=true' || setting.startsWith('adapter='))) return true
      if (this.#searched === null || this.#searched.hash !== program?.hash)
        this.#searched = { hash: program?.hash, holdsLibrary: holdsLibrary(bin) }
      return await this.#searched.holdsLibrary
    })
  }
}
