/** The console's Requests view: what users have asked and got, and a dialog with one request and its logged lines. */
import { useState } from 'preact/hooks'
import { STOP_REASONS } from '../../../base/model/stop.ts'
import { formatBytes, formatCount } from '../../../base/util/format.ts'
import { describeAwaited } from '../../admin-api/history-words.ts'
import {
  type LoggedLine,
  OUTCOME_WORDS,
  REQUESTS_LISTED,
  type RequestFilter,
  type RequestOutcome,
  type RequestRow,
  type RequestSearch,
  type RequestsFound,
  type RequestText
} from '../../admin-api/request-list.ts'
import type { Details, Snapshot } from '../types.ts'
import { FailureOf } from './ledgers.tsx'
import { type Data, Loaded, useData } from './loading.tsx'
import {
  Badge,
  Button,
  Card,
  Dialog,
  Facts,
  formatMoment,
  Notice,
  SignInHint,
  Table,
  Toggle,
  type Tone,
  visible,
  visibleLines
} from './parts.tsx'
import { request } from './requests.ts'

const TONES: Record<RequestOutcome, Tone> = {
  ok: 'good',
  error: 'bad',
  failed: 'bad',
  retried: 'warn',
  pending: 'plain',
  unknown: 'warn'
}
const BRIEF_LENGTH = 140
/** The headers of an adapted server's messages would crowd out the body. The dialog has them. */
const HTTP_HEADERS = /^(?:([A-Z]+ \/.*) HTTP\/1\.1|(HTTP \d{3}))(?:\n.+)*/
const FOLLOW_MS = 500
/** A ledger's outcome comes with the next one, and a slow node stores the answers later still. */
const UNSETTLED_LEDGERS = 10

const keyOf = ({ ledger, index }: RequestRow): string => `${ledger} ${index}`
const restOf = ({ isCut, bytes }: RequestText): string => (isCut ? `… (${formatBytes(bytes)})` : '')

function brief(sent: RequestText): string {
  const content = sent.decoded ?? sent
  const line = content.text.replace(HTTP_HEADERS, '$1$2 ').replace(/\s+/g, ' ')
  return line.length > BRIEF_LENGTH ? `${visible(line.slice(0, BRIEF_LENGTH))}…` : visible(line) + restOf(content)
}

function Text({ title, of }: { title: string; of: RequestText }) {
  const show = (content: RequestText) => <div class="log mono">{visibleLines(content.text) + restOf(content)}</div>
  return (
    <section aria-label={title}>
      <h3>{title}</h3>
      {show(of.decoded ?? of)}
      {of.decoded && of.text !== '' && (
        <details>
          <summary>As it was sent</summary>
          {show(of)}
        </details>
      )}
    </section>
  )
}

function Lines({ title, lines }: { title: string; lines: LoggedLine[] }) {
  if (lines.length === 0) return null
  return (
    <section aria-label={title}>
      <h3>{title}</h3>
      <div class="log mono">
        {lines.map(({ timeMs, text }, index) => (
          <div key={index}>
            <time>{formatMoment(timeMs)} </time>
            {visible(text)}
          </div>
        ))}
      </div>
    </section>
  )
}

/** The program refuses a request that has ended an earlier execution, and only that execution's failure says how. */
function findEarlierFailure({ answer, ledger, user }: RequestRow, { failures }: Details) {
  const isStopped = [STOP_REASONS.crash, STOP_REASONS.limit].some((words) => answer?.text.includes(words))
  return isStopped ? failures.findLast(({ seq, reason }) => seq < ledger && reason.includes(user)) : undefined
}

function RequestDetails({ row, details }: { row: RequestRow; details: Details }) {
  const { time, user, isSigned, ledger, outcome, call, answer, logged, linesNotListed } = row
  const answerTitle = row.isAnswerShared ? 'Answer to several messages of this user' : 'Answer'
  const earlier = findEarlierFailure(row, details)
  return (
    <>
      <Notice tone={TONES[outcome]} text={OUTCOME_WORDS[outcome]} />
      {['failed', 'retried', 'unknown'].includes(outcome) && <FailureOf seq={ledger} details={details} />}
      {earlier && <Notice tone="bad" text={`The execution of ledger ${earlier.seq} failed: ${earlier.reason}.`} />}
      <Facts of={{ Time: time, User: isSigned ? user : `${user} (unsigned)`, Ledger: String(ledger) }} />
      <Text title="Call" of={call} />
      {answer !== null && <Text title={outcome === 'error' ? 'Error' : answerTitle} of={answer} />}
      <Lines title="Logged by the contract" lines={logged.filter(({ isShared }) => !isShared)} />
      <Lines
        title="Logged in its ledger, perhaps for another request or a job"
        lines={logged.filter(({ isShared }) => isShared)}
      />
      {logged.length === 0 && <p class="empty">This node’s log has no line of the contract for this request.</p>}
      {linesNotListed > 0 && <p class="empty">Not shown: {formatCount(linesNotListed, 'earlier line')}.</p>}
    </>
  )
}

interface Listing extends RequestsFound {
  /** The node's last ledger when the newest requests were read. */
  seq: number
}

function search(query: RequestSearch, signal: AbortSignal): Promise<RequestsFound> {
  const { timeZone } = Intl.DateTimeFormat().resolvedOptions()
  return request('v1/ledgers/requests', { body: { ...query, timeZone: query.text && timeZone }, signal })
}

