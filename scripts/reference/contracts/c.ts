/** Reads a C header whose declarations stand in paragraphs of their own, each below its comment. */
import { type Declaration, type Field, unreadable } from './declarations.ts'

/** The file's own comment, its guard and its includes. */
const FRAME = /^\/\*.*\*\/\n#ifndef (\w+)\n#define \1\n|^#include .*\n|^#endif\n/gm

function readField(line: string): Field {
  const [, type = '', name = '', size = '', doc = ''] =
    /^ +([\w ]+ \**)(\w+)(\[\d+\])?;(?: +\/\* (.*) \*\/)?$/.exec(line) ?? unreadable(line)
  return { name, code: type.trim() + size, doc }
}

function readParagraph(paragraph: string): Declaration {
  const [, comment = '', code = ''] = /^(?:\/\*(.*?)\*\/\n)?(.*)$/s.exec(paragraph) ?? []
  const doc = comment.replace(/^ *\* ?/gm, '').trim()
  const [, struct, body] = /^(struct \w+) \{\n(.*)\n\};$/s.exec(code) ?? []
  if (struct !== undefined && body !== undefined)
    return { name: struct, code: '', doc, fields: body.split('\n').map(readField) }
  const name = /^[\w *]+?(\w+)\([^;\n]*\);$/.exec(code)?.[1] ?? unreadable(code)
  return { name, code: code.replace(/ __attribute__.*\)/, ''), doc }
}

export function writeCStruct(name: string, fields: Field[]): string {
  const lines = fields.map(({ name, code }) => {
    const [type = '', size = ''] = code.split(/(?=\[)/)
    return `    ${type}${type.endsWith('*') ? '' : ' '}${name}${size};\n`
  })
  return `${name} {\n${lines.join('')}};`
}

/** Returns all declarations, and throws at anything but a struct, a function and a function's type. */
export function readHeader(source: string): Declaration[] {
  return source
    .replace(FRAME, '')
    .trim()
    .split(/\n{2,}/)
    .map(readParagraph)
}
