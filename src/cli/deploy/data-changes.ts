/** Prints what the program of a dry run has done to the data. */

import { describeDataChange, needsBackup } from '../../base/util/data-change-words.ts'
import { DEFAULT_DATABASE } from '../../operator/admin-api/query.ts'
import type { DataChange } from '../debug/count-changes.ts'
import { printable, printLine, printNote } from '../terminal/output.ts'
import { formatTable } from '../terminal/table.ts'

type Counted = Exclude<DataChange, { of: 'unknown' }>

function nameOf(change: Counted): string {
  if (!('database' in change)) return change.of === 'files' ? 'other files' : change.of
  const name = change.of === 'table' ? `table ${change.table}` : change.name
  return `${name}${change.database === DEFAULT_DATABASE ? '' : ` of ${change.database}`}`
}

export function printDataChanges(changes: DataChange[]): void {
  const counted = changes.filter((change) => change.of !== 'unknown')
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
  if (changes.every(({ of }) => of === 'migrations'))
    printLine('It changes no data: databases, keys, jobs and files are as before.')
  for (const change of changes)
    if (change.of === 'unknown') printLine(printable(`Not counted: ${change.name} (${change.reason}).`))
  if (counted.some(needsBackup))
    printNote(
      'warning: rolling back to the old program will not restore what is changed or deleted: make a backup first'
    )
}
