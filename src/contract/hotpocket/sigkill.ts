import { basename } from 'node:path'
import type { ConsensusConfig } from '../../model/index.js'
import { WIRE, wireOf } from '../../model/wire.js'
import { countOomKills } from '../process/oom-kills.js'
import { type Exit, KILLED } from '../process/start.js'
import { patchOf } from './patch.js'

interface Evidence {
  isAnnounced: boolean
  mayHaveHitCpuLimit: boolean
}

/**
 * Call this before a run. The result says afterwards whether a SIGKILL may have stopped the contract at an arbitrary
 * point. Otherwise the contract has ended itself, and its results count as under HotPocket.
 */
export function watchForKills(agreed: ConsensusConfig, isRead: boolean): (exit: Exit, evidence: Evidence) => boolean {
  // Older releases fail every such run, and all validators must come to one result.
  if (wireOf(agreed) < WIRE.ownSigkill) return ({ signal }) => signal === 'SIGKILL'
  // Node.js announces its own kill through the preloaded script, which a read lacks. Otherwise only the kernel can be
  // ruled out: it counts before it kills.
  const announces = !isRead && basename(patchOf(agreed).bin_path) === 'node'
  const oomKills = announces ? null : countOomKills()
  return (exit, { isAnnounced, mayHaveHitCpuLimit }) => {
    if (exit.signal !== 'SIGKILL' || isAnnounced) return false
    // This very object stands for a launcher that has died under its contract.
    const isLost = exit === KILLED
    return isLost || mayHaveHitCpuLimit || !(oomKills !== null && countOomKills() === oomKills)
  }
}
