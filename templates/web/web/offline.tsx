/** What the page shows while it has no connection. This must import nothing that waits for one. */
import { type KeyPair, toRecoveryPhrase } from 'hp-p2p/client'
import { useState } from 'react'
import { createRoot, type Root } from 'react-dom/client'
import { isProven, methodOf, signOut } from './stored-key.ts'

/** Shows nothing to a visitor who is not signed in. Without a passkey, only the phrase brings the key back. */
export function OfflineSignOut({ user }: { user: KeyPair }) {
  const [isShown, setShown] = useState(false)
  if (methodOf(user) === null) return null
  return (
    <form
      aria-label="Sign out"
      onSubmit={(event) => {
        event.preventDefault()
        void signOut()
      }}
    >
      <p>You are signed in on this device.</p>
      {!isProven(user) && (
        <>
          <details onToggle={(event) => setShown(event.currentTarget.open)}>
            <summary>Show my recovery phrase</summary>
            {isShown && <code translate="no">{toRecoveryPhrase(user)}</code>}
          </details>
          <label>
            <input type="checkbox" required /> I have written down my recovery phrase
          </label>
        </>
      )}
      <button type="submit" className="outline">
        Sign out
      </button>
    </form>
  )
}

let root: Root | undefined

/** Takes the place of the application until `hideOffline` is called. */
export function showOffline(text: string, user: KeyPair | undefined): void {
  root ??= createRoot(document.getElementById('app')!)
  root.render(
    <main className="container">
      <h1>{document.title}</h1>
      <p role="alert">{text}</p>
      <p>
        <button type="button" onClick={() => location.reload()}>
          Try again
        </button>
      </p>
      {user && <OfflineSignOut user={user} />}
    </main>
  )
}

export const hideOffline = () => root?.unmount()
