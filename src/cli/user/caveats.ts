/** What `hp-p2p client` says beside an answer that may be false or out of date. Notes go to stderr. */
import { describeSpan } from '../../base/util/duration.ts'
import type { CutOff } from '../../client/node.ts'
import { printNote } from '../terminal/output.ts'

export interface TrustFlags {
  network?: string
  verify?: boolean
  agree?: number
}

const UNPROVEN = {
  read: 'a read has no receipt, so this is the word of one node: add --verify',
  events: 'events and states have no receipt, so these are the word of one node: add --verify',
  link: 'what a link gives has no receipt, so it is the word of one node'
}

/** Whoever gives `--network` expects proof, and must hear where there is none. */
export function noteUnproven(what: keyof typeof UNPROVEN, { network, verify, agree = 1 }: TrustFlags): void {
  if (network === undefined || verify) return
  const agreed = `a read has no receipt, but an answer is printed only if ${agree} nodes give it`
  printNote(`hp-p2p: unproven: ${agree > 1 ? agreed : UNPROVEN[what]}`)
}

/** The same for `--json`: a member of each line that has no receipt. */
export const unprovenMark = ({ network, verify = false }: TrustFlags): { proven?: boolean } =>
  network === undefined ? {} : { proven: verify }

export function noteCutOff({ seq, ageMs }: CutOff): void {
  const age = describeSpan(ageMs)
  printNote(
    `hp-p2p: the node is cut off from its network: this answer is from the state after ledger ${seq}, and may be ${age} old`
  )
}

/** A read on a WebSocket gets only a file's description, which nothing but its members tells from other JSON. */
export function noteIfFile(answer: unknown): void {
  if (typeof answer !== 'object' || answer === null || !('size' in answer)) return
  if (Object.keys(answer).sort().join() !== 'name,size,type') return
  printNote('hp-p2p: if this describes a file, --download saves it')
}
