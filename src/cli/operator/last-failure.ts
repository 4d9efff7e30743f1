/**
 * Lets `status` say why no node runs. Under a supervisor nobody sees the error with which `run` has ended, and `status`
 * cannot always find it again: it lacks the service's environment, and must not take the lock or the ports from a node
 * that starts. So `run` records its error, and `status` adds what the other checks of `doctor` find.
 */
import { readFile, rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { DirectoryError } from '../../base/system/directory-error.ts'
import { replaceFile } from '../../base/util/durable-file.ts'
import { messageOf } from '../../base/util/thrown.ts'
import { contractPaths } from '../../config/index.ts'
import { START_ADVICE } from '../../operator/admin-api/client.ts'
import type { Condition } from '../../operator/admin-api/conditions.ts'
import { AdminError } from '../../operator/admin-api/index.ts'
import { formatTime, printable } from '../terminal/output.ts'

const LENGTH_MAX = 2000
/** A disk that has hung the node hangs the checks too. */
const CHECKS_MS = 5000

const pathOf = (dir: string): string => join(contractPaths(dir).log, 'last-failure')

/** Never rejects, because the caller is about to report a more important error. */
export async function recordFailure(dir: string, error: unknown): Promise<void> {
  // A second `run`, or another user's, says nothing about the node.
  if (error instanceof DirectoryError && error.code === 'already-running') return
  const owners = await Promise.all([dir, contractPaths(dir).log].map((path) => stat(path).catch(() => null)))
  if (owners.some((each) => each?.uid !== process.geteuid?.())) return
  const words = `at ${formatTime(Date.now())}: ${messageOf(error).slice(0, LENGTH_MAX)}`
  await replaceFile(pathOf(dir), words, { concurrent: true, mode: 0o600 }).catch(() => {})
}

export const forgetFailure = (dir: string): Promise<void> => rm(pathOf(dir), { force: true }).catch(() => {})

/** Returns when and why the last run failed, as one line, or '' if there is no record. */
export async function readFailure(dir: string): Promise<string> {
  const recorded = await readFile(pathOf(dir), 'utf8').catch(() => '')
  return printable(recorded.replace(/\s+/g, ' '))
}

/** Returns the worst finding of `doctor`'s checks. Their own failure must not hide that the node is unreachable. */
async function findCause(dir: string): Promise<Condition | undefined> {
  const { examineWithoutLock } = await import('../../operator/diagnosis/stopped.ts')
  const { toConditions } = await import('../../operator/diagnosis/check.ts')
  const checks = await Promise.race([examineWithoutLock(dir).catch(() => []), delay(CHECKS_MS, [], { ref: false })])
  return toConditions(checks).find(({ severity }) => severity !== 'note')
}

/** Rethrows the error of a node that does not run or answer, with the reason if one is known. */
export async function explainAbsence(dir: string, error: unknown): Promise<never> {
  if (!(error instanceof AdminError) || !['not-reachable', 'timeout'].includes(error.code)) throw error
  const recorded = await readFailure(dir)
  const found = await findCause(dir)
  if (found?.severity === 'problem' || found?.code === 'ledgers-lost')
    error.message = error.message.replace(START_ADVICE, '')
  if (recorded !== '') error.message += `. [cannot-start] Its last run failed ${recorded}`
  if (found !== undefined && !recorded.includes(found.cause))
    error.message += printable(`. [${found.code}] ${found.cause} -> ${found.remedy}`)
  throw error
}
