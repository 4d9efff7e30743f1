/** What `status`, `doctor` and the log say while a restored network is not yet, or no longer, on one chain. */

import { listSome } from '../../base/util/format.ts'
import { describeAbstention, explainAbstention } from '../../consensus/abstention.ts'
import { describeHolds } from '../admin-api/hold-words.ts'
import type { DoctorCheck } from '../admin-api/index.ts'
import type { NodeView } from '../node-view.ts'
import { raise } from './check.ts'
import { timeAheadMs } from './clock.ts'

type View = Pick<NodeView, 'engine' | 'ledgers' | 'network'>

export function examineChain({ engine, ledgers, network }: View): DoctorCheck[] {
  const awaited = engine.status.awaitedObservers
  if (engine.status.isAbandoned) {
    const found = `this node is on another chain than its validators, and serves no users: they have continued without its ledger ${ledgers.tip().seq}, as they do after a restore from older backups`
    const advice =
      'first run `hp-p2p backup`, because this node may have the only copy of some writes; then see "A node on another chain" in docs/recovery.md'
    return [raise('forked', found, advice)]
  }
  if (awaited.length > 0) {
    const found = `this validator was restored, and waits for observers that may have a newer backup: ${listSome(awaited)}`
    const advice =
      'start them, and connect them with `hp-p2p peers connect`; if one was expelled after the backup, repeat `hp-p2p peers expel`; if one is lost with its backups, see "Restore the whole network" in docs/recovery.md'
    return [raise('restore-waits', found, advice)]
  }
  const foreign = network.connected().filter((peer) => engine.status.isForeign(peer))
  if (foreign.length === 0) return []
  return [raise('peer-forked', `peers are on another chain: ${listSome(foreign)}`, 'run `hp-p2p doctor` on them')]
}

/** True for an observer that gets no ledgers, because each validator in touch was restored, and holds it. */
export function isHeldByValidators({ engine: { status }, guests }: Pick<NodeView, 'engine' | 'guests'>): boolean {
  if (status.isValidator || guests.holders.size === 0) return false
  const validators = status.connectedValidators
  return validators.length > 0 && validators.every((key) => guests.holders.has(key))
}

export function explainOwnHold(node: NodeView): { found: string; remedy: string } | null {
  if (!isHeldByValidators(node)) return null
  return {
    found:
      'the validators were restored, and give this node no data, because it may have been expelled since their backups',
    remedy: `ask the operator who admitted this node to run \`hp-p2p peers admit\` again, with its key ${node.publicKey}`
  }
}

export function examineHolds({ config, guests, heldGuests, integrations, publicKey }: NodeView): DoctorCheck[] {
  const names = integrations.list().flatMap(({ name, isHeld }) => (isHeld ? [name] : []))
  const own = describeHolds(config.dir, { guests: heldGuests.own, integrations: names }).map(
    ({ subject, cause, remedy }) => raise('restore-holds', cause, remedy, { subject })
  )
  const others = config.network.restrict ? heldGuests.others.filter((key) => key !== publicKey && !guests.has(key)) : []
  if (others.length === 0) return own
  const found = `these nodes get no data here, because they may have been expelled since the backup: ${listSome(others)}`
  const advice = 'each is served again once its host runs, and has confirmed it with `hp-p2p peers admit`'
  return [...own, raise('restore-holds', found, advice, { subject: 'guests of other validators', state: 'note' })]
}

/** True while later ledgers may still come from another node. Forgetting votes would abandon them. */
export const mayLackLedgers = (node: NodeView): boolean =>
  node.engine.status.awaitedObservers.length > 0 || node.engine.status.isCatchingUp

export function describeOwnAbstention(node: NodeView): string[] {
  const { abstention } = node.engine.status
  if (abstention === null) return []
  const { length } = node.chain.agreed.unl
  if (length === 1 && mayLackLedgers(node))
    return [`this validator does not vote: ${explainAbstention(abstention.cause)}`]
  return [describeAbstention(abstention, length, timeAheadMs(node) > 0)]
}
