/** Logs where a long request or execution is, since the node would end it without a word. */
import { loadBuiltin } from './builtins.js'
import { marks, STUCK_MS } from './marks.js'

const LOOK_MS = 100

/**
 * Only another thread can look into an endless loop. It counts its own waits instead of reading a clock, because the
 * process stands still between executions. The first shared number changes with all progress. The second is the time
 * after which to log, or 0 while nothing runs.
 */
const WATCHER = `
const { workerData: shared } = require('node:worker_threads')
const log = (text) => require('node:fs').writeSync(2, text + '\\n')
let [last, looks] = [0, 0]
setInterval(() => {
  const [now, stuckMs] = [Atomics.load(shared, 0), Atomics.load(shared, 1)]
  looks = now === last ? looks + 1 : 0
  last = now
  if (stuckMs === 0 || looks !== Math.max(1, Math.floor(stuckMs / ${LOOK_MS}) - 1)) return
  const session = new (require('node:inspector').Session)()
  const files = new Map()
  session.connectToMainThread()
  session.on('Debugger.scriptParsed', ({ params }) => files.set(params.scriptId, params.url))
  session.once('Debugger.paused', ({ params }) => {
    const lines = params.callFrames.map(({ functionName, location }) =>
      '    at ' + (functionName || '<anonymous>') + ' (' + files.get(location.scriptId) + ':' + (location.lineNumber + 1) + ')')
    log(['the execution has run for ' + stuckMs / 1000 + ' s, and is here:', ...lines].join('\\n'))
    session.disconnect()
  })
  session.post('Debugger.enable')
  session.post('Debugger.pause')
}, ${LOOK_MS})`

export function watchForLoops(): { begin(): void; end(): void } {
  const shared = new Int32Array(new SharedArrayBuffer(8))
  const count = (stuckMs: number): void => {
    Atomics.store(shared, 1, stuckMs)
    Atomics.add(shared, 0, 1)
  }
  marks.onProgress = count
  const options = { eval: true, execArgv: [], workerData: shared, resourceLimits: { codeRangeSizeMb: 4 } }
  // A contract works without the watcher, for example in a Node.js that has no inspector.
  ;new (loadBuiltin('node:worker_threads').Worker)(WATCHER, options).on('error', () => {}).unref()
  return { begin: () => count(STUCK_MS), end: () => count(0) }
}
