import type { ProgramView } from '../../admin/index.js'
import { formatBytes, formatCount } from '../../base/format.js'
import { shellWord } from '../../base/shell-word.js'

const LISTED_MAX = 40

export interface FileChange {
  kind: 'added' | 'changed' | 'removed'
  path: string
}

export function findChanges(from: ProgramView, to: ProgramView): FileChange[] {
  const old = new Map(from.files.map((file) => [file.path, file]))
  const changes: FileChange[] = []
  for (const { path, hash, executable, link } of to.files) {
    const before = old.get(path)
    if (before === undefined) changes.push({ kind: 'added', path })
    else if (before.hash !== hash || before.executable !== executable || before.link !== link)
      changes.push({ kind: 'changed', path })
    old.delete(path)
  }
  return [...changes, ...[...old.keys()].map((path) => ({ kind: 'removed' as const, path }))]
}

const formatCommand = ({ binary, args }: ProgramView): string => [binary, ...args].map(shellWord).join(' ')

function describeSettings(
  { settings: before = [] }: ProgramView,
  { settings = [] }: ProgramView
): [string, string[]][] {
  const lines = [
    ...settings.map((setting) => (before.includes(setting) ? setting : `${setting} (new)`)),
    ...before.filter((setting) => !settings.includes(setting)).map((setting) => `no longer ${setting}`)
  ]
  return lines.length === 0 ? [] : [['asks for', lines]]
}

/** Describes the step from one program to another, as fields for `printFields`. */
export function describeChanges(from: ProgramView, to: ProgramView): [string, string | string[]][] {
  const [before, after] = [formatCommand(from), formatCommand(to)]
  const lines = findChanges(from, to).map(({ kind, path }) => `${kind.padEnd(7)} ${path}`)
  const more = lines.length > LISTED_MAX ? [`and ${lines.length - LISTED_MAX} more: --dry-run --json lists all`] : []
  const bytes = to.files.reduce((sum, file) => sum + file.bytes, 0)
  return [
    ['command', before === after || from.binary === '' ? after : `${after} (was ${before})`],
    ...describeSettings(from, to),
    ['size', `${formatCount(to.files.length, 'file')}, ${formatBytes(bytes)}`],
    ['changes', lines.length === 0 ? 'no file differs' : [...lines.slice(0, LISTED_MAX), ...more]]
  ]
}
