import type { UnitMutant } from './unit-mutants.js'

const mutantIn =
  (test: string) =>
  (name: string, file: string, from: string, to = ''): UnitMutant => ({
    name,
    replacements: [{ file, from, to }],
    test
  })

const format = mutantIn('test/unit/storage-format.test.ts')
const aside = mutantIn('test/unit/set-aside.test.ts')
const unreadable = mutantIn('test/unit/unreadable.test.ts')
const journal = mutantIn('test/unit/node/journal.test.ts')
const recover = mutantIn('test/unit/node/recover.test.ts')
const reclaim = mutantIn('test/unit/ledger/reclaimer.test.ts')

/** Faults in meeting other releases, in treating what cannot be read, and in freeing space. */
export const STORAGE_MUTANTS: UnitMutant[] = [
  unreadable(
    'unreadable: any error means absence',
    'base/files.ts',
    'if (isAbsence(error)) return null',
    'return null'
  ),
  unreadable('unreadable: a page is missing', 'node/http/page-files.ts', 'isAbsence(error) ||', 'true ||'),
  unreadable(
    'unreadable: a ledger is unknown',
    'ledger/records.ts',
    'if (indexed === null) throw',
    'if (indexed === null) return null\nif (false) throw'
  ),
  unreadable('unreadable: a path decides on damage', 'ledger/leveldb/db.ts', "reason.replaceAll(path, '')", 'reason'),
  unreadable('portable: writes go through /proc', 'system/file-writes.ts', 'usesLinux() ?', 'true ?'),
  journal(
    'unreadable: the last vote was never sent',
    'node/driver/journal.ts',
    '(isEndDamaged ? undefined :',
    '(false ? undefined :'
  ),
  journal('unreadable: a damaged length is a tear', 'node/driver/journal-format.ts', ' && !isWhole'),
  journal('unreadable: a hole is damage', 'node/driver/journal-format.ts', ' && !hasHole(buffer, offset, sectorEnd)'),
  recover('unreadable: hp.cfg names no recovery', 'backup/stores.ts', 'options.recoveriesError = error'),
  recover('unreadable: a recovery trusts a damaged journal', 'node/operator/offline/last-votes.ts', 'isEndDamaged || '),
  recover('recovery: the lock has no say', 'node/operator/offline/recovery-plan.ts', 'locked === null ?', 'true ?'),
  recover(
    'recovery: a state that nobody has',
    'node/operator/offline/recovery-plan.ts',
    'locked.stateRoot === own.stateRoot',
    'true'
  ),
  reclaim('reclaim: inputs keep their space', 'ledger/reclaimer.ts', 'if (isPrunedDue) {', 'if (false) {'),
  reclaim('reclaim: user lists keep their space', 'ledger/reclaimer.ts', 'if (areHashesDue) {', 'if (false) {'),
  reclaim('reclaim: a start does not look', 'ledger/store.ts', 'if (this.#pruning === null) this.#reclaimer?.wake()'),
  reclaim('reclaim: milestones are compacted for ever', 'ledger/reclaimer.ts', ' - this.#leftBytes'),
  mutantIn('test/unit/state/failed-sync.test.ts')(
    'snapshot of the state changed before its journal is on disk',
    'state/snapshot/journal.ts',
    'await this.#flush()\n      await this.#sync()',
    'await this.#flush()'
  ),
  format('format: a write leaves the old mark', 'ledger/store.ts', 'db.addToNextWrite(FORMAT_MARK)', '{}'),
  format(
    'format: a reader sets the mark',
    'ledger/store.ts',
    'db.addToNextWrite(FORMAT_MARK)',
    'await store.markFormat()'
  ),
  format(
    'format: the mark is not synced',
    'ledger/leveldb/db.ts',
    '[added, ...ops], { sync: true }',
    '[added, ...ops], options'
  ),
  format(
    'format: the file is marked before the database',
    'ledger/format-mark.ts',
    '  if ((await readFormatMark(db, table)) <',
    '  await writeFormatFile(dirname(db.path))\n  if ((await readFormatMark(db, table)) <'
  ),
  format('format: a newer database is opened to read its mark', 'ledger/store.ts', 'await checkFormatFile(path)'),
  format('format: a newer mark in the database passes', 'ledger/format-mark.ts', 'refuseNewer(db.path, format)'),
  format('format: a newer directory is locked', 'admin/lock.ts', '    await refuseNewerFormat(dir)\n'),
  format('format: devnet rewrites a newer network', 'cli/devnet/network.ts', 'await refuseNewerFormat(path)'),
  aside('aside: entries without a bound', 'base/set-aside.ts', 'index >= ENTRIES_MAX - 2 || '),
  aside('aside: bytes without a bound', 'base/set-aside.ts', ' || bytes > BYTES_MAX'),
  aside('aside: the first entry is displaced', 'base/set-aside.ts', 'numbers.slice(1)', 'numbers'),
  aside('aside: dropped ledgers are deleted', 'ledger/repair.ts', 'opsToCut(db, tip), why', '[], why'),
  aside(
    'aside: a repair goes on without its copy',
    'ledger/set-aside-values.ts',
    "throw new LedgerStoreError('io', message, { cause: error })"
  ),
  aside(
    'aside: a replaced ledger is overwritten',
    'ledger/store.ts',
    'this.db, ops, `Ledger ',
    'this.db, [], `Ledger '
  ),
  aside('aside: damaged outputs are overwritten', 'ledger/executions.ts', 'this.#db, ops, `', 'this.#db, [], `'),
  aside('aside: an execution record is overwritten', 'ledger/executions.ts', '[putOp(seq, record)], `', '[], `'),
  aside(
    'aside: unreadable approvals are overwritten',
    'node/governance/approvals.ts',
    'await store.setAsideMeta?.(name)'
  ),
  aside('aside: the genesis file is overwritten', 'ledger/genesis-file.ts', 'await exists(path)', 'false'),
  aside('aside: LevelDB deletes a damaged log', 'ledger/leveldb/db.ts', 'await keepDamagedLogs(path)'),
  aside(
    'aside: a damaged table is emptied in place',
    'ledger/leveldb/sstable-repair.ts',
    'await copyToLost(path, name)'
  ),
  mutantIn('test/unit/node/deploy/programs.test.ts')(
    'aside: a damaged program is deleted',
    'node/deploy/store.ts',
    "this.#aside.move('program',",
    'removeAll('
  ),
  aside('aside: the end of the journal is dropped', 'node/driver/journal.ts', 'length < bytes.length', 'false'),
  aside(
    'aside: a damaged peer store is destroyed',
    'network/peers/database.ts',
    "new SetAside(path, log).move('peers', path, why)",
    'ClassicLevel.destroy(path)'
  ),
  aside(
    'aside: the state’s journal is overwritten',
    'state/snapshot/snapshot.ts',
    'found === undefined && ',
    'false && '
  ),
  aside('aside: the state’s journal is cut', 'state/snapshot/snapshot.ts', 'journal.hasUnreadableRest', 'false'),
  aside(
    'aside: an unreadable file of the state is deleted',
    'state/scan/scanner.ts',
    'this.#options.onUnreadable?.(rel)'
  )
]
