/**
 * Assembles the long-lived parts of a `ContractRunner`: logs, temporary files, control group, sandbox and starter. This
 * is where the runner chooses between Linux's features and the POSIX fallback.
 */

import { tmpdir } from 'node:os'
import { loadLibc } from '../../base/system/libc.js'
import { explainPosixFallback, usesLinux } from '../../base/system/platform.js'
import { OutputFiles } from '../fdlist/output-files.js'
import { LogFile } from '../log-files.js'
import { LogTimes } from '../log-times.js'
import { PosixFallback } from '../posix-fallback/posix-fallback.js'
import { CONTRACT_PATH } from '../process/command.js'
import { ControlGroup } from '../process/control-group.js'
import { Sandbox } from '../sandbox/sandbox.js'
import { DEFAULT_SANDBOX } from '../sandbox/types.js'
import { Starter } from '../start/starter.js'
import { chooseTempDir, TempFiles } from '../temp-files.js'
import type { RunnerOptions } from '../types.js'
import { AdapterWarnings } from './adapter-warnings.js'
import { LateWriteWarning } from './late-write-warning.js'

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
    lostWrites: new LateWriteWarning(dir, log, 'lost-write')
  }
  return { ...shared, sandbox, starter, outputs: new OutputFiles(files, libc), stdout, stderr, times, ...ofAdapters }
}
