import { foldersOf, groups, layers, namesOf, type Part, parts } from './folders.cjs'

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

function tablesOfGroups(): string {
  const grouped = Object.values(groups).flatMap(namesOf)
  const misplaced = parts.find(({ name }) => grouped.filter((other) => other === name).length !== 1)
  if (misplaced !== undefined) throw new Error(`scripts/folders.cjs must have src/${misplaced.name} in one group`)
  const tables = Object.entries(groups).map(([heading, names]) => {
    const members = parts.filter(({ name }) => namesOf(names).includes(name))
    const rows = members.map((row) => [`\`src/${row.name}\``, row.job, showImports(row)])
    return `### ${heading}\n\n${table(['Folder', 'Contents', 'Imports'], rows)}`
  })
  return tables.join('\n')
}

function tableOf(part: string): string {
  if (part === '') return tablesOfGroups()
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
