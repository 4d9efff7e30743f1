/**
 * Tells the read service which version of the state it may use: the newest one that is both agreed and on this node's
 * disk. The executor updates it.
 *
 * That is usually the committed state. It can be one execution ahead, when the validators' attestations have made a
 * result certain before the next ledger records it. Users are answered at that moment, and their next read must see the
 * effect.
 */

import type { Hash, Ledger } from '../../../base/model/index.ts'
import { type DirNode, rootOf, type StateStore } from '../../../storage/state/index.ts'
import type { Position, StateVersion } from '../../api/data.ts'
import type { Run } from '../../run/run.ts'

export class AgreedState {
  onChange: () => void = () => {}
  /** Called together with `onChange`. It wakes the reads that wait for a given ledger before they ask for a replica. */
  onAdvance: () => void = () => {}
  readonly #state: StateStore
  #current: StateVersion | null = null

  constructor(state: StateStore) {
    this.#state = state
  }

  /** Null until the executor has matched the state on disk to a ledger. */
  get current(): StateVersion | null {
    return this.#current
  }

  /** Call this when the state on which `next` builds has been committed. */
  committed(next: Ledger): void {
    const { seq, timeMs, result } = next.header
    if (this.#state.committedRoot !== result.stateRoot) return
    // Ledger times rise strictly, from 0 at the genesis.
    this.#set(next, { seq: seq - 1, timeMs: Math.max(0, timeMs - 1) }, result.stateRoot, this.#state.committedTree)
  }

  /**
   * Call this when the next ledger is certain to agree on this run, whose uncommitted files are in the state directory.
   */
  certain({ ledger, result }: Run): void {
    const tree = this.#state.scannedTree
    // During a repair, the state directory passes through other states.
    if (tree === undefined || rootOf(tree) !== result.stateRoot) return
    // A state that comes with a new config is of use only when that config is in force.
    if (result.configHash !== ledger.header.result.configHash) return
    this.#set(ledger, ledger.header, result.stateRoot, tree)
  }

  #set({ hash, header }: Ledger, { seq, timeMs }: Position, root: Hash, tree: DirNode): void {
    const ledger = { seq: header.seq, lcl: hash, timeMs: header.timeMs }
    this.#current = { seq, timeMs, root, tree, configHash: header.result.configHash, ledger }
    this.onChange()
    this.onAdvance()
  }
}
