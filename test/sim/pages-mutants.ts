import type { UnitMutant } from './unit-mutants.js'

const mutantIn =
  (test: string) =>
  (name: string, file: string, from: string, to = ''): UnitMutant => ({
    name,
    replacements: [{ file, from, to }],
    test
  })

const scan = mutantIn('test/unit/state/own-writes.test.ts')
const frame = mutantIn('test/unit/contract/writes.test.ts')
const read = mutantIn('test/unit/node/snapshot-reads.test.ts')
const OWN_WRITES = 'state/scan/own-writes.ts'
const PAGES = 'state/snapshot/changed-pages.ts'
const LENDER = 'node/reads/snapshot-lender.ts'

/** Faults in reading only what the node has written, and in reads that run on the snapshot. */
export const PAGES_MUTANTS: UnitMutant[] = [
  scan('pages: an earlier writer is overlooked', OWN_WRITES, 'hasSameStat(last, file.before) && '),
  scan('pages: a later writer is overlooked', OWN_WRITES, ' && isSameStat(file.after, stat)'),
  scan('pages: a timestamp that may repeat is believed', OWN_WRITES, ' || !isTrusted(last)'),
  scan('pages: a file is settled within its own tick', OWN_WRITES, 'stat.ctimeNs < this', 'stat.ctimeNs <= this'),
  scan('pages: the old end is not hashed', 'state/scan/hash-file.ts', '[...written, ...resized]', 'written'),
  scan('pages: a state in doubt is not read again', 'state/store.ts', 'this.#partlyRead.add(name)', '{}'),
  scan('pages: a commit skips an earlier scan', PAGES, ' || !sameNode(known.base, change.base)'),
  scan(
    'pages: a commit takes a later write',
    PAGES,
    '!isSameStat(file.after, fs.fstatSync(fd, { bigint: true }))',
    'false'
  ),
  scan(
    'pages: a patched file is copied whole',
    'state/snapshot/snapshot.ts',
    'stageLargeFiles(others',
    'stageLargeFiles(changes'
  ),
  scan('pages: a page lands at the start of its block', 'state/snapshot/writer.ts', ' + (operation.offset ?? 0)'),
  frame('pages: a symlink to a file is followed', 'system/file-writes.ts', 'O_WRONLY | O_NOFOLLOW', 'O_WRONLY'),
  frame('pages: a linked state is followed', 'system/file-writes.ts', 'O_DIRECTORY | O_NOFOLLOW', 'O_DIRECTORY'),
  frame('pages: a hard link is written', 'system/file-writes.ts', ' || before.nlink !== 1n'),
  frame(
    'pages: a read may write',
    'contract/resident/frames.ts',
    'if (this.#onParty === null) throw',
    'if (false) throw'
  ),
  frame(
    'pages: a failed execution writes',
    'contract/resident/run.ts',
    '!last.isDone || supervisor.failure !== null) return',
    'false) return'
  ),
  read('pages: an overtaken read counts', LENDER, 'state.snapshotRevision !== revision\n', 'false\n'),
  read('pages: an overtaken program serves on', LENDER, '(this.#revision ?? revision) !== revision || '),
  read('pages: a snapshot that lags is lent', LENDER, ' || state.committedRoot !== version.root'),
  read(
    'pages: a read that can write gets the snapshot',
    'node/reads/replica-pool.ts',
    'if (this.#options.isWritable) return'
  )
]
