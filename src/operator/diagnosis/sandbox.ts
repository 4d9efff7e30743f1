/** The checks on the contract's isolation: the bubblewrap sandbox and the limit on processes. */

import type { ProcessBound, SandboxFact } from '../../contract/index.ts'
import { LATE_WRITE_REMEDY, LOST_WRITE_REMEDY } from '../../contract/run/late-write-warning.ts'
import { LOST_MEMORY_REMEDY } from '../../contract/run/server-restarts.ts'
import { RUN_UNCONFINED } from '../../contract/sandbox/types.ts'
import type { ContractStatus, EngineStatus } from '../../engine/api/status.ts'
import type { DoctorCheck, Duty } from '../admin-api/index.ts'
import { check, raise } from './check.ts'

/** Users can make executions fail at will, and each probe starts a process. */
const PROBE_PAUSE_MS = 10_000

/** Probes the sandbox again after a failed execution, and for as long as it is broken. */
export class SandboxWatch {
  readonly #status: Pick<EngineStatus, 'contract' | 'lastExecution'>
  #probedSeq: number | undefined
  #nextMs = 0

  constructor(status: Pick<EngineStatus, 'contract' | 'lastExecution'>) {
    this.#status = status
  }

  poll(): void {
    const { contract, lastExecution } = this.#status
    const hasFailed = lastExecution?.status === 'failed' && lastExecution.seq !== this.#probedSeq
    if (performance.now() < this.#nextMs || (!hasFailed && contract.sandbox.failure === undefined)) return
    this.#probedSeq = lastExecution?.seq
    this.#nextMs = performance.now() + PROBE_PAUSE_MS
    void contract.probeSandbox()
  }
}

/** Reports how the contract is isolated, which features the machine lacks, and what an adapter cannot keep safe. */
export function examineSurroundings(contract: ContractStatus, broken: Duty[] = []): DoctorCheck[] {
  const { sandbox, capabilities, worldLack, lateWrite, lostWrite, lostMemory } = contract
  const { processBound, portable } = capabilities
  return [
    ...(portable === null
      ? [examineSandbox(sandbox, broken), examineProcessBound(processBound)]
      : [examinePosixFallback(portable, sandbox)]),
    ...(worldLack ? [raise('no-agreed-world', worldLack.found, worldLack.remedy)] : []),
    ...(lateWrite ? [raise('late-save', lateWrite, LATE_WRITE_REMEDY)] : []),
    ...(lostWrite ? [raise('lost-write', lostWrite, LOST_WRITE_REMEDY)] : []),
    ...(lostMemory ? [raise('lost-memory', lostMemory, LOST_MEMORY_REMEDY)] : [])
  ]
}

/**
 * Reports the POSIX fallback, as on macOS. Nothing that the operator could install there provides a sandbox or a
 * cgroup.
 */
function examinePosixFallback(lack: string, { mode }: SandboxFact): DoctorCheck {
  if (mode === 'on') return raise('no-sandbox', lack, `run the node on Linux. ${RUN_UNCONFINED}`, { state: 'problem' })
  return raise('no-sandbox', lack, 'run only contracts that you trust here, and all others on Linux')
}

/** @param breaks what failed executions break on this node. A sandbox that already runs may still work. */
function examineSandbox({ mode, active, reason, version, leftOut, failure }: SandboxFact, breaks: Duty[]): DoctorCheck {
  if (failure !== undefined)
    return raise('no-sandbox', `no new sandbox starts: ${failure}`, null, { state: 'problem', breaks })
  if (leftOut !== undefined) return raise('sandbox-path-ignored', leftOut.join('; '))
  if (active) return check('sandbox', 'ok', `bubblewrap ${version ?? ''}`.trim())
  if (mode === 'off') {
    const advice = 'set `sandbox` to on, unless the contract is as trusted as the node'
    return raise(
      'no-sandbox',
      'the contract runs without a sandbox, which is off, and can read every file that the node can, including the secret key',
      advice
    )
  }
  return raise('no-sandbox', `there is no sandbox: ${reason ?? 'it does not work here'}`, null, { state: 'problem' })
}

/** Reports which mechanism bounds a fork bomb. */
function examineProcessBound(bound: ProcessBound): DoctorCheck {
  if (bound === 'cgroup')
    return check('processes', 'ok', 'a control group limits how many processes the contract can start')
  if (bound === 'rlimit')
    return check('processes', 'ok', 'RLIMIT_NPROC limits how many processes the contract can start')
  const found =
    'a contract that starts processes very fast can overload this machine: the kernel does not enforce `contractprocesses` here, and the node checks it only every 50 ms'
  const group = 'run the node in a systemd unit with Delegate=yes, as `hp-p2p service install` does'
  const advice = process.getuid?.() === 0 ? group : `install bubblewrap, or ${group}`
  return raise('no-process-limit', found, advice)
}
