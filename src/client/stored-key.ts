/** The user's key in a browser's `localStorage`, as the 128 hex digits of its `secretKey`. */
import { bytesToHex, hexToBytes } from '@noble/hashes/utils.js'
import { HotPocketClientError } from './errors.ts'
import { type KeyPair, webKeyTools } from './keys.ts'
import { checkKeyPair } from './options.ts'

const DEFAULT_NAME = 'hp-p2p-key'

/** A write to `localStorage` reaches the processes of other tabs late, usually by a few milliseconds. */
const SPREAD_MS = 10_000
const POLL_MS = 25

const pause = () => new Promise((resolve) => setTimeout(resolve, POLL_MS))
const formerPrefix = (name: string) => `${name}/former/`
const parseKey = (text: string | null): KeyPair | null =>
  text !== null && /^[0-9a-f]{128}$/.test(text) ? { publicKey: text.slice(64), secretKey: hexToBytes(text) } : null

function storage(): Storage {
  try {
    if (typeof localStorage.getItem === 'function') return localStorage
  } catch {
    // A server has no such variable, and a browser throws if the user has blocked this site's data.
  }
  throw new HotPocketClientError(
    'unsupported',
    'There is no localStorage for the key. In a browser, allow this site to store data. If a server renders the ' +
      'page, ask for the key only in the browser, such as in useEffect or onMount. In Node.js, use loadOrCreateKeyFile.'
  )
}

/**
 * Loads a key pair from `localStorage`, and creates it if it is missing. Tabs that open together get the same key.
 * Every script of the origin can read it.
 */
export async function loadOrCreateStoredKey(name = DEFAULT_NAME): Promise<KeyPair> {
  if (storage().getItem(name) === null) {
    const { secretKey } = await webKeyTools.createKeyPair()
    while (!(await storeFirst(name, bytesToHex(secretKey)))) await pause()
  }
  const keyPair = parseKey(storage().getItem(name))
  if (keyPair !== null) return keyPair
  throw new HotPocketClientError('bad_key', `"${name}" in localStorage is not a key: use another name`)
}

/** Stores `text` unless something is stored already. Resolves with false while another tab's key is on its way here. */
function storeFirst(name: string, text: string): Promise<boolean> {
  const isStored = () => storage().getItem(name) !== null
  const locks: LockManager | undefined = globalThis.navigator?.locks
  if (locks === undefined && !isStored()) storage().setItem(name, text)
  if (locks === undefined || isStored()) return Promise.resolve(true)
  return new Promise((resolve, reject) => {
    const store = async (lock: Lock | null) => {
      if (lock === null || isStored()) return resolve(isStored())
      storage().setItem(name, text)
      resolve(true)
      // The next holder of the lock would not yet see this key, and would overwrite it.
      const endMs = performance.now() + SPREAD_MS
      while (isStored() && performance.now() < endMs) await pause()
    }
    locks.request(`hp-p2p/${name}`, { ifAvailable: true }, store).catch(reject)
  })
}

/**
 * Makes this the key that `loadOrCreateStoredKey` returns. The key that was there is kept among `formerStoredKeys`.
 * Connected clients go on with their own key, so connect again or reload the page.
 */
export function storeKey(keyPair: KeyPair, name = DEFAULT_NAME): void {
  checkKeyPair(keyPair)
  const before = storage().getItem(name)
  const text = bytesToHex(keyPair.secretKey)
  // This comes first, so that a full storage fails before anything is lost. A damaged key is kept too.
  if (before !== null && before !== text) storage().setItem(formerPrefix(name) + before.slice(-64), before)
  storage().setItem(name, text)
  const copy = formerPrefix(name) + keyPair.publicKey
  if (storage().getItem(copy) === text) storage().removeItem(copy)
}

/** Returns the keys that `storeKey` has replaced. Give one to `storeKey` to be that user again. */
export function formerStoredKeys(name = DEFAULT_NAME): KeyPair[] {
  const entries = Object.keys(storage()).filter((entry) => entry.startsWith(formerPrefix(name)))
  return entries.sort().flatMap((entry) => parseKey(storage().getItem(entry)) ?? [])
}
