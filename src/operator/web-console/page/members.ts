/** Turns the status of a member, which is this node or a peer, into the labels that the console shows. */
import type { Details, Member } from '../types.js'
import type { Tone } from './parts.js'

/** A validator that misses fewer ledgers in a row still counts as voting. */
const LATE_LEDGERS = 3

export type NameOf = (publicKey: string) => string

/** Calls a node by the operator's name for it, or else by the start of its key. */
export const namerOf =
  (details: Details | null): NameOf =>
  (publicKey) =>
    details?.names[publicKey] ?? publicKey.slice(0, 8)

/** Sums up how a node is doing. Nobody counts as voting while no ledger closes. */
export function statusOf(member: Member, isHalted: boolean): { tone: Tone; word: string } {
  const recent = member.participation.slice(-LATE_LEDGERS)
  // A validator's messages may arrive through other peers.
  if (!member.connected && (isHalted || recent.at(-1) !== 'included')) return { tone: 'bad', word: 'absent' }
  if (member.absence === 'silent') return { tone: 'bad', word: 'not voting' }
  if (member.absence === 'frozen') return { tone: 'bad', word: 'not answering' }
  if (member.isSlow && !isHalted) return { tone: 'warn', word: 'slow' }
  if (member.synced === false) return { tone: 'warn', word: 'behind' }
  if (!member.isValidator) return { tone: 'plain', word: 'following' }
  if (isHalted || recent.length === 0) return { tone: 'plain', word: 'waiting' }
  return recent.includes('included') ? { tone: 'good', word: 'voting' } : { tone: 'warn', word: 'late' }
}

export function describeLink({ isSelf, connected, relayed, relay, transport }: Member, nameOf: NameOf): string {
  if (isSelf) return 'this node'
  if (!connected) return 'not connected'
  return relayed ? `relayed${relay ? ` by ${nameOf(relay)}` : ''}` : `direct, ${transport}`
}
