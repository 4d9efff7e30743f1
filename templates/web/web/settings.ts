/** What build.mjs writes into the page's HTML: from deployment.json and the network for a deploy, and otherwise from neither. */
interface Settings {
  /** The program that this page belongs to. It is null under `npx vite`. */
  version: string | null
  /** True for `hp-p2p dev`. */
  isTrial: boolean
  /** The network's full id, with which the client verifies the answer to every request. */
  network?: string
  recoveries?: string[]
  /** Set if the page does not come from a node. */
  ownNode?: string
  /** Each organization's address. Its members sign in only there, and the client moves to the others when that node fails. */
  addresses?: Record<string, string>
}

export function settingsOf(page: Document): Settings | null {
  return JSON.parse(page.getElementById('settings')?.textContent ?? 'null')
}

/** A page that was built without settings knows no network, and stays closed. */
export const settings: Settings = settingsOf(document) ?? { version: null, isTrial: false }
