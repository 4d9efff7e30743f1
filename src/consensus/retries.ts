/**
 * Decides which inputs run again after an execution that had no effect, so that a bad request fails alone.
 *
 * All inputs of a ledger run in one execution. If one request crashes the program or exceeds a limit, the whole
 * execution is discarded. The following ledgers then carry its inputs and run them again in smaller sets, until the
 * culprit is isolated. This is part of `closeLedger`, so it is deterministic and uses only what the proposals report.
 *
 * - A group is a list of inputs that wait for a retry. Its first `count` inputs run in its next turn.
 * - A family is all groups that stem from the new inputs of one ledger. They share a deadline, `untilMs`.
 * - A suspect is the user, and if possible the request, that was running when the execution failed. It counts only if
 *   so many validators report it that one of them is honest.
 * - A stop tells the program to refuse one request without running it.
 * - A group's credit is the number of bytes that ledgers may still spend on carrying it.
 *
 * No user is in two groups, so each user's inputs keep their order. The deadline and the credit bound every family.
 *
 * For example, a request of Bob crashes a ledger with inputs of Alice and Bob. Alice's inputs then run as one group,
 * and succeed. Bob's run as another and crash again, and then run with a stop on that request. protocols/retries.md has
 * the rules and the argument.
 */

import { RETRY_LIMITS } from '../base/codec/limits.ts'
import { REQUEST_BATCH } from '../base/codec/request-batch.ts'
import type { AgreedResult, Ledger, LedgerInput, Proposal, PublicKey } from '../base/model/index.ts'
import { requestsIn } from '../base/model/inputs/index.ts'
import {
  hasEffect,
  type RequestReport,
  type Retry,
  type RetryGroup,
  runningGroupOf,
  STOP_CAUSES,
  type Stop,
  workOf
} from '../base/model/retry.ts'
import { WIRE } from '../base/model/wire.ts'

/** Executions without effect may take this long before a group is over, or twice their limit if that is longer. */
const PATIENCE_MS = 60_000
/**
 * From wire version 8 on, other time counts only a fifth as much. A halt or a backlog then ends a group only after the
 * longest life of a request, while a flood of hanging requests is still over in a minute.
 */
const PATIENCE_FACTOR = REQUEST_BATCH.lifeMs / PATIENCE_MS
/** While this many families wait, a ledger takes no new inputs. A family is the groups of one ledger's inputs. */
export const CROWDED_FAMILIES = 8
/** While this many families from one validator wait, its proposal gives no new inputs. */
const PROPOSER_FAMILIES = 2
/** Ledgers carry at least this many bytes for the inputs of one ledger, and at least this many copies of them. */
const CREDIT = { bytes: 256 * 1024 * 1024, copies: 32 }
/** About what a ledger stores for an input besides its content: its id, its signature and its user. */
const FRAME_BYTES = 128

/** What the last ledger has run, and what it has left waiting. */
export interface Unsettled {
  ran: LedgerInput[]
  /** The group of which `ran` is the beginning. It is absent if the ledger ran new inputs. */
  group: RetryGroup | undefined
  waiting: RetryGroup[]
  turn: number
  /** The validator from whose proposal alone the ledger took new inputs. */
  proposer?: PublicKey
}

const NOTHING: Unsettled = { ran: [], group: undefined, waiting: [], turn: 0 }

export function unsettledOf(ledger: Ledger): Unsettled {
  const group = runningGroupOf(ledger)
  const { groups = [], turn = 0, proposer } = ledger.retry ?? {}
  return { ran: workOf(ledger), group, waiting: group === undefined ? groups : groups.slice(1), turn, proposer }
}

/** What the proposals of the new ledger report about the last execution. */
export interface Findings {
  status: AgreedResult['status']
  /** One for each proposal. */
  reports: (RequestReport | undefined)[]
  /** This many proposals include an honest one. */
  needed: number
  /** The time of the ledger that is being built. */
  timeMs: number
  /** The time of the ledger before it. */
  lastTimeMs: number
  execTimeoutMs: number
  /** The wire version in force. */
  wire: number
}

export interface RetryPlan extends Retry {
  repeats: boolean
  /** It is the turn of new inputs, if there are any. */
  takesNew: boolean
}

