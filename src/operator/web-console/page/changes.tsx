/**
 * Changes of the validators, the settings and the program. A change takes effect once a quorum of validators has approved
 * it. The node supplies the warnings before an approval, and says what has become of it. Its API calls one a `wish`.
 */
import { type ComponentChildren as Children, createContext } from 'preact'
import { useContext, useState } from 'preact/hooks'
import type { ConfigApproval } from '../../../base/model/index.ts'
import type { ApprovalResult, PendingChangeView } from '../../admin-api/index.ts'
import type { ChangePreview, ChangeProgress, Snapshot } from '../types.ts'
import { Loaded, POLL_MS, useData } from './loading.tsx'
import { namerOf } from './members.ts'
import { Button, Card, Dialog, Facts, Notice, Table, useAction, visible } from './parts.tsx'
import { request } from './requests.ts'

const TONES = { pending: 'plain', 'in-force': 'good', undone: 'bad', withdrawn: 'warn' } as const

export interface Followed {
  wish: ConfigApproval
  /** A ledger from before the change took effect. */
  afterSeq: number
  /** Tells a withdrawal from the approval before it, so that the earlier answer is not shown. */
  sinceMs: number
}

interface Changes {
  nameChange(wish: ConfigApproval): string
  /** Shows the warnings, and lets the operator approve. */
  ask(wish: ConfigApproval): void
  /** Sends an approval or a withdrawal, and shows the change above every view until the operator dismisses it. */
  send(path: string, body: object, wish: ConfigApproval): Promise<void>
}

const Context = createContext<Changes | null>(null)
export const useChanges = (): Changes => useContext(Context) as Changes
const keyOf = ({ wish }: { wish: ConfigApproval }): string => JSON.stringify(wish)

function describe(wish: ConfigApproval, { overview, details }: Snapshot): string {
  switch (wish.kind) {
    case 'add-validator':
      return `Add validator ${namerOf(details)(wish.key)}`
    case 'remove-validator':
      return `Remove validator ${namerOf(details)(wish.key)}`
    case 'set':
      return `Set ${overview.settings.find(({ name }) => name === wish.name)?.key} to ${wish.value}`
    case 'program':
      return /^0+$/.test(wish.hash) ? 'Go back to the original program' : `Deploy program ${wish.hash.slice(0, 8)}`
    case 'wire':
      return `Switch the protocol between nodes to wire version ${wish.version}`
  }
}

export function Progress({ of, tools }: { of: Followed; tools?: Children }) {
  const { nameChange } = useChanges()
  const data = useData<ChangeProgress>({
    key: ['change', of],
    load: (signal) => request('changes/follow', { body: { wish: of.wish, afterSeq: of.afterSeq }, signal }),
    refreshMs: ({ isFinal }) => !isFinal && POLL_MS
  })
  return (
    <Loaded data={data}>
      {({ state, text, printed }) => (
        <Notice tone={TONES[state]} text={`${nameChange(of.wish)}: ${text}.`} lines={printed} tools={tools} />
      )}
    </Loaded>
  )
}

function Approval({ wish, onClose }: { wish: ConfigApproval; onClose: () => void }) {
  const { nameChange, send } = useChanges()
  const [outcome, run, isSending] = useAction()
  const preview = useData<ChangePreview>({
    key: ['preview', wish],
    load: (signal) => request('changes/preview', { body: { wish }, signal })
  })
  const approve = () => run(() => send('v1/wishes', { wish }, wish).then(onClose))
  return (
    <Dialog title={nameChange(wish)} onClose={onClose}>
      {'key' in wish && <Facts of={{ 'Public key': wish.key }} />}
      <Loaded data={preview} busy="Checking the change…">
        {({ notes, dangers }) => (
          <>
            {dangers.map((text) => (
              <Notice key={text} tone="bad" text={`This cannot be approved here: ${text}.`} />
            ))}
            {notes.map((text) => (
              <Notice key={text} tone="warn" text={`Warning: ${text.replace(/\.$/, '')}.`} />
            ))}
            {outcome}
            <footer>
              <span class="plain">It takes effect once a quorum of the validators has approved the same change.</span>
              <Button label="Approve" class="primary" disabled={isSending || dangers.length > 0} onClick={approve} />
            </footer>
          </>
        )}
      </Loaded>
    </Dialog>
  )
}

export function WithChanges({ snapshot, children }: { snapshot: Snapshot; children: Children }) {
  const [asked, ask] = useState<ConfigApproval | null>(null)
  const [followed, setFollowed] = useState<Followed[]>([])
  const without = (wish: ConfigApproval) => (all: typeof followed) =>
    all.filter((each) => keyOf(each) !== keyOf({ wish }))
  const send: Changes['send'] = async (path, body, wish) => {
    const { outcome } = await request<ApprovalResult>(path, { body })
    if (outcome === 'not-counted') throw new Error('This node is an observer. Only validators can approve changes.')
    setFollowed((all) => [...without(wish)(all), { wish, afterSeq: snapshot.overview.seq, sinceMs: Date.now() }])
  }
  const isSignedIn = snapshot.details !== null
  return (
    <Context.Provider value={{ nameChange: (wish) => describe(wish, snapshot), ask, send }}>
      {isSignedIn && followed.length > 0 && (
        <section class="followed" aria-label="Your changes">
          {followed.map((change) => (
            <Progress
              key={keyOf(change)}
              of={change}
              tools={<Button label="Dismiss" onClick={() => setFollowed(without(change.wish))} />}
            />
          ))}
        </section>
      )}
      {children}
      {isSignedIn && asked !== null && <Approval wish={asked} onClose={() => ask(null)} />}
    </Context.Provider>
  )
}

/** A program is approved in deploy.tsx, after its review, and a wire version needs no operator. */
export function PendingChanges({ overview: { pending, role }, details }: Snapshot) {
  const { nameChange, ask, send } = useChanges()
  const [outcome, run] = useAction()
  if (pending.length === 0) return outcome
  const explain = ({ wish, heldBack }: PendingChangeView): string =>
    visible(
      nameChange(wish) + (heldBack === undefined ? '' : `. This node holds its approval back, because ${heldBack}.`)
    )
  const action = ({ wish, own }: PendingChangeView) => {
    if (details === null || role !== 'validator' || wish.kind === 'wire') return null
    if (!own) return wish.kind !== 'program' && <Button label="Review" onClick={() => ask(wish)} />
    const withdraw = () =>
      run(() => send('changes/withdraw', { wish }, wish), `Withdraw approval: ${nameChange(wish)}?`)
    return <Button label="Withdraw" onClick={withdraw} />
  }
  return (
    <Card title="Pending changes">
      <Table
        rows={pending}
        keyOf={keyOf}
        columns={[
          ['Change', explain, 'text'],
          ['Approvals', ({ supporters, needed }) => `${supporters.length} of ${needed}`],
          ['', action, 'number']
        ]}
      />
      {outcome}
    </Card>
  )
}
