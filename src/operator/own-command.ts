/** Runs `hp-p2p` in a process of its own, which keeps its work and its memory away from the node's ledgers. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { PACKAGE_DIR } from '../base/util/package.ts'
import { toError } from '../base/util/thrown.ts'

const PROGRAM = join(PACKAGE_DIR, 'dist', 'cli', 'bin.cjs')

export interface CommandResult {
  isOk: boolean
  stdout: string
  stderr: string
}

/** The signal and the time limit send SIGTERM, on which a command removes its copy of the state. */
export async function runOwnCommand(words: string[], signal: AbortSignal, limitMs: number): Promise<CommandResult> {
  // The node's own options, such as a debugger's port, are not meant for this process. Nor is a terminal's Ctrl-C,
  // because a stopping node waits for a rehearsal.
  const options = { signal, timeout: limitMs, env: { ...process.env, NODE_OPTIONS: '' }, detached: true }
  try {
    const child = spawn(process.execPath, [PROGRAM, ...words], options)
    const end = () => child.kill()
    process.once('exit', end)
    child.once('close', () => process.off('exit', end))
    const [[code, endedBy], stdout, stderr] = await Promise.all([
      once(child, 'exit'),
      text(child.stdout),
      text(child.stderr)
    ])
    const cause = code === 0 ? '' : `it has ended with ${endedBy ?? `exit code ${code}`}`
    return { isOk: code === 0, stdout, stderr: stderr.trim() || cause }
  } catch (error) {
    return { isOk: false, stdout: '', stderr: toError(error).message }
  }
}
