/** The Health view's cards with each webhook's last attempts. They quote receivers, so only an operator gets them. */
import type { IntegrationRow } from '../../admin-api/integrations.ts'
import { describeAttempt } from '../../admin-api/webhook-words.ts'
import { Loaded, POLL_MS, useData } from './loading.tsx'
import { Badge, Card, formatClock, Table, visible } from './parts.tsx'
import { request } from './requests.ts'

const TONES = { delivered: 'good', rejected: 'warn', unsent: 'warn', failed: 'bad' } as const

function Attempts({ name, webhook, delivery, attempts = [] }: IntegrationRow) {
  return (
    <Card title={`Webhook of ${name}: ${webhook?.origin}`}>
      <Table
        rows={attempts.toReversed()}
        keyOf={({ atMs, event }) => `${atMs} ${event}`}
        empty={delivery?.isStandby ? 'This node is on standby.' : 'There was no attempt since the node started.'}
        columns={[
          ['Time', ({ atMs }) => formatClock(atMs)],
          ['Event', ({ event }) => event, 'mono'],
          ['Outcome', ({ outcome }) => <Badge tone={TONES[outcome]}>{outcome}</Badge>],
          ['Duration', ({ durationMs }) => `${durationMs} ms`],
          ['Response', (attempt) => visible(describeAttempt(attempt)), 'text']
        ]}
      />
    </Card>
  )
}

export function Webhooks() {
  const data = useData<IntegrationRow[]>({
    key: ['integrations'],
    load: (signal) => request('v1/integrations', { signal }),
    refreshMs: () => POLL_MS
  })
  return (
    <Loaded data={data}>{(rows) => rows.map((each) => each.webhook && <Attempts key={each.name} {...each} />)}</Loaded>
  )
}
