/** Reads the public structs and functions of a Rust file by the layout that rustfmt gives it. */
import { type Declaration, type Field, unreadable } from './declarations.ts'

/** The doc comment, any attributes, and then the item up to its body. */
const ITEM = /^((?:\/\/\/.*\n)*)(?:#\[.*\n)*(pub (?:fn|struct) (\w+).*) \{\n((?:(?: .*)?\n)*)/gm
const FIELD = /^((?: +\/\/\/.*\n)*) +pub (\w+): (.*),$/gm

const docOf = (comment: string): string => comment.replace(/^ *\/\/\/ ?/gm, '').trim()

export function writeRustStruct(name: string, fields: Field[]): string {
  const body = fields.map(({ name, code }) => `    pub ${name}: ${code},\n`).join('')
  const lifetimes = [...new Set(body.match(/'(?!static)\w+/g))].join(', ')
  return `pub struct ${name}${lifetimes && `<${lifetimes}>`} {\n${body}}`
}

/** Returns the public declarations, and throws at any other use of `pub`. */
export function readRust(source: string): Declaration[] {
  const declarations: Declaration[] = []
  const rest = source.replace(ITEM, (_, comment: string, code: string, name: string, body: string) => {
    const fields = [...body.matchAll(FIELD)].map(([, above = '', field = '', type = '']) => ({
      name: field,
      code: type,
      doc: docOf(above)
    }))
    declarations.push({ name, code: code.startsWith('pub fn') ? code : '', doc: docOf(comment), fields })
    return body.replace(FIELD, '')
  })
  const missed = /^.*(\bpub\b|#\[macro_export).*/m.exec(rest.replace(/\/\/.*/g, ''))
  return missed === null ? declarations : unreadable(missed[0])
}
