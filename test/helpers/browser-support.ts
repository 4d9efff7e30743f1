/** Finds the built-in functions that code uses and an old browser lacks, with TypeScript's types and MDN's tables. */
import { basename } from 'node:path'
import ts from 'typescript'

/** The oldest browsers that docs/clients.md promises. */
export const OLDEST_BROWSERS = { chrome: 115, firefox: 115, safari: 16 }

type Support = { version_added: string | false; version_removed?: string; flags?: unknown; prefix?: string }
type Feature = { __compat?: { support: Record<string, Support | Support[]> } }
type Table = Record<string, (Feature & Record<string, Feature | undefined>) | undefined>

/** The package @mdn/browser-compat-data. */
export interface CompatData {
  api: Table
  javascript: { builtins: Table }
}

const isLacking = ({ __compat }: Feature): boolean =>
  Object.entries(OLDEST_BROWSERS).some(([browser, oldest]) => {
    const spans = [__compat?.support[browser] ?? []].flat().filter(({ flags, prefix }) => !flags && !prefix)
    const since = (span: Support) => Number.parseFloat(String(span.version_added).replace('≤', ''))
    return !spans.some((span) => since(span) <= oldest)
  })

/** Returns names such as `URL.canParse`, from these files and all that they import. */
export function findNewerApis(files: string[], { api, javascript }: CompatData): string[] {
  const program = ts.createProgram(files, {
    target: ts.ScriptTarget.ESNext,
    module: ts.ModuleKind.NodeNext,
    allowJs: true,
    maxNodeModuleJsDepth: 1,
    types: []
  })
  const checker = program.getTypeChecker()
  const found = new Set<string>()
  const builtIn = (node: ts.Node) =>
    checker
      .getSymbolAtLocation(node)
      ?.declarations?.find((declaration) => basename(declaration.getSourceFile().fileName).startsWith('lib.'))
  const note = (name: string, feature: Feature | undefined) =>
    feature?.__compat && isLacking(feature) && found.add(name)
  const noteMember = (owner: string, member: string) => {
    const name = owner.replace(/^Readonly|Constructor$|Object$(?<=Iterator.*)/g, '')
    const table = javascript.builtins[name] ?? api[name]
    const inherited = /\d.*Array$/.test(name) ? javascript.builtins.TypedArray?.[member] : undefined
    note(`${name}.${member}`, table?.[member] ?? table?.[`${member}_static`] ?? inherited)
  }
  const visit = (node: ts.Node): void => {
    if (ts.isTypeNode(node) && !ts.isExpressionWithTypeArguments(node)) return
    const declaration = ts.isIdentifier(node) ? builtIn(node) : undefined
    if (ts.isIdentifier(node) && declaration !== undefined) {
      if (!ts.isTypeElement(declaration)) note(node.text, javascript.builtins[node.text] ?? api[node.text])
      const owner = ts.findAncestor(declaration.parent, (each) => 'name' in each && each.name !== undefined)
      if (owner !== undefined) noteMember(ts.getNameOfDeclaration(owner as ts.Declaration)?.getText() ?? '', node.text)
      // MDN lists the members of a mixin under each class that has them.
      if (ts.isPropertyAccessExpression(node.parent))
        noteMember(checker.getTypeAtLocation(node.parent.expression).getSymbol()?.name ?? '', node.text)
    }
    ts.forEachChild(node, visit)
  }
  for (const file of program.getSourceFiles()) if (!file.isDeclarationFile) visit(file)
  return [...found].sort()
}
