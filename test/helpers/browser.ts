import { type BrowserContextOptions, chromium, type Page } from 'playwright-core'
import { findInPath } from '../../src/base/util/executable.ts'
import { onCleanup } from './cleanup.ts'
import { PATIENCE_MS } from './wait.ts'

const CHROMIUM = findInPath('chromium') ?? findInPath('chromium-browser')

/** Tests that need a browser are skipped without one: `needs('Chromium', HAS_BROWSER)`. */
export const HAS_BROWSER = CHROMIUM !== null

/** Chromium renders its own address bar as web pages, which takes two thirds of its start. */
const OWN_PAGES = 'WebUIOmniboxPopup,WebUIOmniboxAimPopup,InitialWebUI,WebUIReloadButton,PreloadTopChromeWebUI'
/** Our list replaces Playwright's, so it must also name the features that go online or delay a page. */
const ONLINE = 'MediaRouter,OptimizationHints,NetworkTimeServiceQuerying,AimEnabled,PreconnectToSearch,LensOverlay'
const DELAYING = 'HttpsUpgrades,PaintHolding,AvoidUnnecessaryBeforeUnloadCheckSync,DestroyProfileOnBrowserClose'
/** If a page asks for another host's passkey, Chromium looks for that host's consent at port 443, which no test owns. */
const NO_HTTPS = '--host-resolver-rules=MAP *.localhost:443 ~NOTFOUND'
const FLAGS = [NO_HTTPS, '--disable-gpu', '--no-proxy-server', `--disable-features=${OWN_PAGES},${ONLINE},${DELAYING}`]

export interface BrowserPage {
  page: Page
  /** The page's uncaught exceptions and console errors so far. */
  errors: string[]
}

/** Opens an empty page in the system's Chromium, which is closed when the test or suite ends. */
export async function openPage(options: BrowserContextOptions = {}, flags: string[] = []): Promise<BrowserPage> {
  if (CHROMIUM === null) throw new Error('Chromium is not installed')
  const browser = await chromium.launch({ executablePath: CHROMIUM, args: [...FLAGS, ...flags] })
  onCleanup(() => browser.close())
  const page = await (await browser.newContext(options)).newPage()
  page.setDefaultTimeout(PATIENCE_MS)
  const errors: string[] = []
  page.on('pageerror', (error) => errors.push(error.message))
  page.on('console', (message) => {
    if (message.type() === 'error') errors.push(message.text())
  })
  return { page, errors }
}

/** Gives a page an authenticator whose user consents at once. Its passkeys outlast navigations. */
export async function addAuthenticator(page: Page, { hasPrf = true } = {}): Promise<void> {
  const devTools = await page.context().newCDPSession(page)
  await devTools.send('WebAuthn.enable')
  const user = { hasResidentKey: true, hasUserVerification: true, isUserVerified: true }
  await devTools.send('WebAuthn.addVirtualAuthenticator', {
    options: { protocol: 'ctap2', ctap2Version: 'ctap2_1', transport: 'internal', hasPrf, ...user }
  })
}
