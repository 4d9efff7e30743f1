// Joins each Python package of src/sdk into one file: the contract library, the client and the test harness. Users get
// them as copies, not from a registry.
//
// The modules of a package then share one namespace. So they import each other only as `from .module import names`,
// never in a circle, and no two define the same name. `from python_other.module import names` copies a module of
// another package.
//
// Python compiles the whole file at each start, and a contract may be restarted for each ledger. A module that is
// imported only inside of functions is therefore "late": its code goes into a string, which is compiled at first use.
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'

const PACKAGES = {
  'dist/sdk/hp_contract.py': 'src/sdk/python',
  'dist/sdk/hp_client.py': 'src/sdk/python_client',
  'dist/sdk/hp_testing.py': 'src/sdk/python_testing'
}
const DOCSTRING = /^""".*?"""\n/s
const OWN_IMPORT = /^from (python_\w+)?\.(\w+) import (?:\([^)]*\)|.*)\n/gm
const LATE_IMPORT = /^( +)from \.(\w+) import (.*)\n/gm
const IMPORT = /^(?:from ([\w.]+) )?import (.*)\n/gm
const TYPE_IMPORTS = /^TYPE_CHECKING = False\nif TYPE_CHECKING:\n((?:(?: {4}.*)?\n)+)/m
const DEFINITION = /^(?:(?:class|def) (\w+)|(\w+(?:, \w+)*)(?::.*)? = )/gm
/** An older Python gets this far only if it can parse the whole file. So the libraries keep to the syntax of Python 3.9. */
const VERSION_CHECK = `import sys

if sys.version_info < (3, 15):
    sys.exit(f"{__name__} needs Python 3.15 or later, and {sys.executable} is Python {sys.version.split()[0]}.")
`

function renderImport([from, unsorted]) {
  const names = [...unsorted].sort()
  return from === '' ? names.map((name) => `import ${name}`).join('\n') : `from ${from} import ${names.join(', ')}`
}

/** `imports` has the imported names by their module. Whole modules are listed under the empty string. */
function renderImports(imports) {
  return [...imports].sort(([a], [b]) => (a < b ? -1 : 1)).map(renderImport)
}

/** Returns the function that compiles the late modules, followed by their code. `name` is one that they define. */
function renderLoader(name, code) {
  return `def _load_late_modules() -> None:
    """Compiles the code below at its first use. The empty lines give it the right line numbers in tracebacks."""
    if "${name}" not in globals():
        here = _load_late_modules.__code__
        exec(compile("\\n" * (here.co_firstlineno + 6) + _LATE_MODULES, here.co_filename, "exec"), globals())


_LATE_MODULES = r'''
${code}
'''`
}

function join(folder) {
  const read = (module) => readFileSync(`${folder}/${module}.py`, 'utf8')
  const typeImports = new Set()
  const definedIn = new Map()
  /** Each module's code comes after the code that it imports. */
  const bodies = new Map()
  const lateModules = new Set()
  const lateNames = new Set()

  const add = (module, importers, imports) => {
    if (importers.includes(module)) throw new Error(`${folder}: ${[...importers, module].join(' imports ')}`)
    if (bodies.has(module)) return
    const body = read(module)
      .replace(DOCSTRING, '')
      .replace(OWN_IMPORT, (_, itsPackage, other) => {
        add(itsPackage === undefined ? other : `../${itsPackage}/${other}`, [...importers, module], imports)
        return ''
      })
      .replace(IMPORT, (_, from = '', names) => {
        imports.set(from, new Set([...(imports.get(from) ?? []), ...names.split(', ')]))
        return ''
      })
      .replace(TYPE_IMPORTS, (_, lines) => {
        for (const line of lines.match(/^ {4}(import|from \w).*/gm) ?? []) typeImports.add(line)
        return ''
      })
      .replace(LATE_IMPORT, (_, indent, other, names) => {
        lateModules.add(other)
        for (const name of names.split(', ')) lateNames.add(name)
        return `${indent}_load_late_modules()\n`
      })
      .replace(/^( +_load_late_modules\(\)\n)\1+/gm, '$1')
    for (const [, definition, constants] of body.matchAll(DEFINITION)) {
      for (const name of (definition ?? constants).split(', ')) {
        if (definedIn.has(name)) throw new Error(`${folder}: ${definedIn.get(name)} and ${module} both define ${name}`)
        definedIn.set(name, module)
      }
    }
    bodies.set(module, body.trim())
  }

  const earlyImports = new Map()
  add('__init__', [], earlyImports)
  earlyImports.get('')?.delete('sys')
  const parts = [...bodies.values()]
  const head = [DOCSTRING.exec(read('__init__'))[0], VERSION_CHECK]
  head.push(...renderImports(earlyImports))

  if (typeImports.size > 0 || lateNames.size > 0) {
    const placeholders = [...lateNames].sort().map((name) => `    ${name}: Any = None`)
    head.push('\nTYPE_CHECKING = False\nif TYPE_CHECKING:', ...[...typeImports].sort(), '', ...placeholders)
  }
  if (lateModules.size > 0) {
    const lateImports = new Map()
    for (const module of lateModules) add(module, [], lateImports)
    const late = [renderImports(lateImports).join('\n'), ...[...bodies.values()].slice(parts.length)].join('\n\n\n')
    if (late.includes("'''")) throw new Error(`${folder}: a module that functions import must not contain '''`)
    head.splice(
      2,
      0,
      '# A contract may be restarted for each ledger, so rarely used modules are imported where needed.'
    )
    parts.push(renderLoader([...lateNames][0], late))
  }
  return `${[head.join('\n'), ...parts].join('\n\n\n')}\n`
}

mkdirSync('dist/sdk', { recursive: true })
for (const [file, folder] of Object.entries(PACKAGES)) writeFileSync(file, join(folder))
