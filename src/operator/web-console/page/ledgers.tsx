/** The console's Ledgers view: a table of recent ledgers, and a dialog with one ledger's inputs and outputs. */
import { useState } from 'preact/hooks'
import { formatBytes } from '../../../base/util/format.ts'
import type { ContentView, LedgerView } from '../../admin-api/index.ts'
import type { Details, LedgerRow, Overview, Snapshot } from '../types.ts'
import { Loaded, POLL_MS, useData } from './loading.tsx'
import { namerOf } from './members.ts'
import {
  Badge,
  Button,
  Card,
  Dialog,
  Facts,
  formatDuration,
  formatMoment,
  formatNumber,
  Notice,
  Prompt,
  ShortKey,
  SignInHint,
  Table,
  Toggle,
  visibleLines
} from './parts.tsx'
import { request } from './requests.ts'

/** The other results, `ok` and `failed`, need no translation. */
const RESULT_WORDS: Record<string, string> = { void: 'discarded (void)', 'state-only': 'outputs dropped' }

function Result({ result, differed }: LedgerRow) {
  if (result === null) return <Badge tone="plain">pending</Badge>
  const words = RESULT_WORDS[result] ?? result
  if (differed) return <Badge tone="warn">{words}; this node’s result differed</Badge>
  if (result === 'state-only') return <Badge tone="warn">{words}</Badge>
  return <Badge tone={result === 'ok' ? 'good' : 'bad'}>{words}</Badge>
}

function explainNoOutputs(outputs: LedgerView['outputs']): string {
  if (outputs === null) return 'The validators have not agreed on the outputs yet, or this node no longer stores them.'
  return outputs.areDropped ? 'The inputs took effect, but the validators did not agree on the outputs.' : 'No outputs.'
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
          ({ preview, encoding }) => (
            <span class="lines mono">{encoding === 'hex' ? `0x${preview}` : visibleLines(preview)}</span>
          ),
          'text'
        ],
        ['Size', ({ bytes }) => formatBytes(bytes), 'number']
      ]}
    />
  )
}

/** The ledger is read again until the next one has recorded its outcome, and its outputs are stored. */
const useLedger = (name: string) =>
  useData<LedgerView>({
    key: ['ledger', name],
    load: (signal) => request(`v1/ledgers/${encodeURIComponent(name)}`, { signal }),
    refreshMs: ({ outcome, outputs }) => (outcome === null || outputs === null) && POLL_MS
  })

/** Says why an execution had no effect, or lost its outputs. `status` reports only on the last results that differed. */
function Failure({ ledger: { seq, outcome }, details }: { ledger: LedgerView; details: Details }) {
  if (outcome === null || outcome.status === 'ok') return null
  if (outcome.status === 'failed') {
    const reason = details.failures.find((failure) => failure.seq === seq)?.reason
    const why = reason === undefined ? '. The contract’s log may say why.' : `: ${reason}.`
    return <Notice tone="bad" text={`The execution of ledger ${seq} failed${why}`} />
  }
  const last = details.lastDifference
  const report =
    last === null || last.seq === seq ? '' : ` This is the report on the last difference, in ledger ${last.seq}:`
  return (
    <Notice tone="bad" text={`The validators got different results for ledger ${seq}.${report}`} lines={last?.lines} />
  )
}

export function FailureOf({ seq, details }: { seq: number; details: Details }) {
  return <Loaded data={useLedger(String(seq))}>{(ledger) => <Failure ledger={ledger} details={details} />}</Loaded>
}

function OneLedger({ name, details }: { name: string; details: Details }) {
  return <Loaded data={useLedger(name)}>{(ledger) => <LedgerContent ledger={ledger} details={details} />}</Loaded>
}

function LedgerContent({ ledger, details }: { ledger: LedgerView; details: Details }) {
  const { hash, time, certificate, result, userList, outputs } = ledger
  const inputs = userList.flatMap(({ key, firstInputs }) => firstInputs.map((input) => ({ ...input, user: key })))
  const requests = inputs.flatMap((input) => [
    input,
    ...(input.later?.listed ?? []).map((each) => ({ ...each, user: input.user }))
  ])
  const notListed = inputs.reduce((sum, { later }) => sum + (later?.notListed ?? 0), 0)
  return (
    <>
      <Failure ledger={ledger} details={details} />
      <Facts
        of={{
          Hash: hash,
          'Agreed time': time,
          'Signed by': certificate?.signers.map(namerOf(details)).join(', '),
          'Hash of the state before': result.stateRoot,
          Inputs: inputs.length < ledger.inputs ? `${ledger.inputs}, of which ${inputs.length} are shown` : null,
          'Requests not shown': notListed > 0 ? String(notListed) : null,
          Outputs: outputs?.hasMore ? 'only the first are shown' : null
        }}
      />
      <Messages title="Input" rows={requests} empty="No inputs." />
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
      {details !== null && <Prompt label="Ledger number or hash" button="Show" onSubmit={choose} />}
    </>
  )
  return (
    <Card title="Ledgers" tools={tools}>
      <Table
        rows={hidesIdle ? eventful : ledgers}
        keyOf={({ seq }) => seq}
        empty={hidesIdle ? 'No recent ledger had inputs or went wrong.' : 'No ledger has closed yet.'}
        columns={[
          ['Ledger', ({ seq }) => <Button label={String(seq)} class="link" onClick={() => choose(String(seq))} />],
          ['Time', ({ timeMs }) => formatMoment(timeMs)],
          ['Hash', ({ hash }) => <ShortKey of={hash} />, 'wide'],
          ['Execution', Result],
          ['Users', ({ users }) => formatNumber(users), 'number wide'],
          ['Inputs', ({ inputs }) => formatNumber(inputs || null), 'number'],
          ['Input size', ({ inputs, inputBytes }) => (inputs === 0 ? '–' : formatBytes(inputBytes)), 'number wide'],
          ['Run time', ({ durationMs }) => formatDuration(durationMs), 'number wide']
        ]}
      />
      {chosen !== null && (
        <Dialog title={`Ledger ${chosen.slice(0, 16)}`} onClose={() => choose(null)}>
          {details === null ? (
            <SignInHint to="read inputs and outputs" />
          ) : (
            <OneLedger name={chosen} details={details} />
          )}
        </Dialog>
      )}
    </Card>
  )
}
