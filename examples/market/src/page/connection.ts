import { HotPocketClient, type KeyPair, loadOrCreateStoredKey } from 'hp-p2p/client'
import type { Change, View } from '../types.ts'

export interface Connection {
  client: HotPocketClient
  keyPair: KeyPair
  /** The network's id. */
  network: string
  /** The node's time in seconds, since this device's clock may be wrong. */
  now(): number
}

async function fetchJson<Value>(path: string): Promise<Value> {
  const response = await fetch(path)
  if (!response.ok) throw new Error(`${path} could not be loaded (${response.status})`)
  return await response.json()
}

export async function connect(): Promise<Connection> {
  const keyPair = await loadOrCreateStoredKey()
  const [given, info] = await Promise.all([
    fetchJson<{ id: string | null; nodes: string[] }>('network.json'),
    fetchJson<{ fullNetworkId: string; timeMs: number }>('v1/info')
  ])
  const loadedMs = performance.now()
  const network = given.id ?? info.fullNetworkId
  const ownNode = new URL('.', location.href).href.replace(/^http/, 'ws')
  // With the network's id, the client signs every request, and resends it to another node if this one goes down.
  // There it shows only what validators have signed, and the own node tells it who they are now.
  const options = { network, keyPair, trust: [ownNode], maxDelayMs: 3000 }
  const client = await HotPocketClient.connect([ownNode, ...given.nodes], options)
  return { client, keyPair, network, now: () => (info.timeMs + performance.now() - loadedMs) / 1000 }
}

function devicesAfter(view: View, { activity, devices }: Change, publicKey: string): View['devices'] {
  if (devices === undefined) return view.devices
  if (devices.some(({ key, isLinked }) => key === publicKey && isLinked)) return devices
  // The change is of somebody else's account, or this device has been revoked.
  return view.devices[0]?.account === activity.who ? [] : view.devices
}

function apply(view: View, change: Change, publicKey: string): View {
  const { accounts } = change
  return {
    accounts: [...accounts, ...view.accounts.filter(({ key }) => !accounts.some((other) => other.key === key))],
    devices: devicesAfter(view, change, publicKey)
  }
}

/** Reads the accounts once, and then follows exactly the events after that state, also across nodes. */
export async function follow({ client }: Connection, show: (view: View) => void): Promise<void> {
  let view: View = { accounts: [], devices: [] }
  const update = (next: View) => {
    view = next
    show(view)
  }
  const events = await client.subscribe('market/*', { read: 'view', onState: (state) => update(state as View) })
  for await (const { value } of events) update(apply(view, value as Change, client.publicKey))
}
