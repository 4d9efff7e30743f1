/** The direction of dependencies. scripts/folders.cjs has the folders, and docs/development/architecture.md shows them. */
const { parts, layers, namesOf, foldersOf } = require('./scripts/folders.cjs')

/** Matches a folder below src, or a file of that name. */
const toPattern = (path) => `^src/${path}(/|\\.ts$)`

const ruleOfPart = ({ name, imports, isPure, usesNodeJs }) => ({
  name,
  comment: 'a part imports only what scripts/folders.cjs lists for it',
  severity: 'error',
  from: { path: `^src/${name}/` },
  to: isPure
    ? { pathNot: [name, ...imports].map(toPattern), ...(usesNodeJs && { dependencyTypesNot: ['core'] }) }
    : { path: '^src/', pathNot: [name, 'model', 'base', ...imports].map(toPattern) }
})

const rulesOfOrder = (part, order) =>
  order.flatMap((line, index) => {
    const below = order.slice(index + 1).flatMap(namesOf)
    const beside = (name) => (Array.isArray(line) ? line.filter((other) => other !== name) : [])
    return namesOf(line)
      .map((name) => ({ name, forbidden: [...below, ...beside(name)] }))
      .filter(({ forbidden }) => forbidden.length > 0)
      .map(({ name, forbidden }) => ({
        name: `${part}/${name}`,
        comment: 'a folder imports only from the lines above its own in scripts/folders.cjs',
        severity: 'error',
        from: { path: toPattern(`${part}/${name}`) },
        to: { path: forbidden.map((other) => toPattern(`${part}/${other}`)) }
      }))
  })

const ruleOfUnlisted = (parent, names) => ({
  name: 'unlisted-folder',
  comment: 'a folder that scripts/folders.cjs does not list escapes its rules and the table of folders',
  severity: 'error',
  from: {},
  to: { path: `^${parent}/[^/]+/`, pathNot: names.map((name) => `^${parent}/${name}/`) }
})

const partNames = parts.map(({ name }) => name)

module.exports = {
  forbidden: [
    ...parts.map(ruleOfPart),
    ruleOfUnlisted('src', partNames),
    ...Object.entries(layers).flatMap(([part, inner]) => [
      ...rulesOfOrder(part, inner.order),
      ruleOfUnlisted(`src/${part}`, foldersOf(inner))
    ]),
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
      comment: 'only src/system calls into the C library',
      severity: 'error',
      from: { path: '^src/', pathNot: '^src/system/' },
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
