import { appendFileSync, readFileSync, writeFileSync } from 'node:fs'
import type { Page } from 'playwright-core'
import { expect, it } from 'vitest'
import { readNodePid } from '../../../src/base/system/directory-lock.ts'
import { openPage } from '../../helpers/browser.ts'
import { startFront } from '../../helpers/front.ts'
import { PATIENCE_MS } from '../../helpers/wait.ts'
import { OPTIONS, type Reader, startReader } from '../../helpers/web-guide.ts'
import {
  addValidators,
  attach,
  button,
  click,
  download,
  find,
  goTo,
  joinBy,
  linksIn,
  newDevice,
  order,
  see,
  TERMS,
  waitForServed
} from '../../helpers/web-page.ts'

const AWAY = 'Your own server is unavailable'
const QUESTION = 'Which is your organization?'
const WAIT = { timeout: 4 * PATIENCE_MS }
const INVOICES = `const Invoices = () => <article><table>
  <thead><tr>{['Supplier', 'Buyer', 'Subject', 'Amount', 'Status'].map((name) => <th key={name}>{name}</th>)}</tr></thead>
  <tbody><tr><th>Café Müller Catering</th><td>East</td><td>{'Lunch for the annual meeting. '.repeat(6)}</td><td>€8,005.85</td><td>overdue</td></tr></tbody>
</table></article>
startApp({ Orders, Notices, Invoices })`

const { HP_SCREENSHOTS } = process.env
const picture = async (page: Page, name: string) =>
  HP_SCREENSHOTS && page.screenshot({ path: `${HP_SCREENSHOTS}/${name}.png` })
const keyIn = (page: Page) => page.evaluate(() => localStorage.getItem('member') as string)

/** Does what a page with altered code would, and returns the passkey's secret or the browser's refusal. */
const askPasskey = (page: Page, rpId: string) =>
  page.evaluate<string>(`navigator.credentials.get({ publicKey: {
    rpId: '${rpId}', challenge: new Uint8Array(32), userVerification: 'required',
    extensions: { prf: { eval: { first: new TextEncoder().encode('hp-p2p/passkey/1') } } }
  } }).then((it) => [...new Uint8Array(it.getClientExtensionResults().prf.results.first)]
    .map((byte) => byte.toString(16).padStart(2, '0')).join(''), ({ name }) => name)`)

async function waitUntilKept(page: Page, version: string): Promise<void> {
  const KEPT = `navigator.serviceWorker.controller && caches.keys()`
  await expect.poll(() => page.evaluate(KEPT), WAIT).toEqual([`hp-p2p/page/${version}`])
}

/** North's address is a proxy before its node. */
async function startFirms(reader: Reader) {
  const { base, origins, type } = reader
  await type('hp-p2p new ../node --binary .')
  await type('hp-p2p run ../node', 'the node runs as validator')
  await addValidators(reader)
  const front = await startFront(base)
  const [north, south] = [`http://north.orders.localhost:${front.port}`, origins[1]!]
  const firms = `North=${north} South=${south} East=${origins[2]}`
  const [link = ''] = linksIn(await type(`npm run deployment -- add --domain orders.localhost ${firms}`))
  const served = async () => /"version": "(\w+)"/.exec(await (await fetch(`http://127.0.0.1:${base + 10}`)).text())?.[1]
  /** Needs no approval of North's, and returns the page's new version. */
  async function deploy(): Promise<string> {
    const old = await served()
    const hash = find(/program (\w{64})/, (await type('hp-p2p deploy ../south/node .'))())
    await Promise.all(['east', 'west'].map((firm) => type(`hp-p2p deploy node ${hash} --wait`, 'in force', firm)))
    await expect.poll(async () => (await served()) ?? old, WAIT).not.toBe(old)
    return (await served()) as string
  }
  const version = await deploy()
  await waitForServed(base, version, '/')
  const faults: string[] = []
  const page = await newDevice((await openPage()).page.context().browser()!, faults)
  await joinBy(page, link, 'Nora')
  return { page, faults, front, north, south, deploy, version }
}

async function tryForeignLink(page: Page, north: string, south: string): Promise<void> {
  const key = await keyIn(page)
  expect(key).toContain(await askPasskey(page, 'north.orders.localhost'))
  await page.goto(`${south}/#Orders/1`)
  await see(page, QUESTION)
  await picture(page, 'question')
  expect(await page.getByText(/phrase|passkey/).count()).toBe(0)
  expect(await askPasskey(page, 'north.orders.localhost')).toBe('SecurityError')
  for (const domain of ['orders.localhost', 'south.orders.localhost'])
    expect(await askPasskey(page, domain)).toBe('NotAllowedError')
  await click(page, 'North')
  await see(page, 'Orders / 1')
  expect(page.url()).toBe(`${north}/#Orders/1`)

  // The next link asks nothing, and keeps its row through a sign-in.
  await page.evaluate('localStorage.clear()')
  await page.goto(`${south}/#Orders/2`)
  await see(page, 'only for members of North')
  await picture(page, 'sign-in')
  await button(page, 'Sign in with a passkey').click()
  await see(page, 'Orders / 2')
  const { origins } = await page.context().storageState()
  expect(origins.filter((each) => JSON.stringify(each).includes(key)).map(({ origin }) => origin)).toEqual([north])
}

async function tryTable(page: Page): Promise<void> {
  await goTo(page, 'Invoices')
  for (const text of ['Buyer', '€8,005.85']) {
    const lines = await page.getByText(text).evaluate((cell) => {
      const range = document.createRange()
      range.selectNodeContents(cell)
      return range.getClientRects().length
    })
    expect(lines, text).toBe(1)
  }
  await picture(page, 'table')
  await page.setViewportSize({ width: 390, height: 720 })
  expect(await page.evaluate('document.documentElement.scrollWidth')).toBeLessThanOrEqual(390)
  await picture(page, 'table-phone')
}

