import type { Member } from '../types.js'
import type { Tone } from './parts.js'

/** A validator that misses fewer ledgers in a row still counts as voting. */
const LATE_LEDGERS = 3

/** Sums up how a node is doing. Nobody counts as voting while no ledger closes. */
export function statusOf(member: Member, isHalted: boolean): { tone: Tone; word: string } {
  const recent = member.participation.slice(-LATE_LEDGERS)
  // A validator's messages may arrive through other peers.
  if (!member.connected && (isHalted || recent.at(-1) !== 'included')) return { tone: 'bad', word: 'absent' }
  if (member.absence === 'silent' || member.absence === 'frozen') return { tone: 'bad', word: member.absence }
  if (member.isSlow && !isHalted) return { tone: 'warn', word: 'slow' }
  if (member.synced === false) return { tone: 'warn', word: 'behind' }
  if (!member.isValidator) return { tone: 'plain', word: 'following' }
  if (isHalted || recent.length === 0) return { tone: 'plain', word: 'waiting' }
  return recent.includes('included') ? { tone: 'good', word: 'voting' } : { tone: 'warn', word: 'late' }
}

export function describeLink({ isSelf, connected, relayed, relay, transport }: Member): string {
  if (isSelf) return 'this node'
  if (!connected) return 'none'
  return relayed ? `relay ${relay?.slice(0, 8) ?? ''}` : `direct, ${transport}`
}
