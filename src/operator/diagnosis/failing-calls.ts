/** Reports that most of the users' requests or reads fail, whether or not another check knows why. */

import { constants, lstatSync, openSync, readdirSync, readSync } from 'node:fs'
import { join } from 'node:path'
import { LOG_FILES } from '../../base/logs/index.ts'
import { describeSpan } from '../../base/util/duration.ts'
import { withFd } from '../../base/util/files.ts'
import { shellWord } from '../../base/util/shell-word.ts'
import { contractPaths } from '../../config/index.ts'
import { RECENT_CALLS_MS } from '../../users/server/recent-calls.ts'
import type { DoctorCheck } from '../admin-api/index.ts'
import type { NodeView } from '../node-view.ts'
import { CATALOGUE } from './catalogue.ts'
import { raise } from './check.ts'

/** Finding the program before reads the ledgers, so `doctor` replaces this. */
export const ASK_DOCTOR = '; `hp-p2p doctor` says how to roll back'
const TAIL_BYTES = 8192
const QUOTED_MAX = 200

/** The libraries keep an error's text from the user, and print it. Each runner of reads has a log of its own. */
function quoteLog(folder: string, isOfReads: boolean): string {
  try {
    const [newest] = (isOfReads ? readdirSync(folder) : [''])
      .map((slot) => join(folder, slot, LOG_FILES.stderr))
      .map((path) => ({ path, size: 0, mtimeMs: 0, ...lstatSync(path, { throwIfNoEntry: false }) }))
      .filter(({ size, mtimeMs }) => size > 0 && Date.now() - mtimeMs < RECENT_CALLS_MS)
      .sort((a, b) => b.mtimeMs - a.mtimeMs)
    if (newest === undefined) return ''
    const tail = Buffer.alloc(TAIL_BYTES)
    // An unsandboxed contract may have left a link or a named pipe.
    const fd = openSync(newest.path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK)
    const length = withFd(fd, () => readSync(fd, tail, 0, TAIL_BYTES, Math.max(0, newest.size - TAIL_BYTES)))
    const lines: string[] = tail.toString('utf8', 0, length).match(/^[^\s}].*/gm) ?? []
    const line = lines.findLast((each) => /error|exception|panic/i.test(each)) ?? lines.at(-1)
    return line === undefined ? '' : `; the program printed ${JSON.stringify(line.slice(0, QUOTED_MAX))}`
  } catch {
    // The condition holds without the quote, and its remedy names the log.
    return ''
  }
}

/** An upgrade of the host can forbid new sandboxes, while the one that runs goes on. */
export const adviseOnSandbox = (error: string): string | null =>
  /^(; the program printed "bwrap: |the sandbox cannot be used)/.test(error) ? CATALOGUE['no-sandbox'].remedy : null

export function examineCalls(node: NodeView, duty: 'requests' | 'reads'): DoctorCheck[] {
  const isOfReads = duty === 'reads'
  const { gateway } = node
  const failures = isOfReads
    ? node.reads.recent.failures
    : (gateway.recentRequests.failures ?? gateway.settledRequests.failures)
  if (failures === null) return []
  const { failed, all, addresses, error, isConfirmed } = failures
  const { log, readLogs } = contractPaths(node.config.dir)
  const dir = shellWord(node.config.dir)
  const { lastDeploy } = node.chain.dates
  let from = ''
  if (addresses.length === 0) from = ' in the network'
  else if (!isConfirmed) from = `, but only for ${addresses.join(' and ')}`
  const deploy = lastDeploy
    ? `the last deploy was ${describeSpan(node.clock.now() - lastDeploy.timeMs)} ago, in ledger ${lastDeploy.seq}`
    : 'there has been no deploy'
  const quote = quoteLog(isOfReads ? readLogs : log, isOfReads)
  const cause = `${failed} of ${all} recent ${duty} have failed${from} (${error})${quote}; ${deploy}`
  const errors = isOfReads ? `the logs in ${readLogs}` : `\`hp-p2p requests ${dir} --failed\``
  const rollBack = lastDeploy ? ASK_DOCTOR : ''
  const remedy = `see ${errors}, and then put back what the program lacks on this machine, or deploy a corrected one${rollBack}`
  return [
    raise(`${duty}-fail`, cause, adviseOnSandbox(quote) ?? remedy, isConfirmed ? {} : { state: 'note', breaks: [] })
  ]
}
