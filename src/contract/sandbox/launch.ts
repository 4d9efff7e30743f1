/** Assembles the command line and the descriptors for one run of bubblewrap, and reads the status that it reports. */

import type { Command } from '../process/command.ts'
import { type Exit, readShellCode } from '../process/start.ts'
import { closeQuietly, readWhole, type TempFiles } from '../temp-files.ts'
import { type BwrapFacts, namespaceArguments } from './bwrap.ts'
import type { Layout } from './layout.ts'
import { ownSettings } from './own-settings.ts'
import type { StartMethod } from './types.ts'

export interface LaunchOptions {
  bwrap: BwrapFacts
  layout: Layout
  network: 'none' | 'host'
  method: StartMethod
  /** The command that bwrap runs inside the sandbox. */
  program: Command
  /** The number of descriptors that the program gets. */
  givenFds: number
  filter: Uint8Array | null
  files: TempFiles
}

/**
 * One start of bwrap. bwrap reports the first pid of its namespace and the program's exit code to a status file. The
 * exit code is missing if the program never started.
 */
export class SandboxLaunch {
  readonly command: Command
  readonly layout: Layout
  readonly method: StartMethod
  /** These follow the program's own descriptors, and bwrap closes them. */
  readonly fds: number[] = []
  readonly #status: number
  #firstPid: number | null = null

  /** Throws a system error. */
  constructor({ bwrap, layout, network, method, program, givenFds, filter, files }: LaunchOptions) {
    this.layout = layout
    this.method = method
    const pass = (fd: number) => String(givenFds + this.fds.push(fd) - 1)
    this.#status = files.openAppend()
    const options = [...namespaceArguments(bwrap, network, method), '--json-status-fd', pass(this.#status)]
    try {
      if (filter !== null) options.push('--seccomp', pass(files.openContent([filter])))
      for (const [path, text] of Object.entries(ownSettings(network)))
        options.push('--file', pass(files.openContent([Buffer.from(text)])), path)
    } catch (error) {
      this.close()
      throw error
    }
    this.command = { file: bwrap.path, args: [...options, ...layout.args, '--', program.file, ...program.args] }
  }

  /** The host pid of the sandbox's first process, or null before it exists. All processes inside die with it. */
  firstPid(): number | null {
    this.#firstPid ??= this.#readNumber('child-pid')
    return this.#firstPid
  }

  /** Returns how the program exited, or null if it never started. */
  readExit(): Exit | null {
    const code = this.#readNumber('exit-code')
    return code === null ? null : readShellCode(code)
  }

  /** Idempotent. */
  close(): void {
    this.fds.splice(0).forEach(closeQuietly)
  }

  #readNumber(name: 'child-pid' | 'exit-code'): number | null {
    if (this.fds.length === 0) return null
    const text = Buffer.from(readWhole(this.#status)).toString('latin1')
    for (const line of text.split('\n')) {
      try {
        const value: unknown = (JSON.parse(line) as Record<string, unknown>)[name]
        if (typeof value === 'number' && Number.isSafeInteger(value) && value >= 0) return value
      } catch {
        // The line is empty or half written.
      }
    }
    return null
  }
}
