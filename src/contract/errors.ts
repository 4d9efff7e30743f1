/** The errors for a contract that could not be started, with advice for the operator on each common system error. */

import { CodedError } from '../base/util/coded-error.ts'
import { errorCodeOf, messageOf } from '../base/util/thrown.ts'
import { checkShebang } from './shebang.ts'

export type ContractErrorCode =
  | 'invalid-options'
  | 'binary-missing'
  | 'binary-not-executable'
  | 'sandbox-missing'
  | 'start-failed'
  | 'busy'
  | 'stopped'

/** The contract could not be run at all. This is a fault of this node, and not a result of the execution. */
export class ContractError extends CodedError<ContractErrorCode> {
  override readonly name = 'ContractError'
}

const REMEDIES: Record<string, string> = {
  EMFILE: 'too few files may be open: raise the limit (ulimit -n)',
  ENFILE: 'too few files may be open on this machine: raise the limit (sysctl fs.file-max)',
  EAGAIN:
    'no more processes can be started: end those that are not needed, or raise the limit that the node runs under (ulimit -u, TasksMax of its systemd unit, --pids-limit of its container)'
}

/** Returns advice for a system error that kept a process from starting, or null if there is none. */
export function findRemedy(code: string | undefined): string | null {
  return REMEDIES[code ?? ''] ?? null
}

/** Wraps a system error that occurred before the contract's program was executed. */
export function startError(error: unknown): ContractError {
  if (error instanceof ContractError) return error
  const message = messageOf(error)
  const remedy = findRemedy(errorCodeOf(error))
  const why = remedy === null ? message : `${message}: ${remedy}`
  return new ContractError('start-failed', `the contract could not be started: ${why}`)
}

const EXEC_FAULTS: Record<string, string> = {
  ENOENT:
    'the interpreter that its first line names, or its loader, is not there: install it, or show it in the sandbox with "sandboxpaths"',
  EACCES:
    'it, or the interpreter that its first line names, may not be executed, because of its mode or a `noexec` mount'
}

/** Turns an error code of execve(2) into a ContractError with advice. */
export function execError(code: string, binary: string): ContractError {
  const why = (code === 'ENOENT' ? checkShebang(binary) : null) ?? EXEC_FAULTS[code] ?? findRemedy(code)
  const message = `the contract ${binary} could not be started (${code})`
  return new ContractError('start-failed', why === null ? message : `${message}: ${why}`)
}

/** Explains an error of execve(2) for a program that patch.cfg names. The node must not open that path itself. */
export function agreedExecError(code: string, binary: string): ContractError {
  const why =
    findRemedy(code) ??
    'it and its interpreter must be executable, and lie in the state, in the system or in "sandboxpaths"; a script must have Unix line endings'
  return new ContractError('start-failed', `bin_path ${binary} of patch.cfg could not be started (${code}): ${why}`)
}
