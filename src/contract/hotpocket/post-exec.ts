/** Runs post_exec.sh, a hook that a `hotpocket` contract may leave in its state to be run after it has exited. */

import { join } from 'node:path'
import { setActiveTimeout } from '../../base/util/active-clock.ts'
import { describeExit } from '../process/start.ts'
import type { RunContext } from '../run/types.ts'
import { kindOf } from '../sandbox/system-paths.ts'
import type { StartSpec } from '../start/types.ts'
import { closeQuietly } from '../temp-files.ts'

const NAME = 'post_exec.sh'
/** The script is removed with the contract's rights, and so inside the sandbox. */
const COMMAND = `./${NAME} "$1" && command -p rm -f ${NAME}`
/** With these exit codes the script stays, and runs again after the next execution. */
const STAYS = { min: 3, max: 125 }

export const hasPostExec = (stateDir: string): boolean => kindOf(join(stateDir, NAME)) !== null

/**
 * Runs post_exec.sh in the same surroundings as the contract. Returns the reason if that fails the execution.
 *
 * @param usedMs the wall time that the contract has taken of their common limit
 */
export async function runPostExec(context: RunContext, spec: StartSpec, usedMs: number): Promise<string | null> {
  const { execution, supervisor, tools } = context
  const { execTimeoutMs } = spec.limits
  const args = ['-c', COMMAND, 'sh', `${execution.seq} ${execution.lcl}`]
  const stdin = tools.files.openContent([])
  const leftMs = Math.max(0, execTimeoutMs - usedMs)
  const cancelTimeout = setActiveTimeout(() => supervisor.kill(`wall time limit of ${execTimeoutMs} ms`), leftMs)
  try {
    const fds = [stdin, tools.stdout.open(), tools.stderr.open()]
    const exit = await supervisor.run({ ...spec, binary: '/bin/sh', args }, { fds })
    const code = exit.exitCode ?? -1
    const isFine = code === 0 || (code >= STAYS.min && code <= STAYS.max)
    return supervisor.failure ?? (isFine ? null : `${NAME}: ${describeExit(exit)}`)
  } finally {
    cancelTimeout()
    closeQuietly(stdin)
  }
}
