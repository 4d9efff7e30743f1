/** Describes what a dry run has done to a table or other data, in the same words for the terminal and the console. */
import { formatCount } from './format.ts'

/** The fields of all kinds of `DataChange` in src/operator/query/changes.ts. */
export type ShownChange = {
  of: string
  droppedValues?: number[]
  renamedColumns?: { from: string; to: string }[]
  repeats?: { step: number; of: number }[]
} & Partial<
  Record<'table' | 'name' | 'schema' | 'reason' | 'renamedTo' | 'was' | 'is', string> &
    Record<'rows' | 'added' | 'changed' | 'deleted' | 'renumbered' | 'done', number> &
    Record<'changedColumns' | 'droppedColumns' | 'addedColumns' | 'examples', string[]> &
    Record<'isInternal' | 'isHarmless', true>
>

/** Whether something is gone that the old program had. Servers change their logs and caches in every run. */
export function needsBackup(change: ShownChange): boolean {
  const { of, changed = 0, deleted = 0, renumbered = 0, droppedColumns = [] } = change
  if (change.isInternal || change.isHarmless || ['migrations', 'job runs', 'job notes'].includes(of)) return false
  return (of === 'files' ? deleted : changed + deleted + renumbered + droppedColumns.length) > 0
}

function describeDefinition({ was, is }: ShownChange): string {
  const [before, after] = [was, is].map((text) => text?.replace(/[ \t]*\r?\n\s*/g, ' '))
  if (before === undefined) return `adds ${after}`
  return after === undefined ? `drops ${before}` : `was ${before}; is ${after}`
}

function describeMigrations({ done = 0, added = 0, changed, repeats = [] }: ShownChange): string {
  return [
    added === 0 ? [] : `runs ${added === 1 ? 'step' : `steps ${done + 1} to`} ${done + added}`,
    repeats.map(({ step, of }) => `step ${step} has the text of step ${of}, which has run before`),
    changed ? 'records steps anew' : []
  ]
    .flat()
    .join('; ')
}

export function describeDataChange(change: ShownChange): string {
  const { of, reason, schema = 'kept', rows, renamedTo, renumbered, droppedValues = [] } = change
  if (reason !== undefined) return `not counted: ${reason}`
  if (of === 'schema') return describeDefinition(change)
  if (of === 'migrations') return describeMigrations(change)
  if (schema !== 'kept') return `the table is ${schema}`
  const list = (title: string, names: string[] = []) => (names.length === 0 ? [] : `${title} ${names.join(', ')}`)
  const renamed = change.renamedColumns?.map(({ from, to }) => `${from} to ${to}`)
  const dropped = change.droppedColumns?.map(
    (name, at) => `${name} with ${formatCount(droppedValues[at] ?? 0, 'value')}`
  )
  return [
    change.isInternal ? "SQLite's own" : [],
    rows === undefined ? [] : `had ${formatCount(rows, 'row')}`,
    renamedTo === undefined ? [] : `is renamed to ${renamedTo}`,
    list('renames', renamed),
    list('changes', change.changedColumns),
    list('drops', dropped),
    list('adds', change.addedColumns),
    renumbered ? `gives ${formatCount(renumbered, 'row')} another rowid` : [],
    list('such as', change.examples)
  ]
    .flat()
    .join('; ')
}
