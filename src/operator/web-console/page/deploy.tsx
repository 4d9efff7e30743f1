/** Announces a deploy that waits for this validator, and shows its dry run and its differences before the approval. */
import { useState } from 'preact/hooks'
import { describeDataChange, needsBackup } from '../../../base/util/data-change-words.ts'
import { formatCount } from '../../../base/util/format.ts'
import type { DeployReview, DryRun, Snapshot } from '../types.ts'
import { useBackup } from './backup.tsx'
import { type Followed, Progress, useChanges } from './changes.tsx'
import { Loaded, POLL_MS, useData } from './loading.tsx'
import { namerOf } from './members.ts'
import { Button, Dialog, formatDuration, formatMoment, Notice, Table, type Tone, useAction, visible } from './parts.tsx'
import { request } from './requests.ts'

const LINE_TONES: Record<string, Tone> = { '+': 'good', '-': 'bad', '@': 'plain' }

function Differences({ text }: { text: string }) {
  return (
    <section aria-label="What differs">
      <h3>What differs</h3>
      <div class="log mono">
        {text.split('\n').map((line, index) => (
          <div key={index} class={LINE_TONES[line.charAt(0)]}>
            {visible(line)}
          </div>
        ))}
      </div>
    </section>
  )
}

function verdictOf(dryRun: DryRun | null): { tone: Tone; text: string } {
  switch (dryRun?.verdict) {
    case 'passed':
      return {
        tone: 'good',
        text: `The dry run passed: the program ran one ledger on a copy of this node’s data, in ${formatDuration(dryRun.durationMs)}, and a second run gave the same result. Requests were not tried.`
      }
    case 'failed':
      return { tone: 'bad', text: `The dry run failed on a copy of this node’s data: ${dryRun.reason}.` }
    case 'differs':
      return { tone: 'bad', text: 'The dry run failed: the program gives a different result in each run.' }
    case 'unknown':
      return {
        tone: 'warn',
        text: 'The program uses the party line, so a run on one node cannot tell whether it works.'
      }
    default:
      return {
        tone: 'warn',
        text: 'No dry run could be made, so nothing shows that the program works. The notes say why.'
      }
  }
}

function DataChanges({ changes }: { changes: NonNullable<DryRun['changes']> }) {
  const isLossy = changes.some(needsBackup)
  return (
    <>
      <Table
        rows={changes}
        keyOf={(change) => change}
        empty="It changes no data: databases, keys, jobs and files are as before."
        columns={[
          ['Data', ({ of, table, name }) => visible(table === undefined ? (name ?? of) : `table ${table}`)],
          ['Added', ({ added }) => added ?? '?', 'number'],
          ['Changed', ({ changed }) => changed ?? '?', 'number'],
          ['Deleted', ({ deleted }) => deleted ?? '?', 'number'],
          ['Details', (change) => visible(describeDataChange(change)), 'text']
        ]}
      />
      {isLossy && (
        <Notice
          tone="warn"
          text="Going back to the old program will not bring back what is changed or deleted: make a backup first."
        />
      )}
    </>
  )
}

function Findings({ differences, dryRun, notes, refusal, isDone, startMs }: DeployReview) {
  return (
    <>
      {isDone && differences !== null && <Notice {...verdictOf(dryRun)} />}
      {dryRun?.changes && <p class="empty">It used the data of {formatMoment(startMs)}.</p>}
      {dryRun?.changes && <DataChanges changes={dryRun.changes} />}
      {notes && <Notice tone="warn" text="Notes of the dry run:" lines={notes.split('\n')} />}
      {differences && <Differences text={differences} />}
      {refusal !== null && <Notice tone="bad" text={`This cannot be approved here: ${refusal}.`} />}
    </>
  )
}

/** The node works on a review in the background, because a dry run on a large state outlasts any request. */
function Review({ hash, onApproved }: { hash: string; onApproved: () => void }) {
  const { send } = useChanges()
  const [turn, setTurn] = useState(0)
  const [outcome, run, isSending] = useAction()
  const backup = useBackup()
  const review = useData<DeployReview>({
    key: ['review', hash, turn],
    // An earlier review knows nothing of the data that has come since.
    load: (signal, known) => request('deploys/review', { body: { hash, again: known === undefined }, signal }),
    isPartial: ({ isDone }) => !isDone,
    partMs: POLL_MS
  })
  const approve = () => send('deploys/approve', { hash }, { kind: 'program', hash }).then(onApproved)
  const busy = review.value?.differences ? 'The dry run is under way…' : 'Fetching and comparing the program…'
  return (
    <>
      <Loaded data={review} busy={busy}>
        {Findings}
      </Loaded>
      {backup.outcome}
      {backup.isAwaited && (
        <p class="empty">The approval waits for the backup. To do without, open the review again.</p>
      )}
      {outcome}
      <footer>
        <Button
          label="Run again"
          disabled={review.state === 'busy'}
          onClick={() => run(async () => setTurn(turn + 1))}
        />
        {backup.button}
        <Button
          label="Approve deploy"
          class="primary"
          disabled={review.state !== 'ready' || review.value?.refusal !== null || backup.isAwaited || isSending}
          onClick={() => run(approve, `Approve the program ${hash}?`)}
        />
      </footer>
    </>
  )
}

/** If others finish or withdraw a deploy during its review, the dialog says what has become of it. */
export function WaitingDeploys({ overview: { pending, role, seq }, details }: Snapshot) {
  const { nameChange } = useChanges()
  const [chosen, choose] = useState<(Followed & { hash: string }) | null>(null)
  const waiting = pending.flatMap(({ wish, own, ...support }) =>
    role === 'validator' && wish.kind === 'program' && !own ? [{ wish, ...support }] : []
  )
  const announce = ({ wish, supporters, needed }: (typeof waiting)[number]) => {
    const names = supporters.map(namerOf(details)).join(', ')
    const support = `proposed by ${names}, with ${supporters.length} of ${formatCount(needed, 'needed approval')}`
    const review = () => choose({ wish, hash: wish.hash, afterSeq: seq, sinceMs: Date.now() })
    return (
      <Notice
        key={wish.hash}
        tone="warn"
        text={`${nameChange(wish)}? It is ${support}.`}
        tools={details === null ? 'Sign in to review it.' : <Button label="Review deploy" onClick={review} />}
      />
    )
  }
  return (
    <>
      {waiting.map(announce)}
      {chosen !== null && details !== null && (
        <Dialog key="review" title={nameChange(chosen.wish)} onClose={() => choose(null)}>
          {waiting.some(({ wish }) => wish.hash === chosen.hash) ? (
            <Review hash={chosen.hash} onApproved={() => choose(null)} />
          ) : (
            <Progress of={chosen} />
          )}
        </Dialog>
      )}
    </>
  )
}
