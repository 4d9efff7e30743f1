// Joins the modules of src/sdk/python into one file, because `init` copies the library into projects.
// All modules then share one namespace, so they import each other only as `from .module import names`, and never in a circle.
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'

const FOLDER = 'src/sdk/python'
const DOCSTRING = /^""".*?"""\n/s
const OWN_IMPORT = /^from \.(\w+) import (?:\([^)]*\)|.*)\n/gm
const IMPORT = /^(?:from ([\w.]+) )?import (.*)\n/gm
const TYPE_IMPORTS = /^TYPE_CHECKING = False\nif TYPE_CHECKING:\n((?:(?: {4}.*)?\n)+)/m
const DEFINITION = /^(?:(?:class|def) (\w+)|(\w+(?:, \w+)*)(?::.*)? = )/gm

/** The imported names by their module. Whole modules stand under the empty text. */
const imports = new Map([['__future__', new Set(['annotations'])]])
const typeImports = new Set()
const definedIn = new Map()
/** Each module's code comes after the code that it imports. */
const bodies = new Map()

const read = (module) => readFileSync(`${FOLDER}/${module}.py`, 'utf8')

function add(module, importers) {
  if (importers.includes(module)) throw new Error(`${FOLDER}: ${[...importers, module].join(' imports ')}`)
  if (bodies.has(module)) return
  const body = read(module)
    .replace(DOCSTRING, '')
    .replace(OWN_IMPORT, (_, other) => {
      add(other, [...importers, module])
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
  for (const [, definition, constants] of body.matchAll(DEFINITION)) {
    for (const name of (definition ?? constants).split(', ')) {
      if (definedIn.has(name)) throw new Error(`${FOLDER}: ${definedIn.get(name)} and ${module} both define ${name}`)
      definedIn.set(name, module)
    }
  }
  bodies.set(module, body.trim())
}

function renderImport(from) {
  const names = [...imports.get(from)].sort()
  return from === '' ? names.map((name) => `import ${name}`).join('\n') : `from ${from} import ${names.join(', ')}`
}

add('__init__', [])
const head = [
  DOCSTRING.exec(read('__init__'))[0],
  '# A contract may start anew for each ledger, so rarely used modules are imported where they are needed.',
  `${renderImport('__future__')}\n`,
  ...[...imports.keys()].slice(1).sort().map(renderImport),
  '\nTYPE_CHECKING = False\nif TYPE_CHECKING:',
  ...[...typeImports].sort()
]
mkdirSync('dist/sdk', { recursive: true })
writeFileSync('dist/sdk/hp_contract.py', `${[head.join('\n'), ...bodies.values()].join('\n\n\n')}\n`)