/** Searches backwards, a part at a time. That may read the whole history, so afterwards only new ledgers are read. */
function useRequests(filter: RequestFilter, turn: number, wanted: number, seq: number): Data<Listing> {
  const isPartial = ({ requests, next }: RequestsFound): boolean => next !== null && requests.length < wanted
  const extend = async <T extends RequestsFound>(known: T, signal: AbortSignal, after?: number): Promise<T> => {
    const count = Math.min(REQUESTS_LISTED.most, wanted - known.requests.length)
    const part = await search({ ...filter, after, from: known.next ?? undefined, count }, signal)
    return { ...known, ...part, requests: [...known.requests, ...part.requests] }
  }
  return useData<Listing>({
    key: ['requests', filter, turn],
    async load(signal, known) {
      const none = { requests: [], next: null, seq }
      if (known === undefined || isPartial(known)) return await extend(known ?? none, signal)
      const after = Math.max(0, known.seq - UNSETTLED_LEDGERS)
      let fresh = await extend<Listing>(none, signal, after)
      while (isPartial(fresh)) fresh = await extend(fresh, signal, after)
      if (fresh.next !== null) return fresh
      const all = [...fresh.requests, ...known.requests.filter(({ ledger }) => ledger <= after)]
      const cut = all[wanted]
      const next = cut === undefined ? known.next : { ledger: cut.ledger, index: cut.index }
      return { ...known, seq, requests: all.slice(0, wanted), next }
    },
    isPartial,
    refreshMs: (known) => known.seq !== seq && FOLLOW_MS
  })
}

function List({ seq, details }: { seq: number; details: Details }) {
  const [filter, setFilter] = useState<RequestFilter>({})
  const [turn, setTurn] = useState(0)
  const [wanted, setWanted] = useState(REQUESTS_LISTED.usual)
  const [chosen, choose] = useState<RequestRow | null>(null)
  const listing = useRequests(filter, turn, wanted, seq)
  const change = (changed: RequestFilter): void => {
    setFilter({ ...filter, ...changed })
    setTurn(turn + 1)
    setWanted(REQUESTS_LISTED.usual)
  }
  const submit = (event: Event): void => {
    event.preventDefault()
    const text = String(new FormData(event.currentTarget as HTMLFormElement).get('text')).trim()
    change({ text: text || undefined })
  }
  const tools = (
    <>
      {filter.user && <Toggle label={`User ${filter.user.slice(0, 8)}`} isOn set={() => change({ user: undefined })} />}
      <Toggle label="Only failed" isOn={filter.failed === true} set={(failed) => change({ failed })} />
      <form onSubmit={submit}>
        <input
          name="text"
          type="search"
          maxLength={1000}
          aria-label="Search requests"
          placeholder="Text, key or time"
        />
        <button type="submit">Search</button>
      </form>
    </>
  )
  const show = ({ requests, next, awaitedBefore }: Listing) => (
    <>
      {awaitedBefore && <Notice tone="warn" text={`The list lacks ${describeAwaited(awaitedBefore)}.`} />}
      <Table
        rows={requests}
        keyOf={keyOf}
        empty={
          next === null && !awaitedBefore ? 'The ledgers that this node keeps have no such request.' : 'None so far.'
        }
        columns={[
          ['Time', ({ time }) => formatMoment(Date.parse(time)), 'wide'],
          [
            'User',
            ({ user, integration }) => (
              <button type="button" class="link mono" title="Show only this user" onClick={() => change({ user })}>
                {integration ?? user.slice(0, 8)}
              </button>
            )
          ],
          [
            'Call',
            (row) => <Button label={brief(row.call) || '(empty)'} class="link mono" onClick={() => choose(row)} />,
            'half'
          ],
          ['Outcome', ({ outcome }) => <Badge tone={TONES[outcome]}>{outcome}</Badge>],
          ['Answer or error', ({ answer }) => <span class="mono">{answer ? brief(answer) : '–'}</span>, 'half wide'],
          ['Log lines', ({ logged, linesNotListed }) => logged.length + linesNotListed || '–', 'number wide']
        ]}
      />
      {next !== null && listing.state === 'ready' && (
        <footer>
          <Button label="Show older requests" onClick={() => setWanted(wanted + REQUESTS_LISTED.more)} />
        </footer>
      )}
    </>
  )
  const current = chosen && (listing.value?.requests.find((row) => keyOf(row) === keyOf(chosen)) ?? chosen)
  return (
    <Card title="Requests" tools={tools}>
      <Loaded data={listing} busy="Searching…">
        {show}
      </Loaded>
      {current !== null && (
        <Dialog title="Request" onClose={() => choose(null)}>
          <RequestDetails row={current} details={details} />
        </Dialog>
      )}
    </Card>
  )
}

export function Requests({ overview, details }: Snapshot) {
  if (details === null) return <SignInHint to="see what users have asked" card="Requests" />
  const users = `${formatCount(details.userCount, 'user')} connected at ${details.userUrls.join(', ')}.`
  return (
    <>
      <List seq={overview.seq} details={details} />
      <p class="plain">
        {details.userUrls.length > 0 ? `This node has ${users}` : 'This node takes no users, because pubport is off.'}{' '}
        Reads, and requests that no ledger has taken, are not listed.
      </p>
    </>
  )
}
