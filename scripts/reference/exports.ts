import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import ts from 'typescript'
import { arrange, blocks, fenced, type Groups, table } from './markdown.ts'
import type { Omissions } from './omissions.ts'

/** Most readers look for these methods, so they stand before the others. */
const FIRST_METHODS = ['connect', 'request', 'read', 'subscribe']
/** Such an opening helps in an editor. On the page, the function's signature already names the type. */
const RESTATES_SIGNATURE = /^(The options of `[\w.]+`( and `\w+`)?|What `\w+` (returns|resolves with))\.\s*/

/** Returns the sections for the exports of built modules. If two modules export a name, the first counts. */
export function describeExports(declarations: string[], groups: Groups, omissions: Omissions): string {
  const entries = new Map<string, string>()
  for (const [name, nodes] of declarations.flatMap(exportsOf))
    if (!entries.has(name)) entries.set(name, blocks(`### ${name}`, describe(name, nodes, omissions)))
  return arrange(entries, groups)
}

function exportsOf(declarations: string): [string, ts.Node[]][] {
  const path = fileURLToPath(new URL(`../../dist/${declarations}`, import.meta.url))
  const program = ts.createProgram([path], { noLib: true, types: [], module: ts.ModuleKind.NodeNext })
  const checker = program.getTypeChecker()
  const file = program.getSourceFile(path)
  const module = file && checker.getSymbolAtLocation(file)
  if (module === undefined) throw new Error(`${path} is missing: run \`npm run build\``)
  return checker.getExportsOfModule(module).map((symbol) => {
    const { declarations = [] } = symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol
    return [symbol.name, declarations.map((node) => (ts.isVariableDeclaration(node) ? node.parent.parent : node))]
  })
}

/** Turns a doc comment into Markdown. */
function proseOf(comment = ''): string {
  return comment
    .replace(/^\s*\/\*\*|\*\/\s*$/g, '')
    .replace(/^ *\* ?/gm, '')
    .replace(/@param (\w+)/g, '\n`$1`:')
    .replace(/@throws/g, '\nThrows')
    .replace(/\n{3,}/g, '\n\n')
    .trim()
}

/** Only the last comment counts, because a file's header also stands before its first declaration. */
const commentOf = (node: ts.Node): string =>
  node
    .getSourceFile()
    .text.slice(node.getStart(undefined, true), node.getStart())
    .replace(/^.*\*\/\s*(?=\/\*\*)/s, '')

const docOf = (...nodes: ts.Node[]): string => blocks(...nodes.map((node) => proseOf(commentOf(node))))

/**
 * Returns the doc comments of the properties of an interface or object in `src`, in their order. A property without a
 * comment is left out.
 */
export function readPropertyDocs(source: string, owner: string): Map<string, string> {
  const text = readFileSync(new URL(`../../src/${source}`, import.meta.url), 'utf8')
  const docs = new Map<string, string>()
  const visit = (node: ts.Node, isInside: boolean): void => {
    if (isInside && (ts.isPropertySignature(node) || ts.isPropertyAssignment(node))) {
      if (docOf(node) !== '') docs.set(node.name.getText(), docOf(node))
      return
    }
    const isOwner = (ts.isInterfaceDeclaration(node) || ts.isVariableDeclaration(node)) && node.name.getText() === owner
    node.forEachChild((child) => visit(child, isInside || isOwner))
  }
  visit(ts.createSourceFile(source, text, ts.ScriptTarget.Latest, true), false)
  return docs
}

/** Throws for a name without a description, so that a new key cannot be forgotten. */
export function requireDoc(docs: ReadonlyMap<string, string>, name: string): string {
  const doc = docs.get(name)
  if (doc === undefined) throw new Error(`${name} needs a doc comment for the reference`)
  return doc
}

/** The compiler spreads each object type over several lines, which only long ones need. */
function codeOf(...nodes: ts.Node[]): string {
  return nodes
    .map((node) => node.getText().replace(/^(export )?(declare )?|;$/g, ''))
    .map((text) => (text.includes('/**') ? text : text.replace(/;?\n *\}/g, ' }').replace(/\n */g, ' ')))
    .join('\n')
}

