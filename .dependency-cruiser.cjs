/** The direction of dependencies; docs/development/architecture.md says why. */
const only = (name, from, allowed, comment) => ({
  name,
  comment,
  severity: 'error',
  from: { path: `^src/${from}/` },
  to: {
    path: '^src/',
    pathNot: [`^src/${from}/`, '^src/(base|model)/', ...allowed.map((name) => `^src/${name}(/|\\.ts$)`)]
  }
})

/**
 * The order of a folder's rooms: each line may import from those above it. Names in one string know each other, names in
 * an array do not. A file beside the rooms counts by its name.
 */
const rooms = (folder, lines) => {
  const toPaths = (names) => names.map((name) => `^src/${folder}/${name}(/|\\.ts$)`)
  const toNames = (line) => [line].flat().flatMap((names) => names.split(' '))
  return lines.flatMap((line, index) => {
    const below = lines.slice(index + 1).flatMap(toNames)
    const beside = (name) => (Array.isArray(line) ? line.filter((other) => other !== name) : [])
    return toNames(line)
      .map((name) => ({ name, forbidden: [...below, ...beside(name)] }))
      .filter(({ forbidden }) => forbidden.length > 0)
      .map(({ name, forbidden }) => ({
        name: `${folder}/${name}`,
        comment: 'a room imports only from the lines above its own',
        severity: 'error',
        from: { path: toPaths([name]) },
        to: { path: toPaths(forbidden) }
      }))
  })
}

module.exports = {
  forbidden: [
    ...rooms('network', [
      'errors handicaps limits members scores types',
      'addresses wire patches',
      'tasks context endpoint',
      'peers',
      ['gossip', 'fairness', 'dialing'],
      'requests',
      'reach',
      'admission self-info',
      'protocols',
      'optional-services create-node assemble maintenance peer-rows network index'
    ]),
    ...rooms('node', [
      'errors default-log directory-watch lifecycle pause read-request stored-json genesis close-times',
      'driver',
      'disk migrate-last-run program recovery',
      ['forwarding', 'fetch'],
      ['inputs', 'execution', 'join'],
      'deploy',
      ['history', 'differences', 'reads', 'signed-requests'],
      ['hotpocket', 'governance', 'http'],
      'operator',
      'node network-options index'
    ]),
    ...rooms('state', ['disk', 'tree', 'scan', 'snapshot', 'serve', 'store', ['copy', 'replica'], 'index']),
    {
      name: 'no-circular',
      severity: 'error',
      from: {},
      to: { circular: true }
    },
    {
      name: 'no-unresolved',
      comment: 'an import that is not found escapes all other rules',
      severity: 'error',
      from: {},
      to: { couldNotResolve: true, path: '^\\.' }
    },
    {
      name: 'no-orphans',
      severity: 'error',
      from: { orphan: true, pathNot: ['\\.d\\.ts$', 'cli/bin'] },
      to: {}
    },
    only('base', 'base', [], 'the helpers know nothing of the node'),
    {
      name: 'model-below-all',
      comment: 'the model imports only itself',
      severity: 'error',
      from: { path: '^src/model/' },
      to: { pathNot: '^src/model/' }
    },
    {
      name: 'libc-in-one-place',
      comment: 'only src/system calls into the C library',
      severity: 'error',
      from: { path: '^src/', pathNot: '^src/system/' },
      to: { path: 'node_modules/koffi/' }
    },
    only('system', 'system', [], 'calls into the system know nothing of the node'),
    only('crypto-below-all', 'crypto', [], 'crypto knows only the types'),
    only('codec', 'codec', ['crypto'], 'codec knows only the model and crypto'),
    {
      name: 'consensus-is-pure',
      comment: 'the core imports its own files and hashes, no clock, no disk, no network',
      severity: 'error',
      from: { path: '^src/consensus/' },
      to: { pathNot: '^src/(consensus|model|crypto|codec)/' }
    },
    only('ledger', 'ledger', ['codec', 'crypto', 'consensus', 'system'], 'ledgers know no network and no node'),
    only('state', 'state', ['codec', 'crypto', 'system'], 'state knows no network and no node'),
    only('network', 'network', ['codec', 'crypto'], 'only the node wires parts together'),
    only('contract', 'contract', ['codec', 'crypto', 'system'], 'only the node wires parts together'),
    only('users', 'users', ['codec', 'crypto'], 'only the node wires parts together'),
    only('admin', 'admin', ['codec', 'crypto', 'system', 'ledger/views'], 'only the node wires parts together'),
    only(
      'config',
      'config',
      ['codec', 'crypto', '(contract|network|users)/limits', 'contract/(sandbox/types|hotpocket/patch)'],
      'the configuration is read before anything runs, and knows only the limits of the parts'
    ),
    only('logs', 'logs', [], 'logs are read without a node'),
    only('console', 'console', ['admin', 'logs'], 'only the node wires parts together'),
    only('compare', 'compare', ['codec', 'crypto', 'state'], 'the node compares results too'),
    {
      name: 'audit-above-node',
      comment: 'the audit runs parts of the node, and the node knows nothing of it',
      severity: 'error',
      from: { path: '^src/node/' },
      to: { path: '^src/(audit|cli)/' }
    },
    {
      name: 'sdk-stands-alone',
      comment: 'a contract library becomes one file that projects copy',
      severity: 'error',
      from: { path: '^src/sdk/' },
      to: { dependencyTypesNot: ['core'], pathNot: '^src/sdk/' }
    },
    only(
      'client',
      'client',
      [
        'crypto',
        'codec/(error|request-batch)',
        'codec/events/(cursor|topics)',
        'codec/receipts/(answer-hashes|header-summary|receipt)',
        'consensus/(quorum|unanimity)',
        'sdk/node/exact-json'
      ],
      'the client runs without a node'
    )
  ],
  options: {
    doNotFollow: { path: 'node_modules' },
    tsPreCompilationDeps: true,
    skipAnalysisNotInRules: true,
    enhancedResolveOptions: {
      exportsFields: ['exports'],
      conditionNames: ['import', 'node', 'default'],
      // Every import is tried with each extension, so the list is kept short.
      extensions: ['.ts', '.tsx', '.cts', '.js'],
      cachedInputFileSystem: { cacheDuration: 600_000 }
    }
  }
}
