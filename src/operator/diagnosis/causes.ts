/**
 * Tells causes from their consequences, so that an operator gets one remedy for one accident. It judges this machine
 * first, then its links, and then the peers. A consequence is only marked: JSON, metrics and readiness still have it.
 */

import type { DoctorCheck } from '../admin-api/index.ts'
import type { Code } from './catalogue.ts'

const CALLS: Code[] = ['requests-fail', 'reads-fail']
const QUORUM: Code[] = ['no-quorum', 'stalled', 'too-few-votes']
// biome-ignore format: a table
const PEERS: Code[] = [
  'validator-not-voting', 'validator-slow', 'validator-unreached', 'unreachable', 'too-few-votes', 'upgrade-pending',
  'integration-alone'
]

/**
 * @param isIsolated true if this node reaches no validator, and so knows nothing about them
 * @param spare how many validators the quorum can do without
 */
export function markConsequences(checks: DoctorCheck[], isIsolated: boolean, spare: number): DoctorCheck[] {
  // Receivers refuse a signature with a wrong time as they refuse a wrong password.
  const isClockRefused =
    checks.some(({ code, state }) => code === 'clock-wrong' && state === 'problem') &&
    checks.every(({ code, found }) => code !== 'webhook-failing' || /status 40[013]/.test(found))
  const isBanNamed = checks.some(({ code, advice }) => code === 'validator-not-voting' && advice?.includes('unban'))
  const stopsContract = checks.some(({ code, breaks = [] }) => code === 'no-sandbox' && breaks.length > 0)
  const others = checks.filter(({ code }) => code === 'validator-not-voting').length
  const rules: [cause: Code, consequences: Code[]][] = [
    ['disk-low', ['disk-limit-near', 'no-room-for-reads']],
    ['clock-wrong', isClockRefused ? ['webhook-failing'] : []],
    ['state-keeps-changing', ['state-changed', 'catching-up', 'not-voting', ...CALLS, ...QUORUM]],
    ['program-missing', [...CALLS, 'not-voting']],
    ['interpreter-missing', [...CALLS, 'results-differ', 'diverged', 'state-copying']],
    ['no-sandbox', stopsContract ? [...CALLS, 'contract-fails', 'execution-failed', 'results-differ'] : []],
    ['contract-fails', [...CALLS, 'grant-missing']],
    ['requests-fail', ['reads-fail', 'execution-failed']],
    ['ledgers-lost', ['diverged', 'not-voting', 'reads-fail', ...QUORUM]],
    ['diverged', ['not-voting', 'reads-fail']],
    ['no-quorum', isIsolated ? PEERS : []],
    ['stalled', isIsolated ? PEERS : []],
    ['not-voting', !isIsolated && others === spare ? QUORUM : []],
    ['not-voting', ['no-spare-validator']],
    ['validator-not-voting', others > spare ? QUORUM : ['no-spare-validator']],
    ['validator-not-voting', isBanNamed ? ['validator-banned'] : []]
  ]
  const causes = new Map<string | undefined, Code>()
  for (const [cause, consequences] of rules) {
    if (causes.has(cause) || !checks.some(({ code, state }) => code === cause && state !== 'note')) continue
    for (const code of consequences) if (!causes.has(code)) causes.set(code, cause)
  }
  return checks.map((each) => (causes.has(each.code) ? { ...each, causedBy: causes.get(each.code) } : each))
}

/**
 * Anybody can crash a buggy program, so failures on users' inputs are notes. They stay alarms if `requests-fail` confirms
 * them, or if the other nodes had another result.
 */
export function excuseBadInputs(checks: DoctorCheck[], onInputsSince: number | null, differedSeq = 0): DoctorCheck[] {
  const isConfirmed = checks.some(({ code, state }) => code === 'requests-fail' && state !== 'note')
  if (onInputsSince === null || differedSeq >= onInputsSince || isConfirmed) return checks
  return checks.map((each) =>
    each.code === 'contract-fails' || each.code === 'execution-failed' ? { ...each, state: 'note', breaks: [] } : each
  )
}

/** Adds what `examineStateOwner` has found. While the contract cannot write here, the program is not to blame. */
export function withUnwritableState(checks: DoctorCheck[], found: DoctorCheck[]): DoctorCheck[] {
  if (found.length === 0) return checks
  const effects = new Set<string | undefined>(['contract-fails', 'execution-failed', 'results-differ'] satisfies Code[])
  return [...found, ...checks.map((each) => (effects.has(each.code) ? { ...each, causedBy: 'disk-unwritable' } : each))]
}
