/**
 * Closes a volume's node if it has joined a closed network and lacks `restrict`. Release 0.8 left that key out whenever
 * the network already knew the joining key, and a node that joins through such a node still finds it open.
 *
 * Any `restrict` in hp.cfg stays as it is, and HP_P2P_CFG_RESTRICT overrides what is written here.
 */
import { ownVariables, parseConfigText, readConfigText, variableOf, writeConfig } from '../../config/index.js'
import type { Access } from '../../governance/join/first-hop.js'
import type { Entry } from './records.js'

export interface Closing {
  dir: string
  /** The other founders, as `peers` of hp.cfg names them. Null for a node that joins by an invitation. */
  siblings: string[] | null
  /** Calls an entry of `peers` as a stranger. */
  probe(peer: string): Promise<Access>
  say(words: string): void
}

const STAYS_OPEN =
  'this node is open to strangers. If its network is meant to be closed, set HP_P2P_CFG_RESTRICT=true, and see "From 0.8" in docs/reference/compatibility.md. Otherwise, set it to false to silence this note'

type Settings = Record<string, unknown>

const listOf = (value: unknown): string[] => (Array.isArray(value) ? value.map(String) : [])

/** Operators rewrite `peers`. But `unl` names the first validators, and only a founder joins with one of those keys. */
function isFounder({ peers, unl, pubkey }: Settings, siblings: string[]): boolean {
  if (listOf(peers).some((peer) => siblings.includes(peer))) return true
  const first = listOf(unl)
  return first.length > 1 && first.length === siblings.length + 1 && first.includes(String(pubkey))
}

/** Says why the node must be closed, or returns null. */
async function findReason({ siblings, probe }: Closing, settings: Settings, foundOpen: Entry): Promise<string | null> {
  // Asking the siblings would prove nothing, because all of them may be open by the same mistake.
  if (siblings !== null) return isFounder(settings, siblings) ? 'its network was founded closed' : null
  const [inviter] = listOf(settings.peers)
  if (inviter === undefined) return null
  // Each start asks again, because the inviter may be upgraded, and thereby closed, after this node.
  const access = await probe(inviter)
  if (access === 'closed') return `${inviter} is closed`
  if ((await foundOpen.read()) !== null) return null
  if (access === 'unknown') return `${inviter} does not say whether the network is closed`
  await foundOpen.create(`${inviter}\n`)
  return null
}

/** @param foundOpen exists once the inviter has been seen open, so that its absence does not close an open network */
export async function keepClosed(plan: Closing, foundOpen: Entry): Promise<void> {
  const settings = parseConfigText((await readConfigText(plan.dir)).text)
  // A join always writes `history`. A founder had `restrict`, so only its operator can have removed it.
  if (settings.restrict !== undefined || settings.history === undefined) return
  const reason = await findReason(plan, settings, foundOpen)
  if (reason === null) {
    if (!(variableOf('restrict') in ownVariables())) plan.say(STAYS_OPEN)
    return
  }
  await writeConfig(plan.dir, { ...settings, restrict: true })
  plan.say(
    `warning: hp.cfg left this node open to strangers, but ${reason}. It now has "restrict": true, which HP_P2P_CFG_RESTRICT=false overrides. See "From 0.8" in docs/reference/compatibility.md`
  )
}
