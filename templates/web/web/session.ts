/** Joining, signing in, and replacing a key. Each changes the stored key, and loads the page again as that user. */
import {
  fromPasskey,
  fromRecoveryPhrase,
  HotPocketClientError,
  type KeyPair,
  loadOrCreateStoredKey,
  storeKey,
  webKeyTools
} from 'hp-p2p/client'
import { findHome } from 'hp-p2p/page'
import { message } from '../src/api.ts'
import { signLink, signNewKey } from '../src/links.ts'
import { act, api, runAction } from './actions.ts'
import { connect, keyPair } from './network.ts'
import { refuseIfOutdated } from './outdated.ts'
import { settings } from './settings.ts'
import { isProven, KEY_NAME, type Method, methodEntry, methodOf, provenEntry, reload } from './stored-key.ts'

export { signOut } from './stored-key.ts'

export interface NewKey {
  user: KeyPair
  by: Method
}

/** Whoever serves a page can take the keys that are used in it. So members use only their own organization's address. */
export const addresses = new Map(Object.entries(settings.addresses ?? {}))
export const home = findHome([...addresses.values()])
export const isAddressOf = (organization: string) =>
  (addresses.get(organization) ?? location.origin) === location.origin

export function goToAddressOf(organization: string): void {
  const address = addresses.get(organization)
  if (address !== undefined) home.choose(address)
}

const nextEntry = (publicKey: string) => `${KEY_NAME}/next/${publicKey}`
const refusedEntry = (user: KeyPair) => `${KEY_NAME}/refused/${user.publicKey}`
/** This one outlasts signing out, so that a member is reminded once. */
const notedEntry = (user: KeyPair) => `phrase-seen/${user.publicKey}`

export const method = methodOf(keyPair)
export const isPasskeyProven = isProven(keyPair)

/** True if this key was made for a link that the contract then refused. */
export const wasRefused = localStorage.getItem(refusedEntry(keyPair)) !== null

export const hasSeenPhrase = () => localStorage.getItem(notedEntry(keyPair)) !== null
export const notePhrase = (user: KeyPair) => localStorage.setItem(notedEntry(user), '')

function keep({ user, by }: NewKey, entry = KEY_NAME): void {
  localStorage.setItem(methodEntry(user), by)
  if (by === 'passkey') localStorage.setItem(provenEntry(user), location.hostname)
  storeKey(user, entry)
}

async function askPasskey(create?: string): Promise<NewKey> {
  // An outdated page could not enrol a new passkey.
  if (create !== undefined) await refuseIfOutdated()
  return { user: await fromPasskey({ create }), by: 'passkey' }
}

/** Whoever has followed a link to a row gets there after signing in. */
const wantedPage = () => (/^#[^=]+\//.test(location.hash) ? location.hash : '')

export async function signInWithPasskey(): Promise<void> {
  keep(await askPasskey())
  await reload(wantedPage())
}

export async function signInWithPhrase(phrase: string): Promise<void> {
  const user = fromRecoveryPhrase(phrase)
  notePhrase(user)
  keep({ user, by: 'phrase' })
  await reload(wantedPage())
}

/** The time tells a new passkey from one that it replaces. A second attempt in this page gets the same name. */
const OPENED = new Date().toLocaleString(undefined, { dateStyle: 'short', timeStyle: 'short' })
export const passkeyName = (member: string, organization: string) => `${member} (${organization}), ${OPENED}`

/** A second attempt takes the key of the first, whose request may yet run. Nor is the user left with two passkeys. */
const made: Partial<Record<Method, NewKey>> = {}

/** Makes a key from a new passkey of the name `passkey`, or else one that only this browser has. */
export async function makeKey(passkey: string | null): Promise<NewKey> {
  const by = passkey === null ? 'phrase' : 'passkey'
  const key =
    made[by] ?? (passkey === null ? { user: await webKeyTools.createKeyPair(), by } : await askPasskey(passkey))
  made[by] = key
  return key
}

export async function join(link: KeyPair, name: string, passkey: string | null): Promise<void> {
  const key = await makeKey(passkey)
  const { publicKey } = key.user
  const request = message('join', { ...(await signLink(link, publicKey)), name })
  const client = await connect(key.user)
  await runAction(() =>
    act((options) => {
      // The key is stored before the request leaves, so that a reload cannot lose the account.
      keep(key)
      return client.request(request, options)
    }, publicKey)
  )
    .catch((error: unknown) => {
      if (error instanceof HotPocketClientError && error.code === 'contract_error')
        localStorage.setItem(refusedEntry(key.user), '')
      throw error
    })
    .finally(() => client.close())
  await reload(passkey === null ? '#Account' : '')
}

let replacing: Promise<unknown> | undefined

/** The browser keeps both keys, and uses the old one until the contract says that it was replaced. */
export async function replaceKey(next: NewKey): Promise<void> {
  const input = await signNewKey(next.user, keyPair.publicKey)
  keep(next, nextEntry(input.key))
  notePhrase(next.user)
  replacing = runAction(() => api.request('replaceKey', input))
  await replacing
  await switchTo(input.key)
}

/** True if `replaceKey` has stored this key here, perhaps before a reload. */
export const canSwitchTo = (publicKey: string) => localStorage.getItem(nextEntry(publicKey)) !== null

export async function switchTo(publicKey: string): Promise<void> {
  // A read can tell of the new key a moment before the request's answer comes.
  await replacing?.catch(() => {})
  if (canSwitchTo(publicKey)) storeKey(await loadOrCreateStoredKey(nextEntry(publicKey)), KEY_NAME)
  await reload('#Account')
}
