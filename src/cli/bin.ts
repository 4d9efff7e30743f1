#!/usr/bin/env node
/**
 * The `hp-p2p` executable. It does the few things that must happen before the program loads: it guards the signals,
 * sizes the thread pool, and then runs the bundle of main.ts from V8's code cache (start/compiled.ts).
 *
 * scripts/bundle.mjs makes it a CommonJS file that Node.js 12 can parse, so that an old Node.js is told which version
 * is needed.
 */
import './start/check-platform.cjs'
import { guardSignals } from './start/guard-signals.ts'

const isNode = ['run', 'join'].includes(process.argv[2] || '')
guardSignals(isNode)

// These are loaded only now, so that the signals are guarded as early as possible.
const path: typeof import('node:path') = require('node:path')
const compiled: typeof import('./start/compiled.ts') = require('./start/compiled.ts')

// libuv reads the size of its thread pool when the first ES module loads, so only a CommonJS file can set it. With the
// default of four threads, synced writes to disk would queue behind each other.
if (process.env.UV_THREADPOOL_SIZE === undefined) process.env.UV_THREADPOOL_SIZE = '16'

// Without this flag, V8 collects the whole heap after each 64 MB of buffers, which took a third of an upload's CPU time.
// The flags are part of the code cache's name, so it is set before that is loaded.
if (isNode) require('node:v8').setFlagsFromString('--external-memory-accounted-in-global-limit')

/**
 * A node saves the first code cache once it has compiled nearly all the code that it needs. It adds to an existing one
 * later, because saving takes a tenth of a second from a node that catches up.
 */
const KEEP_AFTER_MS = { first: 10_000, again: 60_000 }

// scripts/bundle.mjs puts the program and its libraries into this one file.
const program = compiled.load(path.join(__dirname, '../program/main.cjs'), isNode ? 'node' : 'command')
if (!program.isComplete) {
  if (isNode) setTimeout(program.keep, KEEP_AFTER_MS[program.isKept ? 'again' : 'first']).unref()
  // A process that fails has compiled too little to make a useful cache.
  process.once('exit', (code) => code === 0 && program.keep())
}
program.run()
