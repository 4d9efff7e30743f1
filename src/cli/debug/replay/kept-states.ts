/**
 * Finds a state from which `hp-p2p replay` can start, and loads it into the scratch directory. The candidates are the
 * node's checkpoints, its latest snapshot, the states to which its undo log leads, the empty state,
 * and a folder that the operator names.
 */
import { realpath } from 'node:fs/promises'
import { join } from 'node:path'
import type { Hash } from '../../../base/model/index.ts'
import { contractPaths } from '../../../config/index.ts'
import type { AgreedContent } from '../../../storage/compare/index.ts'
import { EMPTY_ROOT, hashState, listCheckpoints, listUndoRecords } from '../../../storage/state/index.ts'
import { AuditError } from '../errors.ts'
import type { DirectoryCopy } from './copy.ts'
import type { LedgerSource } from './ledgers.ts'

const snapshotOf = (dir: string): string => join(contractPaths(dir).snapshot, 'snapshot')

/** No candidate is used unless its files hash to the agreed root. */
export class KeptStates {
  readonly #source: LedgerSource
  readonly #copy: DirectoryCopy
  /** Directories by the ledger that ran on them, or by their root. */
  readonly #dirs = new Map<number | Hash, string>()
  /** Ledgers at which a pass has started. Their states may be known only by their roots. */
  readonly #started = new Set<number>()
  /** Ledgers to which the undo log leads. Each try costs a whole copy, so only those next to a wanted start are here. */
  readonly #recent = new Set<number>()

  private constructor(source: LedgerSource, copy: DirectoryCopy) {
    this.#source = source
    this.#copy = copy
  }

  static async find(source: LedgerSource, copy: DirectoryCopy): Promise<KeptStates> {
    const { dir } = copy.config
    const states = new KeptStates(source, copy)
    for (const { seq, path } of await listCheckpoints(dir)) {
      if (seq >= source.first && seq <= source.tip) states.#dirs.set(seq, path)
    }
    states.#dirs.set(await source.rootAt(source.tip), snapshotOf(dir))
    return states
  }

  /** Adds a folder that the operator has kept, as the state of ledger `seq`. */
  async add(folder: string, seq: number): Promise<void> {
    const { root } = await hashState(folder)
    const wanted = await this.#source.rootAt(seq)
    if (root !== wanted) throw new AuditError(`${folder} has the root ${root}, but ledger ${seq} ran on ${wanted}`)
    this.#dirs.set(root, await realpath(folder))
  }

  /** Restores the nearest state at or before ledger `from`, or the oldest of all. Returns its ledger. */
  async start(from: number | undefined, to: number): Promise<number> {
    const records = from === undefined ? [] : await listUndoRecords(this.#copy.config.dir)
    const recent = records.findLast(({ seq }) => seq >= this.#source.first && seq <= (from ?? 0))
    if (recent !== undefined) this.#recent.add(recent.seq)
    // A record names the last ledger that ran on a state, so a later one may lead to this ledger's too.
    if (from !== undefined) this.#recent.add(from)
    const seqs = this.#listLedgers()
    const usable = seqs.filter((seq) => seq <= (from ?? to))
    for (const seq of new Set(from === undefined ? usable : [from, ...usable.reverse()])) {
      if (!(await this.reach(seq, await this.#source.rootAt(seq)))) continue
      this.#started.add(seq)
      return seq
    }
    const later = seqs.find((seq) => seq > (from ?? to))
    const reach = later === undefined ? '' : `; a replay can start at ledger ${later}`
    throw new AuditError(
      `no intact state of ledger ${from ?? to} or an earlier one is kept here${reach}: ` +
        '--state takes a copy that you have, and `historystate` in hp.cfg keeps more from now on'
    )
  }

  /** Restores the nearest state before ledger `seq`. Returns its ledger, or null if there is none. */
  async startBefore(seq: number): Promise<number | null> {
    const seqs = this.#listLedgers()
    for (const earlier of seqs.filter((each) => each < seq).reverse()) {
      this.#copy.root = null
      if (await this.reach(earlier, await this.#source.rootAt(earlier))) return earlier
    }
    return null
  }

  /**
   * Brings the copy to the state on which ledger `seq` ran. Returns false if it has another state and that one is not
   * kept.
   */
  async reach(seq: number, root: Hash): Promise<boolean> {
    if (this.#copy.root === root) return true
    if (root === EMPTY_ROOT) return await this.#copy.restore(null, root)
    for (const key of [seq, root]) {
      const dir = this.#dirs.get(key)
      if (dir !== undefined && (await this.#copy.restore(dir, root))) return true
      this.#dirs.delete(key)
    }
    if (this.#recent.has(seq) && (await this.#copy.restore(snapshotOf(this.#copy.config.dir), root, seq))) return true
    this.#recent.delete(seq)
    return false
  }

  /** Returns the files on which ledger `seq` ran, if they are kept. */
  async read(seq: number, root: Hash): Promise<AgreedContent['state']> {
    const dir = this.#dirs.get(seq) ?? this.#dirs.get(root)
    if (dir === undefined) return null
    const found = await hashState(dir).catch(() => null)
    return found?.root === root ? { dir, after: found.tree } : null
  }

  /** The ledgers whose states may be kept, oldest first. */
  #listLedgers(): number[] {
    const checkpoints = [...this.#dirs.keys()].filter((key) => typeof key === 'number')
    return [...new Set([this.#source.first, ...checkpoints, ...this.#recent, ...this.#started])].sort((a, b) => a - b)
  }
}
