/**
 * Recognises the contract libraries and adapters of earlier releases, of which each program carries its own copy.
 *
 * Old copies state no version, so they are identified by their string constants, which survive bundlers, minifiers and
 * compilers. Later copies state it: see scripts/state-versions.mjs. Budgets depend on `runsAs`, so nodes of different
 * releases must come to the same result for every file.
 */

export interface KnownFault {
  /** If this is set, only the file at this path can have the fault. */
  path?: string
  /** What the file is, and what goes wrong. */
  effect: string
  /** What to do before the next deploy, if that alone does not replace the file. */
  remedy?: string
  /**
   * If this is set, the fault affects only a key-value store whose root file begins with this text, but then for
   * certain. Such a deploy is refused.
   */
  cannotRead?: string
}

export interface OldLibrary {
  /** A copy has all of these texts. */
  marks: string[]
  /** A copy has none of these texts, such as one that a fix has added. */
  lacks?: string[]
  /** The edition (edition.ts), or release whose defaults apply, as which a node runs the program. The first row that fits decides. */
  runsAs?: '0.4' | '0.5'
  /** The edition that a project keeps when its library is renewed. The first row that fits decides. */
  renewsAs?: '0.3' | '0.4'
  fault?: KnownFault
}

/** Every contract library since release 0.3 has this text. */
export const STORE = 'kv.tree'
const REPLACE_LIBRARY = 'run `hp-p2p init . --libraries` in its project'
const READS_LOG_BY_INDEX = 'does not hold what SQLite has committed'
/** Identifies an adapter. It contains parts of the library, but does not use the key-value store. */
const ADAPTER = 'hp-adapter-'

const ADAPTER_VERSION = 'hp-p2p adapter, version '

export const OLD_LIBRARIES: OldLibrary[] = [
  { marks: [STORE, 'hp-jobs'], runsAs: '0.5' },
  // The library of release 0.3 differs from that of 0.4 in nothing that a node does.
  { marks: [STORE], runsAs: '0.4' },
  { marks: ['the message is not UTF-8'], renewsAs: '0.4' },
  { marks: ['the message is not JSON'], renewsAs: '0.3' },
  {
    marks: [READS_LOG_BY_INDEX, ADAPTER],
    lacks: [ADAPTER_VERSION],
    fault: {
      path: 'bin/hp-adapter.mjs',
      effect:
        'the adapter of release 0.4, which can lose answered writes and corrupt an SQLite database in WAL mode if a web server has several connections to it, as a pool has',
      remedy:
        'check each such database in a restored backup with `sqlite3 <file> "PRAGMA integrity_check"` (it cannot show rows that were lost without damage)'
    }
  },
  {
    marks: ['SQLite format 3', ADAPTER],
    lacks: [READS_LOG_BY_INDEX],
    fault: {
      effect:
        'the adapter of release 0.3, which can lose answered writes to a database in WAL mode on SQLite before 3.50.2'
    }
  },
  {
    marks: ['hp_request', 'wal_autocheckpoint'],
    lacks: [READS_LOG_BY_INDEX, ADAPTER],
    fault: {
      effect:
        'the contract library of release 0.3, which can lose answered writes to a ledger.db of 1 MiB or more on SQLite before 3.50.2',
      remedy: REPLACE_LIBRARY
    }
  },
  {
    marks: [STORE, 'is not of this library'],
    lacks: [ADAPTER],
    fault: {
      effect:
        'the contract library of release 0.3, which cannot read the store since a newer library has put a bigint or a Buffer into it',
      remedy: REPLACE_LIBRARY,
      cannotRead: 'kv2 '
    }
  },
  {
    marks: ['state/kv', 'a key must be text of at most 250 bytes'],
    // The package also holds the modules of today's Python library, and `state.py` does not name the tree.
    lacks: [STORE, 'cannot be read as JSON in UTF-8'],
    fault: {
      effect:
        'the contract library of release 0.2, which cannot read the values that a newer library has stored here, and overwrites them for good',
      remedy: REPLACE_LIBRARY,
      cannotRead: ''
    }
  }
]

/** The texts to look for in a file before `fits` is asked about these rows. */
export const textsOf = (rows: OldLibrary[]): string[] => [
  ...new Set(rows.flatMap(({ marks, lacks = [] }) => [...marks, ...lacks]))
]

export const fits = ({ marks, lacks = [] }: OldLibrary, has: (text: string) => boolean): boolean =>
  marks.every(has) && !lacks.some(has)
