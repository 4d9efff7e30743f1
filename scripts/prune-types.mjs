// Copies from the compiler's .d.ts files only the declarations that the package's exports refer to. The others name
// libraries that are bundled, whose types an installed package does not have.
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join, relative } from 'node:path'

// An import would first scan the compiler's megabytes for the names of its exports.
const ts = createRequire(import.meta.url)('typescript')

/** Stands for all exports of a file. */
const ALL = '*'

const namesOf = (statement) =>
  ts.isVariableStatement(statement)
    ? statement.declarationList.declarations.map(({ name }) => name.text)
    : [statement.name?.text]

const isExported = ({ modifiers = [] }) => modifiers.some(({ kind }) => kind === ts.SyntaxKind.ExportKeyword)

/** Splits a file into entries that can be kept one by one. An entry with `from` refers to `original` in that module. */
function entriesOf(statement) {
  const isImport = ts.isImportDeclaration(statement)
  if (!isImport && !ts.isExportDeclaration(statement)) {
    return [{ names: namesOf(statement), isExport: isExported(statement), statement, text: statement.getFullText() }]
  }
  const from = statement.moduleSpecifier?.text
  const clause = isImport ? statement.importClause : statement
  const bindings = isImport ? clause?.namedBindings : statement.exportClause
  const entry = (name, original, binding, isType) => ({
    names: [name],
    isExport: !isImport,
    from,
    original,
    text: `\n${isImport ? 'import' : 'export'} ${isType ? 'type ' : ''}${binding}${from ? ` from '${from}'` : ''};`
  })
  if (!isImport && bindings === undefined) return [entry(ALL, ALL, '*', clause.isTypeOnly)]
  const named = (bindings?.elements ?? []).map((element) =>
    entry(element.name.text, (element.propertyName ?? element.name).text, `{ ${element.getText()} }`, clause.isTypeOnly)
  )
  if (bindings?.name) named.push(entry(bindings.name.text, ALL, bindings.getText(), clause.isTypeOnly))
  if (clause?.name) named.push(entry(clause.name.text, 'default', clause.name.text, clause.isTypeOnly))
  return named
}

/** @param paths the entry points, relative to `source` */
export function pruneTypes(source, target, paths) {
  const files = new Map()
  const kept = new Set()

  function entriesIn(path) {
    if (!files.has(path)) {
      const { statements } = ts.createSourceFile(path, readFileSync(path, 'utf8'), ts.ScriptTarget.Latest, true)
      files.set(path, statements.flatMap(entriesOf))
    }
    return files.get(path)
  }

  /** Libraries and the modules of Node.js bring their own types. */
  const follow = (path, from, name) =>
    from.startsWith('.') && keepExport(join(dirname(path), from.replace(/\.ts$/, '.d.ts')), name)

  /** @returns whether the file has the export */
  function keepExport(path, name) {
    const exported = entriesIn(path).filter(({ isExport }) => isExport)
    const found = exported.filter(({ names }) => name === ALL || names.includes(name))
    for (const entry of found) keep(path, entry)
    if (found.length > 0) return true
    const star = exported.find(({ names, from }) => names.includes(ALL) && follow(path, from, name))
    if (star !== undefined) kept.add(star)
    return star !== undefined
  }

  function keepLocal(path, name) {
    for (const entry of entriesIn(path)) if (entry.names.includes(name)) keep(path, entry)
  }

  function keep(path, entry) {
    if (kept.has(entry)) return
    kept.add(entry)
    const visit = (node) => {
      if (ts.isImportTypeNode(node)) {
        follow(path, node.argument.literal.text, node.qualifier?.getFirstToken()?.text ?? node.qualifier?.text ?? ALL)
      } else if (ts.isIdentifier(node) && node.parent.name !== node) keepLocal(path, node.text)
      ts.forEachChild(node, visit)
    }
    if (entry.statement !== undefined) visit(entry.statement)
    else if (entry.from === undefined) keepLocal(path, entry.original)
    else follow(path, entry.from, entry.original)
  }

  for (const path of paths) keepExport(join(source, path), ALL)
  for (const [path, entries] of files) {
    const texts = entries.filter((entry) => kept.has(entry)).map(({ text }) => text)
    if (texts.length === 0) continue
    const copy = join(target, relative(source, path))
    mkdirSync(dirname(copy), { recursive: true })
    // The compiler leaves the sources' extension in declarations, but the package has no .ts files.
    const text = texts.join('').replace(/((?:from |import\()['"]\.[^'"]+)\.ts\b/g, '$1.js')
    // Without the empty export, a .d.ts file exports its private declarations too.
    writeFileSync(copy, `${text.trimStart()}\nexport {};\n`)
  }
}
