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
const lazy = mutantIn('test/unit/state/preserve.test.ts')
const lists = mutantIn('test/unit/state/block-hashes.test.ts')
const HASHES = 'state/tree/block-hashes.ts'
const OWN_WRITES = 'state/scan/own-writes.ts'
const PAGES = 'state/snapshot/changed-bytes.ts'
const SNAPSHOT = 'state/snapshot/snapshot.ts'
const JOURNAL = 'state/snapshot/journal.ts'
const OVERLAY = 'state/snapshot/overlay.ts'
const LENDER = 'node/reads/snapshot-lender.ts'

/** Faults in reading only what the node has written, in the snapshot that lags, and in reads that run on the snapshot. */
export const PAGES_MUTANTS: UnitMutant[] = [
  scan('pages: an earlier writer is overlooked', OWN_WRITES, 'hasSameStat(last, file.before) && '),
  scan('pages: a later writer is overlooked', OWN_WRITES, ' && isSameStat(file.after, stat)'),
  scan('pages: a timestamp that may repeat is believed', OWN_WRITES, ' || !isTrusted(last)'),
  scan('pages: a file is settled within its own tick', OWN_WRITES, 'stat.ctimeNs < this', 'stat.ctimeNs <= this'),
  scan('pages: the old end is not hashed', 'state/scan/hash-file.ts', '[...written, ...resized]', 'written'),
  lists('pages: a list keeps its end when its file shrinks', HASHES, 'count > 0 && count < this.count', 'false'),
  lists('pages: a shared piece is overwritten', HASHES, 'pieces[place] === old', 'pieces[place] === undefined'),
  lists('pages: a first list is not hashed', HASHES, 'this.#above === undefined ? lists.keys() : '),
  lists('pages: a single block is forgotten', 'state/scan/hash-file.ts', 'blocksOf(base)', 'base.blocks'),
  scan(
    'pages: a state in doubt is not read again',
    'state/snapshot/state-directory.ts',
    'this.#partlyRead.add(name)',
    '{}'
  ),
  scan('pages: a commit skips an earlier scan', PAGES, ' || !sameNode(own.base, change.base)'),
  scan('pages: a commit takes a later write', SNAPSHOT, 'await checkAsScanned(changes, tracked, next.dir)'),
  scan(
    'pages: a patched file is copied whole',
    'state/snapshot/next-state.ts',
    'stageLargeFiles(others',
    'stageLargeFiles(changes'
  ),
  scan('pages: a page lands at the start of its block', 'state/snapshot/writer.ts', ' + (operation.offset ?? 0)'),
  lazy(
    'lag: a file changes before its commit is durable',
    SNAPSHOT,
    'await this.#journal.sync()\n      await this.ob',
    'await this.ob'
  ),
  lazy('lag: an unchanged result leaves a commit unsynced', SNAPSHOT, 'return await this.#journal.sync()', 'return'),
  lazy('lag: a held root is never written', SNAPSHOT, 'this.observer?.needs(this.root)', 'false'),
  lazy('lag: a stop drops the preserved result', SNAPSHOT, ' && this.#journal.preserved === undefined'),
  lazy('lag: a start removes the prepared files', SNAPSHOT, 'clearScratch(prepared)', 'clearScratch()'),
  lazy('lag: an altered file is patched unseen', SNAPSHOT, 'of altered) this.suspect(path)', 'of altered) void path'),
  lazy('lag: a lost mark is not written again', JOURNAL, 'if (mark?.isLost)', 'if (false)'),
  lazy('lag: what was cut off comes back', OVERLAY, 'Math.min(file.keptBytes, size)', 'size'),
  lazy('lag: overlapping writes are compared one by one', PAGES, 'if (!overlaps) '),
  mutantIn('test/unit/node/execution-records.test.ts')(
    'lag: a result is resumed without its state on disk',
    'node/execution/resume.ts',
    'await state.preserve()'
  ),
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
  read('pages: a snapshot that lags is lent', LENDER, 'rootOf(state.writtenTree) !== version.root', 'false'),
  read(
    'pages: a read that can write gets the snapshot',
    'node/reads/replica-pool.ts',
    'if (this.#options.isWritable) return'
  )
]
