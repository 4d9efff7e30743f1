import tty from 'node:tty'

/** By this time, a signal that arrived during the startup of Node.js has taken effect, even on a busy machine. */
const RECHECK_MS = 1000

function isDebuggerAskedFor(): boolean {
  const flags = [...process.execArgv, process.env.NODE_OPTIONS].join(' ')
  return /--inspect([-_](brk|wait))?([=\s"]|$)/.test(flags)
}

function closeDebugger(): void {
  // This module is missing from a Node.js that was built without a debugger.
  const inspector = require('node:inspector') as typeof import('node:inspector')
  if (inspector.url() !== undefined) inspector.close()
}

/**
 * Replaces the default signal actions that would expose the secret key through a debugger or a core dump, or would kill
 * a node needlessly. bin.ts calls it before the program is loaded. Clean shutdown is left to signals.ts.
 */
export function guardSignals(isNode: boolean): void {
  const ignore = (): void => {}
  // Log rotation sends these. Without a listener, the first opens a debugger for every user of the machine.
  process.on('SIGUSR1', ignore).on('SIGUSR2', ignore)
  // Node.js undoes `nohup`. A node without a terminal must still outlive the terminal that started it.
  if (isNode && ![0, 1, 2].some((fd) => tty.isatty(fd))) process.on('SIGHUP', ignore)
  // These would write the process's memory to a core file.
  for (const name of ['SIGQUIT', 'SIGXCPU'] as const) {
    process.on(name, () => process.listenerCount(name) === 1 && process.kill(process.pid, 'SIGTERM'))
  }
  if (!process.features.inspector || isDebuggerAskedFor()) return
  // SIGUSR1 may have come before the first line of this program.
  closeDebugger()
  // Node.js acts on that signal a second time when its event loop first polls, which is after the first timers.
  setImmediate(() => {
    closeDebugger()
    setTimeout(closeDebugger, RECHECK_MS).unref()
  })
}
