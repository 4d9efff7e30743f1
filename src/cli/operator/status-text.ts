/** The text of `hp-p2p status`: one line on whether all is well, the conditions, and then the facts. */

import type { WebhookStatus } from '../../base/model/webhook.ts'
import { describeSpan } from '../../base/util/duration.ts'
import { formatCount } from '../../base/util/format.ts'
import type { NodeNames } from '../../config/names.ts'
import { describeUndone } from '../../governance/deploy/undone-words.ts'
import { createLabeller } from '../../operator/admin-api/claimed-names.ts'
import { listCauses, summarize } from '../../operator/admin-api/conditions.ts'
import { describeExecution } from '../../operator/admin-api/execution-words.ts'
import type { NodeStatus, PeerRow } from '../../operator/admin-api/index.ts'
import { describeSurvival } from '../../operator/admin-api/resilience-words.ts'
import { adviseOnWebhook, describeWebhook } from '../../operator/admin-api/webhook-words.ts'
import { type Field, formatFields, formatMs, formatTime } from '../terminal/output.ts'
import { describeApproval, describeSupport } from './approvals.ts'
import { describeKind } from './open-network.ts'
import { shortAddress } from './peer-table.ts'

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

export function formatStatus(status: NodeStatus, names: NodeNames, dir: string, peers: PeerRow[] = []): string {
  const { conditions } = status
  const label = createLabeller(names, peers)
  const facts = formatFacts(status, label, dir)
  const causes = listCauses(conditions).map(
    ({ severity, title, cause, remedy }): Field => [severity, [`${title}: ${label(cause)}`, `-> ${label(remedy)}`]]
  )
  const list = conditions.length === 0 ? [] : [formatFields(causes)]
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
    ['survives', describeSurvival(status, label) ?? []],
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
