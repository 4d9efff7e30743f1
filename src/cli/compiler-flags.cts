import v8 = require('node:v8')

/**
 * A ledger runs through much code, and little of it is hot. The V8 of Node.js 20 then spends a fifth of a node's first
 * minutes on optimizing. These flags drop its costliest steps. Later versions have a cheaper compiler of their own.
 */
const FLAGS = ['--max-inlined-bytecode-size-cumulative=100', '--no-turbo-loop-peeling', '--no-turbo-escape']

/** A change of flags invalidates the compiled form of Node.js's own modules, so these are loaded before it. */
const BUILTINS = [
  'http',
  'fs/promises',
  'child_process',
  'dns/promises',
  'perf_hooks',
  'worker_threads',
  'assert',
  'timers/promises'
]

/** Must run before the program is loaded, because its compile cache belongs to one set of flags. */
function setForNode(): void {
  if (!process.versions.v8.startsWith('11.')) return
  for (const name of BUILTINS) require(`node:${name}`)
  v8.setFlagsFromString(FLAGS.join(' '))
}

export = { setForNode }
