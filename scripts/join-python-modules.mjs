// Joins the Python client and the test harness into one file each, because users get them as copies.
// The modules then share one namespace, so they import each other only as `from .module import names`, and never in a circle.
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'

const DOCSTRING = /^""".*?"""\n/s
const OWN_IMPORT = /^from \.(\w+) import (?:\([^)]*\)|.*)\n/gm
const IMPORT = /^(?:from ([\w.]+) )?import (.*)\n/gm
const EXPORTS = /^__all__ = .*\n/m
const DEFINITION = /^(?:(?:class|def) (\w+)|(\w+(?:, \w+)*)(?::.*)? = )/gm

function join(folder) {
  const read = (module) => readFileSync(`${folder}/${module}.py`, 'utf8')
  const [wholeImports, namedImports] = [new Set(), new Map()]
  /** Each module's code comes after the code that it imports. */
  const bodies = new Map()
  const add = (module, importers) => {
    if (importers.includes(module)) throw new Error(`${folder}: ${[...importers, module].join(' imports ')}`)
    if (bodies.has(module)) return
    const text = read(module)
    for (const [, other] of text.matchAll(OWN_IMPORT)) add(other, [...importers, module])
    const rest = text.replace(DOCSTRING, '').replace(OWN_IMPORT, '').replace(EXPORTS, '')
    for (const [, from, names] of rest.matchAll(IMPORT)) {
      if (from === undefined) wholeImports.add(`import ${names}\n`)
      else namedImports.set(from, new Set([...(namedImports.get(from) ?? []), ...names.split(', ')]))
    }
    bodies.set(module, rest.replace(IMPORT, '').trim())
  }
  add('__init__', [])
  const code = [...bodies.values()].filter(Boolean).join('\n\n\n')
  const defined = [...code.matchAll(DEFINITION)].flatMap(([, name, constants]) => (name ?? constants).split(', '))
  const twice = defined.find((name, index) => defined.indexOf(name) < index)
  if (twice !== undefined) throw new Error(`${folder}: two modules define ${twice}`)
  const future = namedImports.delete('__future__') ? ['from __future__ import annotations\n'] : []
  const named = [...namedImports].map(([from, names]) => `from ${from} import ${[...names].sort().join(', ')}\n`)
  const imports = [...[...wholeImports].sort(), ...named.sort()].join('')
  const first = read('__init__')
  return `${[DOCSTRING.exec(first)[0], ...future, imports, EXPORTS.exec(first)[0]].join('\n')}\n\n${code}\n`
}

mkdirSync('dist/sdk', { recursive: true })
for (const name of ['client', 'testing']) writeFileSync(`dist/sdk/hp_${name}.py`, join(`src/sdk/python_${name}`))