export function planRetries(last: Unsettled = NOTHING, findings: Findings): RetryPlan {
  const { ran, waiting, proposer } = last
  const { timeMs, lastTimeMs, execTimeoutMs, wire } = findings
  const isKept = hasEffect(findings.status)
  const factor = wire < WIRE.patientGroups ? 1 : PATIENCE_FACTOR
  // What exceeds the limit of an execution was a halt. All deadlines move alike, so they still tell families apart.
  const lostMs = isKept || ran.length === 0 ? 0 : Math.min(timeMs - lastTimeMs, execTimeoutMs)
  const advanceMs = (factor - 1) * lostMs
  // A family's time begins with its first result, so the execution that has led to it does not count.
  const untilMs = timeMs + advanceMs + factor * Math.max(PATIENCE_MS, 2 * execTimeoutMs)
  const group = last.group ?? { inputs: ran, count: ran.length, stops: [], untilMs, credit: creditOf(ran), proposer }
  // Reserve one slot of the queue for each family that may still come, so that splitting cannot fill the queue.
  const room = RETRY_LIMITS.groups - waiting.length - (CROWDED_FAMILIES - countFamilies([...waiting, group]))
  const repeated = isKept || ran.length === 0 ? null : repeat(group, findings, room)
  const groups = [...waiting, ...(repeated ?? restOf(group, isKept, findings))]
    .map((each) => charge(each, advanceMs))
    .map((each) => (isOver(each, timeMs) ? { ...each, count: each.inputs.length } : each))
  // New inputs and groups alternate, so neither can starve the other.
  const ranNew = last.group === undefined && ran.length > 0
  const isCrowded = countFamilies(groups) >= CROWDED_FAMILIES || groups.length >= RETRY_LIMITS.groups
  const takesNew = groups.length === 0 || (!ranNew && !isCrowded)
  return { groups, turn: last.turn + Number(ranNew), repeats: repeated !== null, takesNew }
}

/**
 * The proposals from which a ledger takes new inputs. While groups wait, proposals take turns, so a validator that
 * proposes bad requests mixes them with nobody else's.
 */
export function chooseLanes(candidate: Proposal[], { groups, turn, takesNew }: RetryPlan): Proposal[][] {
  if (!takesNew) return []
  if (groups.length === 0) return [candidate]
  const first = turn % candidate.length
  const mayGive = ({ validator }: Proposal): boolean =>
    countFamilies(groups.filter(({ proposer }) => proposer === validator)) < PROPOSER_FAMILIES
  return [...candidate.slice(first), ...candidate.slice(0, first)].filter(mayGive).map((proposal) => [proposal])
}

/** Ledgers have rising times, so the deadline tells families apart. */
function countFamilies(groups: RetryGroup[]): number {
  return new Set(groups.map(({ untilMs }) => untilMs)).size
}

function weightOf(inputs: LedgerInput[]): number {
  return inputs.reduce((sum, { content }) => sum + content.length + FRAME_BYTES, 0)
}

function creditOf(inputs: LedgerInput[]): number {
  return Math.max(CREDIT.bytes, CREDIT.copies * weightOf(inputs))
}

/** Every ledger that carries a group stores it once more. @param ms how much earlier the deadline comes */
function charge(group: RetryGroup, ms: number): RetryGroup {
  return {
    ...group,
    untilMs: Math.max(0, group.untilMs - ms),
    credit: Math.max(0, group.credit - weightOf(group.inputs))
  }
}

/** True if the group has used up its time or its credit. It then runs one last time, with all its inputs. */
function isOver({ untilMs, credit }: RetryGroup, timeMs: number): boolean {
  return timeMs >= untilMs || credit === 0
}

/** The parts of a group share its credit by weight, so splitting gains none. */
function partOf(group: RetryGroup, inputs: LedgerInput[]): RetryGroup {
  return { ...group, inputs, credit: Math.floor((group.credit * weightOf(inputs)) / weightOf(group.inputs)) }
}

/** Returns the rest of a group once the outcome of its first `count` inputs is final. */
function restOf(group: RetryGroup, isKept: boolean, findings: Findings): RetryGroup[] {
  const rest = group.inputs.slice(group.count)
  if (rest.length === 0) return []
  // After a failure, the input that caused it is gone.
  const next = isKept ? Math.min(2 * group.count, countFitting(rest, fitsOf(findings))) : rest.length
  return [{ ...group, inputs: rest, count: next, stops: [] }]
}

