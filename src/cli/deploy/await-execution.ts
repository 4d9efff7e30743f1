/**
 * `deploy --wait` polls the nodes until the new program has been executed and its result agreed. A deploy usually has a
 * trial, which the network rolls back by itself if it fails. Without one, this file judges the first executions, and
 * tells the operator how to go back.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { shellWord } from '../../base/util/shell-word.ts'
import { traceRollbacks } from '../../governance/deploy/history.ts'
import { nameProgram } from '../../governance/deploy/undone-words.ts'
import { adminRequest, type Deployment, type LedgerView } from '../../operator/admin-api/index.ts'
import { CliError } from '../errors.ts'
import { refuseUndone } from './undone.ts'

const POLL_MS = 200
/** A slow validator can cost one execution its agreement, whatever the program does. */
const DISAGREEMENTS_MAX = 3

/**
 * Waits until each node has executed the trial of the deploy at ledger `seq`, and knows that the program stays.
 * Throws CliError if it does not, if it fails on one of these nodes, or if the time runs out.
 */
export async function awaitTrial(dirs: string[], { hash, seq }: Deployment, timeoutMs: number): Promise<void> {
  const endMs = Date.now() + timeoutMs
  for (const dir of dirs) {
    const status = `\`hp-p2p status ${shellWord(dir)}\``
    for (; ; await delay(POLL_MS)) {
      const { deployments } = await adminRequest(dir, '/v1/programs')
      const trial = deployments.find((known) => known.seq === seq)?.trial
      const { lastExecution: run } = await adminRequest(dir, '/v1/status')
      const hasRun = run !== null && run.seq >= seq
      const isLate = Date.now() > endMs
      if (trial === 'failed' || trial === 'void') {
        await refuseUndone(dir, hash, seq - 1)
        throw new CliError(`the deploy was undone at ledger ${seq + 1}, and another has followed it`)
      }
      if (trial === 'passed' && run?.seq === seq && run.status !== 'ok')
        throw new CliError(
          `the program is in force, but it failed on the node in ${dir} (${run.reason}): see ${status}`
        )
      if (trial === 'passed' && hasRun) break
      if (!isLate) continue
      const time = `in ${timeoutMs / 1000} s`
      throw new CliError(
        trial === 'passed'
          ? `the program is in force, but the node in ${dir} has not executed it ${time}: ${status} says why`
          : `the program is on trial, and no execution of it was agreed ${time}: the network rolls back automatically if it fails or hangs, which ${status} then shows`
      )
    }
  }
}

/**
 * For a deploy without a trial: waits until each node has executed the program in force, and the validators have agreed on that result.
 * Throws CliError if an execution fails, if the results keep differing, or if the time runs out.
 */
export async function awaitFirstRun(dirs: string[], timeoutMs: number): Promise<void> {
  const { deployments } = await adminRequest(dirs[0] as string, '/v1/programs')
  const { seq } = deployments.at(-1) as Deployment
  const { before } = traceRollbacks(deployments)
  const command = `hp-p2p deploy ${dirs.map(shellWord).join(' ')}`
  const back = before === undefined ? '' : `: \`${command} ${nameProgram(before)}\` goes back`
  const endMs = Date.now() + timeoutMs
  const failure = (words: string) => new CliError(`the program is in force, and ${words}${back}`)
  for (const dir of dirs) {
    /** The execution whose agreed result is awaited. The next ledger holds that result. */
    let ranSeq: number | null = null
    const discarded: number[] = []
    for (;;) {
      const { lastExecution: run, seq: tip } = await adminRequest(dir, '/v1/status')
      if (run !== null && run.seq >= seq) {
        if (run.status !== 'ok') throw failure(`failed for ledger ${run.seq} (${run.reason})`)
        if (!discarded.includes(run.seq)) ranSeq ??= run.seq
      }
      if (ranSeq !== null && tip > ranSeq) {
        const { result }: LedgerView = await adminRequest(dir, `/v1/ledgers/${ranSeq + 1}`)
        if (result.status === 'ok') break
        if (result.status === 'failed') throw failure(`failed for ledger ${ranSeq} on the other validators`)
        discarded.push(ranSeq)
        ranSeq = null
      }
      const isLate = Date.now() > endMs
      if (discarded.length >= (isLate ? 1 : DISAGREEMENTS_MAX)) {
        const why = `\`hp-p2p status ${shellWord(dir)}\` shows what differs`
        throw failure(`the validators did not agree on its result for ledger ${discarded.join(', ')} (${why})`)
      }
      if (isLate) {
        const why = `it hangs, the network is idle, or \`hp-p2p status ${shellWord(dir)}\` names another cause`
        const what = ranSeq === null ? 'no execution of it has ended' : 'no result of it was agreed'
        throw failure(`${what} in ${timeoutMs / 1000} s (${why})`)
      }
      await delay(POLL_MS)
    }
  }
}
