/** Joining, signing in and signing out. Each changes the stored key, and then loads the page again as that user. */
import { fromPasskey, fromRecoveryPhrase, type KeyPair, storeKey, webKeyTools } from 'hp-p2p/client'
import { message } from '../src/api.js'
import { signLink } from '../src/links.js'
import { act } from './actions.js'
import { connect, KEY_NAME, keyPair, PASSKEY_DOMAIN } from './network.js'

type Method = 'passkey' | 'phrase'

const methodEntry = (user: KeyPair) => `${KEY_NAME}/method/${user.publicKey}`

/** What brings this key back on another device. It is null for a visitor who has not tried to sign in. */
export const method = localStorage.getItem(methodEntry(keyPair)) as Method | null

function keep(user: KeyPair, by: Method): void {
  localStorage.setItem(methodEntry(user), by)
  storeKey(user, KEY_NAME)
}

/** It never resolves, so that the form stays busy. The link leaves the address bar. */
function reload(hash: string): Promise<never> {
  history.replaceState(null, '', `/${hash}`)
  return new Promise(() => location.reload())
}

export async function signInWithPasskey(): Promise<void> {
  keep(await fromPasskey({ domain: PASSKEY_DOMAIN }), 'passkey')
  await reload('')
}

export async function signInWithPhrase(phrase: string): Promise<void> {
  keep(fromRecoveryPhrase(phrase), 'phrase')
  await reload('')
}

export async function signOut(): Promise<void> {
  for (const entry of Object.keys(localStorage)) if (entry.startsWith(KEY_NAME)) localStorage.removeItem(entry)
  await reload('')
}

// Signing in or out in one tab does so in all.
addEventListener('storage', ({ key, newValue }) => {
  if (key === KEY_NAME && !newValue?.endsWith(keyPair.publicKey)) location.reload()
})
// A page that the Back button restores still holds its key, and has missed such events.
addEventListener('pageshow', ({ persisted }) => persisted && location.reload())

/** A second attempt to join takes the passkey of the first, so that the user is not left with two. */
let newPasskey: KeyPair | undefined

/** Joins with a new passkey of the name `passkey`, or else with a key that only this browser has. */
export async function join(link: KeyPair, name: string, passkey: string | null): Promise<void> {
  if (passkey !== null) newPasskey ??= await fromPasskey({ create: passkey, domain: PASSKEY_DOMAIN })
  const user = (passkey !== null && newPasskey) || (await webKeyTools.createKeyPair())
  const request = message('join', { ...(await signLink(link, user.publicKey)), name })
  const client = await connect(user)
  await act((options) => {
    // The key is stored before the request leaves, so that a reload cannot lose the account.
    keep(user, passkey === null ? 'phrase' : 'passkey')
    return client.request(request, options)
  }, user.publicKey).finally(() => client.close())
  await reload(passkey === null ? '#Account' : '')
}
