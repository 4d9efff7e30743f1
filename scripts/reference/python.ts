/** Reads the public definitions of a Python file by its indentation, so that making the manual needs no Python. */
import { readFileSync } from 'node:fs'
import { describeOutline, type Outline } from './differences.ts'

export interface Definition {
  kind: 'class' | 'def'
  name: string
  /** The parameters without `self` or `cls`, and the result's type. A class has those of its `__init__`, if any. */
  signature: string
  isProperty: boolean
  doc: string
  /** The public methods of a class. */
  members: Definition[]
  /** The lines of a class that set its public attributes. Those in `__init__` count only if they end with a comment. */
  attributes: string[]
}

const DOCSTRING = /^\s*"""(.*?)"""/s

function docOf(body: string, indent: string): string {
  return (DOCSTRING.exec(body)?.[1] ?? '').replace(new RegExp(`^${indent}`, 'gm'), '').trim()
}

/** A head ends at the first colon that ends a line, and a body at the first line that is indented no deeper than the head. */
function definitionsIn(text: string, indent: string): Definition[] {
  const inner = `${indent}    `
  const pattern = `^((?:${indent}@.*\\n)*)${indent}(class|def) (\\w+)([^]*?):\\n((?:(?:${inner}.*)?\\n)*)`
  return [...text.matchAll(new RegExp(pattern, 'gm'))].map(
    ([, decorators = '', kind, name = '', head = '', body = '']) => {
      const common = { name, doc: docOf(body, inner), isProperty: decorators.includes('@property') }
      if (kind === 'def') return { ...common, kind, signature: signatureOf(head), members: [], attributes: [] }
      const code = body.replace(DOCSTRING, '')
      const methods = definitionsIn(code, inner)
      return {
        ...common,
        kind: 'class',
        signature: methods.find((method) => method.name === '__init__')?.signature ?? '',
        members: methods.filter((method) => !method.name.startsWith('_')),
        attributes: attributesIn(code, inner)
      }
    }
  )
}

function attributesIn(code: string, indent: string): string[] {
  const shared = code.match(new RegExp(`(?<=^${indent})[a-z]\\w*(:| =) .*`, 'gm')) ?? []
  const own = [...code.matchAll(/^ +self\.([a-z]\w*(?:: [^=\n]+?)?) = .*?( {2}# .*)$/gm)]
  return [...shared, ...own.map(([, name, comment]) => `${name}${comment}`)]
}

function signatureOf(head: string): string {
  return head
    .replace(/\s+/g, ' ')
    .replace(/^\( ?((self|cls)\b,? ?)?/, '(')
    .replace(/,? \)/, ')')
}

/** Returns the classes and functions whose names begin with no underscore. */
export function readPython(source: string): Definition[] {
  return definitionsIn(`${source.replace(DOCSTRING, '')}\n`, '').filter(({ name }) => !name.startsWith('_'))
}

function stubOf(definition: Definition, isConstructed: boolean): string {
  const { kind, name, signature, members, attributes } = definition
  const bare = [definition, ...members].find((each) => each.doc === '')
  if (bare !== undefined) throw new Error(`${bare.name} of ${name} is public, and needs a docstring`)
  if (kind === 'def') return `def ${name}${signature}`
  const lines = [
    ...(isConstructed ? [`def __init__${signature.replace(/ -> None$/, '')}`] : []),
    ...attributes.map((line) => line.replace(/ {2}# .*/, '')),
    ...members.map((each) =>
      each.isProperty
        ? each.name + each.signature.replace('()', '').replace(' ->', ':')
        : `def ${each.name}${each.signature}`
    )
  ]
  return [`class ${name}${lines.length > 0 ? ':' : ''}`, ...lines].join('\n    ')
}

/** A code block does not wrap, so a long signature gets a line for each parameter. */
function wrapSignatures(code: string): string {
  return code.replace(
    /^(?=.{110})( *)(def \w+\()(.*)\)/gm,
    (_, indent: string, head: string, list: string) =>
      `${indent}${head}\n${list
        .split(/, (?=\*|\w+:)/)
        .map((each) => `${indent}    ${each}`)
        .join(',\n')}\n${indent})`
  )
}

/**
 * Returns the sections for the public definitions of a file of this package.
 *
 * @param constructed the classes that users call themselves. The library makes the others, so their parameters are left out.
 */
export function describePython(file: string, outline: Outline, constructed: readonly string[] = []): string {
  const definitions = readPython(readFileSync(new URL(`../../${file}`, import.meta.url), 'utf8'))
  const stubs = new Map(
    definitions.map((each) => [each.name, wrapSignatures(stubOf(each, constructed.includes(each.name)))])
  )
  return describeOutline('python', stubs, outline)
}
