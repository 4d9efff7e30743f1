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
// A bundle's lines mean nothing to its author. A map that cannot be read leaves them as they are.
function readMap({ url, sourceMapURL }) {
  try {
    const isInline = sourceMapURL.startsWith('data:')
    const base = isInline ? url : new URL(sourceMapURL, url)
    const text = isInline ? Buffer.from(sourceMapURL.split(',')[1], 'base64') : require('node:fs').readFileSync(base)
    return { base, entries: new (require('node:module').SourceMap)(JSON.parse(text)) }
  } catch {
    return null
  }
}
function placeOf(file, { lineNumber, columnNumber }) {
  if (file.sourceMapURL && file.map === undefined) file.map = readMap(file)
  const { originalSource: source, originalLine } = file.map?.entries.findEntry(lineNumber, columnNumber) ?? {}
  if (!source || !URL.canParse(source, file.map.base)) return file.url + ':' + (lineNumber + 1)
  return new URL(source, file.map.base) + ':' + (originalLine + 1)
}
let [last, looks] = [0, 0]
setInterval(() => {
  const [now, stuckMs] = [Atomics.load(shared, 0), Atomics.load(shared, 1)]
  looks = now === last ? looks + 1 : 0
  last = now
  if (stuckMs === 0 || looks !== Math.max(1, Math.floor(stuckMs / ${LOOK_MS}) - 1)) return
  const session = new (require('node:inspector').Session)()
  const files = new Map()
  session.connectToMainThread()
  session.on('Debugger.scriptParsed', ({ params }) => files.set(params.scriptId, params))
  session.once('Debugger.paused', ({ params }) => {
    const lines = params.callFrames.map(({ functionName, location }) =>
      '    at ' + (functionName || '<anonymous>') + ' (' + placeOf(files.get(location.scriptId) ?? {}, location) + ')')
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
