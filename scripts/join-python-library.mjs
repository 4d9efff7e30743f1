// Joins the modules of src/sdk/python into one file, because `init` copies the library into projects.
// All modules then share one namespace, so they import each other only as `from .module import names`, and never in a circle.
// Python compiles the whole file at each start. So a module that only functions import goes into a string, and waits for its first use.
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'

const FOLDER = 'src/sdk/python'
const DOCSTRING = /^""".*?"""\n/s
const OWN_IMPORT = /^from \.(\w+) import (?:\([^)]*\)|.*)\n/gm
const LATE_IMPORT = /^( +)from \.(\w+) import (.*)\n/gm
const IMPORT = /^(?:from ([\w.]+) )?import (.*)\n/gm
const TYPE_IMPORTS = /^TYPE_CHECKING = False\nif TYPE_CHECKING:\n((?:(?: {4}.*)?\n)+)/m
const DEFINITION = /^(?:(?:class|def) (\w+)|(\w+(?:, \w+)*)(?::.*)? = )/gm

/** The imported names by their module. Whole modules stand under the empty text. */
const [earlyImports, lateImports] = [new Map(), new Map()]
const typeImports = new Set()
const definedIn = new Map()
/** Each module's code comes after the code that it imports. */
const bodies = new Map()
/** The modules and names that functions import. */
const [lateModules, lateNames] = [new Set(), new Set()]

const read = (module) => readFileSync(`${FOLDER}/${module}.py`, 'utf8')

function add(module, importers, imports) {
  if (importers.includes(module)) throw new Error(`${FOLDER}: ${[...importers, module].join(' imports ')}`)
  if (bodies.has(module)) return
  const body = read(module)
    .replace(DOCSTRING, '')
    .replace(OWN_IMPORT, (_, other) => {
      add(other, [...importers, module], imports)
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
      if (definedIn.has(name)) throw new Error(`${FOLDER}: ${definedIn.get(name)} and ${module} both define ${name}`)
      definedIn.set(name, module)
    }
  }
  bodies.set(module, body.trim())
}

function renderImport([from, unsorted]) {
  const names = [...unsorted].sort()
  return from === '' ? names.map((name) => `import ${name}`).join('\n') : `from ${from} import ${names.join(', ')}`
}

function renderImports(imports) {
  imports.delete('__future__')
  return [...imports].sort(([a], [b]) => (a < b ? -1 : 1)).map(renderImport)
}

add('__init__', [], earlyImports)
const early = [...bodies.values()]
for (const module of lateModules) add(module, [], lateImports)
const late = [renderImports(lateImports).join('\n'), ...[...bodies.values()].slice(early.length)].join('\n\n\n')
if (late.includes("'''")) throw new Error(`${FOLDER}: a module that functions import must not contain '''`)
const loader = `def _load_late_modules() -> None:
    """Compiles the code below at its first use. The empty lines give it the right line numbers in tracebacks."""
    if "${[...lateNames][0]}" not in globals():
        here = _load_late_modules.__code__
        exec(compile("\\n" * (here.co_firstlineno + 6) + _LATE_MODULES, here.co_filename, "exec"), globals())


_LATE_MODULES = r'''
${late}
'''`
const head = [
  DOCSTRING.exec(read('__init__'))[0],
  '# A contract may start anew for each ledger, so rarely used modules are imported where they are needed.',
  'from __future__ import annotations\n',
  ...renderImports(earlyImports),
  '\nTYPE_CHECKING = False\nif TYPE_CHECKING:',
  ...[...typeImports].sort(),
  '',
  ...[...lateNames].sort().map((name) => `    ${name}: Any = None`)
]
mkdirSync('dist/sdk', { recursive: true })
writeFileSync('dist/sdk/hp_contract.py', `${[head.join('\n'), ...early, loader].join('\n\n\n')}\n`)
