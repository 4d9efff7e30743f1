/** Logs where a long execution is, since the node's time limit would end it without a word. */
import { loadBuiltin } from './builtins.js'

const STUCK_SECONDS = 5

/**
 * Only another thread can look into an endless loop. It counts its own waits instead of reading a clock, because the
 * process stands still between executions. The shared number is odd during an execution.
 */
const WATCHER = `
const { workerData: progress } = require('node:worker_threads')
const log = (text) => require('node:fs').writeSync(2, text + '\\n')
let [last, seconds] = [0, 0]
setInterval(() => {
  const now = Atomics.load(progress, 0)
  seconds = now === last && now % 2 === 1 ? seconds + 1 : 0
  last = now
  if (seconds !== ${STUCK_SECONDS}) return
  const session = new (require('node:inspector').Session)()
  const files = new Map()
  session.connectToMainThread()
  session.on('Debugger.scriptParsed', ({ params }) => files.set(params.scriptId, params.url))
  session.once('Debugger.paused', ({ params }) => {
    const lines = params.callFrames.map(({ functionName, location }) =>
      '    at ' + (functionName || '<anonymous>') + ' (' + files.get(location.scriptId) + ':' + (location.lineNumber + 1) + ')')
    log(['the execution has run for ${STUCK_SECONDS} s, and is here:', ...lines].join('\\n'))
    session.disconnect()
  })
  session.post('Debugger.enable')
  session.post('Debugger.pause')
}, 1000)`

export function watchForLoops(): { begin(): void; end(): void } {
  const progress = new Int32Array(new SharedArrayBuffer(4))
  const count = (): void => void Atomics.add(progress, 0, 1)
  const options = { eval: true, execArgv: [], workerData: progress, resourceLimits: { codeRangeSizeMb: 4 } }
  // A contract works without the watcher, for example in a Node.js that has no inspector.
  ;new (loadBuiltin('node:worker_threads').Worker)(WATCHER, options).on('error', () => {}).unref()
  return { begin: count, end: count }
}
