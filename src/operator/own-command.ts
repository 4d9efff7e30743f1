/** Runs `hp-p2p` in a process of its own, which keeps its work and its memory away from the node's ledgers. */
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { PACKAGE_DIR } from '../base/util/package.ts'

const PROGRAM = join(PACKAGE_DIR, 'dist', 'cli', 'bin.cjs')
const OUTPUT_BYTES_MAX = 64 * 1024 * 1024

export interface CommandResult {
  isOk: boolean
  stdout: string
  stderr: string
}

/** The signal and the time limit send SIGTERM, on which a command removes its copy of the state. */
export function runOwnCommand(words: string[], signal: AbortSignal, limitMs: number): Promise<CommandResult> {
  // The node's own options, such as a debugger's port, are not meant for this process.
  const options = { maxBuffer: OUTPUT_BYTES_MAX, signal, timeout: limitMs, env: { ...process.env, NODE_OPTIONS: '' } }
  return new Promise((resolve) => {
    execFile(process.execPath, [PROGRAM, ...words], options, (error, stdout, stderr) =>
      resolve({ isOk: error === null, stdout, stderr: stderr.trim() || (error?.message ?? '') })
    )
  })
}
