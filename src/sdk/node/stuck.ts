/**
 * A watchdog for resident programs. It logs the stack of a request that runs too long, because the node will kill the
 * process and the author would otherwise not learn where it hung. A worker thread pauses the main thread through the
 * inspector to get that stack.
 */
import { loadBuiltin } from './builtins.ts'
import { marks, STUCK_MS } from './marks.ts'

const POLL_MS = 100

/**
 * The worker's source. It counts its own polls instead of reading a clock, because the process is suspended between
 * executions. The first shared number changes with any progress. The second is the time after which to log, or 0 while
 * nothing runs.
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
let last = 0
let polls = 0
setInterval(() => {
  const now = Atomics.load(shared, 0)
  const stuckMs = Atomics.load(shared, 1)
  polls = now === last ? polls + 1 : 0
  last = now
  if (stuckMs === 0 || polls !== Math.max(1, Math.floor(stuckMs / ${POLL_MS}) - 1)) return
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
}, ${POLL_MS})`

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
