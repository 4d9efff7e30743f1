/** The console's Ledgers view: a table of recent ledgers, and a dialog with one ledger's inputs and outputs. */
import { useEffect, useState } from 'preact/hooks'
import { formatBytes } from '../../../base/util/format.js'
import type { ContentView, LedgerSummary, LedgersFound, LedgerView } from '../../admin-api/index.js'
import type { LedgerRow, Overview, Snapshot } from '../types.js'
import { type NameOf, namerOf } from './members.js'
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

const LEDGERS_PER_SEARCH = 20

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
          ({ preview, encoding }) => <span class="mono">{encoding === 'hex' ? `0x${preview}` : visible(preview)}</span>,
          'text'
        ],
        ['Size', ({ bytes }) => formatBytes(bytes), 'number']
      ]}
    />
  )
}

function LedgerContent({ name, isSettled, nameOf }: { name: string; isSettled: boolean; nameOf: NameOf }) {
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
  const requests = inputs.flatMap((input) => [
    input,
    ...(input.later?.listed ?? []).map((each) => ({ ...each, user: input.user }))
  ])
  const notListed = inputs.reduce((sum, { later }) => sum + (later?.notListed ?? 0), 0)
  return (
    <>
      <Facts
        of={{
          Hash: hash,
          'Agreed time': time,
          'Signed by': certificate?.signers.map(nameOf).join(', '),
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

/** Searches backwards through the kept ledgers, a part at a time, until the wanted number is found. */
function LedgersOfUser({ user, choose }: { user: string; choose: (name: string) => void }) {
  const [found, setFound] = useState<{ ledgers: LedgerSummary[]; next?: number | null }>({ ledgers: [] })
  const [wanted, setWanted] = useState(LEDGERS_PER_SEARCH)
  const [error, setError] = useState<Error | null>(null)
  const isSearching = found.next !== null && found.ledgers.length < wanted
  useEffect(() => {
    if (!isSearching) return
    request<LedgersFound>('v1/ledgers/search', { body: { user, from: found.next } }).then(
      ({ ledgers, next }) => setFound({ ledgers: [...found.ledgers, ...ledgers], next }),
      setError
    )
  }, [user, found, isSearching])
  if (error !== null) return <Notice tone="bad" text={error.message} />
  return (
    <>
      <Table
        rows={found.ledgers}
        keyOf={({ seq }) => seq}
        empty={isSearching ? 'Searching…' : 'No ledger that this node keeps has an input of this user.'}
        columns={[
          [
            'Ledger',
            ({ seq }) => (
              <button type="button" class="link" onClick={() => choose(String(seq))}>
                {seq}
              </button>
            )
          ],
          ['Agreed time', ({ time }) => time],
          ['Inputs of all users', ({ inputs }) => formatNumber(inputs), 'number']
        ]}
      />
      {found.next !== null && found.ledgers.length > 0 && (
        <p class="empty">
          <button
            type="button"
            disabled={isSearching}
            onClick={() => setWanted(found.ledgers.length + LEDGERS_PER_SEARCH)}
          >
            {isSearching ? 'Searching…' : 'Search older ledgers'}
          </button>
        </p>
      )}
    </>
  )
}

export function Ledgers({ overview, details }: Snapshot) {
  const [paused, setPaused] = useState<Overview | null>(null)
  const [hidesIdle, setHidesIdle] = useState(false)
  const [chosen, choose] = useState<string | null>(null)
  const [user, setUser] = useState<string | null>(null)
  const { ledgers, eventful } = paused ?? overview
  const tools = (
    <>
      <Toggle label="Hide idle" isOn={hidesIdle} set={setHidesIdle} />
      <Toggle label="Pause" isOn={paused !== null} set={(isOn) => setPaused(isOn ? overview : null)} />
      {details !== null && <Prompt label="Ledger number or hash" button="Show" onSubmit={choose} />}
      {details !== null && <Prompt label="User’s key" button="Find" onSubmit={setUser} />}
    </>
  )
  return (
    <Card title="Ledgers" tools={tools}>
      <Table
        rows={hidesIdle ? eventful : ledgers}
        keyOf={({ seq }) => seq}
        empty={hidesIdle ? 'No recent ledger had inputs or went wrong.' : 'No ledger has closed yet.'}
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
          ['Execution', Result],
          ['Users', ({ users }) => formatNumber(users), 'number wide'],
          ['Inputs', ({ inputs }) => formatNumber(inputs || null), 'number'],
          ['Input size', ({ inputs, inputBytes }) => (inputs === 0 ? '–' : formatBytes(inputBytes)), 'number wide'],
          ['Run time', ({ durationMs }) => formatDuration(durationMs), 'number wide']
        ]}
      />
      {user !== null && (
        <Dialog title={`Ledgers of user ${user.slice(0, 16)}`} onClose={() => setUser(null)}>
          <LedgersOfUser user={user} choose={choose} />
        </Dialog>
      )}
      {chosen !== null && (
        <Dialog title={`Ledger ${chosen.slice(0, 16)}`} onClose={() => choose(null)}>
          {details === null ? (
            <SignInHint to="read inputs and outputs" />
          ) : (
            <LedgerContent nameOf={namerOf(details)} name={chosen} isSettled={overview.seq > Number(chosen) + 1} />
          )}
        </Dialog>
      )}
    </Card>
  )
}
