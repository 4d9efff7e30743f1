import { setTimeout as delay } from 'node:timers/promises'
import { adminRequest, type Deployment } from '../../admin/index.js'
import { shellWord } from '../../base/shell-word.js'
import { CliError } from '../errors.js'
import { nameProgram } from '../operator/wishes.js'

const POLL_MS = 200

/** Waits until each node has executed the program in force. Throws CliError if an execution fails, or none ends in time. */
export async function awaitFirstRun(dirs: string[], timeoutMs: number): Promise<void> {
  const { deployments } = await adminRequest(dirs[0] as string, '/v1/programs')
  const { seq } = deployments.at(-1) as Deployment
  const before = deployments.at(-2)
  const command = `hp-p2p deploy ${dirs.map(shellWord).join(' ')}`
  const back = before === undefined ? '' : `: \`${command} ${nameProgram(before.hash)}\` goes back`
  const endMs = Date.now() + timeoutMs
  for (const dir of dirs) {
    for (;;) {
      const { lastExecution: run } = await adminRequest(dir, '/v1/status')
      if (run !== null && run.seq >= seq) {
        if (run.status === 'ok') break
        throw new CliError(`the program is in force, and failed for ledger ${run.seq} (${run.reason})${back}`)
      }
      if (Date.now() > endMs) {
        const why = `it hangs, the network is idle, or \`hp-p2p status ${shellWord(dir)}\` names another cause`
        throw new CliError(
          `the program is in force, and no execution of it has ended in ${timeoutMs / 1000} s (${why})${back}`
        )
      }
      await delay(POLL_MS)
    }
  }
}