/** Where a guide explains the rules, a link to it replaces all but the first sentence. */
const summarize = (doc: string, guide?: string): string =>
  guide === undefined ? doc : `${doc.split(/(?<=\.)\s/)[0]} See [the guide](${guide}).`

function describe(name: string, nodes: ts.Node[], omissions: Omissions): string {
  const { brief, plainTypes, guides } = omissions
  const [node] = nodes
  const doc = plainTypes.includes(name) ? '' : summarize(docOf(...nodes), guides[name])
  if (brief?.[name] !== undefined) return blocks(doc, brief[name])
  if (node !== undefined && (ts.isClassDeclaration(node) || ts.isInterfaceDeclaration(node)))
    return blocks(doc.replace(RESTATES_SIGNATURE, ''), describeBases(node), describeMembers(name, node, omissions))
  const values = node !== undefined && ts.isTypeAliasDeclaration(node) ? describeValues(node) : ''
  return values === '' ? blocks(fenced('ts', codeOf(...nodes)), doc) : blocks(doc, values)
}

function describeBases({ heritageClauses }: ts.ClassDeclaration | ts.InterfaceDeclaration): string {
  const bases = heritageClauses?.find(({ token }) => token === ts.SyntaxKind.ExtendsKeyword)?.types ?? []
  return bases.length === 0 ? '' : `It extends ${bases.map((base) => `\`${codeOf(base)}\``).join(' and ')}.`
}

/** A union of texts becomes a table, if a comment stands before each. */
function describeValues(node: ts.TypeAliasDeclaration): string {
  const values = [...node.getText().matchAll(/(\/\*\*.*?\*\/)\s*\|?\s*'([^']*)'/gs)]
  if (!ts.isUnionTypeNode(node.type) || values.length !== node.type.types.length) return ''
  const rows = values.map(([, comment, value]) => [`\`${value}\``, proseOf(comment)])
  return table(['Value', 'Meaning'], rows)
}

/**
 * Properties become a table, and each method gets a heading. Plain members are only declared. Private members,
 * and those without a name, are left out.
 */
function describeMembers(
  owner: string,
  node: ts.ClassDeclaration | ts.InterfaceDeclaration,
  { plainMembers, guides }: Omissions
): string {
  const declared: string[] = []
  const rows: string[][] = []
  const methods = new Map<string, ts.Node[]>()
  for (const member of node.members) {
    const name = member.name?.getText() ?? '#unnamed'
    const isPrivate = /^(#|\[Symbol)/.test(name) || ts.getCombinedModifierFlags(member) & ts.ModifierFlags.Private
    if (isPrivate || commentOf(member).includes('@internal')) continue
    const { type, questionToken } = member as ts.PropertySignature
    if (plainMembers[owner]?.includes(name))
      declared.push(shortTypeOf(member, questionToken !== undefined).replace(/^readonly /, ''))
    else if (ts.isMethodDeclaration(member) || ts.isMethodSignature(member))
      methods.set(name, [...(methods.get(name) ?? []), member])
    else if (type !== undefined)
      rows.push([
        `\`${name}${questionToken ? '?' : ''}\``,
        `\`${shortTypeOf(type, questionToken !== undefined)}\``,
        summarize(docOf(member), guides[`${owner}.${name}`])
      ])
  }
  const rank = (name: string) => [...FIRST_METHODS, name].indexOf(name)
  const sections = [...methods]
    .sort(([a], [b]) => rank(a) - rank(b))
    .map(([name, overloads]) =>
      blocks(
        `#### ${owner}.${name}`,
        fenced('ts', codeOf(...overloads)),
        summarize(docOf(...overloads), guides[`${owner}.${name}`])
      )
    )
  const code = declared.length === 0 ? '' : fenced('ts', declared.join('\n'))
  return blocks(table(['Property', 'Type', 'Meaning'], rows), code, ...sections)
}

function shortTypeOf(type: ts.Node, isOptional: boolean): string {
  const text = codeOf(type).replace(/\/\*\*.*?\*\//gs, '')
  return isOptional ? text.replace(/ \| undefined$/, '') : text
}
