/** The checks on a running node's webhooks. */
import type { SharingStatus, WebhookStatus } from '../../base/model/webhook.ts'
import { shellWord } from '../../base/util/shell-word.ts'
import type { DoctorCheck } from '../admin-api/index.ts'
import { adviseOnWebhook, describeSharing, describeWebhook, needsOperator } from '../admin-api/webhook-words.ts'
import { check, raise } from './check.ts'

const IF_NEW_PASSWORD = 'if the receiver has a new password, give it with `hp-p2p integration edit --header`'
const IF_BEHIND = 'let the node catch up; if it does not, its other conditions say why'
const CODES = { stopped: 'webhook-stopped', failing: 'webhook-failing', ok: 'webhook-lagging' } as const

const adviseOnNotFound = (dir: string, name: string): string =>
  `check the URL, the method and the events' paths; \`hp-p2p integration edit ${shellWord(dir)} ${name} --webhook URL\` corrects the URL. With --reply, the contract must then emit those calls again; otherwise \`hp-p2p integration resume\` with --from repeats them`

export function examineWebhooks(dir: string, webhooks: WebhookStatus[] = []): DoctorCheck[] {
  const deliveries = webhooks.map((each) => {
    const found = `the webhook of ${each.name} ${describeWebhook(each)}`
    if (each.state === 'ok' && each.notFound && !each.isStandby)
      return raise('webhook-not-found', found, adviseOnNotFound(dir, each.name), { subject: each.name })
    if (each.state === 'ok' && !needsOperator(each))
      return check('webhook', each.lastError === null && !each.incomplete ? 'ok' : 'note', found)
    const isRefused = each.state === 'failing' && /^status_40[13]$/.test(each.lastError?.code ?? '')
    const advice = adviseOnWebhook(each, dir) ?? (each.event === null && each.incomplete ? IF_BEHIND : null)
    return raise(CODES[each.state], found, isRefused ? `${IF_NEW_PASSWORD}; otherwise ${advice}` : advice, {
      subject: each.name
    })
  })
  return [...deliveries, ...webhooks.flatMap(examineReaders)]
}

function examineReaders({ name, publicCalls }: WebhookStatus): DoctorCheck[] {
  if (publicCalls === undefined) return []
  const found = `the integration ${name} makes no API calls for events that are not addressed to it, and has got such events (${publicCalls.map(({ topic }) => topic).join(', ')})`
  return [raise('api-call-public', found, null, { subject: name })]
}

export function examineSharing(dir: string, shared: SharingStatus[]): DoctorCheck[] {
  return shared.map((each) => {
    const { name: subject, state } = each
    const found = `the integration ${subject} ${describeSharing(each)}`
    if (state === 'ok' || state === 'unknown') return check('integration', state === 'ok' ? 'ok' : 'note', found)
    const unshare = `\`hp-p2p integration edit ${shellWord(dir)} ${subject} --unshare\``
    const remedies = {
      lost: `start that node, or list it in \`peers\`: two nodes that run apart both deliver each event. If it is gone for good, run ${unshare}`,
      absent: `import it there. If it was revoked there, remove it here too; to keep it only here, run ${unshare}`,
      differs: 'run `hp-p2p integration export` at the node that is right, and `hp-p2p integration import` at the other'
    }
    return raise(state === 'lost' ? 'integration-alone' : 'integration-differs', found, remedies[state], { subject })
  })
}
