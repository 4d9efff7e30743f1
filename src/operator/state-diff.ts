/**
 * The node's side of `hp-p2p state diff`: compares the contract's state on this node with a peer's, and lists the paths
 * that differ. Operators use it to find out where a contract is not deterministic.
 */

import type { Hash, PublicKey } from '../base/model/index.ts'
import { contractPaths } from '../config/index.ts'
import { RequestError, withDeadline } from '../network/index.ts'
import type { SharedLedgers } from '../storage/ledger/index.ts'
import { type DirNode, hashState, StateError } from '../storage/state/index.ts'
import { AdminError, type StateDiffView, type StateRootView } from './admin-api/index.ts'
import type { NodeView } from './node-view.ts'

/** This many of the newest ledgers are searched for a root. */
const LEDGERS_SEARCHED = 10_000
/** The number of differences and the length of each path are limited, to bound the answer. */
const DIFFERENCES_MAX = 1000
const PATH_SHOWN_MAX = 512
/** The timeout for fetching the differences. */
const DIFF_TIMEOUT_MS = 300_000

/** Finds the newest stored ledger whose agreed state has this root. */
export async function findStateRoot(ledgers: SharedLedgers, root: Hash): Promise<StateRootView> {
  const to = ledgers.tip().seq
  let from = to
  for (let seq = to; seq >= 0 && seq > to - LEDGERS_SEARCHED; seq--) {
    const header = await ledgers.header(seq)
    if (header === null) break
    from = seq
    if (header.result.stateRoot === root) return { root, ledger: seq, from, to }
  }
  return { root, ledger: null, from, to }
}

/** Compares this node's state with a peer's current state. Throws `AdminError` 'refused' with the reason. */
export async function compareStates(node: NodeView, peer: PublicKey, files = false): Promise<StateDiffView> {
  return await withDeadline(DIFF_TIMEOUT_MS, node.signal, async (signal) => {
    try {
      const local = files ? (await hashState(contractPaths(node.config.dir).state)).tree : agreedTree(node)
      const diff = await node.engine.diffState(peer, local, { maxDifferences: DIFFERENCES_MAX, signal })
      const { localRoot, remoteRoot, isEqual, differences, total, fetchedBytes } = diff
      return {
        peer,
        compared: files ? 'files' : 'agreed',
        local: await findStateRoot(node.ledgers, localRoot),
        remote: await findStateRoot(node.ledgers, remoteRoot),
        isEqual,
        differences: differences.map((difference) => ({ ...difference, path: shorten(difference.path) })),
        total,
        fetchedBytes
      }
    } catch (error) {
      throw toAdminError(error, node, signal)
    }
  })
}

function agreedTree(node: NodeView): DirNode {
  if (node.state.isIntact) return node.state.reader.tree
  throw new AdminError('refused', 'the last agreed state is damaged on this node: it is copied from peers first')
}

function shorten(path: string): string {
  return path.length <= PATH_SHOWN_MAX ? path : `${path.slice(0, PATH_SHOWN_MAX)}\u2026`
}

function toAdminError(error: unknown, node: NodeView, signal: AbortSignal): unknown {
  if (node.signal.aborted) return new AdminError('refused', 'the node stops')
  if (signal.aborted) return new AdminError('refused', 'the peer did not show its state in time')
  if (error instanceof RequestError) {
    return new AdminError('refused', `the peer does not show its state: ${error.message}`)
  }
  if (!(error instanceof StateError)) return error
  if (error.code === 'unavailable') {
    return new AdminError('refused', 'the peer has moved on to another state and does not keep this one: try again')
  }
  if (error.code === 'limit') {
    const remedy = 'compare copies of the two state/ folders with `diff -rq`'
    return new AdminError('refused', `too much differs for this command (${error.message}): ${remedy}`)
  }
  if (error.code === 'changing') {
    return new AdminError('refused', 'the contract is writing its files: try again, or compare the agreed state')
  }
  return new AdminError('refused', error.message)
}
