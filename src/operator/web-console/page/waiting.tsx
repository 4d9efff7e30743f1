/**
 * Announces the nodes that wait to be admitted, and lets the operator admit one. Anybody can knock under any name, so
 * the operator enters the key that the node's owner has sent, and never picks a row.
 */
import { useState } from 'preact/hooks'
import { formatCount } from '../../../base/util/format.ts'
import type { PeerRow } from '../../admin-api/index.ts'
import { CLONE_ADVICE } from '../../admin-api/membership.ts'
import type { Snapshot } from '../types.ts'
import { useChanges } from './changes.tsx'
import { Button, Dialog, Facts, Notice, useAction } from './parts.tsx'
import { request } from './requests.ts'

const KEY_DIGITS = 64

interface AdmissionProps {
  waiting: PeerRow[]
  onAdmitted(key: string): void
  onClose(): void
}

function Admission({ waiting, onAdmitted, onClose }: AdmissionProps) {
  const [text, setText] = useState('')
  const [outcome, run, isSending] = useAction()
  const { ask } = useChanges()
  const key = text.replace(/\s/g, '').toLowerCase()
  const match = waiting.find(({ publicKey }) => publicKey === key)
  const isBarred = match === undefined || match.isDuplicate === true || isSending
  const admit = () => run(() => request('v1/peers/admit', { body: { peer: key } }).then(() => onAdmitted(key)))
  const addValidator = (): void => {
    onClose()
    ask({ kind: 'add-validator', key })
  }
  return (
    <Dialog title="Admit a node" onClose={onClose}>
      {(match === undefined ? waiting : [match]).map(({ publicKey, claimedName, address }) => (
        <Facts key={publicKey} of={{ 'Public key': publicKey, 'Calls itself': claimedName, From: address }} />
      ))}
      <p class="empty">
        An admitted node gets all data. Anybody can knock under any name, so ask the node’s owner for the key that{' '}
        <code>hp-p2p join</code> has printed, and do not copy it from here.
      </p>
      <form class="query" onSubmit={(event) => event.preventDefault()}>
        <input
          class="mono"
          size={KEY_DIGITS}
          aria-label="Key from the node’s owner"
          placeholder="Key from the node’s owner"
          spellcheck={false}
          value={text}
          onInput={({ currentTarget }) => setText(currentTarget.value)}
        />
      </form>
      {match === undefined && key.length >= KEY_DIGITS && <Notice tone="bad" text="No waiting node has this key." />}
      {match?.isDuplicate && <Notice tone="bad" text={`Two nodes wait with this key. ${CLONE_ADVICE}.`} />}
      {outcome}
      <footer>
        <Button label="Admit as an observer" disabled={isBarred} onClick={admit} />
        <Button label="Add as a validator…" disabled={isBarred} onClick={addValidator} />
      </footer>
    </Dialog>
  )
}

export function WaitingNodes({ overview, details }: Snapshot) {
  const [isOpen, setOpen] = useState(false)
  const [admitted, setAdmitted] = useState<string | null>(null)
  if (details === null) return null
  const waiting = details.peers.filter(({ waitingSinceMs }) => waitingSinceMs !== undefined)
  const onAdmitted = (key: string): void => {
    setAdmitted(key)
    setOpen(false)
  }
  const text = `${formatCount(waiting.length, 'node')} ${waiting.length === 1 ? 'waits' : 'wait'} to be admitted.`
  const tools =
    overview.role === 'validator' ? (
      <Button label="Compare the key" onClick={() => setOpen(true)} />
    ) : (
      'Only a validator can admit a node.'
    )
  return (
    <>
      {waiting.length > 0 && <Notice tone="plain" text={text} tools={tools} />}
      {admitted !== null && (
        <Notice
          tone="good"
          text={`${admitted} is admitted as an observer.`}
          tools={<Button label="Dismiss" onClick={() => setAdmitted(null)} />}
        />
      )}
      {isOpen && <Admission waiting={waiting} onAdmitted={onAdmitted} onClose={() => setOpen(false)} />}
    </>
  )
}
