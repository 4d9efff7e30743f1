/** The direction of dependencies. scripts/folders.cjs has the folders, and docs/development/architecture.md shows them. */
const { layers, limits, namesOf } = require('./scripts/folders.cjs')

/** Matches a folder, or a file of that name. `*` stands for any name. */
const toPattern = (path) => `^${path.replace('*', '[^/]+')}(/|\\.ts$)`
const inSources = (paths) => paths.map((path) => toPattern(`src/${path}`))

const rulesOfOrder = (folder, order) =>
  order.flatMap((line, index) => {
    const higher = order.slice(index + 1).flatMap(namesOf)
    const beside = (name) => (Array.isArray(line) ? line.filter((other) => other !== name) : [])
    return namesOf(line)
      .map((name) => ({ name, forbidden: [...higher, ...beside(name)] }))
      .filter(({ forbidden }) => forbidden.length > 0)
      .map(({ name, forbidden }) => ({
        name: `${folder}/${name}`,
        comment: 'a folder imports only from lower layers; see scripts/folders.cjs',
        severity: 'error',
        from: { path: toPattern(`${folder}/${name}`) },
        to: { path: forbidden.map((other) => toPattern(`${folder}/${other}`)) }
      }))
  })

const ruleOfUnlisted = (folder, names) => ({
  name: 'unlisted-folder',
  comment: 'a folder that scripts/folders.cjs does not list escapes its rules and the table of folders',
  severity: 'error',
  from: {},
  to: { path: `^${folder}/[^/]+/`, pathNot: names.map((name) => `^${folder}/${name}/`) }
})

const ruleOfEntries = (folder, entries) => ({
  name: `${folder}-entries`,
  comment: 'import this folder through the entry files that its README names',
  severity: 'error',
  from: { pathNot: inSources([folder]) },
  to: { path: inSources([folder]), pathNot: inSources(namesOf(entries).map((entry) => `${folder}/${entry}`)) }
})

function rulesOfLimit(name, { only, nothingBut, never }) {
  const inner = Object.keys(limits).filter((other) => other.startsWith(`${name}/`))
  const forbid = (to) => ({
    name,
    comment: 'an import beyond the limits of this folder in scripts/folders.cjs',
    severity: 'error',
    from: { path: inSources([name]), ...(inner.length > 0 && { pathNot: inSources(inner) }) },
    to
  })
  if (never !== undefined) return [forbid({ path: inSources(namesOf(never)), pathNot: inSources([name]) })]
  const allowed = [name, ...namesOf(only ?? nothingBut)]
  const outside =
    only === undefined
      ? { pathNot: inSources(allowed), ...(allowed.includes('node:') && { dependencyTypesNot: ['core'] }) }
      : { path: '^src/', pathNot: inSources([...allowed, 'base/model', 'base/util']) }
  // A subfolder with wider limits must not be a way around these.
  return [forbid(outside), ...inner.map((folder) => forbid({ path: inSources([folder]) }))]
}

module.exports = {
  forbidden: [
    ...Object.entries(layers).flatMap(([folder, { order, jobs }]) => [
      ...rulesOfOrder(folder, order),
      ruleOfUnlisted(folder, Object.keys(jobs))
    ]),
    ...Object.entries(limits).flatMap(([name, limit]) => rulesOfLimit(name, limit)),
    {
      name: 'engine-interface',
      comment: 'higher layers know a running engine by src/engine/api, and a stopped one by stopped.ts',
      severity: 'error',
      from: { pathNot: '^src/engine/' },
      to: { path: '^src/engine/replication/', pathNot: '^src/engine/replication/(open|stopped)\\.ts$' }
    },
    {
      name: 'adapters-entry',
      comment: 'only a folder named adapters knows more of them than the entries that src/adapters/README.md lists',
      severity: 'error',
      from: { pathNot: '/adapters/' },
      to: { path: '^src/.*adapters/', pathNot: ['/adapters/index\\.ts$', '/check/adapters/find-settings\\.ts$'] }
    },
    ruleOfEntries('config', 'index user-limits names specs'),
    ruleOfEntries(
      'storage',
      '*/index */store ledger/leveldb/db ledger/views ledger/config-dates state/snapshot/disk-space'
    ),
    {
      name: 'only-the-engine-opens-stores',
      comment: 'open a store through stopped.ts, and take its type from index.ts',
      severity: 'error',
      from: { pathNot: '^src/(engine|storage)/' },
      to: { path: '^src/storage/(ledger/(store|leveldb/db)|state/store)\\.ts$' }
    },
    {
      name: 'only-the-root-opens-the-engine',
      severity: 'error',
      from: { pathNot: '^src/node/' },
      to: { path: '^src/engine/replication/open\\.ts$' }
    },
    {
      name: 'native-is-c',
      comment: 'the native programs are started, and never imported',
      severity: 'error',
      from: { pathNot: '^src/contract/native/' },
      to: { path: '^src/contract/native/' }
    },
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
    {
      name: 'libc-in-one-place',
      comment: 'only src/base/system calls into the C library',
      severity: 'error',
      from: { path: '^src/', pathNot: '^src/base/system/' },
      to: { path: 'node_modules/koffi/' }
    }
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
