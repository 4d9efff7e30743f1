/** The page's connection. The browser keeps the user's key, and the client signs each request with it. */
import { HotPocketClient, HotPocketClientError, type KeyPair, loadOrCreateStoredKey } from 'hp-p2p/client'
import { keepPage } from 'hp-p2p/page'
import { hideOffline, showOffline } from './offline.tsx'
import { settings, settingsOf } from './settings.ts'
import { KEY_NAME, watchKey } from './stored-key.ts'

const RETRY_MS = 3000
/** After so long without an answer, the page says so. */
export const PATIENCE_MS = 5000
/** This outlasts the service worker's wait for a silent node. */
const FETCH_MS = 10_000

/** With these options, a read works during an outage. `Progress` then says that the page may be out of date. */
export const ACCEPT_STALE = { onCutOff() {} }

const { isTrial, network, recoveries, ownNode = location.origin, addresses = {} } = settings
const urls = [ownNode, ...Object.values(addresses)]

const isAlone = urls.every((url) => url === ownNode)

/** What the page says while no node answers. */
export const NO_ANSWER = isAlone
  ? 'Your own server does not answer, and this page knows no other. It keeps trying.'
  : 'The network cannot be reached. This page keeps trying.'
const TRIES_OTHERS = 'Your own server does not answer. This page tries the others.'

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
  return explainRefusal(error) ?? NO_ANSWER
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
  let keyPair: KeyPair | undefined
  // An attempt at a silent node fails only much later.
  const slow = setTimeout(() => showOffline(isAlone ? NO_ANSWER : TRIES_OTHERS, keyPair), PATIENCE_MS)
  for (;;) {
    try {
      if (keyPair === undefined) {
        keyPair = await loadOrCreateStoredKey(KEY_NAME)
        watchKey(keyPair)
      }
      const client = await connect(keyPair)
      clearTimeout(slow)
      hideOffline()
      return { keyPair, client }
    } catch (error) {
      clearTimeout(slow)
      showOffline(explainFailure(error as Error), keyPair)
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
