import { foldersOf, layers, type Part, parts } from './folders.cjs'

const GENERATED = /(<!-- Generated table of `src\/?([\w-]*)`.*?-->\n).*?(<!-- End of generated)/gs

function table(columns: string[], rows: string[][]): string {
  const lines = [columns, ...rows].map((cells) => `| ${cells.join(' | ')} |\n`)
  return lines.toSpliced(1, 0, `${'|---'.repeat(columns.length)}|\n`).join('')
}

function showImports({ imports, isPure, usesNodeJs }: Part): string {
  if (isPure) {
    const allowed = usesNodeJs ? [...imports, 'Node.js'] : imports
    return allowed.length === 0 ? 'nothing' : `only ${allowed.join(', ')}`
  }
  const whole = imports.filter((path) => !path.includes('/')).join(', ')
  const partly = new Set(imports.filter((path) => path.includes('/')).map((path) => path.split('/')[0]))
  return partly.size === 0 ? whole : `${whole}; a few files of ${[...partly].join(', ')}`
}

function tableOf(part: string): string {
  if (part === '') {
    const rows = parts.map((row) => [`\`src/${row.name}\``, row.job, showImports(row)])
    return table(['Folder', 'Contents', 'Imports'], rows)
  }
  const inner = layers[part]
  if (inner === undefined) throw new Error(`scripts/folders.cjs has no order for src/${part}`)
  const rows = foldersOf(inner).map((name) => [`\`src/${part}/${name}\``, inner.jobs[name] ?? ''])
  return table(['Folder', 'Job'], rows)
}

/** Returns docs/development/architecture.md with the current table of folders between each pair of markers. */
export function withFolderTables(page: string): string {
  const marked = [...page.matchAll(GENERATED)].map(([, , part]) => part)
  const missing = ['', ...Object.keys(layers)].find((part) => !marked.includes(part))
  if (missing !== undefined) throw new Error(`the page has no markers for the table of src/${missing}`)
  return page.replace(
    GENERATED,
    (_all, start: string, part: string, end: string) => `${start}\n${tableOf(part)}\n${end}`
  )
}
