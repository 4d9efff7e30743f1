/**
 * The entry point of the operator's web console, a Preact application. It polls the node for a snapshot of its status
 * once a second, and renders the view that the URL's fragment names.
 */
import { render } from 'preact'
import { useEffect } from 'preact/hooks'
import { formatBytes, formatCount } from '../../../base/util/format.js'
import type { SyncState } from '../../admin-api/index.js'
import type { Overview, Snapshot } from '../types.js'
import { Data } from './data.js'
import { WaitingDeploys } from './deploy.js'
import { Health, needsAttention } from './health.js'
import { Ledgers } from './ledgers.js'
import { Logs } from './logs.js'
import { namerOf } from './members.js'
import { Network } from './network.js'
import { Badge, Card, formatDuration, formatNumber, Notice, ShortKey, SignInHint, type Tone, visible } from './parts.js'
import { Requests } from './request-list.js'
import { signIn, signOut, usePolled } from './requests.js'
import { Settings } from './settings.js'

const VIEWS = Object.entries({ Network, Requests, Data, Ledgers, Logs, Health, Settings }).map(([name, View]) => ({
  name,
  View,
  hash: `#${name.toLowerCase()}`
}))

const SYNC_TONES: Record<SyncState, Tone> = {
  synced: 'good',
  starting: 'plain',
  stopping: 'plain',
  'catching-up': 'warn',
  'waiting-for-quorum': 'bad',
  stalled: 'bad',
  diverged: 'bad',
  forked: 'bad'
}

function Figures({ seq, silenceMs, quorum, pace, users, pendingInputs, state }: Overview) {
  const figures = [
    [
      'Last ledger',
      formatNumber(seq),
      silenceMs < pace.roundtimeMs + 1000
        ? `${formatNumber(pace.ledgersPerMinute)} closed in the last minute`
        : `no new ledger for ${formatDuration(silenceMs)}`
    ],
    ['Validators connected', `${quorum.present} of ${quorum.validators}`, `${quorum.needed} needed to close a ledger`],
    ['User connections', formatNumber(users), `${formatCount(pendingInputs, 'input')} waiting for a ledger`],
    [
      'Contract state',
      state.bytes === null ? '–' : formatBytes(state.bytes),
      state.files === null ? 'not measured yet' : formatCount(state.files, 'file')
    ]
  ]
  return (
    <div class="figures">
      {figures.map(([name, value, note]) => (
        <div class="card" key={name}>
          <span>{name}</span>
          <strong>{value}</strong>
          <span>{note}</span>
        </div>
      ))}
    </div>
  )
}

function Masthead({ overview, details, isLive }: Snapshot & { isLive: boolean }) {
  const state = isLive ? overview.sync.replaceAll('-', ' ') : 'offline'
  const { publicKey, contractId, role, version, uptimeS } = overview
  const name = namerOf(details)(publicKey)
  useEffect(() => {
    document.title = `${name} ${state} · hp-p2p`
  }, [name, state])
  return (
    <div class="masthead">
      <img src="icon.svg" alt="" width="36" height="36" />
      <div>
        <h1>
          {visible(contractId)} <Badge tone={isLive ? SYNC_TONES[overview.sync] : 'bad'}>{state}</Badge>
        </h1>
        <p>
          {role} {details?.names[publicKey]} <ShortKey of={publicKey} />
          <span class="wide">
            {' '}
            · hp-p2p {version} · up {formatDuration(uptimeS * 1000)}
          </span>
        </p>
      </div>
      {details === null ? (
        <Badge tone="plain">read-only</Badge>
      ) : (
        <button type="button" onClick={signOut}>
          Sign out
        </button>
      )}
    </div>
  )
}

function App({ hash, refusal }: { hash: string; refusal: string | null }) {
  const { value: snapshot, error } = usePolled<Snapshot>('snapshot')
  const refused = refusal !== null && <Notice tone="warn" text={refusal} />
  if (snapshot === undefined || error?.status === 401) {
    const body =
      error?.status === 401 ? <SignInHint to="see this node" /> : <p class="empty">{error?.message ?? 'Loading…'}</p>
    return (
      <main>
        {refused}
        <Card title="hp-p2p console">{body}</Card>
      </main>
    )
  }
  const { View } = VIEWS.find((view) => view.hash === (hash === '#users' ? '#requests' : hash)) ?? { View: Network }
  const troubles = snapshot.overview.checks.filter(needsAttention)
  const tone = troubles.some(({ state }) => state === 'problem') ? 'bad' : 'warn'
  return (
    <>
      <header class="top">
        <Masthead {...snapshot} isLive={error === undefined} />
        <nav>
          {VIEWS.map((view) => (
            <a key={view.name} href={view.hash} aria-current={view.View === View ? 'page' : undefined}>
              {view.name}
              {view.View === Health && troubles.length > 0 && <Badge tone={tone}>{troubles.length}</Badge>}
            </a>
          ))}
        </nav>
      </header>
      <main class={error && 'stale'}>
        {refused}
        {error && (
          <Notice
            tone="bad"
            text={`This view is out of date: ${error.message}. If the node was restarted, sign in with \`hp-p2p console\` again.`}
          />
        )}
        <WaitingDeploys {...snapshot} />
        {View === Network && <Figures {...snapshot.overview} />}
        <View {...snapshot} />
      </main>
    </>
  )
}

async function show(): Promise<void> {
  const refusal = await signIn().then(
    () => null,
    (error: Error) => error.message
  )
  render(<App hash={location.hash} refusal={refusal} />, document.getElementById('app') as HTMLElement)
}

addEventListener('hashchange', show)
void show()
