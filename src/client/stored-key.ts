import { bytesToHex, hexToBytes } from '@noble/hashes/utils.js'
import { HotPocketClientError } from './errors.js'
import { type KeyPair, webKeyTools } from './keys.js'

/** Loads a key pair from `localStorage`, and creates it if it is missing. Every script of the origin can read it. */
export async function loadOrCreateStoredKey(name = 'hp-p2p-key'): Promise<KeyPair> {
  if (localStorage.getItem(name) === null) {
    const { secretKey } = await webKeyTools.createKeyPair()
    // Another call may have stored a key in the meantime.
    if (localStorage.getItem(name) === null) localStorage.setItem(name, bytesToHex(secretKey))
  }
  const stored = localStorage.getItem(name) ?? ''
  if (!/^[0-9a-f]{128}$/.test(stored)) {
    throw new HotPocketClientError('bad_key', `"${name}" in localStorage is not a key: remove it, or use another name`)
  }
  return { publicKey: stored.slice(64), secretKey: hexToBytes(stored) }
}
