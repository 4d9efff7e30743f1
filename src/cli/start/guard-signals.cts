import tty = require('node:tty')

/** A signal that came while Node.js was starting has had its effect by then, also on a crowded machine. */
const LOOK_AGAIN_MS = 1000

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
 * Replaces the default actions that would expose a secret key, or end a node for no reason. It runs before the program
 * is loaded, and only in the command line's process. signals.ts lets commands stop in order.
 */
function guardSignals(isNode: boolean): void {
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
    setTimeout(closeDebugger, LOOK_AGAIN_MS).unref()
  })
}

export = { guardSignals }
