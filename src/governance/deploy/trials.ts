/**
 * The node's local bookkeeping for trials. The first execution of a newly deployed program is its trial, and if that
 * fails, consensus returns to the old program (src/consensus/trial.ts). Ledgers record only that it failed, so this
 * file stores the local reason and the program's last lines of stderr for `status`. It also drops a stored approval
 * that a later deploy has overtaken, so that a restarted node does not approve the failed program again.
 */

import { join } from 'node:path'
import type { Logger } from 'pino'
import * as v from 'valibot'
import { LOG_FILES, readLastLines } from '../../base/logs/index.ts'
import type { ConfigApproval, ConsensusConfig, Ledger } from '../../base/model/index.ts'
import { statOrNull } from '../../base/util/files.ts'
import { contractPaths, type NodeConfig } from '../../config/index.ts'
import { ORIGINAL_PROGRAM } from '../../consensus/approvals.ts'
import { isOnTrial } from '../../consensus/trial.ts'
import type { AgreedChain, LedgerListener } from '../../engine/api/engine.ts'
import { readStored, type SharedLedgers, writeStored } from '../../storage/ledger/index.ts'
import type { UndoneDeploy } from '../types.ts'
import { findLastDeploy, isUndone, readDeployments } from './history.ts'

/** This node's last failure in a trial. Ledgers say that a trial has failed, and not why. */
const META_FAILURE = 'trial-failure'
/** The ledger of the last deploy that this node knew of when its operator approved a program. */
const META_APPROVED_AFTER = 'approved-after'
const PRINTED = { lines: 30, bytes: 4096 }

const FAILURE = v.object({ seq: v.number(), reason: v.string(), printed: v.array(v.string()) })
type Failure = v.InferOutput<typeof FAILURE>
type Undone = Omit<UndoneDeploy, 'reason' | 'printed'>

export interface TrialsOptions {
  config: NodeConfig
  ledgers: SharedLedgers
  chain: Pick<AgreedChain, 'agreed'>
  approvals: { add(approval: ConfigApproval, config: ConsensusConfig): Promise<unknown> }
  log: Logger
}

/** Follows the trials of deployed programs, to tell the operator why one has failed and to keep it from coming back. */
export class Trials implements LedgerListener {
  readonly #options: TrialsOptions
  #undone: Undone | null = null
  #failure: Failure | null = null
  #config: ConsensusConfig

  private constructor(options: TrialsOptions) {
    this.#options = options
    this.#config = options.chain.agreed
  }

  static async open(options: TrialsOptions): Promise<Trials> {
    const { ledgers, chain, approvals } = options
    const trials = new Trials(options)
    const last = findLastDeploy(await readDeployments(ledgers))
    if (isUndone(last)) trials.#undone = { hash: last.hash, seq: last.seq, result: last.trial }
    trials.#failure = await readStored(ledgers, META_FAILURE, FAILURE)
    // A node that crashed at a deploy's ledger, or skipped it, still holds its approval, and after a failed trial the
    // config does not show the deploy. Approving the program in force withdraws that approval.
    const approvedAfter = await readStored(ledgers, META_APPROVED_AFTER, v.number())
    if (approvedAfter !== null && approvedAfter < last.seq)
      await approvals.add({ kind: 'program', hash: chain.agreed.program ?? ORIGINAL_PROGRAM }, chain.agreed)
    if (approvedAfter !== last.seq) await writeStored(ledgers, META_APPROVED_AFTER, last.seq)
    return trials
  }

  /** The last deploy, if the network has undone it. */
  get undone(): UndoneDeploy | null {
    if (this.#undone === null) return null
    const own = this.#failure?.seq === this.#undone.seq ? this.#failure : null
    return { ...this.#undone, reason: own?.reason ?? null, printed: own?.printed ?? [] }
  }

  /**
   * Records the latest deploy. Call this before an approval is stored, so that only later deploys cancel that approval.
   */
  async noteApproval(): Promise<void> {
    const { ledgers } = this.#options
    await writeStored(ledgers, META_APPROVED_AFTER, findLastDeploy(await readDeployments(ledgers)).seq)
  }

  /** Runs a ledger's execution. If it is a trial and fails, stores the reason and the last lines of stderr. */
  async watch<Run extends { reason: string | null }>(
    { header: { seq }, config }: Ledger,
    execute: () => Promise<Run | null>
  ): Promise<Run | null> {
    if (!isOnTrial(config)) return await execute()
    const path = join(contractPaths(this.#options.config.dir).log, LOG_FILES.stderr)
    const measure = async () => (await statOrNull(path).catch(() => null))?.size ?? 0
    const before = await measure()
    const run = await execute()
    if (run === null || run.reason === null) return run
    const after = await measure()
    // A log that has shrunk was rotated.
    const bytes = Math.min(PRINTED.bytes, after < before ? after : after - before)
    // Read one byte more: the reader drops its first line as incomplete, and that is then the end of an old line.
    const printed = bytes === 0 ? [] : await readLastLines(path, PRINTED.lines, bytes + 1).catch(() => [])
    this.#failure = { seq, reason: run.reason, printed }
    await writeStored(this.#options.ledgers, META_FAILURE, this.#failure)
    return run
  }

  ledgerClosed({ header: { seq, result }, config }: Ledger): void {
    if (config === null) return
    const before = this.#config
    this.#config = config
    if (config.program === before.program) return
    this.#undone = null
    if (!isOnTrial(before)) return
    const hash = before.program ?? ORIGINAL_PROGRAM
    this.#undone = { hash, seq: seq - 1, result: result.status === 'void' ? 'void' : 'failed' }
    this.#options.log.warn(
      `the deploy of program ${hash} is undone, because its first execution ${result.status === 'void' ? 'is void' : 'has failed'}: the previous program runs again from ledger ${seq}`
    )
  }
}
