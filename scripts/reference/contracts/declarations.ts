/** What the readers of Go, Rust and C find, and how a reference shows it. */
import { describeOutline, type Outline } from '../differences.ts'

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
  /** Set for a group of Go's variables or constants. */
  keyword?: string
  /** The type that has this method. */
  owner?: string | undefined
}

/** The readers know only the forms that the libraries use. They stop at any other form, since it could hide a public name. */
export function unreadable(text: string): never {
  throw new Error(`scripts/reference/contracts cannot read this declaration: ${text.trim().split('\n')[0]}`)
}

/** Throws at a declaration without a comment, and at a repeated name. */
export function checkDeclarations(declarations: Declaration[]): void {
  const bare = declarations.flatMap((each) => [each, ...(each.fields ?? [])]).find(({ doc }) => doc === '')
  if (bare !== undefined) throw new Error(`${bare.name} is public, and needs a comment`)
  const names = declarations.filter(({ owner }) => owner === undefined).map(({ name }) => name)
  const repeated = names.find((name, index) => names.indexOf(name) < index)
  if (repeated !== undefined) unreadable(`a second ${repeated}`)
}

/** Returns the sections of a reference that lists the declarations. `structOf` writes out one that has fields. */
export function describeDeclarations(
  language: string,
  declarations: Declaration[],
  outline: Outline,
  structOf: (name: string, fields: Field[]) => string
): string {
  checkDeclarations(declarations)
  const entries = declarations.map(({ name, code, fields = [] }) => [name, code || structOf(name, fields)] as const)
  return describeOutline(language, new Map(entries), outline)
}
