/** Reads the exported names of a Go file by the layout that gofmt gives it, so that making the manual needs no Go. */
import { describeOutline, type Outline } from '../differences.ts'
import { checkDeclarations, type Declaration, type Field, unreadable } from './declarations.ts'

/** The comment, the keyword, the rest of the first line, and the indented lines that follow. */
const TOP_LEVEL = /^((?:\/\/.*\n)*)(func|type|var|const) (.*)\n((?:(?:\t.*)?\n)*)/gm
/** The same for one line of a struct or of a group in parentheses. */
const MEMBER = /^((?:\t\/\/.*\n)*)\t([^\s/})].*?)(?: +\/\/ (.*))?$/gm

const docOf = (comment: string): string => comment.replace(/^\t?\/\/ ?/gm, '').trim()
const isExported = (name: string): boolean => /^\p{Lu}/u.test(name)

/** Looks at all names of `a, B = 1, 2`, and at the last part of an embedded `*sync.Mutex`. */
const exportsAny = (line: string): boolean =>
  (/^[^\s,]+(, [^\s,]+)*/.exec(line)?.[0] ?? '').split(/, |[.*]/).some(isExported)

function membersOf(body: string, form: RegExp): Field[] {
  return [...body.matchAll(MEMBER)].flatMap(([, above = '', line = '', beside]) => {
    if (!exportsAny(line)) return []
    const [, name = '', code = ''] = form.exec(line) ?? unreadable(line)
    return { name, code, doc: beside ?? docOf(above) }
  })
}

function readFunction(head: string, doc: string): Declaration[] {
  const [, owner, name = ''] = /^(?:\((?:\w+ )?\*?(\w+)[^)]*\) )?(\w+)[([]/.exec(head) ?? unreadable(head)
  if (!isExported(name) || (owner !== undefined && !isExported(owner))) return []
  const signature = /^(.*?) +\{([ }]|$)/.exec(head)?.[1] ?? unreadable(head)
  return [{ name, owner, doc, code: `func ${signature}` }]
}

function readGroup(keyword: string, body: string, doc: string): Declaration[] {
  const fields = membersOf(body, /^(\w+) += (.*[^{(,])$/)
  if (fields.length === 0) return []
  if (keyword === 'type') unreadable(body)
  return [{ name: keyword === 'var' ? 'Variables' : 'Constants', code: '', doc, fields, keyword }]
}

/** Returns the exported declarations, and throws at one whose form it does not know. */
export function readGo(source: string): Declaration[] {
  return [...source.matchAll(TOP_LEVEL)].flatMap(([, comment = '', keyword = '', head = '', body = '']) => {
    const doc = docOf(comment)
    if (keyword === 'func') return readFunction(head, doc)
    if (head.startsWith('(')) return readGroup(keyword, body, doc)
    if (!exportsAny(head)) return []
    const [, name = '', rest = ''] = /^(\w+) (.*)/.exec(head) ?? unreadable(head)
    if (rest === 'struct {') return { name, code: '', doc, fields: membersOf(body, /^(\w+) +(.*[^{(,])$/) }
    return body.trim() === '' ? { name, code: `${keyword} ${head}`, doc } : unreadable(head)
  })
}

function codeOf({ name, code, fields, keyword }: Declaration): string {
  if (fields === undefined) return code
  const width = Math.max(...fields.map((field) => field.name.length))
  const body = fields.map((field) => `\t${field.name.padEnd(width)} ${keyword ? '= ' : ''}${field.code}\n`).join('')
  return keyword ? `${keyword} (\n${body})` : `type ${name} struct {${body && `\n${body}`}}`
}

/** Returns the sections of the reference, with each method under its type. */
export function describeGo(source: string, outline: Outline): string {
  const declarations = readGo(source)
  checkDeclarations(declarations)
  const entries = new Map(
    declarations.filter(({ owner }) => owner === undefined).map((each) => [each.name, codeOf(each)])
  )
  for (const { owner, code } of declarations)
    if (owner !== undefined) entries.set(owner, `${entries.get(owner) ?? unreadable(code)}\n${code}`)
  return describeOutline('go', entries, outline)
}