/** Returns the groups in which the inputs of a failed execution run again, or null if the failure is final for them. */
function repeat(group: RetryGroup, findings: Findings, room: number): RetryGroup[] | null {
  const { inputs, count, stops } = group
  const isMarked = findings.reports.filter((report) => report !== undefined).length >= findings.needed
  if (!isMarked || isOver(group, findings.timeMs)) return null
  const ran = inputs.slice(0, count)
  const suspect = findSuspect(findings, ran)
  const isFull = countReports(findings, ({ cause }) => cause === 'full') >= findings.needed
  const isOfOneUser = inputs.every(({ user }) => user === inputs[0]?.user)
  const fits = isFull ? fitsOf(findings) : Number.POSITIVE_INFINITY

  if (!isOfOneUser && suspect !== null && room > 1) {
    const part = (isOwn: boolean, own: Stop[]): RetryGroup => {
      const those = inputs.filter(({ user }) => (user === suspect.user) === isOwn)
      return { ...partOf(group, those), count: Math.min(count, countFitting(those, fits)), stops: own }
    }
    // A crash or a limit may be the late effect of another user's request. It counts once the suspect has run alone.
    const stop = suspect.stop?.cause === 'time' ? [suspect.stop] : []
    return [part(false, []), part(true, stop)]
  }
  if (isOfOneUser && suspect?.stop && suspect.stop.cause !== 'full' && isNew(suspect.stop, stops)) {
    const isLast = stops.length + 1 >= RETRY_LIMITS.stops
    const refusal = isLast ? [{ index: suspect.stop.index + 1, cause: 'full' as const }] : []
    return [{ ...group, stops: [...withoutLater(stops, refusal[0]), suspect.stop, ...refusal] }]
  }
  if (count > 1) return [{ ...group, count: Math.min(Math.ceil(count / 2), countFitting(ran, fits)) }]
  if (!isFull) return null
  if (!isOfOneUser) return room > 1 ? [splitOff(group, 1), splitOff(group, 0)] : null
  // One input cannot be spread over ledgers, so its last requests are refused.
  const before = stops.find(({ cause }) => cause === 'full')?.index ?? Number.POSITIVE_INFINITY
  const refusal = { index: Math.min(Math.max(1, fits), Math.floor(before / 2)), cause: 'full' as const }
  return before <= 1 ? null : [{ ...group, stops: [...withoutLater(stops, refusal), refusal] }]
}

/** The inputs of the group's first user, with `side` 0, or those of the others. */
function splitOff(group: RetryGroup, side: 0 | 1): RetryGroup {
  const first = group.inputs[0]?.user
  const inputs = group.inputs.filter(({ user }) => Number(user !== first) === side)
  return partOf(group, inputs)
}

function isNew({ index }: Stop, stops: Stop[]): boolean {
  const isCovered = (stop: Stop): boolean => (stop.cause === 'full' ? index >= stop.index : index === stop.index)
  return stops.length <= RETRY_LIMITS.stops && !stops.some(isCovered)
}

/** A refusal of all later requests replaces the one before it. */
function withoutLater(stops: Stop[], refusal: Stop | undefined): Stop[] {
  return refusal === undefined ? stops : stops.filter(({ cause }) => cause !== 'full')
}

type Suspect = NonNullable<RequestReport['suspect']>

function countReports({ reports }: Findings, matches: (suspect: Suspect) => boolean): number {
  return reports.filter((report) => report?.suspect !== undefined && matches(report.suspect)).length
}

/**
 * Returns the user, and if possible the request, that was running when the execution failed, according to an honest
 * validator.
 */
function findSuspect(findings: Findings, ran: LedgerInput[]): { user: PublicKey; stop?: Stop } | null {
  const isAgreed = (matches: (suspect: Suspect) => boolean) => countReports(findings, matches) >= findings.needed
  const suspects = findings.reports.flatMap((report) => report?.suspect ?? [])
  const user = suspects.find((one) => isAgreed((other) => other.user === one.user))?.user
  if (user === undefined || !ran.some((input) => input.user === user)) return null
  const isOf = (index: number) => (other: Suspect) => other.user === user && other.index === index
  const index = suspects.find((one) => isAgreed((other) => isOf(one.index)(other) && other.cause !== 'full'))?.index
  if (index === undefined) return { user }
  // Nodes may differ in the cause, as when memory runs out. Such a request counts as having crashed.
  const cause = STOP_CAUSES.find((each) => isAgreed((other) => isOf(index)(other) && other.cause === each))
  return { user, stop: { index, cause: cause === undefined || cause === 'full' ? 'crash' : cause } }
}

/**
 * How many requests fit into one execution. It is the median of the reports, which lies between two honest values. A
 * proposal without a report sets no bound.
 */
function fitsOf({ reports }: Findings): number {
  const sorted = reports.map((report) => report?.fits ?? RETRY_LIMITS.requests).sort((a, b) => a - b)
  return sorted[Math.floor((sorted.length - 1) / 2)] as number
}

/** How many of the first inputs hold at most this many requests, but at least one. */
function countFitting(inputs: LedgerInput[], requests: number): number {
  let left = requests
  const beyond = inputs.findIndex((input) => {
    left -= requestsIn(input)
    return left < 0
  })
  return beyond < 0 ? inputs.length : Math.max(1, beyond)
}
