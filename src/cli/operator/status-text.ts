/** The text of `hp-p2p status`: one line on whether all is well, the conditions, and then the facts. */

import type { WebhookStatus } from '../../base/model/webhook.js'
import { describeSpan } from '../../base/util/duration.js'
import { formatCount } from '../../base/util/format.js'
import type { NodeNames } from '../../config/names.js'
import { type Condition, DUTIES, SEVERITIES, summarize } from '../../operator/admin-api/conditions.js'
import { describeExecution } from '../../operator/admin-api/execution-words.js'
import type { NodeStatus, PeerRow } from '../../operator/admin-api/index.js'
import { describeResilience } from '../../operator/admin-api/resilience-words.js'
import { adviseOnWebhook, describeWebhook } from '../../operator/admin-api/webhook-words.js'
import { describeUndone } from '../deploy/undone.js'
import { type Field, formatFields, formatMs, formatTime } from '../terminal/output.js'
import { describeApproval, describeSupport } from './approvals.js'
import { createLabeller } from './node-names.js'
import { describeKind } from './open-network.js'
import { shortAddress } from './peer-table.js'

const LOOPBACK = /^(wss?:\/\/|\/ip[46]\/)(127\.|\[?::1[\]/])/
const ADDRESSES_MAX = 2

function formatUsers({ users, pendingInputs, http }: NodeStatus): string {
  const answered = Object.values(http?.answeredByStatus ?? {}).reduce((sum, count) => sum + count, 0)
  const byHttp = http === undefined ? '' : `; HTTP: ${formatCount(http.open, 'request')} open, ${answered} answered`
  return `${users} connected, ${formatCount(pendingInputs, 'input')} waiting${byHttp}`
}

/** `hp-p2p id` has all addresses in full. */
function formatLinks({ peers, addresses, reach }: NodeStatus): string {
  if (reach.state === 'private' && reach.relayed.length > 0) return `${peers} connected; reached through relays`
  const own = addresses.filter((each) => !LOOPBACK.test(each) && !each.includes('/p2p-circuit'))
  const shown = own.slice(0, ADDRESSES_MAX).map((address) => shortAddress({ address }))
  return `${peers} connected${shown.length === 0 ? '' : `; listens at ${shown.join(', ')}`}`
}

/** Without requests, a ledger closes only when the round time is over. */
function formatPace({ pace: { ledgersPerMinute, roundtimeMs }, sync, pendingInputs }: NodeStatus): string {
  const isIdle = sync === 'synced' && pendingInputs === 0 && ledgersPerMinute <= Math.ceil(60_000 / roundtimeMs)
  return isIdle ? 'idle' : `${formatCount(Math.round(ledgersPerMinute), 'ledger')} a minute`
}

function formatExecution(status: NodeStatus): string {
  const last = status.lastExecution
  const { outputsAwaited } = status
  const awaited = outputsAwaited === 0 ? '' : `; outputs of ${outputsAwaited} other ledgers awaited from peers`
  if (last === null) return `none since the start${awaited}`
  return `${describeExecution(last)}, ledger ${last.seq}, ${formatMs(last.durationMs)}${awaited}`
}

function formatNextJob({ lastExecution }: NodeStatus): string[] {
  const timeMs = lastExecution?.nextJobMs
  return timeMs === undefined ? [] : [new Date(timeMs).toISOString().replace('.000', '')]
}

function formatBackup({ backup }: NodeStatus): string[] {
  const { last, failure } = backup
  const place = last?.path === '-' ? 'the standard output' : last?.path
  return [
    ...(last === null ? [] : [`${formatTime(last.atMs)}, ledger ${last.seq}, to ${place}`]),
    ...(failure === null ? [] : [`failed ${formatTime(failure.atMs)}: ${failure.reason}`])
  ]
}

function formatCopy({ backup }: NodeStatus): string[] {
  if (backup.copy === undefined) return []
  const { destination, last, failure } = backup.copy
  return [
    last === null ? 'none has arrived' : `${formatTime(last.atMs)}, ledger ${last.seq}, read back from ${last.path}`,
    ...(failure === null ? [] : [`failed ${formatTime(failure.atMs)}, to ${destination}: ${failure.reason}`])
  ]
}

function formatWebhook(webhook: WebhookStatus, dir: string): string[] {
  const advice = adviseOnWebhook(webhook, dir)
  return [`${webhook.name} (${webhook.origin}) ${describeWebhook(webhook)}`, ...(advice ? [`-> ${advice}`] : [])]
}

function formatResilience({ resilience, quorum, conditions }: NodeStatus, label: (key: string) => string): string[] {
  if (resilience === undefined || resilience.closes === false) return []
  const { found, remedy } = describeResilience(resilience, quorum, label)
  // An alarm has the remedy that matters now.
  const hasAlarm = conditions.some(({ severity }) => severity !== 'note')
  const rejected = conditions.filter(({ code }) => code === 'party-line-rejected').length
  if (rejected > 0) return [`${found} for ledgers, but ${rejected} fewer for signing`]
  return [remedy === null || hasAlarm ? found : `${found} -> ${remedy}`]
}

