/**
 * A program carries its own copy of a contract library or adapter, so updating a node does not mend it. This recognises
 * faulty copies by their string constants, which survive bundlers, minifiers and compilers.
 */
import fs from 'node:fs'
import { open, readdir, stat } from 'node:fs/promises'
import { join, relative } from 'node:path'
import { shellWord } from '../../base/shell-word.js'
import { errorCodeOf } from '../../base/thrown.js'

export interface KnownFault {
  /** A faulty file has all of these texts, and lacks the one that the mend has brought. */
  marks: string[]
  mended: string
  /** What the file is, and what goes wrong. */
  effect: string
  /** What to do before the next deploy, if that alone does not replace the file. */
  remedy?: string
  /** If this is set, the fault harms only a state with this file, but then for certain. Such a deploy is refused. */
  destroys?: string
}

const REPLACE_LIBRARY = 'run `hp-p2p init . --libraries` in its project'
const READS_LOG_BY_INDEX = 'does not hold what SQLite has committed'

/** The first entry that fits a file counts. The adapter holds the library too, so it comes first. */
const KNOWN_FAULTS: KnownFault[] = [
  {
    marks: ['SQLite format 3', 'hp_request', 'hp-adapter'],
    mended: READS_LOG_BY_INDEX,
    effect:
      'the adapter of release 0.3, which can lose answered writes to a database in WAL mode on SQLite before 3.50.2'
  },
  {
    marks: ['hp_request', 'wal_autocheckpoint'],
    mended: READS_LOG_BY_INDEX,
    effect:
      'the contract library of release 0.3, which can lose answered writes to a ledger.db of 1 MiB or more on SQLite before 3.50.2',
    remedy: REPLACE_LIBRARY
  },
  {
    marks: ['state/kv', 'a key must be text of at most 250 bytes'],
    mended: 'kv.tree',
    effect:
      'the contract library of release 0.2, which cannot read the values that a newer library has stored here, and overwrites them for good',
    remedy: REPLACE_LIBRARY,
    destroys: 'kv.tree/root'
  }
]

const TEXTS = [...new Set(KNOWN_FAULTS.flatMap(({ marks, mended }) => [...marks, mended]))]
const OVERLAP_BYTES = Math.max(...TEXTS.map(({ length }) => length))
const PIECE_BYTES = 1024 * 1024

export interface FaultyFile {
  /** As in a manifest, such as bin/hp_contract.py. */
  path: string
  fault: KnownFault
}

/** A switch of programs removes files, and a link may lead nowhere. Any other error is passed on. */
function ignoreGone(error: unknown): null {
  if (errorCodeOf(error) === 'ENOENT' || errorCodeOf(error) === 'ELOOP') return null
  throw error
}

async function findTexts(file: string, buffer: Buffer): Promise<Set<string>> {
  const found = new Set<string>()
  // Opening a named pipe would block.
  if ((await stat(file)).isFile() !== true) return found
  const handle = await open(file)
  try {
    for (let position = 0; ; position += PIECE_BYTES - OVERLAP_BYTES) {
      const { bytesRead } = await handle.read(buffer, 0, PIECE_BYTES, position)
      const piece = buffer.subarray(0, bytesRead)
      for (const text of TEXTS) if (!found.has(text) && piece.includes(text)) found.add(text)
      if (bytesRead < PIECE_BYTES) return found
    }
  } finally {
    await handle.close()
  }
}

/** Returns the first file with each fault. `sourceOf` says where a file lies. */
export async function findFaults(paths: Iterable<string>, sourceOf: (path: string) => string): Promise<FaultyFile[]> {
  const faulty: FaultyFile[] = []
  const buffer = Buffer.allocUnsafe(PIECE_BYTES)
  for (const path of paths) {
    const texts = await findTexts(sourceOf(path), buffer).catch(ignoreGone)
    const fault = KNOWN_FAULTS.find(
      ({ marks, mended }) => marks.every((mark) => texts?.has(mark)) && !texts?.has(mended)
    )
    if (fault !== undefined && !faulty.some((other) => other.fault === fault)) faulty.push({ path, fault })
  }
  return faulty
}

async function listFiles(folder: string): Promise<string[]> {
  const files: string[][] = []
  for (const entry of (await readdir(folder, { withFileTypes: true }).catch(ignoreGone)) ?? []) {
    const path = join(folder, entry.name)
    // Python's cache may be older than the source that replaces it.
    if (entry.name !== '__pycache__') files.push(entry.isDirectory() ? await listFiles(path) : [path])
  }
  return files.flat()
}

/** Examines the program in `root`/bin. */
export async function findFaultsBelow(root: string): Promise<FaultyFile[]> {
  const paths = (await listFiles(join(root, 'bin'))).map((file) => relative(root, file))
  return await findFaults(paths.sort(), (path) => join(root, path))
}

export interface FaultReport {
  found: string
  remedy: string
  /** True if running the program destroys what this node's state holds. */
  isDestructive: boolean
}

/** Describes the faults that can harm the node in `dir`. */
export function reportFaults(faulty: FaultyFile[], dir: string): FaultReport[] {
  const isInState = (path: string) => fs.statSync(join(dir, 'state', path), { throwIfNoEntry: false }) !== undefined
  return faulty
    .filter(({ fault }) => fault.destroys === undefined || isInState(fault.destroys))
    .map(({ path, fault }) => ({
      found: `the program's ${path} holds ${fault.effect}`,
      remedy: `${fault.remedy === undefined ? '' : `${fault.remedy}, and `}deploy the program anew with \`hp-p2p deploy ${shellWord(dir)} <project>\``,
      isDestructive: fault.destroys !== undefined
    }))
}

export const formatFault = ({ found, remedy }: FaultReport): string => `${found}: ${remedy}`

/** Says why the program must not be deployed to the node in `dir`, or returns null. */
export function findFaultRefusal(faulty: FaultyFile[], dir: string): string | null {
  const destructive = reportFaults(faulty, dir).find(({ isDestructive }) => isDestructive)
  return destructive === undefined ? null : `this deploy would destroy data, because ${formatFault(destructive)}`
}
