/** The frame around every page: the menu, signing in, and what has become of a late action. */
import { type ComponentType, useEffect, useRef, useSyncExternalStore } from 'react'
import { createRoot } from 'react-dom/client'
import { parseLink } from '../src/links.ts'
import { Account } from './account.tsx'
import { CANNOT_LOAD, useLive } from './live.ts'
import { Members } from './members.tsx'
import { keyPair, NO_ANSWER } from './network.ts'
import { NewLinks } from './new-links.tsx'
import { OfflineSignOut } from './offline.tsx'
import { hashOf, type PageProps, parseHash } from './page.ts'
import { Problem, Progress } from './parts.tsx'
import { addresses, goToAddressOf, hasSeenPhrase, isAddressOf } from './session.ts'
import { ignoreSecondTaps, keepFocusNear } from './steady.ts'
import { BadLink, Join, SignIn } from './welcome.tsx'

export type { PageProps }

type Pages = Record<string, ComponentType<PageProps>>

const APP_NAME = document.title

function onHashChange(listener: () => void) {
  addEventListener('hashchange', listener)
  return () => removeEventListener('hashchange', listener)
}

function Title({ name }: { name: string }) {
  const heading = useRef<HTMLHeadingElement>(null)
  useEffect(() => {
    // The keyboard and screen readers continue at the new page, as they would after an ordinary link.
    if (document.title !== APP_NAME) heading.current?.focus()
    document.title = `${name} · ${APP_NAME}`
  }, [name])
  return (
    <h1 ref={heading} tabIndex={-1}>
      {name}
    </h1>
  )
}

/** Tells a member whose key another organization has had how to get a new one. */
function KeyWarning({ organization }: { organization: string }) {
  const isHome = isAddressOf(organization)
  // After signing out, the member then need not choose the organization.
  useEffect(() => {
    if (isHome) goToAddressOf(organization)
  }, [isHome, organization])
  if (isHome) return null
  const address = addresses.get(organization)
  return (
    <p role="alert">
      This is not your organization's address, and its operator could take your key. Sign in at{' '}
      <a href={`${address}/${location.hash}`}>{address}</a>, and replace your key there under Account.
    </p>
  )
}

function App({ pages }: { pages: Pages }) {
  const { value: session, problem } = useLive('session', undefined, { topics: [] })
  const hash = useSyncExternalStore(onHashChange, () => location.hash)
  const me = session?.me
  const menu = me ? Object.entries({ ...pages, ...(me.role === 'admin' && { Members }), Account }) : []
  const [wanted, wantedRow] = parseHash(hash)
  const current = menu.find(([name]) => name === wanted) ?? menu[0]
  const rowId = current?.[0] === wanted ? wantedRow : undefined
  const isLink = hash.startsWith('#join')

  function content() {
    // A node may take the connection, and then fail before it has said who is signed in.
    if (session === undefined) return problem ? <OfflineSignOut user={keyPair} /> : <p aria-busy>Loading…</p>
    if (me && current) {
      const [name, Page] = current
      return (
        <>
          {isLink && (
            <p>
              You are signed in as <bdi>{me.name}</bdi>. To use a link for another account, sign out first.
            </p>
          )}
          <KeyWarning organization={me.organization} />
          {Page !== Account && !hasSeenPhrase() && (
            <p>
              <small>
                <a href={hashOf('Account')}>Write down your recovery phrase</a>, so that you can always sign in.
              </small>
            </p>
          )}
          <Title name={rowId ? `${name} / ${rowId}` : name} />
          <Page key={hashOf(name, rowId ?? '')} me={me} organizations={session.organizations} rowId={rowId} />
          {me.role === 'admin' && <NewLinks />}
        </>
      )
    }
    if (!isLink) return <SignIn {...session} />
    const link = parseLink(hash)
    return link ? <Join key={hash} link={link} /> : <BadLink problem="The link is incomplete. Copy all of it." />
  }

  return (
    <>
      <header className="container">
        <nav aria-label="Pages">
          <ul>
            <li>
              <strong className="brand">{APP_NAME}</strong> {me && <bdi>{me.organization}</bdi>}
            </li>
          </ul>
          <ul>
            {menu.map(([name]) => (
              <li key={name}>
                <a href={hashOf(name)} aria-current={name === current?.[0] ? 'page' : undefined}>
                  {name}
                </a>
              </li>
            ))}
          </ul>
        </nav>
      </header>
      <main className="container">
        <Progress />
        <Problem>{problem === CANNOT_LOAD ? NO_ANSWER : problem}</Problem>
        {content()}
      </main>
    </>
  )
}

/** Shows the application. Members get these pages in the menu, and begin at the first. */
export function startApp(pages: Pages): void {
  ignoreSecondTaps()
  keepFocusNear()
  createRoot(document.getElementById('app')!).render(<App pages={pages} />)
}