it("a member's key stays at her firm's address, and her page outlives its node", OPTIONS, async () => {
  const reader = await startReader()
  const { followTo, path, type } = reader
  await followTo(/main\.tsx$/, /^npm (test|run)|^hp-p2p dev/)
  const main = path('web/main.tsx')
  writeFileSync(main, readFileSync(main, 'utf8').replace(/^startApp.*/m, INVOICES))
  await type('npm test')
  const { page, faults, front, north, south, deploy, version } = await startFirms(reader)
  async function place(item: string): Promise<void> {
    await order(page, item)
    await page.getByRole('heading', { name: item }).waitFor()
    await page.getByRole('button', { name: 'Order', disabled: false }).waitFor()
  }
  await place('Café Müller Catering')
  await attach(page)
  await button(page, 'Open terms').waitFor()
  await place('Acme')
  for (const [typed, item] of Object.entries({ 'acme ': 'Acme', 'cafe catering': 'Café Müller Catering' })) {
    await page.getByLabel('Search').fill(typed)
    await expect.poll(() => page.locator('h2').allInnerTexts(), WAIT).toEqual([item])
  }
  await tryForeignLink(page, north, south)
  await tryTable(page)
  await goTo(page, 'Orders')
  await waitUntilKept(page, version)

  process.kill((await readNodePid(path('../node'))) as number, 'SIGKILL')
  for (const [outage, begin] of Object.entries({ 502: () => {}, silence: front.silence, refusal: front.down })) {
    begin()
    await page.reload()
    await see(page, AWAY)
    expect((await download(page, 'Open terms')).equals(TERMS), outage).toBe(true)
    await place(`During ${outage}`)
  }
  await picture(page, 'outage')

  const deployEdition = (edition: number) => {
    appendFileSync(main, `\nObject.assign(window, { edition: ${edition} })`)
    return deploy()
  }
  const reload = page.getByRole('button', { name: 'Reload' })
  await deployEdition(2)
  for (const notice of [() => order(page, 'Never'), () => page.reload()]) {
    await notice()
    await see(page, 'waiting for your own server')
    expect(await reload.count()).toBe(0)
  }
  await see(page, 'During refusal')
  await picture(page, 'waiting')
  await front.up()
  await type('hp-p2p run ../node', 'the node runs as validator')
  await reload.waitFor(WAIT)
  await page.getByText(AWAY).waitFor({ state: 'detached', ...WAIT })
  await picture(page, 'back')
  await Promise.all([page.waitForEvent('load'), reload.click()])
  await place('At home')
  expect([await page.evaluate('edition'), await page.getByText('Never').count()]).toEqual([2, 0])

  // A tab that is merely open keeps the next version too, so its offer holds in an outage.
  await waitUntilKept(page, await deployEdition(3))
  front.down()
  await see(page, AWAY)
  await Promise.all([page.waitForEvent('load'), reload.click()])
  await place('From the kept page')
  expect([await page.evaluate('edition'), faults]).toEqual([3, []])
})

it('a page that knows no other node says so, and its member can sign out', OPTIONS, async () => {
  const { base, followTo, type } = await startReader()
  await followTo(/^npm install/)
  const front = await startFront(base)
  const [link = ''] = linksIn(await type(`npm run deployment -- add North=http://north.orders.localhost:${front.port}`))
  await type('hp-p2p new ../node --binary .')
  await type('hp-p2p run ../node', 'the node runs as validator')
  await type('hp-p2p deploy ../node . --wait', 'in force')
  await waitForServed(base, '"network"', '/')
  const faults: string[] = []
  const page = await newDevice((await openPage()).page.context().browser()!, faults)
  await joinBy(page, link, 'Nora')
  await expect.poll(() => page.evaluate(`caches.match('/').then(Boolean)`), WAIT).toBe(true)
  await page.waitForFunction('navigator.serviceWorker.controller')
  const key = await keyIn(page)
  const signOut = page.getByRole('button', { name: 'Sign out' })
  async function reloadInOutage(): Promise<void> {
    await page.reload()
    await see(page, 'this page knows no other')
    await signOut.waitFor()
  }

  for (const begin of [front.silence, front.down]) {
    begin()
    await reloadInOutage()
  }
  await front.up()
  await page.getByRole('link', { name: 'Account' }).waitFor()

  // The node takes the connection, and then answers no read.
  await page.addInitScript(`{
    const { send } = WebSocket.prototype
    WebSocket.prototype.send = function (data) { if (!this.hasSent) send.call(this, data); this.hasSent = true }
  }`)
  await reloadInOutage()
  await page.getByRole('navigation').waitFor()
  expect(await page.getByText('Loading…').count()).toBe(0)

  // Without a passkey, the phrase is the only way back.
  await page.evaluate(
    `Object.keys(localStorage).filter((it) => /proven/.test(it)).map((it) => localStorage.removeItem(it))`
  )
  front.down()
  await reloadInOutage()
  await signOut.click()
  await page.getByText('Show my recovery phrase').click()
  expect((await page.locator('code').innerText()).split(' ')).toHaveLength(24)
  await page.getByLabel('I have written down').check()
  await Promise.all([page.waitForEvent('load'), signOut.click()])
  await see(page, 'this page knows no other')
  expect(await page.evaluate('JSON.stringify(localStorage)')).not.toContain(key)
  expect([await signOut.count(), faults]).toEqual([0, []])
})
