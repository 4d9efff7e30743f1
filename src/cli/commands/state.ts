/**
 * `hp-p2p state hash` and `state diff` help to diagnose a diverged node. The first prints the root hash of the
 * contract's state and the ledger that agreed on it. The second lists the files in which a peer's state differs.
 */

import { join } from 'node:path'
import type { Command } from 'commander'
import type { EntrySummary, StateDifference } from '../../base/model/differences.ts'
import { exists } from '../../base/util/files.ts'
import { contractPaths, isContractDir } from '../../config/index.ts'
import { adminPost, adminRequest, type StateDiffView, type StateRootView } from '../../operator/admin-api/index.ts'
import { CliError } from '../errors.ts'
import { noteIfCutOff } from '../operator/data-age.ts'
import { orOffline, withLedgers } from '../operator/node-api.ts'
import { isMarkedAsNoNode, requireContractDir, wholeNumber } from '../options.ts'
import { printable, printFields, printLine, printNote, printValue } from '../terminal/output.ts'
import { readPeer } from '../terminal/pasted.ts'
import { formatTable } from '../terminal/table.ts'

/** The node reads a whole state for `--files`. */
const DIFF_TIMEOUT_MS = 1_800_000
const SHOWN_DEFAULT = 50
const SHOWN_MAX = 1000

interface StateHash {
  /** `agreed` is the state that a running node has committed, and `files` is the content of the directory. */
  of: 'agreed' | 'files'
  root: string
  files: number | null
  bytes: number | null
  /** Null for files that do not belong to a node. */
  ledger: StateRootView | null
  /** False when a running node's own copy of the agreed state is damaged. */
  isIntact: boolean
}

async function askNode(dir: string): Promise<StateHash> {
  const { root, files, bytes, isIntact } = await adminRequest(dir, '/v1/state')
  await noteIfCutOff(dir)
  return { of: 'agreed', root, files, bytes, isIntact, ledger: await adminRequest(dir, `/v1/state/roots/${root}`) }
}

async function hashFiles(stateDir: string, findLedger: (root: string) => Promise<StateRootView | null>) {
  const { hashState, measureTree } = await import('../../storage/state/index.ts')
  const { root, tree, bytes } = await hashState(stateDir)
  const { files } = measureTree(tree)
  return { of: 'files', root, files, bytes, isIntact: true, ledger: await findLedger(root) } satisfies StateHash
}

/** Returns null if the node has no ledgers yet. */
async function findLedger(dir: string, root: string): Promise<StateRootView | null> {
  if (!(await exists(contractPaths(dir).ledgers))) return null
  return await withLedgers(dir, (ledgers) => ledgers.stateRoot(root))
}

async function readHash(dir: string, options: { files?: boolean }): Promise<StateHash> {
  if (isMarkedAsNoNode(dir) || !(await isContractDir(dir))) {
    if (await isContractDir(join(dir, '..'))) throw new CliError(`${dir} is part of a node directory: name that one`)
    return await hashFiles(dir, async () => null)
  }
  const running = await orOffline(
    () => askNode(dir),
    async () => null
  )
  const { state } = contractPaths(dir)
  if (running === null) return await hashFiles(state, (root) => findLedger(dir, root))
  if (!options.files) return running
  return await hashFiles(state, (root) => adminRequest(dir, `/v1/state/roots/${root}`))
}

/** Says which ledger agrees on a root. */
function describeRoot({ ledger, from, to }: StateRootView): string {
  if (ledger === null) return `none of the ledgers ${from} to ${to} agrees on this root`
  return ledger === to ? `agreed on by ledger ${ledger}, the last one here` : `agreed on by ledger ${ledger} of ${to}`
}

