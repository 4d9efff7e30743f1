/** Describes how a new program differs from the one in force, so that an operator sees what `deploy` would approve. */
import { isDeepStrictEqual } from 'node:util'
import { formatBytes, formatCount } from '../../base/util/format.ts'
import { shellWord } from '../../base/util/shell-word.ts'
import { isNeed } from '../../config/index.ts'
import { findDeployedBinary } from '../../governance/programs/command.ts'
import { PAGE_FOLDER } from '../../governance/programs/page.ts'
import type { ProgramView } from '../../operator/admin-api/index.ts'
import { hasHashedName } from '../../users/http/hashed-names.ts'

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

/**
 * Orders changes for a list that is cut after `most`. By name, installed packages would fill it and push out the author's
 * own files. Those lie outside node_modules, and mostly nearer to the top of bin/ than what pip has put there.
 */
export function ownFilesFirst(changes: FileChange[], most: number): FileChange[] {
  if (changes.length <= most) return changes
  const isPackage = ({ path }: FileChange) => Number(path.includes('/node_modules/'))
  const depthOf = ({ path }: FileChange) => path.split('/').length
  return changes.toSorted((a, b) => isPackage(a) - isPackage(b) || depthOf(a) - depthOf(b))
}

const formatCommand = ({ binary, args }: ProgramView): string => [binary, ...args].map(shellWord).join(' ')

async function describeCommand(from: ProgramView, to: ProgramView, original: string): Promise<string> {
  const before = formatCommand(from)
  const after = formatCommand(to)
  if (from.binary === '') return after
  // The original program's binary is known by its path, and a deployed one's by the name in its contract.json.
  const locate = (program: ProgramView) => findDeployedBinary(program, original)
  const isSame = isDeepStrictEqual(from.args, to.args) && (await locate(from)) === (await locate(to))
  return isSame ? after : `${after} (was ${before})`
}

/**
 * Lists the permissions that the program asks for ("needs") apart from its other settings, because the operator must
 * grant them.
 */
function describeSettings(from: ProgramView, to: ProgramView): [string, string[]][] {
  const describe = (label: string, isShown: (setting: string) => boolean): [string, string[]][] => {
    const before = (from.settings ?? []).filter(isShown)
    const after = (to.settings ?? []).filter(isShown)
    const lines = [
      ...after.map((setting) => (before.includes(setting) ? setting : `${setting} (new)`)),
      ...before.filter((setting) => !after.includes(setting)).map((setting) => `no longer ${setting}`)
    ]
    return lines.length === 0 ? [] : [[label, lines]]
  }
  return [...describe('runs with', (setting) => !isNeed(setting)), ...describe('asks for', isNeed)]
}

/** A page's file whose name looks hashed should never change, because browsers do not ask for it again. */
function describeStale(changes: FileChange[]): [string, string[]][] {
  const page = `bin/${PAGE_FOLDER}/`
  const paths = changes
    .filter(({ kind, path }) => kind === 'changed' && path.startsWith(page) && hasHashedName(path.slice(page.length)))
    .map(({ path }) => `public/${path.slice(page.length)}`)
  const remedy = 'these names look hashed, so browsers keep the old content for a year: rename the files'
  return paths.length === 0 ? [] : [['warning', [remedy, ...paths.slice(0, LISTED_MAX)]]]
}

/** Describes the step from one program to another, as fields for `printFields`. `original` starts the first program. */
export async function describeChanges(
  from: ProgramView,
  to: ProgramView,
  original = ''
): Promise<[string, string | string[]][]> {
  const changes = findChanges(from, to)
  const lines = ownFilesFirst(changes, LISTED_MAX).map(({ kind, path }) => `${kind.padEnd(7)} ${path}`)
  const more = lines.length > LISTED_MAX ? [`and ${lines.length - LISTED_MAX} more: --dry-run --json lists all`] : []
  const bytes = to.files.reduce((sum, file) => sum + file.bytes, 0)
  return [
    ['command', await describeCommand(from, to, original)],
    ...describeSettings(from, to),
    ['size', `${formatCount(to.files.length, 'file')}, ${formatBytes(bytes)}`],
    ['changes', lines.length === 0 ? 'no file differs' : [...lines.slice(0, LISTED_MAX), ...more]],
    ...describeStale(changes)
  ]
}
