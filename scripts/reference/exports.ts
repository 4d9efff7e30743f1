import { fileURLToPath } from 'node:url'
import ts from 'typescript'

interface Export {
  name: string
  isValue: boolean
  text: string
}

/** Returns a section for each export of built modules, with its declaration and comments. The first module with a name counts. */
export function describeExports(...declarations: string[]): string {
  const exported = declarations
    .flatMap(exportsOf)
    .filter(({ name }, at, all) => all.findIndex((each) => each.name === name) === at)
  exported.sort((a, b) => Number(b.isValue) - Number(a.isValue) || a.name.localeCompare(b.name, 'en'))
  return exported.map(({ name, text }) => `## ${name}\n\n\`\`\`ts\n${text}\n\`\`\`\n`).join('\n')
}

function exportsOf(declarations: string): Export[] {
  const path = fileURLToPath(new URL(`../../dist/${declarations}`, import.meta.url))
  const program = ts.createProgram([path], { noLib: true, types: [], module: ts.ModuleKind.NodeNext })
  const checker = program.getTypeChecker()
  const file = program.getSourceFile(path)
  const module = file && checker.getSymbolAtLocation(file)
  if (module === undefined) throw new Error(`${path} is missing: run \`npm run build\``)
  return checker.getExportsOfModule(module).map((symbol) => {
    const target = symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol
    return { name: symbol.name, isValue: (target.flags & ts.SymbolFlags.Value) !== 0, text: textOf(target) }
  })
}

function textOf({ declarations = [] }: ts.Symbol): string {
  return declarations
    .map((node) => (ts.isVariableDeclaration(node) ? node.parent.parent : node))
    .map((node) => node.getSourceFile().text.slice(node.getStart(undefined, true), node.end))
    .join('\n')
    .replace(/^(export )?(declare )?/gm, '')
    .replace(/^ +(#private|private .*);\n/gm, '')
}
