/**
 * Runs one execution under the `hotpocket` interface, which lets contracts written for HotPocket 0.6 run unchanged
 * (protocols/hotpocket-contract.md). Unlike under `fdlist`, a non-zero exit code does not fail the execution, and the
 * contract may request changes of the config and of its peers.
 */

import { realpathSync } from 'node:fs'
import { join } from 'node:path'
import type { ConsensusConfig, PublicKey } from '../../base/model/index.ts'
import { activeNow } from '../../base/util/active-clock.ts'
import { startError } from '../errors.ts'
import type { PartyLineOptions } from '../party-line/party-line.ts'
import { CONTRACT_PATH } from '../process/command.ts'
import { describeExit, type Exit, readShellCode } from '../process/start.ts'
import type { RunContext, RunResult } from '../run/types.ts'
import type { Execution, PeerChanges, RunnerOptions } from '../types.ts'
import { HotPocketChannels } from './channels.ts'
import { patchOf } from './patch.ts'
import { PatchFile } from './patch-file.ts'
import { prepareStart } from './places.ts'
import { hasPostExec, runPostExec } from './post-exec.ts'
import { watchForKills } from './sigkill.ts'
import { encodeExecution } from './stdin.ts'

export interface HotPocketPeers {
  /** The validators that are connected now. */
  connected: () => PublicKey[]
  change: (changes: PeerChanges) => void
}

/** Executes a contract with the interface of HotPocket 0.6, which protocols/hotpocket-contract.md describes. */
export class HotPocketInterface {
  readonly #options: RunnerOptions
  readonly #peers: HotPocketPeers
  /** For each validator, the time of the last ledger at whose execution it was connected. */
  #activeOn = new Map<PublicKey, number>()

  constructor(options: RunnerOptions, peers: HotPocketPeers) {
    this.#options = options
    this.#peers = peers
  }

  /** How this interface's party line differs from that of `fdlist`. */
  partyLineRules({ seq, unl }: Execution): Pick<PartyLineOptions, 'headerOf' | 'hearsItself' | 'onLimit'> {
    const { publicKey, log } = this.#options
    let hasWarned = false
    return {
      headerOf: (sender) => `ed${sender}`,
      // The library knows no sender outside the UNL, and an observer must hear what the validators hear.
      hearsItself: unl.includes(publicKey),
      onLimit: (reason) => {
        if (!hasWarned) log.warn({ seq }, `A message of the contract was dropped: ${reason}.`)
        hasWarned = true
      }
    }
  }

  /** Throws ContractError 'start-failed'. */
  async run(context: RunContext, agreed: ConsensusConfig): Promise<RunResult> {
    let channels: HotPocketChannels | undefined
    try {
      this.#noteActive(context.execution)
      channels = new HotPocketChannels(context, encodeExecution(context.execution, this.#options, this.#activeOn))
      return await this.#execute(context, agreed, channels)
    } catch (error) {
      throw startError(error)
    } finally {
      channels?.close()
    }
  }

  async #execute(context: RunContext, agreed: ConsensusConfig, channels: HotPocketChannels): Promise<RunResult> {
    const { dir, readOnly, log } = this.#options
    const { supervisor, execution } = context
    const { seq } = execution
    const startMs = activeNow()
    // If the state is a symlink, the contract's `..` is the parent of its target.
    const stateDir = readOnly?.stateDir ?? realpathSync.native(join(dir, 'state'))
    const patch = patchOf(agreed)
    const patchFile = new PatchFile(stateDir, agreed)
    const spec = prepareStart(context, stateDir, patch)
    const isCutShort = watchForKills(agreed, readOnly !== undefined)
    const exit = asInSandbox(await supervisor.run(spec, channels))
    let reason = supervisor.failure ?? channels.check()
    const { mayHaveHitCpuLimit } = supervisor
    if (isCutShort(exit, { isAnnounced: channels.hasAnnouncedKill, mayHaveHitCpuLimit })) reason ??= describeExit(exit)
    if (reason === null && readOnly === undefined && exit.signal === null && hasPostExec(stateDir)) {
      const agreedEnv = { PATH: CONTRACT_PATH, ...patch.environment }
      reason = await runPostExec(context, { ...spec, agreedEnv }, activeNow() - startMs)
    }
    if (reason !== null) return { ...exit, reason, outputs: [] }
    const result = { ...exit, reason, outputs: channels.outputs.collect() }
    if (readOnly !== undefined) return result

    // The library's `forceTerminate` stops a healthy contract with SIGINT, and some contracts use SIGKILL for that.
    if (exit.exitCode !== 0 && exit.signal !== 'SIGINT' && exit.signal !== 'SIGKILL')
      log.warn(
        { seq },
        `The contract failed (${describeExit(exit)}), but its changes are kept: see contract.stderr.log.`
      )
    if (channels.outputs.isCut)
      log.warn({ seq }, `Outputs beyond the limit of ${spec.limits.userOutputBytes} bytes for a user were dropped.`)
    for (const changes of channels.peerChanges) this.#peers.change(changes)
    const config = patchFile.readRequest(log, seq)
    return config === null ? result : { ...result, config }
  }

  #noteActive({ unl, timeMs }: Execution): void {
    const active = new Set([this.#options.publicKey, ...this.#peers.connected()])
    this.#activeOn = new Map(unl.map((key) => [key, active.has(key) ? timeMs : (this.#activeOn.get(key) ?? 0)]))
  }
}

/** A sandbox cannot tell the exit code 128 + n from signal n. Nodes without a sandbox must come to the same result. */
const asInSandbox = (exit: Exit): Exit => (exit.exitCode === null ? exit : readShellCode(exit.exitCode))
