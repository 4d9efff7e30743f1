#!/usr/bin/env node
import guard = require('./start/guard-signals.cjs')

const isNode = ['run', 'join'].includes(process.argv[2] ?? '')
guard.guardSignals(isNode)

// These are loaded only now, so that the signals are guarded as early as possible.
import path = require('node:path')
import compiled = require('./start/compiled.cjs')

// The thread pool of libuv reads its size when it starts, which is when the first ES module is loaded: too late for
// anything that an ES module sets. Writes to disk, each with a sync, would queue behind each other in four threads.
process.env.UV_THREADPOOL_SIZE ??= '16'

/** By then a node has run nearly all that it needs to take part in its network. */
const KEEP_AFTER_MS = 10_000

// scripts/bundle.mjs puts the program and its libraries into this one file.
const program = compiled.load(path.join(__dirname, '../program/main.cjs'), isNode ? 'node' : 'command')
if (!program.isComplete) {
  if (isNode) setTimeout(program.keep, KEEP_AFTER_MS).unref()
  // A process that fails has run too little of the program.
  process.once('exit', (code) => code === 0 && program.keep())
}
program.run()
