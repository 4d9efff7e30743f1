/** Turns the status of a member, which is this node or a peer, into the labels that the console shows. */
import type { Details, Member, Snapshot } from '../types.ts'
import { formatMoment, type Tone } from './parts.tsx'

export type NameOf = (publicKey: string) => string

/** Calls a node by the operator's name for it, or else by the start of its key. */
export const namerOf =
  (details: Details | null): NameOf =>
  (publicKey) =>
    details?.names[publicKey] ?? publicKey.slice(0, 8)

/** The causes that `status` gives for a validator that does not vote. The others leave it absent. */
const ABSENCES: Partial<Record<string, string>> = {
  silent: 'not voting',
  frozen: 'not answering',
  lagging: 'behind',
  banned: 'banned'
}

/** Sums up how a node is doing. Nobody counts as voting while no ledger closes. */
export function statusOf(member: Member, { overview: { sync }, details }: Snapshot): { tone: Tone; word: string } {
  const untilMs = details?.peers.find(({ publicKey }) => publicKey === member.publicKey)?.bannedUntilMs
  if (untilMs) return { tone: 'bad', word: `banned until ${formatMoment(untilMs)}` }
  if (member.absence !== null) return { tone: 'bad', word: ABSENCES[member.absence] ?? 'absent' }
  if (!member.connected) return { tone: 'warn', word: 'not connected' }
  if (member.synced === false) return { tone: 'warn', word: 'behind' }
  if (!member.isValidator) return { tone: 'plain', word: 'following' }
  if (sync === 'stalled' || sync === 'waiting-for-quorum' || sync === 'forked')
    return { tone: 'plain', word: 'waiting' }
  return member.isSlow ? { tone: 'warn', word: 'slow' } : { tone: 'good', word: 'voting' }
}

export function describeLink({ isSelf, connected, relayed, relay, transport }: Member, nameOf: NameOf): string {
  if (isSelf) return 'this node'
  if (!connected) return 'not connected'
  return relayed ? `relayed${relay ? ` by ${nameOf(relay)}` : ''}` : `direct, ${transport}`
}
