/**
 * The dry run with which `hp-p2p deploy` tests a new program on this machine before the validator approves it. It
 * catches a program that fails, or is not deterministic, on the network's current state.
 */

import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import type { ConsensusConfig, Hash } from '../../base/model/index.ts'
import { describeProgramFault, type ProgramFault } from '../../base/model/program-fault.ts'
import { WIRE, wireOf } from '../../base/model/wire.ts'
import { whileSpare } from '../../base/system/disk-reserve.ts'
import type { NodeConfig } from '../../config/index.ts'
import { ORIGINAL_PROGRAM } from '../../consensus/approvals.ts'
import { ContractError } from '../../contract/index.ts'
import type { FoundProgram } from '../../governance/deploy/store.ts'
import { compareResults, describeComparison } from '../../storage/compare/index.ts'
import { countChanges, type DataChange } from './count-changes.ts'
import { AuditError } from './errors.ts'
import { copyUse, DirectoryCopy } from './replay/copy.ts'
import type { ScratchRun } from './scratch-node.ts'

const NOT_WHOLE = 'the state could not be copied completely: `--no-try` leaves the program untried'

/** A running node, as far as a dry run needs it. */
export interface TriedNode {
  config: NodeConfig
  contractId: string
  agreed: ConsensusConfig
  tip: { seq: number; hash: Hash }
  exportState(signal: AbortSignal): Promise<AsyncIterable<Uint8Array>>
}

export interface TrialReport {
  /** `unknown` is for a program that uses the party line, where nobody answers it. */
  verdict: 'passed' | 'failed' | 'differs' | 'unknown'
  /** The root of the state on which it ran. */
  stateRoot: Hash
  durationMs: number
  reason: string | null
  /** What a failed run or a failed `onLedger` has printed, or how two runs differ. */
  lines: string[]
  /** What is wrong with a program whose ledger succeeds all the same. */
  faults?: ProgramFault[]
  /** What a program that has passed does to the data. What it leaves alone is not listed. */
  changes?: DataChange[]
  /** Why the program ran without a sandbox, or null. */
  unconfined: string | null
}

/**
 * Runs the program's first ledger, without inputs, on a copy of the agreed state. It runs twice, because the network
 * would discard an execution whose results differ.
 *
 * @param isTrusted false for a program that may run only in a sandbox without network. Otherwise AuditError is thrown.
 */
export const tryProgram: typeof runTwice = (program, node, place, signal) =>
  whileSpare(place.workDir, copyUse(node.config), (short) =>
    runTwice(program, node, place, AbortSignal.any([signal, short]))
  )

async function runTwice(
  program: FoundProgram,
  node: TriedNode,
  { workDir, isTrusted }: { workDir: string; isTrusted: boolean },
  signal: AbortSignal
): Promise<TrialReport> {
  const { config, agreed, tip } = node
  const copy = new DirectoryCopy(config, join(workDir, 'node'), signal)
  try {
    await copy.copyPrivateFiles()
    const stateRoot = await copyState(copy, node)
    const scratch = await copy.nodeWith(program, node.contractId)
    if (scratch.state.committedRoot !== stateRoot) throw new AuditError(NOT_WHOLE)
    const unconfined = scratch.runner.sandbox.active ? null : '"sandbox" is off'
    if (!isTrusted) requireConfined(unconfined, config)
    const onTrial = { ...agreed, fallback: agreed.program ?? ORIGINAL_PROGRAM }
    const ledger = { seq: tip.seq + 1, lcl: tip.hash, timeMs: Date.now(), unl: agreed.unl, users: [], config: onTrial }
    const secret = wireOf(agreed) >= WIRE.secrets ? randomBytes(32).toString('hex') : undefined
    const facts = { stateRoot, durationMs: 0, reason: null, lines: [], unconfined }
    const runs: ScratchRun[] = []
    let printed = ''
    while (runs.length < 2) {
      await scratch.state.rollback()
      // SQLite's 'now' counts whole seconds, and two runs within one would hide a migration that stores it.
      if (runs.length > 0) await delay(1001 - (Date.now() % 1000), undefined, { signal })
      const run = await scratch
        .execute({ ...ledger, secret, continues: false, allJobs: 1 }, signal)
        .catch((error: unknown) => {
          if (error instanceof ContractError) return error
          throw error
        })
      if (run instanceof ContractError) return { ...facts, verdict: 'failed', reason: run.message }
      facts.durationMs = run.outcome.durationMs
      printed = await scratch.takePrinted()
      if (run.outcome.nplMessages > 0 && run.status === 'failed') return { ...facts, verdict: 'unknown' }
      if (run.status === 'failed')
        return { ...facts, verdict: 'failed', reason: run.result.parts.failure, lines: printed.split('\n') }
      const skip = run.outcome.faults?.find(({ skipsStep }) => skipsStep)
      if (skip !== undefined) return { ...facts, verdict: 'failed', reason: describeProgramFault(skip), faults: [skip] }
      await run.result.save(scratch.state.stateDir)
      runs.push(run)
    }
    const [first, second] = runs as [ScratchRun, ScratchRun]
    if (first.stateRoot === second.stateRoot && first.outputsRoot === second.outputsRoot) {
      const { faults } = second.outcome
      const lines = faults?.some(({ kind }) => kind === 'error') ? printed.split('\n') : []
      await scratch.runner.stop()
      const changes = await countChanges(scratch.state, second.result.parts, workDir, signal)
      return { ...facts, verdict: 'passed', lines, changes, ...(faults && { faults }) }
    }
    if (first.outcome.nplMessages > 0) return { ...facts, verdict: 'unknown' }
    const comparison = await compareResults(first.result, second.result)
    return { ...facts, verdict: 'differs', lines: describeComparison(comparison, ['first run', 'second run']) }
  } finally {
    await copy.close()
  }
}

/** With the machine's network, a program could reach local services, and send the node's private files away. */
function requireConfined(unconfined: string | null, { contract }: NodeConfig): void {
  if (unconfined === null && contract.sandbox.network === 'none') return
  const how = unconfined === null ? "with this machine's network" : `without a sandbox (${unconfined})`
  throw new AuditError(
    `the program is not tried, because it is new to the network and would run ${how}. Add --unconfined if you trust it, or --no-try to only compare it`
  )
}

async function copyState(copy: DirectoryCopy, node: TriedNode): Promise<Hash> {
  try {
    return await copy.receive(() => node.exportState(copy.signal))
  } catch (error) {
    copy.signal.throwIfAborted()
    throw error
  }
}
