/**
 * Decides whether a SIGKILL fails an execution of a `hotpocket` contract. Some contracts send it to themselves when
 * they are done, and their results must count. The kernel also sends it when memory or CPU time runs out, at a
 * different point on each node, and such a run must fail. The signal names no sender, so we rely on indirect evidence.
 */

import { basename } from 'node:path'
import type { ConsensusConfig } from '../../base/model/index.ts'
import { WIRE, wireOf } from '../../base/model/wire.ts'
import { countOomKills } from '../process/oom-kills.ts'
import { type Exit, KILLED } from '../process/start.ts'
import { patchOf } from './patch.ts'

interface Evidence {
  isAnnounced: boolean
  mayHaveHitCpuLimit: boolean
}

/**
 * Call this before a run. The returned function says afterwards whether a SIGKILL may have interrupted the contract at
 * an arbitrary point. If not, the contract has killed itself, and its results count as under HotPocket.
 */
export function watchForKills(agreed: ConsensusConfig, isRead: boolean): (exit: Exit, evidence: Evidence) => boolean {
  // Every such run has failed in ledgers of an earlier wire version, and must fail again.
  if (wireOf(agreed) < WIRE.ownSigkill) return ({ signal }) => signal === 'SIGKILL'
  // A Node.js contract announces that it kills itself through the script of preload.ts, except in a read request.
  // In all other runs we can only rule out the OOM killer, which increments its counter before it kills.
  const announces = !isRead && basename(patchOf(agreed).bin_path) === 'node'
  const oomKills = announces ? null : countOomKills()
  return (exit, { isAnnounced, mayHaveHitCpuLimit }) => {
    if (exit.signal !== 'SIGKILL' || isAnnounced) return false
    // The launcher returns this exact object if it died while its contract was running.
    const isLost = exit === KILLED
    return isLost || mayHaveHitCpuLimit || !(oomKills !== null && countOomKills() === oomKills)
  }
}
