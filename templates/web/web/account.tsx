/** The member's own page: the recovery phrase, a new key, and signing out. */
import { type KeyPair, toRecoveryPhrase } from 'hp-p2p/client'
import { useState } from 'react'
import { ROLE_NAMES } from '../src/roles.ts'
import { keyPair } from './network.ts'
import type { PageProps } from './page.ts'
import { Dialog, Form } from './parts.tsx'
import {
  isAddressOf,
  isPasskeyProven,
  makeKey,
  method,
  type NewKey,
  notePhrase,
  passkeyName,
  replaceKey,
  signOut
} from './session.ts'

const Phrase = ({ of }: { of: KeyPair }) => (
  <p translate="no">
    <code>{toRecoveryPhrase(of)}</code>
  </p>
)

/** The member has the new phrase on paper before the old key ends, so no crash or lost answer can lock them out. */
function ReplaceKey({ me }: Pick<PageProps, 'me'>) {
  const [next, setNext] = useState<NewKey | null>(null)
  return (
    <article>
      <h2>Replace your key</h2>
      <p>
        Do this if you have lost a device, or if somebody may know your phrase. Your old passkey and phrase stop
        working, and so do the unused links that you have made.
      </p>
      <p>The new key opens a sealed file only once another reader has shared it, so first save those that you need.</p>
      <div className="actions">
        <Form quiet button="New passkey" run={() => makeKey(passkeyName(me.name, me.organization)).then(setNext)} />
        <Form quiet button="New phrase only" run={() => makeKey(null).then(setNext)} />
      </div>
      {next && (
        <Dialog title="Your new recovery phrase" onClose={() => setNext(null)}>
          <Phrase of={next.user} />
          <Form button="Replace my key" run={() => replaceKey(next)}>
            <label>
              <input type="checkbox" required /> I have these words on paper
            </label>
          </Form>
        </Dialog>
      )}
    </article>
  )
}

export function Account({ me }: PageProps) {
  const [isShown, setShown] = useState(false)
  function toggle(isOpen: boolean): void {
    setShown(isOpen)
    if (isOpen) notePhrase(keyPair)
  }
  return (
    <>
      <article>
        <h2>{me.name}</h2>
        <p>
          {ROLE_NAMES[me.role]} at <bdi>{me.organization}</bdi>
        </p>
        <p>
          {method === 'passkey' && 'A passkey can be lost, and some work only on the device that made them. '}
          Write down your recovery phrase, and keep it secret: it signs you in on any device. Enter it only at your own
          organization's address.
        </p>
        <details onToggle={(event) => toggle(event.currentTarget.open)}>
          <summary>Show my recovery phrase</summary>
          {isShown && <Phrase of={keyPair} />}
        </details>
        <Form button="Sign out" run={signOut}>
          {!isPasskeyProven && (
            <label>
              <input type="checkbox" required /> I have written down my recovery phrase
            </label>
          )}
        </Form>
      </article>
      {isAddressOf(me.organization) && <ReplaceKey me={me} />}
    </>
  )
}
