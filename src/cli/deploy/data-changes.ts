/** Prints what the program of a dry run has done to the rows, keys and files of the state. */
import { DEFAULT_DATABASE } from '../../admin/query.js'
import { formatCount } from '../../base/format.js'
import type { DataChange } from '../../debug/count-changes.js'
import { printable, printLine, printNote } from '../terminal/output.js'
import { formatTable } from '../terminal/table.js'

type Counted = Exclude<DataChange, { of: 'unknown' }>

function nameOf(change: Counted): string {
  if (change.of !== 'table') return change.of === 'keys' ? 'keys' : 'other files'
  return `table ${change.table}${change.database === DEFAULT_DATABASE ? '' : ` of ${change.database}`}`
}

function detailsOf(change: Counted): string {
  const list = (title: string, names: string[]) => (names.length === 0 ? [] : `${title} ${names.join(', ')}`)
  if (change.of !== 'table') return [list('such as', change.examples)].flat().join()
  if (change.schema !== 'kept') return `the table is ${change.schema}`
  return [
    `had ${formatCount(change.rows, 'row')}`,
    list('changes', change.changedColumns),
    list('drops', change.droppedColumns),
    list('adds', change.addedColumns)
  ]
    .flat()
    .join('; ')
}

export function printDataChanges(changes: DataChange[]): void {
  const counted = changes.filter((change) => change.of !== 'unknown')
  if (changes.length === 0) printLine('It adds, changes and deletes no row, key or other file.')
  if (counted.length > 0) {
    const counts = (['added', 'changed', 'deleted'] as const).map((title) => ({
      title,
      value: (change: Counted) => String(change[title])
    }))
    const columns = [{ title: 'data', value: nameOf }, ...counts, { title: 'details', value: detailsOf, wraps: true }]
    printLine(`\n${formatTable(counted, columns)}\n`)
  }
  for (const change of changes)
    if (change.of === 'unknown') printLine(printable(`Not counted: ${change.name} (${change.reason}).`))
  if (counted.some(({ of, changed, deleted }) => of !== 'files' && changed + deleted > 0))
    printNote(
      'warning: going back to the old program will not bring back what is changed or deleted: make a backup first'
    )
}
