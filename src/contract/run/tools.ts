/**
 * Assembles the long-lived parts of a `ContractRunner`: logs, temporary files, control group, sandbox and starter. This
 * is where the runner chooses between Linux's features and the POSIX fallback.
 */

import { tmpdir } from 'node:os'
import { loadLibc } from '../../base/system/libc.ts'
import { explainPosixFallback, usesLinux } from '../../base/system/platform.ts'
import { OutputFiles } from '../fdlist/output-files.ts'
import { LogFile } from '../log-files.ts'
import { LogTimes } from '../log-times.ts'
import { PosixFallback } from '../posix-fallback/posix-fallback.ts'
import { CONTRACT_PATH } from '../process/command.ts'
import { ControlGroup } from '../process/control-group.ts'
import { Sandbox } from '../sandbox/sandbox.ts'
import { DEFAULT_SANDBOX } from '../sandbox/types.ts'
import { Starter } from '../start/starter.ts'
import { chooseTempDir, TempFiles } from '../temp-files.ts'
import type { RunnerOptions } from '../types.ts'
import { AdapterWarnings } from './adapter-warnings.ts'
import { LateWriteWarning } from './late-write-warning.ts'
import { ServerRestarts } from './server-restarts.ts'

export type RunTools = ReturnType<typeof createRunTools>

/** Builds the parts that every execution uses. They live as long as the runner. */
export function createRunTools(options: RunnerOptions) {
  const { dir, logDir, limits, log, startsAhead = true, isPortable = !usesLinux() } = options
  const stdout = new LogFile(logDir, 'contract.stdout.log', limits.logBytes, limits.logFiles)
  const stderr = new LogFile(logDir, 'contract.stderr.log', limits.logBytes, limits.logFiles)
  const times = ['contract.stdout.log', 'contract.stderr.log'].map((name) => new LogTimes(logDir, name, limits))
  const libc = options.libc ?? loadLibc(isPortable)
  const files = isPortable
    ? new TempFiles(tmpdir(), libc, false)
    : new TempFiles(chooseTempDir(4 * limits.ledgerOutputBytes), libc)
  const group = isPortable ? null : ControlGroup.open(logDir, libc)
  const shared = { libc, files, group, portable: isPortable ? new PosixFallback(libc) : undefined }
  const sandbox = new Sandbox({
    ...DEFAULT_SANDBOX,
    ...options.sandbox,
    ...shared,
    obstacle: isPortable ? `it needs Linux with /proc, and ${explainPosixFallback()} (portable mode)` : null,
    dir,
    secretPaths: [logDir, ...(options.secretPaths ?? [])],
    searchPath: CONTRACT_PATH,
    log
  })
  // A process can have only one tracer, and `check` and `replay` bring their own.
  const mayTrace = options.intercept === undefined
  const starter = new Starter({ ...shared, sandbox, dir, log, mayTrace, startsAhead })
  const ofAdapters = {
    adapterWarnings: new AdapterWarnings(log),
    lateWriteWarning: new LateWriteWarning(dir, log),
    lostWrites: new LateWriteWarning(dir, log, 'lost-write'),
    lostMemory: new ServerRestarts(dir, log)
  }
  return { ...shared, sandbox, starter, outputs: new OutputFiles(files, libc), stdout, stderr, times, ...ofAdapters }
}
