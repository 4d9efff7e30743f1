/** Picks, for requests and for reads, the condition that a user's failed call names. */

import { restAfter } from '../../base/util/pause.ts'
import type { PublicConditions, UserDuty } from '../../users/server/conditions.ts'
import type { Condition } from '../admin-api/index.ts'
import type { NodeView } from '../node-view.ts'

/** Any user can ask, and a status of a large network takes milliseconds. This keeps them to 1 % of the node's time. */
const KEPT = { factor: 100, leastMs: 500, mostMs: 5000 }

/** A connected user has accepted the certificate, a start only delays a call, and a failed request has its own error. */
const UNTOLD = ['certificate-invalid', 'starting', 'requests-fail']
/** A read that these refuse says so itself, and they must not hide why another read has failed. */
const CUT_OFF = ['no-quorum', 'stalled', 'catching-up', 'too-few-votes', 'restore-waits']

export function toPublic(conditions: readonly Condition[]): PublicConditions {
  const pick = (duty: UserDuty): PublicConditions => {
    const untold = duty === 'reads' ? [...UNTOLD, ...CUT_OFF] : UNTOLD
    const found = conditions.find(({ code, breaks }) => breaks.includes(duty) && !untold.includes(code))
    return found === undefined ? {} : { [duty]: { code: found.code, summary: found.summary } }
  }
  return { ...pick('requests'), ...pick('reads') }
}

export function cacheForUsers({ engine, reads, log }: NodeView, list: () => Condition[]): () => PublicConditions {
  let kept = { found: {}, untilMs: 0, failures: '' }
  return () => {
    const startMs = performance.now()
    // The call that reveals a failure should name it too. Each change of these has cost a run of the contract.
    const failures = `${engine.status.lastExecution?.status} ${engine.status.failureStreak === null} ${reads.failure?.isLasting}`
    if (startMs < kept.untilMs && failures === kept.failures) return kept.found
    let found: PublicConditions = {}
    try {
      found = toPublic(list())
    } catch (err) {
      // Every login asks, and must not depend on the diagnosis. `status` shows the operator this error.
      log.debug({ err }, 'the conditions cannot be listed')
    }
    const endMs = performance.now()
    kept = { found, failures, untilMs: endMs + restAfter(endMs - startMs, KEPT) }
    return found
  }
}
