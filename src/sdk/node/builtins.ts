import { createRequire } from 'node:module'

// A contract may start anew for each ledger, and `import` would load much that it never calls.
export const loadBuiltin: typeof process.getBuiltinModule = createRequire('/')
export const fs = loadBuiltin('node:fs')
