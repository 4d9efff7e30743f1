/**
 * The console's Network view: the validators and observers with their status and links. A signed-in operator can also
 * connect to a peer, ban one, and approve adding or removing a validator.
 */
import { useState } from 'preact/hooks'
import { formatBytes } from '../../../base/util/format.ts'
import type { Member, Snapshot } from '../types.ts'
import { useChanges } from './changes.tsx'
import { LinkMap } from './link-map.tsx'
import { describeLink, namerOf, statusOf } from './members.ts'
import {
  Badge,
  Button,
  Card,
  type Column,
  Dialog,
  Facts,
  formatDuration,
  formatMoment,
  formatNumber,
  Prompt,
  SignInHint,
  Table,
  useAction,
  visible
} from './parts.tsx'
import { request } from './requests.ts'

function Strip({ participation }: Member) {
  if (participation.length === 0) return <span class="plain">none seen yet</span>
  const label = `${participation.filter((part) => part === 'included').length} of the last ${participation.length} ledgers include this validator’s proposal`
  return (
    <span class="strip" role="img" aria-label={label} title={label}>
      {participation.map((part, index) => (
        <i key={index} class={part} />
      ))}
    </span>
  )
}

function Legend({ names }: { names: string[] }) {
  return (
    <>
      {names.map((name) => (
        <span key={name} class="legend">
          <i class={name} />
          {name}
        </span>
      ))}
    </>
  )
}

function NodeDialog({ overview, details, publicKey, onClose }: Snapshot & { publicKey: string; onClose: () => void }) {
  const [outcome, run] = useAction()
  const member = overview.members.find((each) => each.publicKey === publicKey)
  const peer = details?.peers.find((each) => each.publicKey === publicKey)
  const nameOf = namerOf(details)
  const name = nameOf(publicKey)
  const change = member?.isValidator ? 'Remove this validator…' : 'Add as a validator…'
  const { ask } = useChanges()
  const review = (): void => {
    onClose()
    ask({ kind: member?.isValidator ? 'remove-validator' : 'add-validator', key: publicKey })
  }
  const ban = () => request('v1/peers/ban', { body: { peer: publicKey } }).then(() => `${name} is banned for a day.`)
  const unban = () => request('v1/peers/unban', { body: { peer: publicKey } }).then(() => 'The ban is lifted.')
  const risk = member?.isValidator ? ' Without this validator’s votes, this node may close no more ledgers.' : ''
  return (
    <Dialog title={`Node ${name}`} onClose={onClose}>
      <Facts
        of={{
          'Public key': publicKey,
          Link: member && describeLink(member, nameOf),
          'Reported ledger': member?.seq?.toString(),
          'Has no link to': member?.unreached.map(nameOf).join(', '),
          Address: peer?.address,
          Software: peer?.agent,
          'Clock offset': peer && formatDuration(peer.clockOffsetMs),
          Traffic: peer && `${formatBytes(peer.bytesIn)} in, ${formatBytes(peer.bytesOut)} out`,
          'Last error': peer?.lastError,
          'Banned until': peer?.bannedUntilMs ? formatMoment(peer.bannedUntilMs) : null,
          'Banned because': peer?.banReason
        }}
      />
      {outcome}
      {details === null ? (
        <SignInHint to="see addresses or change anything" />
      ) : (
        <footer>
          {overview.role === 'validator' && <Button label={change} onClick={review} />}
          {peer?.bannedUntilMs === null && (
            <Button label="Ban for a day" class="danger" onClick={() => run(ban, `Ban ${name} for a day?${risk}`)} />
          )}
          {peer?.bannedUntilMs && <Button label="Lift the ban" onClick={() => run(unban)} />}
        </footer>
      )}
    </Dialog>
  )
}

export function Network(snapshot: Snapshot) {
  const { overview, details } = snapshot
  const { members } = overview
  const [chosen, choose] = useState<string | null>(null)
  const [outcome, run] = useAction()
  const others = details?.peers.filter((peer) => !members.some(({ publicKey }) => publicKey === peer.publicKey)) ?? []
  const refused = others.filter(({ waitingSinceMs }) => waitingSinceMs === undefined)
  const connect = (address: string) =>
    run(() => request('v1/peers/connect', { body: { address } }).then(() => 'Connected.'))
  const nameOf = namerOf(details)
  const link = (member: Member) => describeLink(member, nameOf)
  const keyOf = ({ publicKey }: { publicKey: string | null }) => publicKey
  const node: Column<{ publicKey: string | null }> = [
    'Node',
    ({ publicKey }) => <Button label={nameOf(publicKey ?? '')} class="link" onClick={() => choose(publicKey)} />
  ]
  const state: Column<Member> = [
    'Status',
    (member) => {
      const { tone, word } = statusOf(member, snapshot)
      return <Badge tone={tone}>{word}</Badge>
    }
  ]
  const figures: Column<Member>[] = [
    ['Round trip', ({ latencyMs }) => formatDuration(latencyMs), 'number wide'],
    ['Reported ledger', ({ seq }) => formatNumber(seq), 'number wide']
  ]
  return (
    <>
      <div class="split">
        <div class="stack">
          <Card title="Validators" tools={<Legend names={['included', 'late', 'absent']} />}>
            <Table
              rows={members.filter(({ isValidator }) => isValidator)}
              keyOf={keyOf}
              columns={[node, state, ['Recent proposals', Strip], ['Link', link, 'wide'], ...figures]}
            />
          </Card>
          <Card title="Observers">
            <Table
              rows={members.filter(({ isValidator }) => !isValidator)}
              keyOf={keyOf}
              columns={[node, state, ['Link', link], ...figures]}
              empty="No observer is connected."
            />
          </Card>
          {refused.length > 0 && (
            <Card title="Banned or not connected">
              <Table
                rows={refused}
                keyOf={keyOf}
                columns={[node, ['Reason', (peer) => visible(peer.banReason ?? peer.lastError ?? ''), 'text']]}
              />
            </Card>
          )}
        </div>
        <Card title="Links" tools={<Legend names={['direct', 'relayed']} />}>
          <LinkMap {...snapshot} />
          {outcome}
          {details !== null && (
            <footer>
              <Prompt label="host:port or multiaddr" button="Connect" onSubmit={connect} />
            </footer>
          )}
        </Card>
      </div>
      {chosen !== null && <NodeDialog {...snapshot} publicKey={chosen} onClose={() => choose(null)} />}
    </>
  )
}
