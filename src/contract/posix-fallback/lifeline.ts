import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import type { Socket } from 'node:net'

/** Remembers the last line, and kills that process group when its input ends. */
const SCRIPT = 'while read -r line; do group=$line; done; [ -z "$group" ] || kill -s KILL -- "-$group"'

/**
 * Kills the running contract if the node dies, where no sandbox does so. A shell in a session of its own reads a pipe
 * from the node, and the kernel closes that pipe however the node exits.
 */
export class Lifeline {
  #shell: ChildProcess | null = null

  /** Starts the shell unless it runs. Throws a system error. */
  async open(): Promise<void> {
    if (this.#shell !== null) return
    const shell = spawn('/bin/sh', ['-c', SCRIPT], {
      cwd: '/',
      env: {},
      detached: true,
      stdio: ['pipe', 'ignore', 'ignore']
    })
    await once(shell, 'spawn')
    this.#shell = shell.once('exit', () => {
      this.#shell = null
    })
    // A shell that somebody has killed is replaced before the next start.
    const input = shell.stdin?.on('error', () => {}) as Socket
    input.unref()
    shell.unref()
  }

  /** Names the process group that must not outlive the node, or none. */
  hold(group: number | null): void {
    this.#shell?.stdin?.write(`${group ?? ''}\n`)
  }

  /** Idempotent. */
  async close(): Promise<void> {
    const shell = this.#shell
    if (shell === null) return
    shell.ref()
    shell.kill('SIGKILL')
    await once(shell, 'exit')
  }
}
