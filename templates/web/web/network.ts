/** The page's connection. The browser keeps the user's key, and the client signs each request with it. */
import { HotPocketClient, HotPocketClientError, type KeyPair, loadOrCreateStoredKey } from 'hp-p2p/client'
import { keepPage } from 'hp-p2p/page'
import { settings, settingsOf } from './settings.js'

/** The key's name in `localStorage`. Signing out removes all entries that begin with it. */
export const KEY_NAME = 'member'
const RETRY_MS = 3000
/** This outlasts the service worker's wait for a silent node. */
const FETCH_MS = 10_000

const { isTrial, network, recoveries, ownNode = location.origin, addresses = {} } = settings
const urls = [ownNode, ...Object.values(addresses)]

export async function connect(keyPair: KeyPair): Promise<HotPocketClient> {
  // The program that founds a network cannot know the network's id, and so could verify no answer.
  if (!isTrial && !network) {
    throw new Error('This application is not open yet. It opens once its operators have run "hp-p2p deploy".')
  }
  // The page believes the node that has served it. At any other, it shows only what validators have signed.
  const trust = [ownNode]
  return await HotPocketClient.connect(urls, { keyPair, network, recoveries, trust, sign: true, maxDelayMs: RETRY_MS })
}

/** Says why the client refuses a node that answers, or returns null for any other error. */
export function explainRefusal(error: HotPocketClientError): string | null {
  const codes = (Array.isArray(error.cause) ? error.cause : [error]).map(({ code }) => code)
  if (codes.includes('unaccepted_recovery')) {
    return 'The network was recovered after a failure. This page works again once the operators have deployed it anew. Then check your last actions, which may have been lost.'
  }
  return codes.includes('wrong_network') ? 'This page was made for another network. Tell its operators.' : null
}

function explainFailure(error: Error): string {
  if (!(error instanceof HotPocketClientError) || ['unsupported', 'bad_key'].includes(error.code)) return error.message
  return explainRefusal(error) ?? 'The network cannot be reached. This page keeps trying.'
}

/** React starts only with a connection, so this writes into the page itself. */
function showFailure(text: string): void {
  const main = document.querySelector('#app main')
  if (main === null || main.querySelector('p')?.textContent === text) return
  const make = (tag: string, properties: object) => Object.assign(document.createElement(tag), properties)
  main.replaceChildren(
    make('h1', { textContent: document.title }),
    make('p', { textContent: text, role: 'alert' }),
    make('button', { textContent: 'Try again', onclick: () => location.reload() })
  )
}

/** Lets the browser keep the page that its node serves now, with the service worker that build.mjs writes. */
export function keepForOutage(): void {
  if (!isTrial) void keepPage('/hp-worker.js')
}

/** The version that a reload would bring, from the node or else as the kept page. It is undefined if a reload would fail. */
export async function versionAfterReload(): Promise<string | null | undefined> {
  try {
    const response = await fetch('/', { signal: AbortSignal.timeout(FETCH_MS) })
    return settingsOf(new DOMParser().parseFromString(await response.text(), 'text/html'))?.version
  } catch {
    return undefined
  }
}

async function start(): Promise<{ keyPair: KeyPair; client: HotPocketClient }> {
  for (;;) {
    try {
      const keyPair = await loadOrCreateStoredKey(KEY_NAME)
      return { keyPair, client: await connect(keyPair) }
    } catch (error) {
      showFailure(explainFailure(error as Error))
      await new Promise((done) => setTimeout(done, RETRY_MS))
      const served = await versionAfterReload()
      if (served !== undefined && served !== settings.version) await new Promise(() => location.reload())
    }
  }
}

// Passkeys need a name, and work at no IP address. The page stops here until the browser has left it.
if (location.hostname === '127.0.0.1') {
  await new Promise(() => location.replace(location.href.replace('127.0.0.1', 'localhost')))
}

keepForOutage()

/** A visitor who is not signed in has a key too, which belongs to no member. */
export const { keyPair, client } = await start()
