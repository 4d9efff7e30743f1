/** Puts the verdict on the network into words. `status`, `doctor`, `stop` and the console's page share them. */

import type { PublicKey } from '../../base/model/index.ts'
import { formatCount, listSome } from '../../base/util/format.ts'
import type { PublicCondition } from './conditions.ts'
import type { NodeStatus, Resilience } from './types.ts'

const NAMED_MAX = 3

export const SECOND_RELAY = 'run a second node that the others can dial, or forward the peer port of one that runs'

/** The nodes without which enough validators would vote, but not hear each other. */
export function listNeededRelays({ needs }: Resilience): PublicKey[] {
  return needs.filter((need) => need.as === 'relay').map(({ publicKey }) => publicKey)
}

/** `found` completes "The network survives". */
export function describeResilience(
  resilience: Resilience,
  quorum: NodeStatus['quorum'],
  nameOf: (key: PublicKey) => string
): { found: string; remedy: string | null } {
  const { closes, survives, needs, unreported } = resilience
  const name = (keys: PublicKey[]): string => listSome(keys.map(nameOf), NAMED_MAX)
  if (closes === false) return { found: 'no failure: no ledger closes, as far as this node sees', remedy: null }
  const relays = listNeededRelays(resilience)
  if (relays.length > 0) {
    const role = relays.length === 1 ? 'the only relay' : 'each the only relay'
    const voters = needs.filter((need) => need.as === 'voter').map(({ publicKey }) => publicKey)
    const also = voters.length === 0 ? '' : `, nor of ${name(voters)}, which the quorum needs`
    return { found: `no failure of ${name(relays)}, ${role} between validators${also}`, remedy: SECOND_RELAY }
  }
  if (needs.length > 0 && quorum.needed === quorum.validators) {
    const found = `no failure: the quorum needs ${quorum.validators === 1 ? 'the only' : 'every'} validator`
    return { found, remedy: quorum.validators < 4 ? 'add validators until there are four' : 'lower `threshold`' }
  }
  if (needs.length > 0) {
    const found = `no further failure: the quorum needs ${name(needs.map(({ publicKey }) => publicKey))}`
    return { found, remedy: 'bring back the validators that do not vote' }
  }
  const least = formatCount(survives.least, 'failure')
  if (survives.least === survives.most) return { found: `any ${least}`, remedy: null }
  const why = unreported.length === 0 ? '' : `: the links of ${name(unreported)} are not known`
  if (survives.least > 0) return { found: `at least ${least}${why}`, remedy: null }
  return { found: `an unknown number of failures, at most ${survives.most}${why}`, remedy: null }
}

/** The line `survives` of `status`, or null while no ledger closes. */
export function describeSurvival(
  { resilience, quorum, conditions }: Pick<NodeStatus, 'resilience' | 'quorum'> & { conditions: PublicCondition[] },
  nameOf: (key: PublicKey) => string
): string | null {
  if (resilience === undefined || resilience.closes === false) return null
  const { found, remedy } = describeResilience(resilience, quorum, nameOf)
  // An alarm has the remedy that matters now.
  const hasAlarm = conditions.some(({ severity }) => severity !== 'note')
  const rejected = conditions.filter(({ code }) => code === 'party-line-rejected').length
  if (rejected > 0) return `${found}; for signing, ${formatCount(rejected, 'validator')} failed already`
  return remedy === null || hasAlarm ? found : `${found} -> ${remedy}`
}
