/** `hp-p2p forget-votes` lets a validator vote again after it has lost the journal of its votes. */

import { setTimeout as delay } from 'node:timers/promises'
import type { Command } from 'commander'
import { loadConfig } from '../../config/index.ts'
import { AdminError, adminPost } from '../../operator/admin-api/index.ts'
import type { VotesOutcome } from '../../operator/admin-api/votes.ts'
import { CliError } from '../errors.ts'
import { readAgreed } from '../operator/new-key.ts'
import { isHeldByNode, loadNode } from '../operator/node-api.ts'
import { explainOldNode } from '../operator/old-node.ts'
import { type JsonOption, requireContractDir, seconds } from '../options.ts'
import { printable, printLine, printNote, printValue } from '../terminal/output.ts'

interface Options extends JsonOption {
  force?: boolean
  timeout: number
}

const POLL_MS = 250

/** A start may be slow, or may have failed, and a node that catches up may restart. None of that may skip the checks. */
const UNSTARTED: VotesOutcome = { outcome: 'waits', awaited: ["the node's start"], seq: 0, startedAtMs: 0 }

async function forgetWhileStopped(dir: string, force = false): Promise<VotesOutcome | null> {
  if ((await readAgreed(dir)) === null) throw new CliError(`${dir} has no ledgers yet: it has never voted`)
  return (await (await loadNode()).forgetVotes(dir, !force)) ? null : UNSTARTED
}

/** The disk is tried only once, because a node that restarts releases its directory for a moment. */
async function askOrForget(
  ask: () => Promise<VotesOutcome>,
  dir: string,
  force?: boolean
): Promise<VotesOutcome | null> {
  try {
    return await ask()
  } catch (error) {
    if (!(error instanceof AdminError) || error.code !== 'not-reachable') throw error
  }
  return await forgetWhileStopped(dir, force).catch((error: unknown) => {
    if (!isHeldByNode(error)) throw error
    return UNSTARTED
  })
}

/** Repeats the request until the node votes, or need not. A node that goes away meanwhile is never changed on disk. */
async function follow(ask: () => Promise<VotesOutcome>, first: VotesOutcome, timeoutS: number): Promise<VotesOutcome> {
  const endMs = performance.now() + timeoutS * 1000
  let shown = ''
  for (let last = first; ;) {
    if (last.outcome !== 'waits' && last.outcome !== 'forgets') return last
    const awaited = printable(last.awaited?.join(' and ') ?? '')
    const isLate = performance.now() > endMs
    if (isLate && last === UNSTARTED)
      throw new CliError(
        'nothing is changed, because the node has not started, and other nodes may have later ledgers: start it, and repeat this command. Add --force only if they are lost with all their backups'
      )
    if (isLate)
      throw new CliError(
        last.outcome === 'waits'
          ? `nothing is changed, because the node still waits for ${awaited}: start them, and if need be, use \`hp-p2p peers connect\`. If an observer was expelled after the backup, repeat \`hp-p2p peers expel\`. Add --force only if they are lost with all their backups`
          : 'the node has not come back yet: see `hp-p2p status`'
      )
    if (awaited !== '' && awaited !== shown) printNote(`waiting for ${awaited}`)
    shown = awaited
    await delay(POLL_MS)
    const next = await ask().catch((error: unknown) => {
      if (last.outcome === 'forgets' && error instanceof AdminError && error.code !== 'refused') return last
      // A node that copies a peer's state reopens its stores too.
      if (error instanceof AdminError && error.code === 'not-reachable') return last
      throw error
    })
    if (last.outcome === 'forgets' && next.outcome === 'forgets' && next.startedAtMs !== last.startedAtMs)
      throw new CliError('the node could not forget its votes: `hp-p2p logs` says why')
    last = next
  }
}

function describe(publicKey: string, result: VotesOutcome | null): string {
  if (result === null) return `Validator ${publicKey} will vote again after its next start.`
  if (result.outcome === 'observer') return `Node ${publicKey} is an observer, and has no votes to forget.`
  return result.outcome === 'not-needed'
    ? `The other validators are a quorum, so nothing is changed: ${publicKey} votes again within about a minute.`
    : `Validator ${publicKey} votes. Its last ledger is ${result.seq}.`
}

async function runForgetVotes(dir: string, { force, timeout, json }: Options): Promise<void> {
  await requireContractDir(dir)
  const ask = () => adminPost(dir, '/v1/votes/forget', { force }).catch(explainOldNode('stop it first'))
  const first = await askOrForget(ask, dir, force)
  const result = first && (await follow(ask, first, timeout))
  const { publicKey } = (await loadConfig(dir, { checkFiles: false, needsKey: false })).keys
  if (json) return printValue({ dir, publicKey, ...(result && { outcome: result.outcome, seq: result.seq }) })
  printLine(describe(publicKey, result))
}

export function addForgetVotesCommand(program: Command): void {
  program
    .command('forget-votes <dir>')
    .description(
      'Let a validator that lost its journal vote again. Use it for a lone validator, or when so many were restored or lost their journals that no ledger closes.'
    )
    .option('--force', 'do not wait for nodes that are lost with all their backups')
    .option('--timeout <seconds>', 'how long to wait for the other nodes', seconds, 300)
    .option('--json', 'print JSON')
    .addHelpText(
      'after',
      `
Start all nodes, and run this command on each validator. It waits until no other validator and no known observer has
a later ledger, and changes nothing if the other validators can close ledgers. A stopped node checks none of this.

Example:
  hp-p2p forget-votes ./node1`
    )
    .action(runForgetVotes)
}
