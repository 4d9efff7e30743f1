import { createRequire } from 'node:module'

// The library loads Node's modules with `require`, when it needs them. A contract may be restarted for each ledger, and
// `import` would load much that it never calls.
export const loadBuiltin: typeof process.getBuiltinModule = createRequire('/')
export const fs = loadBuiltin('node:fs')
