/** The member's key in `localStorage`. Nothing here needs a connection, so a member can sign out while no node answers. */
import type { KeyPair } from 'hp-p2p/client'

/** The key's name. Signing out removes all entries that begin with it. */
export const KEY_NAME = 'member'

export type Method = 'passkey' | 'phrase'

export const methodEntry = (user: KeyPair) => `${KEY_NAME}/method/${user.publicKey}`
export const provenEntry = (user: KeyPair) => `${KEY_NAME}/proven/${user.publicKey}`

/** What brings this key back on another device. It is null for a visitor who has not tried to sign in. */
export const methodOf = (user: KeyPair) => localStorage.getItem(methodEntry(user)) as Method | null

/** True if a passkey of this host has given this key at a sign-in. Earlier versions of this page did not note that. */
export const isProven = (user: KeyPair) => localStorage.getItem(provenEntry(user)) === location.hostname

/** It never resolves, so that the form stays busy. The link leaves the address bar. */
export function reload(hash: string): Promise<never> {
  history.replaceState(null, '', `/${hash}`)
  return new Promise(() => location.reload())
}

export async function signOut(): Promise<void> {
  for (const entry of Object.keys(localStorage)) if (entry.startsWith(KEY_NAME)) localStorage.removeItem(entry)
  await reload('')
}

/** Loads the page again once this is no longer the stored key. */
export function watchKey(user: KeyPair): void {
  // Signing in or out in one tab does so in all.
  addEventListener('storage', ({ key, newValue }) => {
    if (key === KEY_NAME && !newValue?.endsWith(user.publicKey)) location.reload()
  })
  // A page that the Back button restores still holds its key, and has missed such events.
  addEventListener('pageshow', ({ persisted }) => persisted && location.reload())
}
