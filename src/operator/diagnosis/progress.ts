/** The checks on whether a running node follows its network, and on validators that misbehave or hold it back. */

import { abbreviate, formatCount } from '../../base/util/format.ts'
import { DUPLICATE_KEY_ADVICE } from '../../network/index.ts'
import type { DoctorCheck, NodeStatus } from '../admin-api/index.ts'
import type { NodeView } from '../node-view.ts'
import { recoveryWarnings } from '../resilience/topology.ts'
import type { Code } from './catalogue.ts'
import { check, raise } from './check.ts'
import { examineLag } from './lag.ts'
import { describeStandstill, type Standstill } from './standstill.ts'

type Isolation = { found: string; remedy: string } | null

/** The conditions that can explain why a node is cut off. */
const CUTTING_OFF = new Set<string | undefined>([
  'starting',
  'catching-up',
  'diverged',
  'no-quorum',
  'stalled',
  'too-few-votes',
  'restore-waits'
] satisfies Code[])

/** A node that is cut off refuses reads. */
export function withRefusedReads(checks: DoctorCheck[], { cutOff }: NodeStatus): DoctorCheck[] {
  if (cutOff === undefined) return checks
  return checks.map((each) =>
    CUTTING_OFF.has(each.code) ? { ...each, breaks: [...new Set([...(each.breaks ?? []), 'reads' as const])] } : each
  )
}

export function examineSync(
  { sync, role, seq, version, quorum, notVoting, lag }: NodeStatus,
  standstill: Standstill | null,
  isolation: Isolation = null
): DoctorCheck[] {
  const found = `hp-p2p ${version} runs as ${role}, ${sync}, ledger ${seq}`
  const halt = standstill && describeStandstill(standstill)
  const silence = standstill ? `no ledger has closed for ${Math.round(standstill.silenceMs / 1000)} s: ` : ''
  if (sync === 'synced') return [check('node', 'ok', found)]
  if (isolation !== null && (sync === 'stalled' || sync === 'waiting-for-quorum'))
    return [raise(sync === 'stalled' ? sync : 'no-quorum', silence + isolation.found, isolation.remedy)]
  if (sync === 'stalled') return [raise(sync, halt ?? found)]
  // Validators that refuse an observer, such as an expelled one, may well be closing ledgers.
  const refusal = role === 'observer' && quorum.present === 0 && notVoting.find(({ cause }) => cause === 'refused')
  if (sync === 'waiting-for-quorum' && refusal)
    return [raise('no-quorum', `validator ${abbreviate(refusal.publicKey)} ${refusal.found}`, refusal.remedy)]
  if (sync === 'waiting-for-quorum')
    return [
      raise(
        'no-quorum',
        halt ?? `${quorum.present} of ${quorum.validators} validators are in touch, and a ledger needs ${quorum.needed}`
      )
    ]
  if (sync === 'forked') return [raise(sync, found, 'see "chain"', { name: 'node', isDetail: true })]
  let own = raise(sync, found)
  if (sync === 'diverged') own = raise(sync, found, 'see "state"', { name: 'node', isDetail: true })
  if (sync === 'catching-up' && lag !== undefined) own = examineLag(found, lag)
  return halt === null ? [own] : [own, raise('stalled', halt, null, { state: 'warning' })]
}

export function examineMembers(node: NodeView): DoctorCheck[] {
  // A network that has yet to meet has no upgrade to wait for.
  const delay = node.engine.status.awaitsFirstLedger ? null : node.wire.describeDelay(node.approvals.own)
  return [
    ...recoveryWarnings(node).map((words) => raise('recovery-pending', words)),
    ...examineEvidence(node),
    ...(delay === null ? [] : [raise('upgrade-pending', delay)]),
    ...examineKeys(node)
  ]
}

function examineEvidence({ engine }: NodeView): DoctorCheck[] {
  const { evidence } = engine.status
  return [...new Set(evidence.map(({ validator }) => validator))].map((subject) => {
    const own = evidence.filter(({ validator }) => validator === subject).sort((a, b) => a.seq - b.seq)
    const pairs = own.map(
      ({ kind, seq, path }) => `two ${kind}s for ledger ${seq}${path === null ? ' (not saved yet)' : ''}`
    )
    const signed = `validator ${subject} signed ${pairs.join(' and ')}`
    if (own.every(({ state }) => state === 'excused'))
      return raise('validator-signed-again', `${signed}, as a restored one does. That could not fork the chain`, null, {
        subject
      })
    const found = `${signed}, which a restore or a recovery can also cause`
    return raise('validator-equivocates', found, null, { subject })
  })
}

function examineKeys({ network, publicKey }: NodeView): DoctorCheck[] {
  const duplicates = network.duplicateKeys().map((subject) =>
    subject === publicKey
      ? raise('duplicate-key', 'another node uses the key of this node', DUPLICATE_KEY_ADVICE, {
          subject,
          state: 'problem'
        })
      : raise('duplicate-key', `two nodes use the key ${subject} at once`, DUPLICATE_KEY_ADVICE, { subject })
  )
  if (duplicates.length > 0) return duplicates
  const { length } = network.connected()
  if (length === 0) return [check('key', 'note', 'not checked: only a connected peer can tell if two nodes use it')]
  return [check('key', 'ok', `no key is used twice, as far as ${formatCount(length, 'peer')} can tell`)]
}
