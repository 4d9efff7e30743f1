/** Describes what a dry run has done to a table or other data, in the same words for the terminal and the console. */
import { formatCount } from './format.js'

/** The fields of all kinds of `DataChange` in src/query/changes.ts. */
export type ShownChange = {
  of: string
  droppedValues?: number[]
  renamedColumns?: { from: string; to: string }[]
} & Partial<
  Record<'table' | 'name' | 'schema' | 'reason' | 'renamedTo', string> &
    Record<'rows' | 'added' | 'changed' | 'deleted', number> &
    Record<'changedColumns' | 'droppedColumns' | 'addedColumns' | 'examples', string[]>
>

export function describeDataChange(change: ShownChange): string {
  const { of, reason, schema = 'kept', rows, renamedTo, droppedValues = [] } = change
  if (reason !== undefined) return `not counted: ${reason}`
  if (of === 'schema') return change.deleted ? 'it is dropped' : 'it has another definition'
  if (schema !== 'kept') return `the table is ${schema}`
  const list = (title: string, names: string[] = []) => (names.length === 0 ? [] : `${title} ${names.join(', ')}`)
  const renamed = change.renamedColumns?.map(({ from, to }) => `${from} to ${to}`)
  const dropped = change.droppedColumns?.map(
    (name, at) => `${name} with ${formatCount(droppedValues[at] ?? 0, 'value')}`
  )
  return [
    rows === undefined ? [] : `had ${formatCount(rows, 'row')}`,
    renamedTo === undefined ? [] : `is renamed to ${renamedTo}`,
    list('renames', renamed),
    list('changes', change.changedColumns),
    list('drops', dropped),
    list('adds', change.addedColumns),
    list('such as', change.examples)
  ]
    .flat()
    .join('; ')
}
