import type { Hash, Ledger } from '../../model/index.js'
import { type DirNode, rootOf, type StateStore } from '../../state/index.js'
import type { Run } from './run.js'

/** A place in the chain. A state at this place includes the executions of all ledgers up to this number and time. */
export interface Position {
  seq: number
  timeMs: number
}

/** An agreed state, with what a contract needs to run on it. */
export interface StateVersion extends Position {
  root: Hash
  tree: DirNode
  configHash: Hash
  /** The newest ledger when this state became known as agreed. */
  ledger: { seq: number; lcl: Hash; timeMs: number }
}

/** The newest state that is both agreed and on this node's disk. Attestations can put it ahead of the last commit. */
export class AgreedState {
  onChange: () => void = () => {}
  /** For the reads that wait for a ledger before they may ask for a replica. */
  onAdvance: () => void = () => {}
  readonly #state: StateStore
  #current: StateVersion | null = null

  constructor(state: StateStore) {
    this.#state = state
  }

  /** Null until the executor has found its place. */
  get current(): StateVersion | null {
    return this.#current
  }

  /** The state on which `next` builds is committed. */
  committed(next: Ledger): void {
    const { seq, timeMs, result } = next.header
    if (this.#state.committedRoot !== result.stateRoot) return
    // Ledger times rise strictly, from 0 at the genesis.
    this.#set(next, { seq: seq - 1, timeMs: Math.max(0, timeMs - 1) }, result.stateRoot, this.#state.committedTree)
  }

  /** The next ledger will agree on this run, whose files lie in the state directory. */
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