async function runHash(dir: string, options: { files?: boolean; json?: boolean }): Promise<void> {
  const found = await readHash(dir, options)
  if (options.json) return printValue(found)
  const count = (value: number | null): string => (value === null ? 'not known yet' : String(value))
  printFields([
    ['root', found.root],
    ['of', found.of === 'agreed' ? 'the last agreed state of the running node' : 'the files as they are now'],
    ['files', count(found.files)],
    ['bytes', count(found.bytes)],
    ['ledger', found.ledger === null ? '-' : describeRoot(found.ledger)]
  ])
  if (!found.isIntact) printNote('The node\u2019s copy of the agreed state is damaged: it copies it from its peers.')
}

const WORDS: Record<StateDifference['kind'], string> = {
  added: 'only there',
  removed: 'only here',
  changed: 'differs',
  mode: 'executable or not',
  kind: 'of another kind'
}

function describeEntry(entry: EntrySummary | null): string {
  if (entry === null) return '-'
  const unit = entry.kind === 'dir' ? 'entries' : 'bytes'
  return `${entry.kind}, ${entry.size} ${unit}`
}

function adviceOf({ isEqual, local, remote }: StateDiffView): string {
  if (isEqual) return 'The states are the same.'
  if (local.ledger === null) return 'The network has not agreed on the state of this node.'
  if (remote.ledger === null) {
    return 'The peer\u2019s state is one that no ledger here agrees on: it is newer than the last ledger here, or the peer has diverged. Try again.'
  }
  return `Both are agreed states: the peer\u2019s is that of ledger ${remote.ledger}, ours that of ledger ${local.ledger}.`
}

async function runDiff(
  dir: string,
  peer: string,
  options: { files?: boolean; max: number; json?: boolean }
): Promise<void> {
  await requireContractDir(dir)
  const body = { peer, files: options.files ?? false }
  const diff = await adminPost(dir, '/v1/state/diff', body, { timeoutMs: DIFF_TIMEOUT_MS })
  const shown = diff.differences.slice(0, options.max)
  if (options.json) return printValue({ ...diff, differences: shown })
  printFields([
    ['here', `${diff.local.root}  ${diff.compared === 'files' ? 'the files as they are now' : 'agreed'}`],
    ['', describeRoot(diff.local)],
    ['peer', `${diff.remote.root}  ${diff.peer}`],
    ['', describeRoot(diff.remote)],
    ['differences', String(diff.total)],
    ['fetched', `${diff.fetchedBytes} bytes`]
  ])
  if (shown.length > 0) {
    printLine()
    printLine(
      formatTable(shown, [
        { title: 'what', value: ({ kind }) => WORDS[kind] },
        { title: 'here', value: ({ local }) => describeEntry(local), wraps: true },
        { title: 'peer', value: ({ remote }) => describeEntry(remote), wraps: true },
        { title: 'path', value: ({ path }) => printable(path), wraps: true }
      ])
    )
  }
  if (diff.total > shown.length) printLine(`and ${diff.total - shown.length} more`)
  printNote(adviceOf(diff))
}

export function addStateCommands(program: Command): void {
  const state = program
    .command('state')
    .description('Show the root hash of the contract\u2019s state, or compare the state with a peer\u2019s.')
    .addHelpText('after', '\nExample:\n  hp-p2p state hash ./node1')
  state
    .command('hash <dir>')
    .description('Show a node\u2019s state root and the ledger that agrees on it, or hash any directory as a state.')
    .option('--files', 'for a running node: read its files as they are now, not the last agreed state')
    .option('--json', 'print JSON')
    .addHelpText('after', '\nExample:\n  hp-p2p state hash ./node1')
    .action(runHash)
  state
    .command('diff')
    .argument('<dir>')
    .argument('<peer>', '', readPeer)
    .description(
      'List how a running node\u2019s state differs from a peer\u2019s. Name the peer by its key or a prefix.'
    )
    .option('--files', 'compare the files as they are now, not the last agreed state')
    .option('--max <n>', 'how many differences to show', wholeNumber(1, SHOWN_MAX), SHOWN_DEFAULT)
    .option('--json', 'print JSON')
    .addHelpText('after', '\nExample:\n  hp-p2p state diff ./node1 3f9a2c')
    .action(runDiff)
}
