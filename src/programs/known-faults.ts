/**
 * Recognises contract libraries and adapters of earlier releases that have known data-loss bugs. A program bundles its
 * own copy of them, so updating the node does not fix it. Operators are warned, and a deploy is refused if the copy
 * could not read the current state.
 *
 * Copies of release 0.4 and earlier state no version, so they are identified by their string constants, which survive
 * bundlers, minifiers and compilers. Later copies state their version: see scripts/state-versions.mjs.
 */

import fs from 'node:fs'
import { join, relative } from 'node:path'
import { findTexts, listFilesBelow } from '../base/file-texts.js'
import { shellWord } from '../base/shell-word.js'
import { errorCodeOf } from '../base/thrown.js'

export interface KnownFault {
  /** A faulty file has all of these texts. */
  marks: string[]
  /** A faulty file has none of these texts, such as one that was added by the fix. */
  lacks: string[]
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

const REPLACE_LIBRARY = 'run `hp-p2p init . --libraries` in its project'
const READS_LOG_BY_INDEX = 'does not hold what SQLite has committed'
/** Identifies an adapter. It contains parts of the library, but does not use the key-value store. */
const ADAPTER = 'hp-adapter-'

const ADAPTER_VERSION = 'hp-p2p adapter, version '

const KNOWN_FAULTS: KnownFault[] = [
  {
    marks: [READS_LOG_BY_INDEX, ADAPTER],
    lacks: [ADAPTER_VERSION],
    path: 'bin/hp-adapter.mjs',
    effect:
      'the adapter of release 0.4, which can lose answered writes and corrupt an SQLite database in WAL mode if a web server has several connections to it, as a pool has',
    remedy:
      'check each such database in a restored backup with `sqlite3 <file> "PRAGMA integrity_check"` (it cannot show rows that were lost without damage)'
  },
  {
    marks: ['SQLite format 3', ADAPTER],
    lacks: [READS_LOG_BY_INDEX],
    effect:
      'the adapter of release 0.3, which can lose answered writes to a database in WAL mode on SQLite before 3.50.2'
  },
  {
    marks: ['hp_request', 'wal_autocheckpoint'],
    lacks: [READS_LOG_BY_INDEX, ADAPTER],
    effect:
      'the contract library of release 0.3, which can lose answered writes to a ledger.db of 1 MiB or more on SQLite before 3.50.2',
    remedy: REPLACE_LIBRARY
  },
  {
    marks: ['kv.tree', 'is not of this library'],
    lacks: [ADAPTER],
    effect:
      'the contract library of release 0.3, which cannot read the store since a newer library has put a bigint or a Buffer into it',
    remedy: REPLACE_LIBRARY,
    cannotRead: 'kv2 '
  },
  {
    marks: ['state/kv', 'a key must be text of at most 250 bytes'],
    // The package also holds the modules of today's Python library, and `state.py` does not name the tree.
    lacks: ['kv.tree', 'cannot be read as JSON in UTF-8'],
    effect:
      'the contract library of release 0.2, which cannot read the values that a newer library has stored here, and overwrites them for good',
    remedy: REPLACE_LIBRARY,
    cannotRead: ''
  }
]

const TEXTS = [...new Set(KNOWN_FAULTS.flatMap(({ marks, lacks }) => [...marks, ...lacks]))]

export interface FaultyFile {
  /** As in a manifest, such as bin/hp_contract.py. */
  path: string
  fault: KnownFault
}

/** Returns the first file with each fault. `sourceOf` says where a file lies. */
export async function findFaults(paths: Iterable<string>, sourceOf: (path: string) => string): Promise<FaultyFile[]> {
  const faulty: FaultyFile[] = []
  for (const path of paths) {
    const texts = await findTexts(sourceOf(path), TEXTS)
    const has = (text: string) => texts.has(text)
    for (const fault of KNOWN_FAULTS.filter(({ marks, lacks }) => marks.every(has) && !lacks.some(has)))
      if ((fault.path ?? path) === path && !faulty.some((other) => other.fault === fault)) faulty.push({ path, fault })
  }
  return faulty
}

/** Examines the program in `root`/bin. */
export async function findFaultsBelow(root: string): Promise<FaultyFile[]> {
  const paths = (await listFilesBelow(join(root, 'bin'))).map((file) => relative(root, file))
  return await findFaults(paths.sort(), (path) => join(root, path))
}

export interface FaultReport {
  found: string
  remedy: string
  /** True if the program cannot read what this node's state holds. */
  isDestructive: boolean
}

/** The root of the libraries' store names its format: see protocols/key-value.md. */
function storeBeginsWith(dir: string, start: string): boolean {
  const root = join(dir, 'state/kv.tree/root')
  let fd: number
  try {
    // The contract may have left anything there, and opening a named pipe would block.
    fd = fs.openSync(root, fs.constants.O_RDONLY | fs.constants.O_NONBLOCK)
  } catch (error) {
    if (errorCodeOf(error) === 'ENOENT' || errorCodeOf(error) === 'ENOTDIR') return false
    throw error
  }
  try {
    const head = Buffer.alloc(start.length)
    return head.toString('latin1', 0, fs.readSync(fd, head, 0, head.length, 0)) === start
  } finally {
    fs.closeSync(fd)
  }
}

/** Describes the faults that can harm the node in `dir`. */
export function reportFaults(faulty: FaultyFile[], dir: string): FaultReport[] {
  return faulty
    .filter(({ fault }) => fault.cannotRead === undefined || storeBeginsWith(dir, fault.cannotRead))
    .map(({ path, fault }) => ({
      found: `the program's ${path} holds ${fault.effect}`,
      remedy: `${fault.remedy === undefined ? '' : `${fault.remedy}, and `}deploy the program anew with \`hp-p2p deploy ${shellWord(dir)} <project>\``,
      isDestructive: fault.cannotRead !== undefined
    }))
}

export const formatFault = ({ found, remedy }: FaultReport): string => `${found}: ${remedy}`

/** Says why the program must not be deployed to the node in `dir`, or returns null. */
export function checkKnownFaults(faulty: FaultyFile[], dir: string): string | null {
  const destructive = reportFaults(faulty, dir).find(({ isDestructive }) => isDestructive)
  return destructive === undefined ? null : `this deploy is unsafe, because ${formatFault(destructive)}`
}
