import { useEffect, useState } from 'preact/hooks'
import type { ContentView, LedgerView } from '../../admin/index.js'
import { formatBytes } from '../../base/format.js'
import type { LedgerRow, Overview, Snapshot } from '../types.js'
import {
  Badge,
  Card,
  Dialog,
  Facts,
  formatClock,
  formatDuration,
  formatNumber,
  Notice,
  Prompt,
  ShortKey,
  SignInHint,
  Table,
  Toggle,
  visible
} from './parts.js'
import { request } from './requests.js'

function Result({ result, differed }: LedgerRow) {
  if (result === null) return <Badge tone="plain">pending</Badge>
  const words = result === 'state-only' ? 'outputs dropped' : result
  if (differed) return <Badge tone="warn">{words}, differed here</Badge>
  if (result === 'state-only') return <Badge tone="warn">{words}</Badge>
  return <Badge tone={result === 'ok' ? 'good' : 'bad'}>{words}</Badge>
}

function explainNoOutputs(outputs: LedgerView['outputs']): string {
  if (outputs === null) return 'The outputs are not agreed yet, or no longer kept.'
  return outputs.areDropped ? 'The inputs took effect, but the nodes did not agree on the outputs.' : 'No outputs.'
}

function Messages({ title, rows, empty }: { title: string; rows: (ContentView & { user: string })[]; empty: string }) {
  return (
    <Table
      rows={rows}
      keyOf={(row) => row}
      empty={empty}
      columns={[
        ['User', ({ user }) => <ShortKey of={user} />],
        [
          `${title} (first bytes)`,
          ({ preview, encoding }) => <span class="mono">{encoding === 'hex' ? `0x${preview}` : visible(preview)}</span>,
          'text'
        ],
        ['Size', ({ bytes }) => formatBytes(bytes), 'number']
      ]}
    />
  )
}

function LedgerContent({ name, isSettled }: { name: string; isSettled: boolean }) {
  const [ledger, setLedger] = useState<LedgerView | Error | null>(null)
  // The ledger is read again once its outputs are agreed.
  useEffect(
    () => void request<LedgerView>(`v1/ledgers/${encodeURIComponent(name)}`).then(setLedger, setLedger),
    [name, isSettled]
  )
  if (ledger === null) return <p class="empty">Loading…</p>
  if (ledger instanceof Error) return <Notice tone="bad" text={ledger.message} />
  const { hash, time, certificate, result, userList, outputs } = ledger
  const inputs = userList.flatMap(({ key, firstInputs }) => firstInputs.map((input) => ({ ...input, user: key })))
  return (
    <>
      <Facts
        of={{
          Hash: hash,
          'Agreed time': time,
          'Signed by': certificate?.signers.map((key) => key.slice(0, 8)).join(', '),
          'State before': result.stateRoot,
          Inputs: inputs.length < ledger.inputs ? `${ledger.inputs}, of which ${inputs.length} are shown` : null
        }}
      />
      <Messages title="Input" rows={inputs} empty="No inputs." />
      <Messages title="Output" rows={outputs?.firstOutputs ?? []} empty={explainNoOutputs(outputs)} />
    </>
  )
}

export function Ledgers({ overview, details }: Snapshot) {
  const [paused, setPaused] = useState<Overview | null>(null)
  const [hidesIdle, setHidesIdle] = useState(false)
  const [chosen, choose] = useState<string | null>(null)
  const { ledgers, eventful } = paused ?? overview
  const tools = (
    <>
      <Toggle label="Hide idle" isOn={hidesIdle} set={setHidesIdle} />
      <Toggle label="Pause" isOn={paused !== null} set={(isOn) => setPaused(isOn ? overview : null)} />
      {details !== null && <Prompt label="Number or hash" button="Show" onSubmit={choose} />}
    </>
  )
  return (
    <Card title="Ledgers" tools={tools}>
      <Table
        rows={hidesIdle ? eventful : ledgers}
        keyOf={({ seq }) => seq}
        empty={hidesIdle ? 'No recent ledger had inputs or failed.' : 'No ledger has closed yet.'}
        columns={[
          [
            'Ledger',
            ({ seq }) => (
              <button type="button" class="link" onClick={() => choose(String(seq))}>
                {seq}
              </button>
            )
          ],
          ['Time', ({ timeMs }) => formatClock(timeMs)],
          ['Hash', ({ hash }) => <ShortKey of={hash} />, 'wide'],
          ['Result', Result],
          ['Users', ({ users }) => formatNumber(users), 'number wide'],
          ['Inputs', ({ inputs }) => formatNumber(inputs || null), 'number'],
          ['Size', ({ inputs, inputBytes }) => (inputs === 0 ? '–' : formatBytes(inputBytes)), 'number wide'],
          ['Run time', ({ durationMs }) => formatDuration(durationMs), 'number wide']
        ]}
      />
      {chosen !== null && (
        <Dialog title={`Ledger ${chosen.slice(0, 16)}`} onClose={() => choose(null)}>
          {details === null ? (
            <SignInHint to="read inputs and outputs" />
          ) : (
            <LedgerContent name={chosen} isSettled={overview.seq > Number(chosen) + 1} />
          )}
        </Dialog>
      )}
    </Card>
  )
}
