/** What a visitor sees who is not signed in. */
import type { KeyPair } from 'hp-p2p/client'
import { useEffect, useState } from 'react'
import type { Answer } from '../src/api.ts'
import { useLive } from './live.ts'
import { Form, Problem } from './parts.tsx'
import {
  addresses,
  canSwitchTo,
  goToAddressOf,
  home,
  isAddressOf,
  join,
  method,
  passkeyName,
  signInWithPasskey,
  signInWithPhrase,
  switchTo,
  wasRefused
} from './session.ts'
import { settings } from './settings.ts'

const ADDS_ORGANIZATION = settings.isTrial ? 'npm run admin-link -- "Name"' : 'npm run deployment'

function explainStranger({ isRevoked, replacedBy }: Answer<'session'>): string | undefined {
  if (replacedBy) {
    return 'This key was replaced. Use your newer passkey or phrase. If you did not replace it, tell your administrator.'
  }
  if (isRevoked) return 'Your access has ended or was replaced. Ask your administrator for a new link.'
  if (wasRefused) return 'Your link did not work, so you have no account yet. Ask your administrator for a new link.'
  if (method === 'passkey') {
    return 'That passkey leads to no account here. If you have never got in, ask your administrator for a new link. Otherwise try another passkey, or your recovery phrase, which is under Account on the device where you joined. Some passkeys give another key on another device, which does not harm your account.'
  }
  return method === 'phrase' ? 'That phrase belongs to no member. Try another one.' : undefined
}

function Forward({ to }: { to: string }) {
  useEffect(() => home.choose(to), [to])
  return <p aria-busy>Taking you to {new URL(to).host}…</p>
}

function ChooseOrganization({ problem, onHere }: { problem?: string; onHere: () => void }) {
  function choose(organization: string): void {
    goToAddressOf(organization)
    if (isAddressOf(organization)) onHere()
  }
  return (
    <article className="narrow">
      <h1>Which is your organization?</h1>
      <Problem>{problem}</Problem>
      <p>You sign in at its own address, so that your key stays with it.</p>
      {[...addresses.keys()].map((name) => (
        <Form key={name} button={name} run={() => choose(name)} />
      ))}
    </article>
  )
}

export function SignIn(session: Answer<'session'>) {
  const { organizations, replacedBy } = session
  const next = replacedBy && canSwitchTo(replacedBy) ? replacedBy : null
  useEffect(() => {
    if (next !== null) void switchTo(next)
  }, [next])
  const [address, setAddress] = useState(home.address)
  if (next !== null) return <p aria-busy>Signing in with your new key…</p>
  if (address !== location.origin) {
    // The bare address asks again, so that a wrong choice can be corrected.
    if (address !== null && location.hash !== '') return <Forward to={address} />
    return <ChooseOrganization problem={explainStranger(session)} onHere={() => setAddress(location.origin)} />
  }
  const hosted = [...addresses.keys()].filter(isAddressOf)
  return (
    <article className="narrow">
      <h1>Sign in</h1>
      <Problem>{explainStranger(session)}</Problem>
      {hosted.length < addresses.size && (
        <Form quiet button="Choose another organization" run={() => setAddress(null)}>
          <p>
            This address is only for members of <strong>{hosted.join(', ')}</strong>.
          </p>
        </Form>
      )}
      <p>Use the passkey that you made when you joined.</p>
      <Form button="Sign in with a passkey" run={() => signInWithPasskey()} />
      <details>
        <summary>I have a recovery phrase</summary>
        <Form button="Sign in" run={({ phrase = '' }) => signInWithPhrase(phrase)}>
          <label>
            Recovery phrase
            {/* A spelling checker may send the words to a server. */}
            <textarea name="phrase" rows={4} autoComplete="off" autoCapitalize="none" spellCheck={false} required />
          </label>
        </Form>
      </details>
      <footer>
        {organizations.length > 0
          ? 'Are you new here, or have you lost your device? Ask your administrator for a link.'
          : `This application has no organization yet. In its folder, run: ${ADDS_ORGANIZATION}`}
      </footer>
    </article>
  )
}

export function Join({ link }: { link: KeyPair }) {
  const { value, problem } = useLive('invitation', link.publicKey, { topics: ['members'] })
  // The user's own request uses the link up, a moment before its answer comes.
  const [invitation, setInvitation] = useState(value)
  if (invitation === undefined && value !== undefined) setInvitation(value)
  if (invitation === undefined) return problem ? <BadLink problem={problem} /> : <p aria-busy>Checking your link…</p>
  const { organization, name } = invitation
  if (!isAddressOf(organization)) return <Forward to={addresses.get(organization)!} />
  const label = (member: string) => passkeyName(member, organization)
  const nameField = name === null && (
    <label>
      Your name <input name="name" autoComplete="name" maxLength={100} pattern=".*\S.*" required />
    </label>
  )
  const nameIn = (fields: Record<string, string>) => name ?? fields.name ?? ''
  return (
    <article className="narrow">
      <h1>
        Join <bdi>{organization}</bdi>
      </h1>
      <p>
        {name === null ? (
          'This link makes you an administrator.'
        ) : (
          <>
            Welcome, <bdi>{name}</bdi>.
          </>
        )}{' '}
        You will sign in with a passkey, which your fingerprint, face or PIN unlocks. Your device asks twice: to make
        the passkey, and to try it.
      </p>
      <Form button="Join with a passkey" run={(fields) => join(link, nameIn(fields), label(nameIn(fields)))}>
        {nameField}
      </Form>
      <details>
        <summary>Passkeys do not work here</summary>
        <p>Then this browser keeps you signed in, and you get 24 words to write down for other devices.</p>
        <Form button="Join without a passkey" run={(fields) => join(link, nameIn(fields), null)}>
          {nameField}
        </Form>
      </details>
    </article>
  )
}

export function BadLink({ problem }: { problem: string }) {
  return (
    <article className="narrow">
      <h1>This link does not work</h1>
      <Problem>{problem}</Problem>
      <a href="/">Go to the sign-in page</a>
    </article>
  )
}
