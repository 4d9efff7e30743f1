/**
 * Loaded into the fuzzed node before its program, so that any build can be watched without a hook of its own.
 *
 * On SIGURG it writes `probe.json` into the node's directory: the longest block of the event loop since the last
 * report, and the memory that is still in use after a collection.
 */
const { renameSync, writeFileSync } = require('node:fs')
const { Socket } = require('node:net')
const { join } = require('node:path')
const { setFlagsFromString } = require('node:v8')
const { runInNewContext } = require('node:vm')
const { isMainThread } = require('node:worker_threads')

const TICK_MS = 20

function cpuMs() {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1000
}

function watch(dir) {
  let last = { wallMs: performance.now(), cpuMs: cpuMs() }
  let longest = { blockMs: 0, blockEndMs: 0 }
  const tick = () => {
    const now = { wallMs: performance.now(), cpuMs: cpuMs() }
    // On a crowded machine the process also waits for a core, which is no block of its own making.
    const blockMs = Math.min(now.wallMs - last.wallMs, now.cpuMs - last.cpuMs)
    if (blockMs > longest.blockMs) longest = { blockMs, blockEndMs: Date.now() }
    last = now
  }
  setInterval(tick, TICK_MS).unref()
  process.on('SIGURG', () => {
    tick()
    setFlagsFromString('--expose-gc')
    const collect = runInNewContext('gc')
    // Buffers are freed one collection after the objects that held them.
    collect()
    collect()
    const { heapUsed, external } = process.memoryUsage()
    writeFileSync(join(dir, 'probe.new'), JSON.stringify({ ...longest, bytes: heapUsed + external }))
    renameSync(join(dir, 'probe.new'), join(dir, 'probe.json'))
    longest = { blockMs: 0, blockEndMs: 0 }
    last = { wallMs: performance.now(), cpuMs: cpuMs() }
  })
}

/** A mutated message may name any address. The node must not call it, because it belongs to somebody else. */
function refuseDials() {
  const { connect } = Socket.prototype
  Socket.prototype.connect = function (...args) {
    const [options] = args.flat()
    if (options?.path || (typeof options === 'string' && Number.isNaN(Number(options))))
      return connect.apply(this, args)
    this.connecting = true
    setImmediate(() => this.destroy(Object.assign(new Error('connect ECONNREFUSED'), { code: 'ECONNREFUSED' })))
    return this
  }
}

const [, , command, dir] = process.argv
if (isMainThread && command === 'run') {
  watch(dir)
  refuseDials()
}
