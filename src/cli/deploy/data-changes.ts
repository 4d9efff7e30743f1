/** Prints what the program of a dry run has done to the rows, keys and files of the state. */
import { DEFAULT_DATABASE } from '../../admin/query.js'
import { describeDataChange } from '../../base/data-change-words.js'
import type { DataChange } from '../../debug/count-changes.js'
import { printable, printLine, printNote } from '../terminal/output.js'
import { formatTable } from '../terminal/table.js'

type Counted = Exclude<DataChange, { of: 'unknown' }>

function nameOf(change: Counted): string {
  if (!('database' in change)) return change.of === 'keys' ? 'keys' : 'other files'
  const name = change.of === 'table' ? `table ${change.table}` : change.name
  return `${name}${change.database === DEFAULT_DATABASE ? '' : ` of ${change.database}`}`
}

export function printDataChanges(changes: DataChange[]): void {
  const counted = changes.filter((change) => change.of !== 'unknown')
  if (changes.length === 0) printLine('It adds, changes and deletes no row, key or other file.')
  if (counted.length > 0) {
    const counts = (['added', 'changed', 'deleted'] as const).map((title) => ({
      title,
      value: (change: Counted) => String(change[title])
    }))
    const columns = [
      { title: 'data', value: nameOf },
      ...counts,
      { title: 'details', value: describeDataChange, wraps: true }
    ]
    printLine(`\n${formatTable(counted, columns)}\n`)
  }
  for (const change of changes)
    if (change.of === 'unknown') printLine(printable(`Not counted: ${change.name} (${change.reason}).`))
  if (counted.some(({ of, changed, deleted }) => of !== 'files' && changed + deleted > 0))
    printNote(
      'warning: going back to the old program will not bring back what is changed or deleted: make a backup first'
    )
}
