/** What the readers of Go, Rust and C find, and how a reference shows it. */
import { arrange, blocks, fenced, type Groups, table } from '../markdown.js'

export interface Field {
  name: string
  /** The type, or a variable's first value. */
  code: string
  doc: string
}

export interface Declaration {
  name: string
  /** Empty where the fields say it all. */
  code: string
  doc: string
  fields?: Field[]
  /** The titles of the first two columns of the fields' table. */
  columns?: [string, string]
  /** The type that has this method. */
  owner?: string | undefined
}

/** The readers know only the forms that the libraries use. They stop at any other form, since it could hide a public name. */
export function unreadable(text: string): never {
  throw new Error(`scripts/reference/contracts cannot read this declaration: ${text.trim().split('\n')[0]}`)
}

function describe(language: string, declaration: Declaration): string {
  const { name, code, doc, owner, fields = [], columns = ['Field', 'Type'] } = declaration
  const bare = [declaration, ...fields].find((each) => each.doc === '')
  if (bare !== undefined) throw new Error(`${bare.name} is public, and needs a comment for the reference`)
  const rows = fields.map((field) => [`\`${field.name}\``, `\`${field.code}\``, field.doc])
  return blocks(
    owner === undefined ? `### ${name}` : `#### ${owner}.${name}`,
    code && fenced(language, code),
    doc,
    table([...columns, 'Meaning'], rows)
  )
}

/** Returns the sections of a reference, with each method under its type. */
export function describeDeclarations(language: string, declarations: Declaration[], groups: Groups): string {
  const entries = new Map<string, string>()
  for (const each of declarations.filter(({ owner }) => owner === undefined)) {
    if (entries.has(each.name)) unreadable(`a second ${each.name}`)
    entries.set(each.name, describe(language, each))
  }
  for (const method of declarations) {
    if (method.owner === undefined) continue
    entries.set(method.owner, blocks(entries.get(method.owner) ?? unreadable(method.code), describe(language, method)))
  }
  return arrange(entries, groups)
}
