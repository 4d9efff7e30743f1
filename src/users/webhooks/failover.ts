/**
 * Decides which of the two nodes of a shared integration delivers its webhook. See protocols/webhooks.md.
 *
 * Two nodes cannot tell a dead partner from a broken link, and a webhook promises "at least once". So a node that hears
 * nothing delivers, and the price of a wrong guess is a repeated event. While the two hear each other, only one calls:
 * a node first claims the webhook, and becomes active only if a report that it has asked for *after* that shows no
 * rival. An active node stays active, so a partner that returns causes no second handover.
 *
 * Invariant: a cursor is adopted only from a node that has delivered all of this node's topics up to it, or whose
 * operator has since chosen other topics or another cursor.
 */
import * as v from 'valibot'
import { type Cursor, isBefore, parseCursor } from '../../base/codec/events/cursor.ts'
import { PROGRESS } from './types.ts'

/** What a node tells its partner about a shared webhook. */
export const HOOK_REPORT = v.object({
  role: v.picklist(['standby', 'claiming', 'active']),
  /** The node could deliver: it follows its network, and is not stopped at a gap. */
  isReady: v.boolean(),
  /** When the operator last changed the integration. */
  changedMs: v.number(),
  /** A hash of the topics. */
  topics: v.string(),
  progress: PROGRESS
})
export type HookReport = v.InferOutput<typeof HOOK_REPORT>
export type Role = HookReport['role']

/**
 * @param theirs undefined if the partner is lost, or has no such webhook
 * @param isFirst breaks a tie, and is true at exactly one of the two
 * @param isConfirmed `theirs` was requested after this node took its present role
 */
export function nextRole(
  own: HookReport,
  theirs: HookReport | undefined,
  { isFirst, isConfirmed }: { isFirst: boolean; isConfirmed: boolean }
): Role {
  if (theirs === undefined) return 'active'
  const advantage = Number(own.isReady) - Number(theirs.isReady) || own.changedMs - theirs.changedMs
  if (advantage < 0) return 'standby'
  const wins = advantage > 0 || isFirst
  if (own.role === 'active') return theirs.role === 'active' && !wins ? 'standby' : 'active'
  if (theirs.role === 'active' || !wins) return 'standby'
  return own.role === 'claiming' && theirs.role === 'standby' && isConfirmed ? 'active' : 'claiming'
}

/** True if this node should continue from its partner's cursor. */
export function shouldAdopt(own: HookReport, theirs: HookReport): boolean {
  if (theirs.progress.stop === 'forked' || theirs.progress.sinceMs !== undefined) return false
  if (theirs.topics !== own.topics && theirs.changedMs <= own.changedMs) return false
  if (own.progress.sinceMs !== undefined) return true
  const newer = (theirs.progress.movedMs ?? 0) - (own.progress.movedMs ?? 0)
  const cursorOf = ({ progress }: HookReport) => parseCursor(progress.cursor) as Cursor
  return newer === 0 ? isBefore(cursorOf(own), cursorOf(theirs)) : newer > 0
}
