/** The page's connection. The browser keeps the user's key, and the client signs each request with it. */
import { HotPocketClient, type KeyPair, loadOrCreateStoredKey } from 'hp-p2p/client'

/** The network's full id, from `hp-p2p status`. With it, the client verifies the answer to every request. */
const NETWORK: string | undefined = undefined
/** The client moves to these nodes when the page's own node fails. An address is like `wss://north.app.example`. */
const OTHER_NODES: string[] = []
/**
 * The domain that all nodes' names share, like `app.example`. Without it, a passkey works only at the name where it was
 * made. Set it before members join, because their passkeys cannot move to another domain.
 */
export const PASSKEY_DOMAIN: string | undefined = undefined

/** The key's name in `localStorage`. Signing out removes all entries that begin with it. */
export const KEY_NAME = 'member'

// Under `npx vite`, the page comes from Vite's server, and talks to the first node of `hp-p2p dev`.
const ownNode = import.meta.env.DEV ? 'ws://127.0.0.1:8080' : location.origin.replace('http', 'ws')

export const connect = (keyPair: KeyPair) =>
  HotPocketClient.connect([ownNode, ...OTHER_NODES], { keyPair, network: NETWORK, sign: true, maxDelayMs: 3000 })

// Passkeys need a name, and work at no IP address. The page stops here until the browser has left it.
if (location.hostname === '127.0.0.1') {
  await new Promise(() => location.replace(location.href.replace('127.0.0.1', 'localhost')))
}

/** A visitor who is not signed in has a key too, which belongs to no member. */
export const keyPair = await loadOrCreateStoredKey(KEY_NAME)
export const client = await connect(keyPair)
