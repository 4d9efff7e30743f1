/** The words in which `status`, `doctor` and the console describe a webhook. */
import {
  type SharingStatus,
  WEBHOOK_LAG_MS,
  type WebhookAttempt,
  type WebhookStatus
} from '../../base/model/webhook.ts'
import { describeSpan } from '../../base/util/duration.ts'
import { shellWord } from '../../base/util/shell-word.ts'

const formatTime = (ms: number): string => new Date(ms).toISOString().replace(/\.\d+/, '')

const INCOMPLETE = {
  searching: 'this node has yet to search its newer ledgers for events',
  cut_off: 'this node is cut off or catching up, or the network has halted'
}

export const needsOperator = ({ state, lagMs }: WebhookStatus): boolean =>
  state === 'stopped' || lagMs >= WEBHOOK_LAG_MS

/** Continues a sentence that begins with the webhook. */
export function describeWebhook(webhook: WebhookStatus): string {
  const { state, seq, lagMs, event, lastError, keptUntilMs } = webhook
  const kept =
    keptUntilMs === null
      ? ''
      : keptUntilMs === 0
        ? "; its ledgers are no longer kept beyond the node's history"
        : `; its ledgers are kept at least until ${formatTime(keptUntilMs)}`
  if (state === 'stopped') return `has stopped after ledger ${seq}: ${lastError?.reason}${kept}`
  if (webhook.isStandby) return `is on standby here, and delivered up to ledger ${seq}${kept}`
  const lag = describeSpan(lagMs)
  if (state === 'failing') return `is ${lag} behind, and fails at ${event}: ${lastError?.reason}${kept}`
  const last = lastError === null ? '' : `; last error at ${formatTime(lastError.atMs)}: ${lastError.reason}`
  if (webhook.notFound) return `got 404 or 405 for each of its last ${webhook.notFound} calls${last}${kept}`
  const { incomplete } = webhook
  const verdict = lagMs >= 1000 ? `is ${lag} behind` : incomplete ? 'may be behind' : 'is up to date'
  return `${verdict}${incomplete ? `: ${INCOMPLETE[incomplete]}` : ''}${last}${kept}`
}

/** Holds no text of the receiver or the contract. */
export function adviseOnWebhook(
  { name, state, event, lastError, resumeFrom }: WebhookStatus,
  dir: string
): string | null {
  const which = `${shellWord(dir)} ${name}`
  const resume = `hp-p2p integration resume ${which}`
  if (state === 'failing' && lastError?.code === 'restored')
    return `ask the service whether it has got this call. If so, run \`hp-p2p integration skip ${which} ${event}\`, and ask about the next. \`${resume}\` makes all calls that are left`
  if (state === 'failing')
    return `remove the cause, and \`${resume}\` tries again at once; \`hp-p2p integration skip ${which} ${event}\` skips this event`
  if (state === 'ok') return null
  if (lastError?.code === 'gone') return `run \`${resume}\` once the receiver takes events again`
  const first = lastError?.code === 'missing' ? 'connect a node that has them, or ' : ''
  return `${first}bring the receiver up to date by other means, and run \`${resume} --from ${resumeFrom ?? 'LEDGER'}\``
}

/** May hold the receiver's own text. */
export function describeAttempt({ status, reason, excerpt }: WebhookAttempt): string {
  const plain = status === null ? 'the contract already has a reply, and even an error is final' : `status ${status}`
  return `${reason ?? plain}${excerpt ? `: ${excerpt}` : ''}`
}

const PARTNER_WORDS: Record<SharingStatus['state'], string> = {
  ok: 'has the same token and settings',
  differs: 'has another token or other settings',
  absent: 'has not imported it, or has removed it',
  unknown: 'has not answered yet',
  lost: 'does not answer'
}

/** Continues a sentence that begins with the integration. */
export const describeSharing = ({ partner, state }: SharingStatus): string =>
  `is shared with the node ${partner.slice(0, 16)}, which ${PARTNER_WORDS[state]}`