/** Joins the conditions that differ only in their peer, and in the details in closing parentheses. */
function groupBySymptom(conditions: Condition[]): Condition[] {
  const groups = new Map<string, Condition[]>()
  const symptomOf = ({ cause }: Condition): string => cause.replace(/ \([^()]*\)$/, '')
  for (const each of conditions) {
    const { code, subject = '', remedy, cause } = each
    const id = [code, remedy, /^[\da-f]{64}$/.test(subject) ? symptomOf(each).replace(subject, '') : cause].join()
    groups.set(id, [...(groups.get(id) ?? []), each])
  }
  return [...groups.values()].map((group) => {
    const first = group[0] as Condition
    if (group.length === 1 || first.subject === undefined) return first
    const isSame = new Set(group.map(({ cause, subject = '' }) => cause.replace(subject, ''))).size === 1
    const who = `each of ${group.map(({ subject }) => subject).join(', ')}`
    return { ...first, cause: (isSame ? first.cause : symptomOf(first)).replace(first.subject, who) }
  })
}

/** Shows each root cause, as severe as the worst of its consequences. */
function formatCauses(conditions: Condition[], label: (text: string) => string): Field[] {
  const roots = groupBySymptom(conditions.filter(({ causedBy }) => causedBy === undefined))
  const fields = roots.map((root): Field => {
    const effects = conditions.filter(({ causedBy }) => causedBy === root.code)
    const all = [root, ...effects]
    const worst = SEVERITIES.find((each) => all.some(({ severity }) => severity === each)) ?? root.severity
    const broken = DUTIES.filter((duty) => all.some(({ breaks }) => breaks.includes(duty)))
    // Users' errors name these codes.
    const codes = effects.filter(({ breaks }) => breaks.length > 0).map(({ code }) => code)
    const harm = `breaks ${broken.join(', ')}${codes.length === 0 ? '' : `; causes ${codes.join(', ')}`}`
    return [
      worst,
      [`${root.code}${broken.length === 0 ? '' : ` (${harm})`}: ${label(root.cause)}`, `-> ${label(root.remedy)}`]
    ]
  })
  return SEVERITIES.flatMap((each) => fields.filter(([severity]) => severity === each))
}

export function formatStatus(status: NodeStatus, names: NodeNames, dir: string, peers: PeerRow[] = []): string {
  const { conditions } = status
  const label = createLabeller(names, peers)
  const facts = formatFacts(status, label, dir)
  const list = conditions.length === 0 ? [] : [formatFields(formatCauses(conditions, label))]
  return [summarize(conditions), ...list, facts].join('\n\n')
}

function formatFacts(status: NodeStatus, labelPeers: (text: string) => string, dir: string): string {
  const { quorum, userUrls } = status
  const label = (key: string) => (key === status.publicKey ? 'this node' : labelPeers(key))
  const outerUrls = userUrls.filter((url) => !LOOPBACK.test(url))
  const fields: Field[] = [
    ['state', `${status.sync}, ${status.role}`],
    ['ledger', `${status.seq}, closed ${formatTime(status.lclTimeMs)}; ${formatPace(status)}`],
    [
      'quorum',
      `${quorum.present} of ${quorum.validators} validators in touch, ${quorum.needed} needed to close a ledger`
    ],
    ['survives', formatResilience(status, label)],
    ['network', describeKind(status.isClosed)],
    ['peers', formatLinks(status)],
    ['users', formatUsers(status)],
    [
      'webhooks',
      (status.webhooks ?? [])
        .filter(
          ({ name }) => !status.conditions.some(({ code, subject }) => subject === name && code.startsWith('webhook-'))
        )
        .flatMap((each) => formatWebhook(each, dir))
    ],
    ['execution', formatExecution(status)],
    ['next job', formatNextJob(status)],
    ...(status.undoneDeploy ? [['last deploy', describeUndone(status.undoneDeploy)] as [string, string[]]] : []),
    ['difference', status.lastDifference?.lines ?? []],
    [
      'changes',
      status.pendingChanges.map((change) => `${describeApproval(change.wish)}: ${labelPeers(describeSupport(change))}`)
    ],
    ['last backup', formatBackup(status)],
    ['last copy', formatCopy(status)],
    ['for users', (outerUrls.length > 0 ? outerUrls : userUrls).join(', ')],
    ['name', status.name ?? []],
    ['public key', status.publicKey],
    ['network id', status.fullNetworkId],
    ['contract id', status.contractId],
    ['version', `${status.version}, up ${describeSpan(status.uptimeS * 1000)}`]
  ]
  return formatFields(fields.filter(([, value]) => value.length > 0))
}
