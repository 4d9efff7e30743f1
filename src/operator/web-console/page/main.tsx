/**
 * The entry point of the operator's web console, a Preact application. It polls the node for a snapshot of its status
 * once a second, and renders the view that the URL's fragment names.
 */
import { QueryClientProvider } from '@tanstack/preact-query'
import { render } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { formatBytes, formatCount } from '../../../base/util/format.ts'
import type { Overview, Snapshot } from '../types.ts'
import { PendingChanges, WithChanges } from './changes.tsx'
import { Data } from './data.tsx'
import { WaitingDeploys } from './deploy.tsx'
import { Health, toneOf, Verdict } from './health.tsx'
import { Ledgers } from './ledgers.tsx'
import { createClient, Loaded, POLL_MS, useData } from './loading.tsx'
import { Logs } from './logs.tsx'
import { namerOf } from './members.ts'
import { Network } from './network.tsx'
import {
  Badge,
  Button,
  Card,
  formatDuration,
  formatNumber,
  Notice,
  ShortKey,
  SignInHint,
  type Tone,
  visible
} from './parts.tsx'
import { Requests } from './request-list.tsx'
import { CallError, request, SESSION, signIn, signOut } from './requests.ts'
import { Settings } from './settings.tsx'
import { WaitingNodes } from './waiting.tsx'

const SNAPSHOT_TIMEOUT_MS = 5000

const VIEWS = Object.entries({ Network, Requests, Data, Ledgers, Logs, Health, Settings }).map(([name, View]) => ({
  name,
  View,
  hash: `#${name.toLowerCase()}`
}))

function Figures({ seq, silenceMs, quorum, members, pace, users, pendingInputs, state }: Overview) {
  // A frozen validator is still connected.
  const voting = members.filter(({ isValidator, absence }) => isValidator && absence === null).length
  const figures = [
    [
      'Last ledger',
      formatNumber(seq),
      silenceMs < pace.roundtimeMs + 1000
        ? `${formatNumber(pace.ledgersPerMinute)} closed in the last minute`
        : `no new ledger for ${formatDuration(silenceMs)}`
    ],
    ['Validators voting', `${voting} of ${quorum.validators}`, `${quorum.needed} needed to close a ledger`],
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

/** Every other state is a fault. */
const SYNC_TONES: Partial<Record<Overview['sync'], Tone>> = {
  synced: 'plain',
  starting: 'warn',
  stopping: 'warn',
  'catching-up': 'warn'
}

function Masthead({ overview, details, isLive }: Snapshot & { isLive: boolean }) {
  const state = isLive ? overview.sync.replaceAll('-', ' ') : 'offline'
  const { publicKey, contractId, role, version, uptimeS } = overview
  const tone = isLive ? (SYNC_TONES[overview.sync] ?? 'bad') : 'bad'
  const name = namerOf(details)(publicKey)
  useEffect(() => {
    document.title = `${name} ${state} · hp-p2p`
  }, [name, state])
  return (
    <div class="masthead">
      <img src="icon.svg" alt="" width="36" height="36" />
      <div>
        <h1>
          {visible(contractId)} <Badge tone={tone}>{state}</Badge>
        </h1>
        <p>
          {role} {details?.names[publicKey]} <ShortKey of={publicKey} />
          <span class="wide">
            {' '}
            · hp-p2p {version} · up {formatDuration(uptimeS * 1000)}
          </span>
        </p>
      </div>
      {details === null ? <Badge tone="plain">read-only</Badge> : <Button label="Sign out" onClick={leave} />}
    </div>
  )
}

function App({ hash, warning }: { hash: string; warning: string | null }) {
  const data = useData<Snapshot>({
    key: ['snapshot'],
    load: (signal) => request('snapshot', { signal, timeoutMs: SNAPSHOT_TIMEOUT_MS }),
    refreshMs: () => POLL_MS
  })
  const { value: snapshot, error } = data
  const warned = warning !== null && <Notice tone="warn" text={warning} />
  const isShutOut = error instanceof CallError && error.status === 401
  if (snapshot === undefined || isShutOut) {
    return (
      <main>
        {warned}
        <Card title="hp-p2p console">
          {isShutOut ? <SignInHint to="see this node" /> : <Loaded data={data}>{() => null}</Loaded>}
        </Card>
      </main>
    )
  }
  const { View } = VIEWS.find((view) => view.hash === hash) ?? { View: Network }
  const tone = toneOf(snapshot.overview)
  return (
    <>
      <header class="top">
        <Masthead {...snapshot} isLive={error === null} />
        <nav>
          {VIEWS.map((view) => (
            <a key={view.name} href={view.hash} aria-current={view.View === View ? 'page' : undefined}>
              {view.name}
              {view.View === Network && tone !== 'good' && <Badge tone={tone}>!</Badge>}
            </a>
          ))}
        </nav>
      </header>
      <main class={error ? 'stale' : undefined}>
        {warned}
        {error && (
          <Notice
            tone="bad"
            text={`This view is out of date: ${error.message}. If the node was restarted, sign in with hp-p2p console again.`}
            tools={data.state === 'failed' && <Button label="Try again" onClick={data.resume} />}
          />
        )}
        <WithChanges snapshot={snapshot}>
          {View === Network && <Verdict {...snapshot} />}
          <WaitingDeploys {...snapshot} />
          {View === Network && <WaitingNodes {...snapshot} />}
          {(View === Network || View === Settings) && <PendingChanges {...snapshot} />}
          {View === Network && <Figures {...snapshot.overview} />}
          <View {...snapshot} />
        </WithChanges>
      </main>
    </>
  )
}

/** Each session has its own cache, so nothing that it has loaded outlasts it. */
function Session(props: Parameters<typeof App>[0]) {
  const [client] = useState(createClient)
  return (
    <QueryClientProvider client={client}>
      <App {...props} />
    </QueryClientProvider>
  )
}

function show(warning: string | null = null): void {
  const session = <Session key={sessionStorage.getItem(SESSION) ?? ''} hash={location.hash} warning={warning} />
  render(session, document.getElementById('app') as HTMLElement)
}

function leave(): void {
  signOut().catch(() => show('This tab has forgotten its session, but the node could not be told to end it.'))
  show()
}

function enter(): void {
  signIn().then(
    () => show(),
    (error: Error) => show(error.message)
  )
}

addEventListener('hashchange', enter)
enter()
