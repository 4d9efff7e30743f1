/** The page's connection. The browser keeps the user's key, and the client signs each request with it. */
import { HotPocketClient, loadOrCreateStoredKey } from 'hp-p2p/client'
import { typed } from '../src/api.js'

/** The network's full id, from `hp-p2p status`. With it, the client verifies the answer to every request. */
const NETWORK: string | undefined = undefined
/** The client moves to these nodes when the page's own node fails. An address is like `wss://node.example.com`. */
const OTHER_NODES: string[] = []

// Under `npx vite`, the page comes from Vite's server, and talks to the first node of `hp-p2p dev`.
const ownNode = import.meta.env.DEV ? 'ws://127.0.0.1:8080' : location.origin.replace('http', 'ws')

export const keyPair = await loadOrCreateStoredKey()
export const client = await HotPocketClient.connect([ownNode, ...OTHER_NODES], { keyPair, network: NETWORK })
export const api = typed(client)
