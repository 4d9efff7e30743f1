/**
 * A `hotpocket` contract reads the network's configuration from ../patch.cfg, and requests a change by editing that
 * file. This module writes the file before a run and reads the request back afterwards.
 */

import { isAbsolute, join } from 'node:path'
import type { Logger } from 'pino'
import type { ConsensusConfig } from '../../base/model/index.ts'
import { isExecutable } from '../../base/util/executable.ts'
import { isWithin } from '../../base/util/is-within.ts'
import { parseJson } from '../../base/util/json.ts'
import { applyPatch, PATCH_BOUNDS, PatchError, patchOf } from './patch.ts'
import { ensureSmallFile, readSmallFile, SMALL_FILE_BYTES } from './small-files.ts'

export const PATCH_NAME = 'patch.cfg'

/**
 * The patch.cfg of one execution. It is derived from the agreed config, so it needs neither an fsync nor a rollback.
 */
export class PatchFile {
  readonly path: string
  readonly #stateDir: string
  readonly #agreed: ConsensusConfig
  readonly #text: string

  /** Writes the agreed config beside the state. Throws a system error. */
  constructor(stateDir: string, agreed: ConsensusConfig) {
    this.path = join(stateDir, '..', PATCH_NAME)
    this.#stateDir = stateDir
    this.#agreed = agreed
    this.#text = JSON.stringify(patchOf(agreed), null, 4)
    ensureSmallFile(this.path, this.#text)
  }

  /** Returns the config that the contract has requested, or null if it requests no change or an invalid one. */
  readRequest(log: Logger, seq: number): ConsensusConfig | null {
    const text = readSmallFile(this.path)
    if (text === this.#text) return null
    try {
      const { config, notes } = applyPatch(this.#agreed, parse(text))
      this.#checkProgram(patchOf(config).bin_path)
      for (const note of notes) log.warn({ seq }, `patch.cfg: ${note}.`)
      return config === this.#agreed ? null : config
    } catch (error) {
      if (!(error instanceof PatchError)) throw error
      log.warn({ seq }, `The contract's change of patch.cfg is refused: ${error.message}.`)
      return null
    }
  }

  /** Only the contract can change `bin_path`, so a wrong one would stay for ever. Paths outside the state differ between nodes. */
  #checkProgram(program: string): void {
    if (program === patchOf(this.#agreed).bin_path || program === 'node' || isAbsolute(program)) return
    const path = join(this.#stateDir, program)
    if (isWithin(path, this.#stateDir) && !isExecutable(path))
      throw new PatchError('bin_path must be absolute, or name an executable file in the state')
  }
}

function parse(text: string | null): unknown {
  if (text === null) throw new PatchError(`it must be a readable, regular file of at most ${SMALL_FILE_BYTES} bytes`)
  try {
    return parseJson(text, PATCH_BOUNDS)
  } catch {
    throw new PatchError('it must be JSON')
  }
}
