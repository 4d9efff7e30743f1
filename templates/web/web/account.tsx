import { toRecoveryPhrase } from 'hp-p2p/client'
import { useState } from 'react'
import { ROLE_NAMES } from '../src/roles.js'
import type { PageProps } from './app.js'
import { keyPair } from './network.js'
import { Form } from './parts.js'
import { method, signOut } from './session.js'

export function Account({ me }: PageProps) {
  const [isShown, setShown] = useState(false)
  const hasPasskey = method === 'passkey'
  return (
    <article>
      <h2>{me.name}</h2>
      <p>
        {ROLE_NAMES[me.role]} at <bdi>{me.organization}</bdi>
      </p>
      {hasPasskey ? (
        <p>
          Your passkey signs you in on every device that has it. If you lose one, ask an administrator for a new link.
        </p>
      ) : (
        <>
          <p>
            You have no passkey. Write down your recovery phrase, and keep it secret: it signs you in on any device.
          </p>
          <details onToggle={(event) => setShown(event.currentTarget.open)}>
            <summary>Show my recovery phrase</summary>
            <p translate="no">{isShown && <code>{toRecoveryPhrase(keyPair)}</code>}</p>
          </details>
        </>
      )}
      <Form button="Sign out" run={signOut}>
        {!hasPasskey && (
          <label>
            <input type="checkbox" required /> I have written down my recovery phrase
          </label>
        )}
      </Form>
    </article>
  )
}
