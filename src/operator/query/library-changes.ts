/**
 * Compares what the contract libraries store beside the database: keys, jobs, uploads and the record of migrations.
 * protocols/key-value.md has the layout. Each comparison takes over the files that it explains.
 */
import fs from 'node:fs'
import { join } from 'node:path'
import { SCHEDULE_FOLDER } from '../../base/model/jobs.ts'
import { KeyFiles } from '../../sdk/node/key-files.ts'
import { Store } from '../../sdk/node/state.ts'
import { countMigrations } from '../../sdk/node/state-files.ts'
import { Tree } from '../../sdk/node/tree.ts'
import { checkLinks, locate } from './state-paths.ts'
import type { Counts, Side } from './table-pair.ts'

export interface FileChange {
  path: string
  kind: keyof Counts
}

/**
 * `job runs` are repeating jobs that were due, and have only moved on to a later time. `job notes` are the failures and
 * pauses of jobs. `files` stands for all that nothing else explains.
 */
export interface ItemChanges extends Counts {
  of: 'keys' | 'jobs' | 'job runs' | 'job notes' | 'uploads' | 'files'
  /** The first of those that are changed or deleted, or else of the added files. */
  examples: string[]
}

/** `added` steps have run. For others, the record is altered, as by a step that accepts edits. */
export interface MigrationChanges extends Counts {
  of: 'migrations'
  /** How many had run before. */
  done: number
  /** Each new step that has the checksum of one that had run, by their numbers. */
  repeats: { step: number; of: number }[]
}

const HOME = process.cwd()
const EXAMPLES_MAX = 3

/** The readers of this folder, and those of the contract library, find a state by the working directory. */
export function within<T>(side: Side, read: () => T): T {
  process.chdir(join(HOME, side))
  return read()
}

export function tally(of: ItemChanges['of'], changes: Iterable<FileChange>): ItemChanges[] {
  const counts = { added: 0, changed: 0, deleted: 0 }
  const examples: string[] = []
  const added: string[] = []
  for (const { path, kind } of changes) {
    counts[kind]++
    const list = kind === 'added' ? added : examples
    if (list.length < EXAMPLES_MAX) list.push(path)
  }
  if (of === 'files' && examples.length === 0) examples.push(...added)
  return counts.added + counts.changed + counts.deleted === 0 ? [] : [{ of, ...counts, examples }]
}

/** Merges two lists that ascend by the bytes of their keys, so that no store has to fit into memory. */
function* compareStores(folder: string, prefix = ''): Generator<FileChange & { values?: [string, string] }> {
  const follow = (side: Side) => {
    const entries = within(side, () => {
      for (const each of ['kv', folder]) checkLinks(each)
      const cache = folder === SCHEDULE_FOLDER ? { keyFiles: new KeyFiles([]) } : {}
      return new Store(new Tree(`state/${folder}`), true, () => {}, cache).stored(prefix)
    })
    return (): [key: string, bytes: string] | undefined => within(side, () => entries.next().value)
  }
  const nextOld = follow('before')
  const nextNew = follow('after')
  let old = nextOld()
  let now = nextNew()
  while (old !== undefined || now !== undefined) {
    const order = old && now ? Buffer.compare(Buffer.from(old[0]), Buffer.from(now[0])) : old ? -1 : 1
    if (old && order < 0) yield { path: old[0], kind: 'deleted' }
    else if (now && order > 0) yield { path: now[0], kind: 'added' }
    else if (old && now && old[1] !== now[1]) yield { path: old[0], kind: 'changed', values: [old[1], now[1]] }
    if (order <= 0) old = nextOld()
    if (order >= 0) now = nextNew()
  }
}

/** Takes a job's `[time, every, due]` before and after. */
function hasOnlyRun(values: [string, string]): boolean {
  const [[time, every, due], [next, interval, nextDue]] = values.map((text) => JSON.parse(text))
  const now = Date.now() / 1000
  const isNextTurn = next > time && (next - time) % every === 0 && next <= now + every && nextDue <= now + every
  return due <= now && interval === every && isNextTurn
}

function compareJobs(): ItemChanges[] {
  const names = new Set<string>()
  const runs: FileChange[] = []
  function* jobs(): Generator<FileChange> {
    for (const { path, kind, values } of compareStores(SCHEDULE_FOLDER, 'job/')) {
      const change = { path: path.slice('job/'.length), kind }
      names.add(change.path)
      if (values !== undefined && hasOnlyRun(values)) runs.push(change)
      else yield change
    }
  }
  function* notes(): Generator<FileChange> {
    for (const change of compareStores(SCHEDULE_FOLDER))
      if (!names.has(/^(?:job|skip-missed|due\/\d+)\/(.*)/.exec(change.path)?.[1] ?? '')) yield change
  }
  return [...tally('jobs', jobs()), ...tally('job runs', runs), ...tally('job notes', notes())]
}

/** An upload has a file for each block, and one that describes it. */
function compareUploads(files: FileChange[]): ItemChanges[] {
  const kinds = new Map<string, FileChange['kind']>()
  for (const { path, kind } of files) {
    const [id = '', ending] = path.slice('hp-files/xx/'.length).split('.')
    kinds.set(id, ending === 'json' ? kind : (kinds.get(id) ?? 'changed'))
  }
  return tally(
    'uploads',
    Array.from(kinds, ([path, kind]) => ({ path, kind }))
  )
}

function compareMigrations(): MigrationChanges[] {
  const readLines = (name: string) => {
    const path = locate(name)
    return path ? fs.readFileSync(path, 'latin1').split('\n').slice(0, -1) : []
  }
  const read = (side: Side) =>
    within(side, () => {
      // This throws if a link leads out of the state.
      locate('migrations.count')
      return { count: countMigrations(), sums: readLines('migrations.sums') }
    })
  const [old, now] = [read('before'), read('after')]
  // The steps that one function has made share a checksum, but their fingerprints may tell them apart.
  const fingerprints = within('after', () => readLines('migrations.fingerprints'))
  const repeats = now.sums.flatMap((sum, at) => {
    const isAlike = (other: number) => fingerprints[at] === undefined || fingerprints[at] === fingerprints[other]
    const of = old.sums.findLastIndex((each, other) => each === sum && isAlike(other)) + 1
    return at >= old.count && of > 0 && sum !== '-' ? { step: at + 1, of } : []
  })
  const added = Math.max(now.count - old.count, 0)
  const deleted = Math.max(old.count - now.count, 0)
  const changed = old.sums.filter((sum, at) => at < now.count && sum !== now.sums[at]).length
  return added + changed + deleted === 0
    ? []
    : [{ of: 'migrations', added, changed, deleted, done: old.count, repeats }]
}

/** A program without a library may keep other files in these folders, which must then be counted as such. */
export const LIBRARY_STORES: {
  name: string
  owns: RegExp
  compare(files: FileChange[]): (ItemChanges | MigrationChanges)[]
}[] = [
  {
    name: 'the migrations',
    owns: /^migrations\.(count|sums|fingerprints|earlier|tokens)$/,
    compare: compareMigrations
  },
  {
    name: 'the keys',
    owns: /^(kv\.tree(\/(root|\d+)|\.purge)|kv\/([^/]*\.json)?)$/,
    compare: () => tally('keys', compareStores('kv.tree'))
  },
  { name: 'the jobs', owns: /^hp-jobs(\/(root|\d+)|\.purge)$/, compare: compareJobs },
  { name: 'the uploads', owns: /^hp-files\/[0-9a-f]{2}\/[0-9a-f]+\.(json|\d+)$/, compare: compareUploads }
]
